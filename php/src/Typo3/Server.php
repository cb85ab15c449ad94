<?php

declare(strict_types=1);

namespace RedisHa\Typo3;

/** The Redis server in the options of a cache, of sessions or of locks. */
final class Server
{
    private const TIMEOUT_S = 2.0;
    /** Replies to a write that the server or the user's rights do not allow. */
    private const REFUSALS = '/^(NOPERM|MISCONF|NOREPLICAS|OOM|BUSY|LOADING)/';

    public readonly string $address;
    private readonly string $host;
    private readonly int $port;

    /**
     * @param array<string, mixed> $options
     * @param list<string> $write a command that would write a key. Its lifetime of 0 s makes it invalid, so that
     *     Redis checks the user's rights and its own state, and writes nothing.
     */
    public function __construct(
        #[\SensitiveParameter] private readonly array $options,
        private readonly array $write,
    ) {
        $this->host = (string)($options['hostname'] ?? '127.0.0.1');
        $this->port = (int)($options['port'] ?? 6379);
        $this->address = $this->port > 0 ? "$this->host:$this->port" : $this->host;
    }

    /**
     * Connect, log in, select the database, read a key, and try to write it.
     *
     * @return array{0: ?array{stage: string, why: string}, 1: ?array<string, mixed>} the step that has failed, or
     *     the properties of the server
     */
    public function test(): array
    {
        $redis = new \Redis();
        $database = (int)($this->options['database'] ?? 0);
        $timeouts = [self::TIMEOUT_S, null, 0, self::TIMEOUT_S];
        $steps = [
            'connect' => fn(): bool => $redis->connect($this->host, $this->port, ...$timeouts),
            'password' => fn(): bool => $this->credentials() === null || $redis->auth($this->credentials()),
            'cluster' => fn(): bool => $this->isSingle($redis) ?: throw new \RedisException('it is in cluster mode'),
            'database' => static fn(): bool => $redis->select($database),
            'rights' => fn(): bool => $redis->exists($this->write[1]) !== false,
            'write' => fn(): bool => !preg_match(self::REFUSALS, $this->refusal($redis)),
        ];
        foreach ($steps as $stage => $step) {
            try {
                $error = $step() ? null : $redis->getLastError() ?? 'refused';
            } catch (\RedisException $exception) {
                $error = $exception->getMessage();
            }
            if ($error !== null) {
                $stage = self::stage($error, $stage);
                // Some versions of php-redis return the line end as well.
                return [['stage' => $stage, 'why' => rtrim($this->mask($error), "\0..\x20")], null];
            }
        }
        return [null, $this->ask($redis)];
    }

    /** Return the stage that an error belongs to: any step may be the first that needs a login or a right. */
    public static function stage(string $error, string $step): string
    {
        return match (1) {
            preg_match('/(^|answers )(NOAUTH|WRONGPASS|DENIED|ERR AUTH)/', $error) => 'password',
            preg_match('/(^|answers )NOPERM/', $error) => 'rights',
            default => $step,
        };
    }

    /**
     * @param array<string, int|float|string> $info the fields of INFO
     * @return array<string, mixed>
     */
    public static function properties(array $info): array
    {
        return [
            'id' => (string)($info['run_id'] ?? ''),
            'policy' => $info['maxmemory_policy'] ?? null,
            'maxmemory' => (int)($info['maxmemory'] ?? 0),
            'used_memory' => (int)($info['used_memory'] ?? 0) - (int)($info['mem_not_counted_for_evict'] ?? 0),
            'has_expiring_keys' => preg_grep('/^keys=\d+,expires=[1-9]/', $info) !== [],
            'role' => $info['role'] ?? null,
            'replicas' => (int)($info['connected_slaves'] ?? 0),
        ];
    }

    /** Return whether it runs without cluster mode; true if the user may not ask. */
    private function isSingle(\Redis $redis): bool
    {
        try {
            $info = $redis->info('cluster');
        } catch (\RedisException) {
            return true;
        }
        $redis->clearLastError();
        return !is_array($info) || (int)($info['cluster_enabled'] ?? 0) === 0;
    }

    /** Return the error of the write. */
    private function refusal(\Redis $redis): string
    {
        $redis->clearLastError();
        $redis->rawCommand(...$this->write);
        return (string)$redis->getLastError();
    }

    /** Remove the password from an error message, which may quote it. */
    public function mask(string $text): string
    {
        $password = $this->options['password'] ?? '';
        $secret = (string)(is_array($password) ? $password['pass'] ?? end($password) : $password);
        return $secret === '' ? $text : str_replace($secret, '…', $text);
    }

    /** @return string|list<string>|array<string, string>|null as TYPO3 passes them to php-redis */
    private function credentials(): string|array|null
    {
        $password = $this->options['password'] ?? '';
        $user = (string)($this->options['username'] ?? '');
        return match (true) {
            $password === '' || $password === [] => null,
            is_array($password) => $password,
            $user !== '' => [$user, (string)$password],
            default => (string)$password,
        };
    }

    /** @return array<string, mixed> */
    private function ask(\Redis $redis): array
    {
        try {
            $info = $redis->info();
        } catch (\RedisException) {
            $info = false;
        }
        if (!is_array($info)) {
            return ['trouble' => 'the user may not run INFO'];
        }
        return self::properties($info) + ['direct' => $this->isDirect($redis)];
    }

    /** Return whether the address belongs to the server itself, not to a proxy; null if unknown. */
    private function isDirect(\Redis $redis): ?bool
    {
        $client = $redis->rawCommand('CLIENT', 'INFO');
        if (!is_string($client) || !preg_match('/(?:^| )laddr=(\S+)/', $client, $match)) {
            return null;
        }
        $host = preg_replace('#^\w+://#', '', $this->host);
        return $match[1] === gethostbyname((string)$host) . ':' . $this->port;
    }
}
