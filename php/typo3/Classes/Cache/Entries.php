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
    /** How long no entry is stored after a step of `flush()`, unless it ends earlier. */
    private const HOLD_MS = 5000;
    /** How many tags Redis stores in a second at least. */
    private const TAGS_PER_S = 10_000;
    private const KINDS = '(identData|identTags|tagIdents|flushed):(.+)/s';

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
        $replies = $this->ask(fn (string $prefix): array => [
            ...['EVAL', Scripts::SET, 3, "{$prefix}identData:{$identifier}", "{$prefix}identTags:{$identifier}", $this->mark()],
            ...[$prefix, $identifier, $lifetimeS, $data, $this->request->ageMs(), $this->request->id, ...$tags],
        ], count($tags) / self::TAGS_PER_S, $failure);
        if ($replies === null && $this->copies->isShared) {
            $isRefused = $failure instanceof Unavailable && !$failure->isPassing;
            $this->copies->set($this->copyName($identifier), [$data, $isRefused], min($lifetimeS, self::COPY_S));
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
        return $this->invalidate(fn (): bool => $this->change(static fn (string $prefix): array => [
            ...['EVAL', Scripts::REMOVE, 2, "{$prefix}identData:{$identifier}", "{$prefix}identTags:{$identifier}"],
            ...[$prefix, $identifier],
        ]) === 1) ?? false;
    }

    /** @param list<string> $tags */
    public function flushByTags(array $tags): void
    {
        $this->invalidate(function () use ($tags): void {
            foreach (array_chunk($tags, self::CHUNK) as $some) {
                do {
                    $hasMore = $this->change(fn (string $prefix): array => [
                        ...['EVAL', Scripts::FLUSH_TAGS, count($some)],
                        ...array_map(static fn (string $tag): string => "{$prefix}tagIdents:{$tag}", $some),
                        ...[$prefix, self::CHUNK, $this->request->id],
                    ]);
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
        $this->invalidate(function (): void {
            // An entry that is stored meanwhile could lose the lists of its tags.
            $hold = $this->markFlush(self::HOLD_MS);
            $this->client->run([$hold], $this->database, blockS: self::FLUSH_S);
            $master = $this->client->replication()->id;
            foreach ($this->ownKeys() as $keys) {
                $this->client->run([$hold, ['UNLINK', ...$keys]], $this->database, blockS: self::FLUSH_S);
            }
            $this->change(fn (): array => $this->markFlush(0));
            if ($this->client->replication()->id !== $master) {
                throw new Unavailable('the master changed during a flush');
            }
        });
    }

    /** Remove what is left of expired entries, and everything of generations that have ended. */
    public function collectGarbage(): void
    {
        try {
            // This saves the generation, so that all web servers agree on which ones have ended.
            $this->generations->refresh();
            $this->change(static fn (): array => ['PING']);
            foreach ($this->ownKeys() as $keys) {
                $this->generations->refresh();
                $this->clean($keys, $this->keyPrefix . $this->generations->prefix($this->cache, $this->client->replication()));
            }
        } catch (Unavailable | CommandFailed $failure) {
            $this->report($failure);
        }
    }

    /** @param list<string> $keys */
    private function clean(array $keys, string $prefix): void
    {
        $commands = [];
        foreach ($keys as $key) {
            if (!preg_match('/^' . preg_quote($prefix, '/') . self::KINDS, $key, $parts)) {
                $commands[] = ['UNLINK', $key];
            } elseif ($parts[1] === 'identTags') {
                $commands[] = ['EVAL', Scripts::CLEAN_ENTRY, 2, $key, "{$prefix}identData:{$parts[2]}"];
            } elseif ($parts[1] === 'flushed') {
                $commands[] = ['EVAL', Scripts::CLEAN_MARK, 1, $key];
            } elseif ($parts[1] === 'tagIdents') {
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
            return $this->client->run(fn (Replication $master): array => [
                $command($this->keyPrefix . $this->generations->prefix($this->cache, $master)),
            ], $this->database, blockS: $blockS);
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

    /** Return the key with the time of the last `flush()`. */
    private function mark(): string
    {
        return "{$this->keyPrefix}flushed:";
    }

    /** @return list<int|string> */
    private function markFlush(int $holdMs): array
    {
        return $this->flushesLikeCore ? ['PING'] : ['EVAL', Scripts::MARK_FLUSH, 1, $this->mark(), $holdMs, $this->request->id];
    }

    /** @return Generator<int, non-empty-list<string>> the keys of all generations of this cache, some at a time */
    private function ownKeys(): Generator
    {
        $own = '/^' . preg_quote($this->keyPrefix, '/') . '([0-9a-f]{8}\.){0,3}' . self::KINDS;
        foreach ($this->client->keys($this->keyPrefix, $this->database) as $keys) {
            // The prefix of another cache may begin with this one.
            $keys = array_values(array_filter($keys, static fn (string $key): bool => preg_match($own, $key) === 1));
            if ($keys !== []) {
                yield $keys;
            }
        }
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
        if ((new Memory('redis-sentinel log '))->add(md5($failure->getMessage()), true, self::LOG_PAUSE_S)) {
            ($this->log)("The cache `{$this->cache}` works without Redis: {$failure->getMessage()}");
        }
    }
}
