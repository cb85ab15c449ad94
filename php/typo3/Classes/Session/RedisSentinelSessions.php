<?php

declare(strict_types=1);

namespace RedisHa\Typo3Sentinel\Session;

use Closure;
use InvalidArgumentException;
use RedisHa\Sentinel\Client;
use RedisHa\Sentinel\CommandFailed;
use RedisHa\Sentinel\Memory;
use RedisHa\Sentinel\Unavailable;
use RedisHa\Typo3Sentinel\Clients;
use RedisHa\Typo3Sentinel\Confirmation;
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
    private const KEYS_AT_A_TIME = 1000;
    /** A request deals with one or two sessions, but a worker may read any number. */
    private const REMEMBERED_SESSIONS = 100;
    /** The cleanup in a request ends after this many steps that each remove fewer than `FEW_SESSIONS`. */
    private const CLEANUP_STEPS = 4;
    private const FEW_SESSIONS = 50;
    private const CURSOR_LIFETIME_S = 604_800;

    /**
     * KEYS: the session, the receipt of this call. ARGV: its data, whether it may replace an anonymous session.
     * A repeated call finds its receipt, and leaves the session alone: it may have changed or ended since.
     */
    private const CREATE = <<<'LUA'
        if redis.call('EXISTS', KEYS[2]) == 0 then
          local present = redis.call('GET', KEYS[1])
          if present then
            local isJson, session = pcall(cjson.decode, present)
            local isAnonymous = isJson and type(session) == 'table' and (tonumber(session.ses_userid) or 0) == 0
            if not (isAnonymous and ARGV[2] == '1') then return 0 end
          end
          redis.call('SET', KEYS[1], ARGV[1])
        end
        redis.call('SET', KEYS[2], '', 'EX', 300)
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

    /** @var array<string, true> the IDs that this process has generated, and has not tried to store */
    private static array $newIds = [];

    private string $prefix = '';
    private int $database = 0;
    /** @var array<mixed> */
    private array $options = [];
    private ?Client $client = null;
    private ?int $userId = null;
    /** @var array<string, int> by key, the user that each session had when this request first read or last wrote it */
    private array $knownUsers = [];
    private ?string $lastRemoved = null;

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

    /** Note an ID that was just generated. Until `set()`, Redis cannot have its session, and is not asked for it. */
    public function noteNewId(string $sessionId): void
    {
        self::$newIds = array_slice([$sessionId => true] + self::$newIds, 0, self::REMEMBERED_SESSIONS, preserve_keys: true);
    }

    /** @return array<mixed> */
    public function get(string $sessionId): array
    {
        if (isset(self::$newIds[$sessionId])) {
            throw new SessionNotFoundException('The session is not stored yet.', 1481885583);
        }
        $key = $this->key($this->hash($sessionId));
        [, $session] = $this->read($key);
        $this->rememberUser($key, $this->knownUsers[$key] ?? self::userOf($session));

        return $session;
    }

    /**
     * @param array<mixed> $sessionData
     * @return array<mixed>
     */
    public function set(string $sessionId, array $sessionData): array
    {
        unset(self::$newIds[$sessionId]);
        $hash = $this->hash($sessionId);
        $session = $this->stamp($sessionData, $hash);
        $data = Record::encode($session);
        if ($data === false) {
            throw new SessionNotCreatedException('The session cannot be written as JSON.', 1481895647);
        }
        $key = $this->key($hash);
        $receipt = 'redis-sentinel:receipt:' . bin2hex(random_bytes(16));
        // A login removes the session and creates it again. In between, a parallel request may create it without a user.
        $isLogin = $key === $this->lastRemoved && self::userOf($session) !== 0;
        $this->lastRemoved = null;
        if ($this->write(['EVAL', self::CREATE, 2, $key, $receipt, $data, (int) $isLogin], $tries) !== 1) {
            throw new SessionNotCreatedException('The session exists already.', 1481895647);
        }
        if ($tries === 1) { // Otherwise an earlier try may still be on its way.
            $this->discard($receipt);
        }
        $this->rememberUser($key, self::userOf($session));

        return $session;
    }

    /**
     * @param array<mixed> $sessionData
     * @return array<mixed>
     */
    public function update(string $sessionId, array $sessionData): array
    {
        $hash = $this->hash($sessionId);
        if (isset(self::$newIds[$sessionId])) {
            return $this->stamp($sessionData, $hash); // TYPO3's database backend stores nothing either.
        }
        $key = $this->key($hash);
        $base = null;
        do {
            try {
                [$old, $present] = $this->read($key);
            } catch (SessionNotFoundException $exception) {
                throw new SessionNotUpdatedException('There is no such session.', 1484389971, $exception);
            }
            // If an earlier try may have run, a field that has changed since then is newer than this update.
            $isUnchanged = static fn (int|string $field): bool => ($present[$field] ?? null) === ($base[$field] ?? null);
            $sessionData = $base === null ? $sessionData : array_filter($sessionData, $isUnchanged, ARRAY_FILTER_USE_KEY);
            $changes = $this->isOutdated($key, $sessionData, $present) ? [] : $sessionData;
            $session = $this->stamp(array_merge($present, $changes), $hash);
            $data = Record::encode($session);
            if ($data === false) {
                throw new SessionNotUpdatedException('The session cannot be written as JSON.', 1481896383);
            }
            $result = $this->write(['EVAL', self::UPDATE, 1, $key, $data, sha1($old)], $tries);
            $base = $tries > 1 ? $present : $base;
        } while ($result === 0);
        if ($result === -1) {
            throw new SessionNotUpdatedException('The session ended meanwhile.', 1484389971);
        }
        if (isset($changes['ses_userid'])) {
            $this->rememberUser($key, self::userOf($session));
        }

        return $session;
    }

    /** Remove a session. TYPO3 ends the other sessions of a user with their hashed IDs, so these work too. */
    public function remove(string $sessionId): bool
    {
        $this->lastRemoved = $this->key($this->hash($sessionId));
        if (isset(self::$newIds[$sessionId])) {
            return false;
        }

        return $this->write(['EVAL', self::REMOVE, 2, $this->lastRemoved, $this->key($sessionId)], $tries) > 0 || $tries > 1;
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
            $sessions = $this->scan();
            if ($this->userId !== null) {
                // An earlier request may have removed some of the user's sessions on this master only.
                $this->write($this->barrier());
            }

            return $sessions;
        });
    }

    /** TYPO3 calls this in one of 100 requests. So it neither waits nor fails while Redis is away. */
    public function collectGarbage(int $maximumLifetime, int $maximumAnonymousLifetime = 0): void
    {
        try {
            $this->resumeCleanup($this->ends($maximumLifetime, $maximumAnonymousLifetime));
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
    private function scan(): array
    {
        $sessions = [];
        $cursor = '0';
        do {
            $list = ['EVAL', self::LIST, 0, $cursor, Client::pattern($this->prefix), self::KEYS_AT_A_TIME];
            /** @var array{string, list<string|false>} $reply */
            $reply = $this->ask($list);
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
        return $this->userId === null || self::userOf($session) === $this->userId;
    }

    /** @param array<mixed> $session */
    private static function userOf(array $session): int
    {
        return is_numeric($session['ses_userid'] ?? null) ? (int) $session['ses_userid'] : 0;
    }

    private function rememberUser(string $key, int $userId): void
    {
        $this->knownUsers = array_slice([$key => $userId] + $this->knownUsers, 0, self::REMEMBERED_SESSIONS);
    }

    /**
     * Return true if an update would undo a login, a logout or a user switch that happened after this request had read
     * the session. TYPO3 writes back the user that it has read, with all data.
     *
     * @param array<mixed> $changes
     * @param array<mixed> $present
     */
    private function isOutdated(string $key, array $changes, array $present): bool
    {
        $userId = self::userOf($present);
        $hasChangedHands = isset($this->knownUsers[$key]) ? $this->knownUsers[$key] !== $userId : $userId === 0;

        return $hasChangedHands && self::userOf($changes + $present) !== $userId;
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
            $cursor = '0';
            do {
                /** @var array{string, int} $reply */
                $reply = $this->write($this->cleanupStep($cursor, $ends), andBarrier: true);
                [$cursor, $removed] = $reply;
                $count += $removed;
            } while ($cursor !== '0');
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
     * Clean a part of the database, from where the last request stopped. Without APCu to remember that, clean it all.
     *
     * @param array{int, int} $ends
     */
    private function resumeCleanup(array $ends): void
    {
        $memory = new Memory("redis-sentinel {$this->client()->settings->id()} {$this->database} {$this->prefix} ");
        $cursor = is_string($saved = $memory->get('cursor')) ? $saved : '0';
        $stepsLeft = $memory->isShared ? self::CLEANUP_STEPS : PHP_INT_MAX;
        do {
            /** @var array{string, int} $reply */
            $reply = $this->runAtOnce($this->cleanupStep($cursor, $ends));
            [$cursor, $removed] = $reply;
            $stepsLeft -= $removed < self::FEW_SESSIONS ? 1 : 0;
        } while ($cursor !== '0' && $stepsLeft > 0);
        $memory->set('cursor', $cursor, self::CURSOR_LIFETIME_S);
    }

    /**
     * @param array{int, int} $ends
     * @return list<int|string>
     */
    private function cleanupStep(string $cursor, array $ends): array
    {
        return ['EVAL', self::CLEAN, 0, $cursor, Client::pattern($this->prefix), ...$ends];
    }

    /** @param list<int|string> $command */
    private function runAtOnce(array $command): mixed
    {
        return $this->client()->run([$command], $this->database)[0];
    }

    private function discard(string $receipt): void
    {
        try {
            $this->runAtOnce(['DEL', $receipt]);
        } catch (Unavailable | CommandFailed) {
            // It expires.
        }
    }

    private function masterId(): string
    {
        return $this->withClient(static function (Client $client): string {
            $client->run([], waitS: $client->deadline);

            return $client->replication()->id;
        });
    }

    private function key(string $hash): string
    {
        return $this->prefix . $hash;
    }

    /** @return array{string, array<mixed>} the session as text and as data */
    private function read(string $key): array
    {
        $text = $this->ask(['GET', $key]);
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
     * Run a command that changes nothing, and return its reply.
     *
     * @param list<int|string> $command
     */
    private function ask(array $command): mixed
    {
        return $this->withClient(fn (Client $client): mixed => $client->run([$command], $this->database, $client->deadline)[0]);
    }

    /**
     * Run a command, wait for as many replicas as the master requires for a write, and return the reply.
     *
     * Each try that succeeds must have changed data, or there is nothing for the replicas to confirm.
     *
     * @param list<int|string> $command
     * @param-out int $tries how often it was sent
     * @param bool $andBarrier for a command that may change nothing
     */
    private function write(array $command, ?int &$tries = null, bool $andBarrier = false): mixed
    {
        $tries = 0;
        $commands = function () use ($command, $andBarrier, &$tries): array {
            $tries++;

            return $andBarrier ? [$command, $this->barrier()] : [$command];
        };

        return $this->withClient(function (Client $client) use ($commands): mixed {
            $required = $this->options['minReplicas'] ?? null;
            $replicas = Confirmation::replicas($client, is_int($required) ? $required : null);

            return $client->run($commands, $this->database, $client->deadline, replicas: $replicas)[0];
        });
    }

    /**
     * @template T
     * @param Closure(Client): T $run
     * @return T
     * @throws NotAvailable Redis refuses, or is away for longer than a failover takes
     */
    private function withClient(Closure $run): mixed
    {
        try {
            return $run($this->client());
        } catch (Unavailable | CommandFailed $failure) {
            throw new NotAvailable("Sessions are not available: {$failure->getMessage()}", 1766577601);
        }
    }

    private function client(): Client
    {
        return $this->client ??= Clients::fromOptions($this->options, 'sessions');
    }
}
