<?php

declare(strict_types=1);

namespace RedisHa\Typo3Sentinel\Cache;

use Closure;
use Generator;
use RedisHa\Sentinel\Client;
use RedisHa\Sentinel\CommandFailed;
use RedisHa\Sentinel\Memory;
use RedisHa\Sentinel\Replication;
use RedisHa\Sentinel\Unavailable;
use RedisHa\Typo3Sentinel\Generations;
use RuntimeException;

/** The entries of one cache. While Redis is away the site works without it, and no flush is lost. */
final class Entries
{
    /** How many entries or tags a script removes. Others wait for it, some milliseconds. */
    private const CHUNK = 500;
    /** How long this web server keeps entries that Redis did not take. */
    private const COPY_S = 10;
    private const LOG_PAUSE_S = 10;
    /** A flush without an answer makes the whole cache invalid, so it has more time. */
    private const FLUSH_S = 0.5;
    /** How many tags Redis stores in a second at least. */
    private const TAGS_PER_S = 10_000;
    private const MB = 1_048_576;
    /** Lua copies a value several times, and blocks all other clients meanwhile. Larger ones bypass it. */
    private const LARGE_BYTES = self::MB;
    /** Redis and its replicas would be busy with a larger value for too long. */
    private const MAX_BYTES = 32 * self::MB;
    private const KINDS = '(identData|identTags|tagIdents|flushed):(.*)/s';
    /** How long the cleanup keeps a mark that it cannot merge: of a tag, and of a whole cache. */
    private const TAG_MARK_MS = 3_600_000;
    private const CACHE_MARK_MS = 86_400_000;

    private readonly Memory $copies;

    /**
     * @param Closure(string): void $log
     * @param bool $flushesLikeCore lets `flush()` leave no mark, and empty the database if there is no prefix
     */
    public function __construct(
        private readonly string $cache,
        private readonly Client $client,
        private readonly int $database,
        private readonly string $keyPrefix,
        private readonly Generations $generations,
        private readonly Request $request,
        private readonly Closure $log,
        private readonly bool $flushesLikeCore = false,
    ) {
        $this->copies = new Memory("redis-sentinel copy {$client->settings->id()} {$database} {$keyPrefix} {$cache} ");
    }

    /** @param list<string> $tags */
    public function set(string $identifier, string $data, array $tags, int $lifetimeS): void
    {
        if (strlen($data) > self::LARGE_BYTES) {
            $this->setLarge($identifier, $data, $tags, $lifetimeS);

            return;
        }
        $replies = $this->store($identifier, $data, $tags, $lifetimeS, $failure);
        if ($replies === null && $this->copies->isShared) {
            $this->copies->set($this->copyName($identifier), [$data, self::isRefusal($failure)], min($lifetimeS, self::COPY_S));
        }
    }

    public function get(string $identifier): string|false
    {
        $replies = $this->ask(static fn (string $prefix): array => ['GET', "{$prefix}identData:{$identifier}"]);

        return is_string($replies[0] ?? null) ? $replies[0] : $this->copy($identifier, isAway: $replies === null);
    }

    public function has(string $identifier): bool
    {
        $replies = $this->ask(static fn (string $prefix): array => ['EXISTS', "{$prefix}identData:{$identifier}"]);

        return $replies === [1] || $this->copy($identifier, isAway: $replies === null) !== false;
    }

    /** @return list<string> */
    public function identifiers(string $tag): array
    {
        /** @var array{list<string>}|null $replies */
        $replies = $this->ask(static fn (string $prefix): array => ['SMEMBERS', "{$prefix}tagIdents:{$tag}"]);

        return $replies[0] ?? [];
    }

    public function remove(string $identifier): bool
    {
        return $this->invalidate(fn (): bool => $this->change(self::removal($identifier)) === 1) ?? false;
    }

    /** @param list<string> $tags */
    public function flushByTags(array $tags): void
    {
        $this->invalidate(function () use ($tags): void {
            foreach (array_chunk($tags, self::CHUNK) as $some) {
                do {
                    $hasMore = $this->change(fn (string $prefix): array => $this->flushCommand(
                        Scripts::FLUSH_TAGS,
                        array_map(static fn (string $tag): string => "{$prefix}tagIdents:{$tag}", $some),
                        [$prefix, self::CHUNK],
                    ));
                } while ($hasMore === 1);
            }
        });
    }

    /** Remove the keys of this cache. The database may have those of other sites or releases too. */
    public function flush(): void
    {
        if ($this->flushesLikeCore && $this->keyPrefix === '') {
            $this->invalidate(fn (): mixed => $this->change(static fn (): array => ['FLUSHDB', 'ASYNC']));

            return;
        }
        $this->invalidate($this->flushInSteps(...));
    }

    /**
     * Remove what is left of expired entries, and everything of generations that have ended.
     *
     * @param string|null $sitePrefix below it, also remove the orphaned tags of other prefixes, such as former releases
     */
    public function collectGarbage(?string $sitePrefix = null): void
    {
        try {
            // This saves the generation, so that all web servers agree on which ones have ended.
            $this->generations->refresh();
            $this->change(static fn (): array => ['PING']);
            foreach ($this->ownKeys() as $keys) {
                $this->generations->refresh();
                $this->clean($keys, $this->prefix($this->client->replication()));
            }
            foreach ($sitePrefix === null ? [] : $this->client->keys($sitePrefix, $this->database) as $keys) {
                $this->removeOrphans(array_filter($keys, fn (string $key): bool => !$this->isOwn($key)));
            }
        } catch (Unavailable | CommandFailed $failure) {
            $this->report($failure);
        }
    }

    /**
     * Store an entry with one script.
     *
     * @param list<string> $tags
     * @return list<mixed>|null null if Redis is away or refuses
     */
    private function store(string $identifier, string $data, array $tags, int $lifetimeS, ?RuntimeException &$failure = null): ?array
    {
        return $this->ask(fn (string $prefix): array => [
            ...['EVAL', Scripts::SET, 3, ...self::keys($prefix, $identifier), $this->mark()],
            ...[$prefix, $identifier, $lifetimeS, $data, $this->request->ageMs(), $this->request->id, ...$tags],
        ], count($tags) / self::TAGS_PER_S, $failure);
    }

    /**
     * Store a large entry, or remove the former one. APCu gets no copy: it would drop everything else to make room.
     *
     * @param list<string> $tags
     */
    private function setLarge(string $identifier, string $data, array $tags, int $lifetimeS): void
    {
        $this->copies->delete($this->copyName($identifier));
        if (strlen($data) > self::MAX_BYTES) {
            $sizes = sprintf('%.1F MB, and the limit is %d MB', strlen($data) / self::MB, self::MAX_BYTES / self::MB);
            $this->logOnce("The cache `{$this->cache}` does not store the entry `{$identifier}`: it has {$sizes}");
            $this->ask(self::removal($identifier));

            return;
        }
        try {
            $this->storeInTransaction($identifier, $data, $tags, $lifetimeS);
        } catch (Unavailable | CommandFailed $failure) {
            $this->report($failure);
            $this->ask(self::removal($identifier));
        }
    }

    /**
     * @param list<string> $tags
     * @throws Unavailable|CommandFailed
     */
    private function storeInTransaction(string $identifier, string $data, array $tags, int $lifetimeS): void
    {
        $ageMs = $this->request->ageMs();
        try {
            // An empty transaction tests the user's rights. After a refused MULTI, Redis would still run what follows.
            /** @var array{string, string} $time */
            [$time] = $this->client->run([['TIME'], ['MULTI'], ['EXEC']], $this->database);
        } catch (Unavailable $failure) {
            if (!self::isRefusal($failure)) {
                throw $failure;
            }
            if ($this->store($identifier, $data, $tags, $lifetimeS) !== null) {
                $this->logOnce("Large entries of the cache `{$this->cache}` slow Redis down: give its user +multi +exec");
            }

            return;
        }
        $timeMs = sprintf('%.3F', (int) $time[0] * 1000 + (int) $time[1] / 1000);
        $this->client->run(function (Replication $master) use ($identifier, $data, $tags, $lifetimeS, $timeMs, $ageMs): array {
            $prefix = $this->prefix($master);
            $keys = self::keys($prefix, $identifier);
            $arguments = [$prefix, $identifier, $lifetimeS, $timeMs, $ageMs, $this->request->id, ...$tags];

            return [
                ['MULTI'],
                ['SETEX', $keys[0], $lifetimeS, $data],
                ['EVAL', Scripts::COMPLETE, 3, ...$keys, $this->mark(), ...$arguments],
                ['EXEC'],
            ];
        }, $this->database, blockS: count($tags) / self::TAGS_PER_S);
    }

    /** @return Closure(string): list<int|string> the command that removes an entry, for a prefix */
    private static function removal(string $identifier): Closure
    {
        return static fn (string $prefix): array => ['EVAL', Scripts::REMOVE, 2, ...self::keys($prefix, $identifier), $prefix, $identifier];
    }

    /** @return array{string, string} the keys of an entry's data and of its tags */
    private static function keys(string $prefix, string $identifier): array
    {
        return ["{$prefix}identData:{$identifier}", "{$prefix}identTags:{$identifier}"];
    }

    /** Return what the keys of the present generation begin with. */
    private function prefix(Replication $master): string
    {
        return $this->keyPrefix . $this->generations->prefix($this->cache, $master);
    }

    private static function isRefusal(?RuntimeException $failure): bool
    {
        return $failure instanceof Unavailable && $failure->isRefusal;
    }

    /**
     * @param list<string> $keys keys of this cache
     * @param string $prefix that of the present generation
     */
    private function clean(array $keys, string $prefix): void
    {
        /** @var array<string> $present */
        $present = preg_grep('/^' . preg_quote($prefix, '/') . self::KINDS, $keys) ?: [];
        $ended = array_values(array_diff($keys, $present));
        if ($ended !== []) {
            $this->client->run([['UNLINK', ...$ended]], $this->database);
        }
        $marks = array_filter($present, static fn (string $key): bool => str_starts_with($key, "{$prefix}flushed:"));
        if ($marks !== []) {
            $this->client->run([$this->flushCommand(Marks::MERGE, $marks)], $this->database);
        }
        $this->removeOrphans(array_diff($present, $marks));
    }

    /**
     * Remove old flush marks, and tags whose entry is gone. Each script checks before it removes, so any prefix is safe.
     *
     * @param array<string> $keys
     */
    private function removeOrphans(array $keys): void
    {
        $commands = [];
        foreach ($keys as $key) {
            if (preg_match('/flushIndex:(tags|holds)$/D', $key)) {
                $commands[] = ['EVAL', Marks::CLEAN_INDEX, 1, $key, self::TAG_MARK_MS];
            }
            if (!preg_match('/^(.*?)' . self::KINDS, $key, $parts)) {
                continue;
            }
            [, $prefix, $kind, $name] = $parts;
            if ($kind === 'identTags') {
                $commands[] = ['EVAL', Scripts::CLEAN_ENTRY, 2, $key, "{$prefix}identData:{$name}"];
            } elseif ($kind === 'flushed') {
                $commands[] = ['EVAL', Marks::CLEAN_MARK, 1, $key, $name === '' ? self::CACHE_MARK_MS : self::TAG_MARK_MS];
            } elseif ($kind === 'tagIdents') {
                $this->cleanTag($key, $prefix);
            }
        }
        $this->client->run($commands, $this->database);
    }

    private function cleanTag(string $key, string $prefix): void
    {
        $cursor = '0';
        do {
            [$cursor] = $this->client->run([['EVAL', Scripts::CLEAN_TAG, 1, $key, $prefix, $cursor]], $this->database);
        } while (is_string($cursor) && $cursor !== '0');
    }

    /**
     * Run a command on the master.
     *
     * @param Closure(string): list<int|float|string> $command gets what all keys begin with
     * @param float $blockS how much longer than usual it may take
     * @return list<mixed>|null a list with the reply; null if Redis is away or refuses
     */
    private function ask(Closure $command, float $blockS = 0.0, ?RuntimeException &$failure = null): ?array
    {
        try {
            $commands = fn (Replication $master): array => [$command($this->prefix($master))];

            return $this->client->run($commands, $this->database, blockS: $blockS);
        } catch (Unavailable | CommandFailed $failure) {
            $this->report($failure);

            return null;
        }
    }

    /**
     * Remove entries. If the result is unknown, make all entries invalid.
     *
     * @template T
     * @param Closure(): T $remove
     * @return T|null
     */
    private function invalidate(Closure $remove): mixed
    {
        $this->generations->refresh();
        try {
            return $remove();
        } catch (Unavailable | CommandFailed $failure) {
            $this->report($failure);
            $this->generations->end($this->cache);

            return null;
        }
    }

    /**
     * Run a command that a failover must not undo, and return its reply.
     *
     * @param Closure(string): list<int|float|string> $command gets what all keys begin with
     */
    private function change(Closure $command): mixed
    {
        $generation = '';
        [$reply, $state] = $this->client->run(function (Replication $master) use ($command, &$generation): array {
            $generation = $this->generations->prefix($this->cache, $master);

            return [$command($this->keyPrefix . $generation), ['INFO', 'replication']];
        }, $this->database, blockS: self::FLUSH_S);
        try {
            $this->generations->noteFlush(Replication::parse($state), $this->cache, $generation);
        } catch (RuntimeException $failure) {
            ($this->log)("A failover may undo this flush of `{$this->cache}`: no database: {$failure->getMessage()}");
        }

        return $reply;
    }

    /** Return the key of the whole cache's mark. */
    private function mark(): string
    {
        return "{$this->keyPrefix}flushed:";
    }

    /**
     * @param array<string> $keys
     * @param list<int|string> $arguments those after the ones that all flush scripts take
     * @return list<int|string>
     */
    private function flushCommand(string $script, array $keys, array $arguments = []): array
    {
        return ['EVAL', $script, count($keys), ...array_values($keys), $this->mark(), $this->request->id, $this->request->ageMs(), ...$arguments];
    }

    /** @return Generator<int, non-empty-list<string>> the keys of all generations of this cache, some at a time */
    private function ownKeys(): Generator
    {
        foreach ($this->client->keys($this->keyPrefix, $this->database) as $keys) {
            $keys = array_values(array_filter($keys, $this->isOwn(...)));
            if ($keys !== []) {
                yield $keys;
            }
        }
    }

    /** The lists of tags come last, so that they still name the remaining entries if the flush is killed. */
    private function flushInSteps(): void
    {
        $name = bin2hex(random_bytes(8));
        $this->client->run([$this->flushCommand(Marks::BEGIN_FLUSH, [], [$name])], $this->database, blockS: self::FLUSH_S);
        $master = $this->client->replication()->id;
        $isList = static fn (string $key): bool => str_contains($key, 'tagIdents:');
        $hasLists = false;
        foreach ($this->ownKeys() as $keys) {
            $others = array_diff_key($keys, array_filter($keys, $isList));
            $hasLists = $hasLists || $others !== $keys;
            if ($others !== []) {
                $this->flushStep(Marks::FLUSH_ENTRIES, $others, $name, $master);
            }
        }
        foreach ($hasLists ? $this->ownKeys() : [] as $keys) {
            $lists = array_filter($keys, $isList);
            if ($lists !== [] && $this->flushStep(Marks::FLUSH_LISTS, $lists, $name, $master) === false) {
                $this->removeOrphans($lists);
            }
        }
        $this->change(fn (): array => $this->flushCommand(Marks::END_FLUSH, $this->flushesLikeCore ? [$this->mark()] : [], [$name]));
        if ($this->client->replication()->id !== $master) {
            throw new Unavailable('the master changed during a flush');
        }
    }

    /**
     * @param array<string> $keys
     * @param string $master the replication ID with which the flush began
     */
    private function flushStep(string $script, array $keys, string $name, string $master): mixed
    {
        $commands = fn (Replication $present): array => [$this->flushCommand($script, $keys, [$name, (int) ($present->id === $master)])];

        return $this->client->run($commands, $this->database, blockS: self::FLUSH_S)[0];
    }

    /** Return true for a key of this cache, except its mark. The prefix of another cache may begin with this one. */
    private function isOwn(string $key): bool
    {
        return $key !== $this->mark()
            && preg_match('/^' . preg_quote($this->keyPrefix, '/') . '([0-9a-f]{8}\.){0,3}' . self::KINDS, $key) === 1;
    }

    /** Return this web server's copy of an entry. While Redis answers, only entries that it refused count. */
    private function copy(string $identifier, bool $isAway): string|false
    {
        /** @var array{string, bool}|null $copy */
        $copy = $this->copies->get($this->copyName($identifier));

        return $copy !== null && ($isAway || $copy[1]) ? $copy[0] : false;
    }

    private function copyName(string $identifier): string
    {
        return "{$this->generations->version($this->cache)} {$identifier}";
    }

    private function report(Unavailable|CommandFailed $failure): void
    {
        $this->logOnce("The cache `{$this->cache}` works without Redis: {$failure->getMessage()}", $failure->getMessage());
    }

    /** Log a message, unless this web server has just logged one with the same cause. */
    private function logOnce(string $message, ?string $cause = null): void
    {
        if ((new Memory('redis-sentinel log '))->add(md5($cause ?? $message), true, self::LOG_PAUSE_S)) {
            ($this->log)($message);
        }
    }
}
