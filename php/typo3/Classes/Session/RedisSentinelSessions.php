<?php

declare(strict_types=1);

namespace RedisHa\Typo3Sentinel\Session;

use Closure;
use InvalidArgumentException;
use RedisHa\Sentinel\Client;
use RedisHa\Sentinel\CommandFailed;
use RedisHa\Sentinel\Unavailable;
use RedisHa\Typo3Sentinel\Clients;
use RedisHa\Typo3Sentinel\Setup;
use TYPO3\CMS\Core\Session\Backend\DatabaseSessionBackend;
use TYPO3\CMS\Core\Session\Backend\Exception\SessionNotCreatedException;
use TYPO3\CMS\Core\Session\Backend\Exception\SessionNotFoundException;
use TYPO3\CMS\Core\Session\Backend\Exception\SessionNotUpdatedException;
use TYPO3\CMS\Core\Session\Backend\HashableSessionBackendInterface;
use TYPO3\CMS\Core\Session\Backend\SessionBackendInterface;

/**
 * Sessions in Redis. Replicas confirm each write. During a failover a request waits, then it gets a 503: never an
 * empty session. The keys are those of TYPO3's own Redis backend, so its sessions stay valid.
 */
class RedisSentinelSessions implements SessionBackendInterface, HashableSessionBackendInterface
{
    private const WAIT_S = 5.0;
    private const KEYS_AT_A_TIME = 1000;

    /** KEYS: the session. ARGV: its data, whether this is another try. */
    private const CREATE = <<<'LUA'
        local present = redis.call('GET', KEYS[1])
        if present and not (ARGV[2] == '1' and present == ARGV[1]) then return 0 end
        redis.call('SET', KEYS[1], ARGV[1])
        return 1
        LUA;

    /** KEYS: the session. ARGV: its data, the digest of its old data. Returns 0 if another request changed it. */
    private const UPDATE = <<<'LUA'
        local present = redis.call('GET', KEYS[1])
        if not present then return -1 end
        if present ~= ARGV[1] and redis.sha1hex(present) ~= ARGV[2] then return 0 end
        redis.call('SET', KEYS[1], ARGV[1])
        return 1
        LUA;

    /** KEYS: the session, and another key that it may have. Returns the number of removed sessions. */
    private const REMOVE = Client::LUA_DELETE . "return redis.call('DEL', KEYS[2]) + delete(KEYS[1])";

    /** KEYS: one that does not exist. Makes replicas confirm all earlier changes, also those of other requests. */
    private const BARRIER = Client::LUA_DELETE . 'return delete(KEYS[1])';

    /** ARGV: cursor, pattern, number of keys. Returns the next cursor and the sessions: one round trip for all. */
    private const LIST = <<<'LUA'
        local found = redis.call('SCAN', ARGV[1], 'MATCH', ARGV[2], 'COUNT', ARGV[3])
        return {found[1], #found[2] > 0 and redis.call('MGET', unpack(found[2])) or {}}
        LUA;

    /**
     * Remove old sessions. ARGV: cursor, pattern, the times before which sessions of users and of visitors have ended.
     * Returns the next cursor and the number of removed sessions.
     */
    private const CLEAN = <<<'LUA'
        local found = redis.call('SCAN', ARGV[1], 'MATCH', ARGV[2], 'COUNT', 200)
        local count = 0
        for _, key in ipairs(found[2]) do
          local isJson, session = pcall(cjson.decode, redis.call('GET', key))
          local time = isJson and type(session) == 'table' and tonumber(session.ses_tstamp)
          if time and time < tonumber((tonumber(session.ses_userid) or 0) ~= 0 and ARGV[3] or ARGV[4]) then
            count = count + redis.call('UNLINK', key)
          end
        end
        return {found[1], count}
        LUA;

    private string $prefix = '';
    private int $database = 0;
    /** @var array<mixed> */
    private array $options = [];
    private ?Client $client = null;
    private ?int $userId = null;

    /** @param array<mixed> $configuration */
    public function initialize(string $identifier, array $configuration): void
    {
        $this->options = $configuration;
        ['keyPrefix' => $prefix, 'database' => $database] = $configuration + ['keyPrefix' => '', 'database' => 0];
        $this->database = is_int($database) ? $database : 0;
        $this->prefix = (is_string($prefix) ? $prefix : '') . "typo3_ses_{$identifier}_" . sha1(Setup::encryptionKey()) . '_';
    }

    public function validateConfiguration(): void
    {
        $database = $this->options['database'] ?? 0;
        if (!is_int($database)) {
            throw new InvalidArgumentException('The database of the sessions must be an integer.', 1481270871);
        }
        if ($database < 0) {
            throw new InvalidArgumentException('The database of the sessions must not be negative.', 1481270923);
        }
    }

    public function hash(string $sessionId): string
    {
        return (new DatabaseSessionBackend())->hash($sessionId);
    }

    /** @return array<mixed> */
    public function get(string $sessionId): array
    {
        return $this->read($this->key($this->hash($sessionId)))[1];
    }

    /**
     * @param array<mixed> $sessionData
     * @return array<mixed>
     */
    public function set(string $sessionId, array $sessionData): array
    {
        $hash = $this->hash($sessionId);
        $session = $this->stamp($sessionData, $hash);
        $data = Record::encode($session);
        if ($data === false) {
            throw new SessionNotCreatedException('The session cannot be written as JSON.', 1481895647);
        }
        $try = 0;
        $create = function () use ($hash, $data, &$try): array {
            return [['EVAL', self::CREATE, 1, $this->key($hash), $data, $try++ > 0 ? 1 : 0]];
        };
        if ($this->write($create) !== 1) {
            throw new SessionNotCreatedException('The session exists already.', 1481895647);
        }

        return $session;
    }

    /**
     * @param array<mixed> $sessionData
     * @return array<mixed>
     */
    public function update(string $sessionId, array $sessionData): array
    {
        $hash = $this->hash($sessionId);
        $key = $this->key($hash);
        do {
            try {
                [$old, $present] = $this->read($key);
            } catch (SessionNotFoundException $exception) {
                throw new SessionNotUpdatedException('There is no such session.', 1484389971, $exception);
            }
            $session = $this->stamp(array_merge($present, $sessionData), $hash);
            $data = Record::encode($session);
            if ($data === false) {
                throw new SessionNotUpdatedException('The session cannot be written as JSON.', 1481896383);
            }
            $update = ['EVAL', self::UPDATE, 1, $key, $data, sha1($old)];
            $result = $this->write(static fn (): array => [$update]);
        } while ($result === 0);
        if ($result === -1) {
            throw new SessionNotUpdatedException('The session ended meanwhile.', 1484389971);
        }

        return $session;
    }

    /** Remove a session. TYPO3 ends the other sessions of a user with their hashed IDs, so these work too. */
    public function remove(string $sessionId): bool
    {
        $keys = [$this->key($this->hash($sessionId)), $this->key($sessionId)];
        $try = 0;
        $count = $this->write(static function () use ($keys, &$try): array {
            $try++;

            return [['EVAL', self::REMOVE, 2, ...$keys]];
        });

        return $count > 0 || $try > 1;
    }

    /** Return a backend that lists only the sessions of one user. Those of all users may exceed `memory_limit`. */
    public function ofUser(int $userId): self
    {
        $backend = clone $this;
        $backend->userId = $userId;

        return $backend;
    }

    /** @return list<array<mixed>> */
    public function getAll(): array
    {
        return $this->onOneMaster(function (): array {
            $sessions = $this->wait($this->scan(...));
            if ($this->userId !== null) {
                // An earlier request may have removed some of the user's sessions on this master only.
                $this->write(fn (): array => [$this->barrier()]);
            }

            return $sessions;
        });
    }

    /** TYPO3 calls this in one of 100 requests. So it neither waits nor fails while Redis is away. */
    public function collectGarbage(int $maximumLifetime, int $maximumAnonymousLifetime = 0): void
    {
        try {
            $this->clean($this->ends($maximumLifetime, $maximumAnonymousLifetime), $this->runAtOnce(...));
        } catch (Unavailable | CommandFailed $failure) {
            if (!$failure instanceof Unavailable || !$failure->isPassing) {
                throw new NotAvailable("Old sessions cannot be removed: {$failure->getMessage()}", 1766577605);
            }
        }
    }

    /**
     * Remove the sessions that have ended, and return their number. That works in a full Redis too.
     *
     * @throws NotAvailable some may be left
     */
    public function removeEnded(int $usersLifetimeS, int $visitorsLifetimeS): int
    {
        return $this->removeBefore($this->ends($usersLifetimeS, $visitorsLifetimeS));
    }

    /** @throws NotAvailable some may be left */
    public function removeAll(): int
    {
        return $this->removeBefore([PHP_INT_MAX, PHP_INT_MAX]);
    }

    /** @return list<array<mixed>> */
    private function scan(float $waitS): array
    {
        $sessions = [];
        $cursor = '0';
        do {
            $list = ['EVAL', self::LIST, 0, $cursor, Client::pattern($this->prefix), self::KEYS_AT_A_TIME];
            /** @var array{string, list<string|false>} $reply */
            [$reply] = $this->client()->run([$list], $this->database, $waitS);
            [$cursor, $texts] = $reply;
            foreach ($texts as $text) {
                $session = Record::decode((string) $text);
                if (is_string($session['ses_id'] ?? null) && $this->isListed($session)) {
                    $sessions[$session['ses_id']] = $session; // A key may come twice.
                }
            }
        } while ($cursor !== '0');

        return array_values($sessions);
    }

    /** @param array<mixed> $session */
    private function isListed(array $session): bool
    {
        $userId = $session['ses_userid'] ?? 0;

        return $this->userId === null || (is_numeric($userId) && (int) $userId === $this->userId);
    }

    /** @return array{int, int} the times before which sessions of users and of visitors have ended */
    private function ends(int $usersLifetimeS, int $visitorsLifetimeS): array
    {
        return [$this->now() - $usersLifetimeS, $visitorsLifetimeS > 0 ? $this->now() - $visitorsLifetimeS : 0];
    }

    /** @param array{int, int} $ends */
    private function removeBefore(array $ends): int
    {
        $count = 0;
        $this->onOneMaster(function () use ($ends, &$count): void {
            $count += $this->clean($ends, fn (array $command): mixed => $this->write(fn (): array => [$command, $this->barrier()]));
        });

        return $count;
    }

    /** @return list<int|string> */
    private function barrier(): array
    {
        return ['EVAL', self::BARRIER, 1, $this->key('barrier')];
    }

    /**
     * Repeat a scan until the master has stayed the same: a cursor is valid only for the server that gave it.
     *
     * @template T
     * @param Closure(): T $scan
     * @return T
     */
    private function onOneMaster(Closure $scan): mixed
    {
        do {
            $master = $this->masterId();
            $result = $scan();
        } while ($master !== $this->masterId());

        return $result;
    }

    /**
     * @param array{int, int} $ends
     * @param Closure(list<int|string>): mixed $run runs a command
     * @return int the number of removed sessions
     */
    private function clean(array $ends, Closure $run): int
    {
        [$cursor, $total] = ['0', 0];
        do {
            /** @var array{string, int} $reply */
            $reply = $run(['EVAL', self::CLEAN, 0, $cursor, Client::pattern($this->prefix), ...$ends]);
            [$cursor, $count] = $reply;
            $total += $count;
        } while ($cursor !== '0');

        return $total;
    }

    /** @param list<int|string> $command */
    private function runAtOnce(array $command): mixed
    {
        return $this->client()->run([$command], $this->database)[0];
    }

    private function masterId(): string
    {
        return $this->wait(function (float $waitS): array {
            $this->client()->run([], waitS: $waitS);

            return [$this->client()->replication()->id];
        })[0];
    }

    private function key(string $hash): string
    {
        return $this->prefix . $hash;
    }

    /** @return array{string, array<mixed>} the session as text and as data */
    private function read(string $key): array
    {
        [$text] = $this->wait(fn (float $waitS): array => $this->client()->run([['GET', $key]], $this->database, $waitS));
        $session = is_string($text) ? Record::decode($text) : null;
        if (!is_string($text) || $session === null) {
            throw new SessionNotFoundException('There is no such session.', 1481885583);
        }

        return [$text, $session];
    }

    /**
     * @param array<mixed> $session
     * @return array<mixed>
     */
    private function stamp(array $session, string $hash): array
    {
        return array_merge($session, ['ses_id' => $hash, 'ses_tstamp' => $this->now()]);
    }

    private function now(): int
    {
        $time = $GLOBALS['EXEC_TIME'] ?? null;

        return is_int($time) ? $time : time();
    }

    /**
     * Change something and wait until as many replicas have it as the master demands for a write.
     *
     * Each try that succeeds must have changed data, or there is nothing for the replicas to confirm.
     *
     * @param Closure(): list<list<int|float|string>> $commands
     * @return mixed the reply to the first command
     */
    private function write(Closure $commands): mixed
    {
        return $this->wait(function (float $waitS) use ($commands): array {
            $demanded = $this->options['minReplicas'] ?? null;
            $replicas = Confirmation::replicas($this->client(), $waitS, is_int($demanded) ? $demanded : null);

            return $this->client()->run($commands, $this->database, $waitS, replicas: $replicas);
        })[0];
    }

    /**
     * Do something at once, or wait for the next master.
     *
     * @template T of array
     * @param Closure(float): T $run gets how long to wait
     * @return T
     * @throws NotAvailable Redis is away for too long
     */
    private function wait(Closure $run): array
    {
        try {
            try {
                return $run(0.0);
            } catch (Unavailable $failure) {
                if (!$failure->isPassing) {
                    throw $failure;
                }

                return Queue::wait(static fn (): array => $run(self::WAIT_S))
                    ?? throw new Unavailable("{$failure->getMessage()}, for longer than a failover takes");
            }
        } catch (Unavailable | CommandFailed $failure) {
            throw new NotAvailable("Sessions are not available: {$failure->getMessage()}", 1766577601);
        }
    }

    private function client(): Client
    {
        return $this->client ??= Clients::fromOptions($this->options, 'sessions');
    }
}
