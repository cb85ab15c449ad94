<?php

declare(strict_types=1);

namespace RedisHa\Typo3Sentinel\Cache;

use Closure;
use Doctrine\DBAL\Exception as DatabaseException;
use Generator;
use InvalidArgumentException;
use RedisHa\Sentinel\Client;
use RedisHa\Sentinel\CommandFailed;
use RedisHa\Sentinel\Memory;
use RedisHa\Sentinel\Replication;
use RedisHa\Sentinel\Unavailable;
use RedisHa\Typo3Sentinel\Clients;
use RedisHa\Typo3Sentinel\Generations;
use RedisHa\Typo3Sentinel\Setup;
use RuntimeException;
use SensitiveParameter;
use Stringable;
use TYPO3\CMS\Core\Cache\Backend\AbstractBackend;
use TYPO3\CMS\Core\Cache\Backend\TaggableBackendInterface;
use TYPO3\CMS\Core\Cache\Exception;
use TYPO3\CMS\Core\Cache\Exception\InvalidDataException;
use TYPO3\CMS\Core\Cache\Frontend\FrontendInterface;

/**
 * A cache in Redis. While Redis is away the site works without it, and no flush is lost.
 *
 * Options, keys and error codes are those of TYPO3's own Redis backend.
 */
class RedisSentinelBackend extends AbstractBackend implements TaggableBackendInterface
{
    /** Every entry expires, or Redis could not evict it. */
    private const LONGEST_LIFETIME_S = 31_536_000;
    /** How many entries or tags a script removes. Others wait for it, some milliseconds. */
    private const CHUNK = 500;
    /** How long this web server keeps entries that Redis did not take. */
    private const COPY_S = 10;
    private const LOG_PAUSE_S = 10;
    /** A flush without an answer makes the whole cache invalid, so it has more time. */
    private const FLUSH_S = 0.5;

    /** @var array<string, mixed> */
    private array $server = [];
    private int $database = 0;
    private string $keyPrefix = '';
    private bool $compression = false;
    private int $compressionLevel = -1;
    private ?Client $client = null;
    /** What keys begin with. It holds for this state of the master, and until this process begins a generation. */
    private string $prefix = '';
    private ?Replication $master = null;
    private int $generation = 0;

    /** TYPO3 constructs all caches to flush some of them. So the connection is opened at first use. */
    public function initializeObject(): void
    {
    }

    public function setCache(FrontendInterface $cache): void
    {
        $identifier = $cache->getIdentifier();
        if (isset(Setup::NOT_IN_REDIS[$identifier])) {
            $reason = Setup::NOT_IN_REDIS[$identifier];
            throw new Exception("The cache `{$identifier}` cannot be in Redis: {$reason}", 1766577600);
        }
        parent::setCache($cache);
    }

    /** @param array<mixed> $tags */
    public function set($entryIdentifier, $data, array $tags = [], $lifetime = null): void
    {
        $this->requireText($entryIdentifier, 'identifier', 1377006651);
        if (!is_string($data)) {
            throw new InvalidDataException('The data must be a string, not ' . get_debug_type($data) . '.', 1279469941);
        }
        $lifetime ??= $this->defaultLifetime;
        if (!is_int($lifetime)) {
            throw new InvalidArgumentException('The lifetime must be an integer or null.', 1279488008);
        }
        if ($lifetime < 0) {
            throw new InvalidArgumentException('The lifetime must not be negative.', 1279487573);
        }
        $seconds = $lifetime === 0 ? self::LONGEST_LIFETIME_S : $lifetime;
        $stored = $this->compression ? (string) gzcompress($data, $this->compressionLevel) : $data;
        $tags = $this->texts($tags);
        $isSet = $this->ask(fn (Replication $master): array => [[
            ...['EVAL', Scripts::SET, 2, ...$this->keys($master, $entryIdentifier)],
            ...[$this->prefix($master), $entryIdentifier, $seconds, $stored, $this->ageMs(), ...$tags],
        ]]);
        if ($isSet === null && $this->copies()->isShared) {
            $this->copies()->set($this->copyName($entryIdentifier), $stored, min($seconds, self::COPY_S));
        }
    }

    public function get($entryIdentifier): mixed
    {
        $this->requireText($entryIdentifier, 'identifier', 1377006652);
        $replies = $this->ask(fn (Replication $master): array => [
            ['GET', "{$this->prefix($master)}identData:{$entryIdentifier}"],
        ]);
        $stored = $replies === null ? $this->copies()->get($this->copyName($entryIdentifier)) : $replies[0];
        if (!is_string($stored)) {
            return false;
        }

        // An entry from before compression was switched on counts as missing.
        return $this->compression && $stored !== '' ? @gzuncompress($stored) : $stored;
    }

    public function has($entryIdentifier): bool
    {
        $this->requireText($entryIdentifier, 'identifier', 1377006653);
        $replies = $this->ask(fn (Replication $master): array => [
            ['EXISTS', "{$this->prefix($master)}identData:{$entryIdentifier}"],
        ]);

        return $replies === null
            ? $this->copies()->get($this->copyName($entryIdentifier)) !== null
            : $replies[0] === 1;
    }

    public function remove($entryIdentifier): bool
    {
        $this->requireText($entryIdentifier, 'identifier', 1377006654);
        $removed = $this->invalidate(fn (Replication $master): array => [
            ...['EVAL', Scripts::REMOVE, 2, ...$this->keys($master, $entryIdentifier)],
            ...[$this->prefix($master), $entryIdentifier],
        ]);

        return $removed === 1;
    }

    /** @return list<string> */
    public function findIdentifiersByTag($tag): array
    {
        $this->requireText($tag, 'tag', 1377006655);
        $replies = $this->ask(fn (Replication $master): array => [
            ['SMEMBERS', "{$this->prefix($master)}tagIdents:{$tag}"],
        ]);

        return $this->texts($replies[0] ?? []);
    }

    public function flush(): void
    {
        if ($this->keyPrefix === '') {
            $this->invalidate(static fn (): array => ['FLUSHDB', 'ASYNC']);

            return;
        }
        try {
            $master = $this->client()->replication()->id;
            foreach ($this->ownKeys() as $keys) {
                $this->client()->run([['UNLINK', ...$keys]], $this->database);
            }
            $isWhole = $this->client()->replication()->id === $master;
        } catch (Unavailable | CommandFailed $failure) {
            $this->report($failure);
            $isWhole = false;
        }
        if ($isWhole) {
            $this->invalidate(static fn (): array => ['PING']);
        } else {
            Generations::instance()->end($this->cache());
        }
    }

    public function flushByTag($tag): void
    {
        $this->requireText($tag, 'tag', 1377006656);
        $this->flushByTags([$tag]);
    }

    /** @param array<mixed> $tags */
    public function flushByTags(array $tags): void
    {
        foreach (array_chunk($this->texts($tags), self::CHUNK) as $some) {
            do {
                $hasMore = $this->invalidate(function (Replication $master) use ($some): array {
                    $prefix = $this->prefix($master);
                    $keys = array_map(static fn (string $tag): string => "{$prefix}tagIdents:{$tag}", $some);

                    return ['EVAL', Scripts::FLUSH_TAGS, count($keys), ...$keys, $prefix, self::CHUNK];
                });
            } while ($hasMore === 1);
        }
    }

    /** Remove what is left of expired entries, and everything of generations that have ended. */
    public function collectGarbage(): void
    {
        $prefix = $this->keyPrefix . Generations::instance()->prefix($this->cache());
        $present = '/^' . preg_quote($prefix, '/') . '(identData|identTags|tagIdents|flushed):(.*)/s';
        try {
            foreach ($this->ownKeys() as $keys) {
                $commands = [];
                foreach ($keys as $key) {
                    if (!preg_match($present, $key, $parts)) {
                        $commands[] = ['UNLINK', $key];
                    } elseif ($parts[1] === 'identTags') {
                        $commands[] = ['EVAL', Scripts::CLEAN_ENTRY, 2, $key, "{$prefix}identData:{$parts[2]}"];
                    } elseif ($parts[1] === 'flushed') {
                        $commands[] = ['EVAL', Scripts::CLEAN_MARK, 1, $key];
                    } elseif ($parts[1] === 'tagIdents') {
                        $this->cleanTag($key, $prefix);
                    }
                }
                $this->client()->run($commands, $this->database);
            }
        } catch (Unavailable | CommandFailed $failure) {
            $this->report($failure);
        }
    }

    protected function setDatabase(mixed $database): void
    {
        if (!is_int($database)) {
            throw new InvalidArgumentException('The database must be an integer.', 1279763057);
        }
        if ($database < 0) {
            throw new InvalidArgumentException('The database must not be negative.', 1279763534);
        }
        $this->database = $database;
    }

    protected function setCompression(mixed $compression): void
    {
        if (!is_bool($compression)) {
            throw new InvalidArgumentException('`compression` must be true or false.', 1289679153);
        }
        $this->compression = $compression;
    }

    protected function setCompressionLevel(mixed $compressionLevel): void
    {
        if (!is_int($compressionLevel)) {
            throw new InvalidArgumentException('`compressionLevel` must be an integer.', 1289679154);
        }
        if ($compressionLevel < -1 || $compressionLevel > 9) {
            throw new InvalidArgumentException('`compressionLevel` must be between -1 and 9.', 1289679155);
        }
        $this->compressionLevel = $compressionLevel;
    }

    /** TYPO3's own backend has this option. Here the time limits are settings of the servers. */
    protected function setConnectionTimeout(mixed $connectionTimeout): void
    {
        if (!is_int($connectionTimeout)) {
            throw new InvalidArgumentException('`connectionTimeout` must be an integer.', 1487849315);
        }
        if ($connectionTimeout < 0) {
            throw new InvalidArgumentException('`connectionTimeout` must not be negative.', 1487849326);
        }
    }

    /** TYPO3's own backend has this option. Here all caches share one connection. */
    protected function setPersistentConnection(mixed $persistentConnection): void
    {
    }

    protected function setKeyPrefix(string $keyPrefix): void
    {
        $this->keyPrefix = $keyPrefix;
    }

    protected function setHostname(string $hostname): void
    {
        $this->server['hostname'] = $hostname;
    }

    protected function setPort(int|string $port): void
    {
        $this->server['port'] = $port;
    }

    /** @param list<string>|string $sentinels */
    protected function setSentinels(array|string $sentinels): void
    {
        $this->server['sentinels'] = $sentinels;
    }

    protected function setMaster(string $master): void
    {
        $this->server['master'] = $master;
    }

    /** @param array<string, mixed>|bool $tls */
    protected function setTls(array|bool $tls): void
    {
        $this->server['tls'] = $tls;
    }

    protected function setUsername(string $username): void
    {
        $this->server['username'] = $username;
    }

    /** @param array<string>|string|null $password with TYPO3 12 and 13 a user and its password */
    protected function setPassword(#[SensitiveParameter] array|string|null $password): void
    {
        $this->server['password'] = $password;
    }

    /** @return list<string> */
    private function texts(mixed $values): array
    {
        $texts = is_array($values) ? array_filter($values, fn (mixed $value): bool => is_scalar($value) || $value instanceof Stringable) : [];

        return array_values(array_unique(array_map(strval(...), $texts)));
    }

    private function requireText(mixed $value, string $name, int $code): void
    {
        if (!is_string($value) && !is_int($value) && !$value instanceof Stringable) {
            throw new InvalidArgumentException("The {$name} must be a string, not " . get_debug_type($value) . '.', $code);
        }
    }

    /**
     * Run commands on the master.
     *
     * @param Closure(Replication): list<list<int|float|string>> $commands
     * @param float $blockS how much longer than usual they may take
     * @return list<mixed>|null the replies; null while Redis is away
     */
    private function ask(Closure $commands, float $blockS = 0.0): ?array
    {
        try {
            return $this->client()->run($commands, $this->database, 0.0, $blockS);
        } catch (Unavailable | CommandFailed $failure) {
            $this->report($failure);

            return null;
        }
    }

    /**
     * Run a command that removes entries. If its result is unknown, invalidate all entries.
     *
     * @param Closure(Replication): list<int|float|string> $command
     * @return mixed its reply
     */
    private function invalidate(Closure $command): mixed
    {
        $commands = static fn (Replication $master): array => [$command($master), ['INFO', 'replication']];
        $replies = $this->ask($commands, self::FLUSH_S);
        if ($replies === null) {
            Generations::instance()->end($this->cache());

            return null;
        }
        try {
            Generations::instance()->noteFlush(Replication::parse($replies[1]));
        } catch (DatabaseException | RuntimeException $failure) {
            $cause = $failure->getMessage();
            $this->logger?->error("A failover may undo this flush of `{$this->cache()}`: no database: {$cause}");
        }

        return $replies[0];
    }

    /**
     * Return the keys of this cache, some at a time.
     *
     * @return Generator<int, non-empty-list<string>>
     */
    private function ownKeys(): Generator
    {
        $own = '/^' . preg_quote($this->keyPrefix, '/') . '([0-9a-f]{8}\.){0,2}(identData|identTags|tagIdents|flushed):/';
        foreach ($this->client()->keys($this->keyPrefix, $this->database) as $keys) {
            // The prefix of another cache may begin with this one.
            $keys = array_values(array_filter($keys, static fn (string $key): bool => preg_match($own, $key) === 1));
            if ($keys !== []) {
                yield $keys;
            }
        }
    }

    private function cleanTag(string $key, string $prefix): void
    {
        $cursor = '0';
        do {
            [$cursor] = $this->client()->run([['EVAL', Scripts::CLEAN_TAG, 1, $key, $prefix, $cursor]], $this->database);
        } while (is_string($cursor) && $cursor !== '0');
    }

    /** Return since when this request may have read what it stores; 0 on the command line, which has no requests. */
    private function ageMs(): int
    {
        $start = $_SERVER['REQUEST_TIME_FLOAT'] ?? 0;

        return PHP_SAPI === 'cli' || !is_float($start) ? 0 : max(1, (int) ceil(1000 * (microtime(true) - $start)));
    }

    private function client(): Client
    {
        return $this->client ??= Clients::fromOptions($this->server, $this->cache());
    }

    /** Return what all keys begin with, after a check that this master has all flushes. */
    private function prefix(Replication $master): string
    {
        if ($master !== $this->master || $this->generation !== Generations::$number) {
            $this->prefix = $this->keyPrefix . Generations::instance()->prefix($this->cache(), $master);
            $this->master = $master;
            $this->generation = Generations::$number;
        }

        return $this->prefix;
    }

    /** @return array{string, string} the keys of an entry and of its tags */
    private function keys(Replication $master, string|int|Stringable $identifier): array
    {
        $prefix = $this->prefix($master);

        return ["{$prefix}identData:{$identifier}", "{$prefix}identTags:{$identifier}"];
    }

    private function cache(): string
    {
        return $this->cacheIdentifier;
    }

    private function copies(): Memory
    {
        return new Memory("redis-sentinel copy {$this->database} {$this->keyPrefix} ");
    }

    private function copyName(string|int|Stringable $identifier): string
    {
        return $this->cache() . ' ' . Generations::instance()->prefix($this->cache()) . $identifier;
    }

    private function report(Unavailable|CommandFailed $failure): void
    {
        if ((new Memory('redis-sentinel log '))->add(md5($failure->getMessage()), true, self::LOG_PAUSE_S)) {
            $this->logger?->error("The cache `{$this->cache()}` works without Redis: {$failure->getMessage()}");
        }
    }
}
