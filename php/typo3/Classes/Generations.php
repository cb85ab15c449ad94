<?php

declare(strict_types=1);

namespace RedisHa\Typo3Sentinel;

use RedisHa\Sentinel\Memory;
use RedisHa\Sentinel\Replication;
use RuntimeException;

/**
 * Makes cache entries invalid without Redis, for flushes that Redis did not run or lost in a failover.
 *
 * The name of a cache's generation is part of all its keys. It is in the database, so that all web servers and
 * the command line have the same. Beside it is the position of the cache's last flush in the replication stream.
 * A master that has not come so far has lost the flush. Then each process derives the same new name from that
 * position, so only flushes write to the database.
 */
final class Generations
{
    private const ALL = 'all';
    private const LIFETIME_S = 1.0;
    private const MEMORY_S = 86_400;
    private const TRIES = 20;
    /** Where functions for the end of a process run after each request. */
    private const WITH_SHORT_REQUESTS = ['fpm-fcgi', 'cgi-fcgi', 'apache2handler'];

    private static ?self $instance = null;
    private readonly Memory $memory;
    /** @var array<string, string> */
    private array $values = [];
    private float $readAt = 0.0;
    /** @var array<string, array{Replication, string}> by cache: the master after a flush, and the prefix of its keys */
    private array $unsaved = [];

    public function __construct(private readonly Registry $registry)
    {
        $this->memory = new Memory('redis-sentinel ' . md5(Setup::encryptionKey() . __DIR__) . ' ');
    }

    public static function instance(): self
    {
        return self::$instance ??= new self(new Registry());
    }

    /**
     * Return what the keys of a cache begin with. It is empty until a generation has ended.
     *
     * @param Replication|null $master the server that has the keys; if it lost a flush, the prefix is a new one
     */
    public function prefix(string $cache, ?Replication $master = null): string
    {
        $values = $this->values();
        $prefix = '';
        foreach ([$values[self::ALL] ?? '', $this->nameOn($master, $cache), $values["cache {$cache}"] ?? ''] as $name) {
            $prefix .= $name === '' ? '' : "{$name}.";
        }

        return $prefix;
    }

    /** Return a text that changes with each flush of a cache. */
    public function version(string $cache): string
    {
        $unsaved = isset($this->unsaved[$cache]) ? microtime() : '';

        return $this->prefix($cache) . ($this->values["position {$cache}"] ?? '') . $unsaved;
    }

    /** Ask the database. A flush must reach the generation that other processes use now. */
    public function refresh(): void
    {
        try {
            $this->read();
        } catch (RuntimeException) {
            $this->readAt = microtime(true); // Without a database there is no page either, but the command line may go on.
        }
    }

    /**
     * Make all entries of a cache invalid.
     *
     * @throws RuntimeException they stay valid
     */
    public function end(string $cache): void
    {
        $key = $cache === self::ALL ? self::ALL : "cache {$cache}";
        $this->change($key, static fn (): string => self::newName());
    }

    /**
     * Note a flush. A request does several for an edit, so their position is saved once, at its end.
     *
     * @param Replication $master its state after the flush
     * @param string $prefix the generation that was flushed
     * @throws RuntimeException the flush is not protected from a failover
     */
    public function noteFlush(Replication $master, string $cache, string $prefix): void
    {
        if (!in_array(PHP_SAPI, self::WITH_SHORT_REQUESTS, true)) {
            $this->save($cache, $master, $prefix);

            return;
        }
        $earlier = $this->unsaved[$cache] ?? null;
        $this->unsaved[$cache] = [$master, $prefix];
        if ($earlier === null) {
            register_shutdown_function($this->saveAtEnd(...), $cache);
        } elseif ($earlier[0]->id !== $master->id || $earlier[1] !== $prefix) {
            $this->save($cache, ...$earlier);
        }
    }

    private function saveAtEnd(string $cache): void
    {
        try {
            $this->save($cache, ...$this->unsaved[$cache]);
        } catch (RuntimeException $failure) {
            error_log("A failover may undo the last flush of `{$cache}`: no database: {$failure->getMessage()}");
        }
        unset($this->unsaved[$cache]);
    }

    /** Save how far the master was after a flush. The position only grows, unless another server is the master. */
    private function save(string $cache, Replication $master, string $prefix): void
    {
        $this->change("position {$cache}", function (bool $isRepeated) use ($cache, $master, $prefix): ?string {
            [$id, $offset] = $this->position($cache);
            // If the generation has changed since the flush, the present one has not had it.
            $isPresent = $this->prefix($cache, $master) === $prefix;
            // The offset of a server without replicas stands still.
            $isSaved = $offset > $master->offset || ($isRepeated && $offset === $master->offset);
            if ($isPresent && $id === $master->id && $isSaved) {
                return null;
            }
            $name = $isPresent ? $this->nameOn($master, $cache) : self::newName();

            return "{$master->id} {$master->offset} {$name} " . self::newName();
        });
    }

    /** @return array{string, int, string} replication ID, offset and generation of the last flush */
    private function position(string $cache): array
    {
        [$id, $offset, $name] = explode(' ', $this->values["position {$cache}"] ?? '') + ['', '0', ''];

        return [$id, (int) $offset, $name];
    }

    /** Return the generation of the last flush, or its successor if the master has lost that flush. */
    private function nameOn(?Replication $master, string $cache): string
    {
        [$id, $offset, $name] = $this->position($cache);
        if ($master === null || $id === '' || $id === $master->id) {
            return $name;
        }
        // A master knows only its predecessor. So each web server remembers the last one that had the flush.
        $position = $this->values["position {$cache}"];
        $heir = $this->memory->get("heir {$position}");
        if ($heir === $master->id) {
            return $name;
        }
        if ($master->contains($id, $offset) || (is_string($heir) && $master->contains($heir, $offset))) {
            $this->memory->set("heir {$position}", $master->id, self::MEMORY_S);

            return $name;
        }

        return substr(md5($position), 0, 8);
    }

    /** @return array<string, string> */
    private function values(): array
    {
        // A request that began in a generation stores in it. What it has read may be older than the next one.
        $isOfRequest = PHP_SAPI !== 'cli' && $this->readAt >= ($_SERVER['REQUEST_TIME_FLOAT'] ?? INF);
        if ($isOfRequest || microtime(true) - $this->readAt < self::LIFETIME_S) {
            return $this->values;
        }
        /** @var array{time: float, values: array<string, string>}|null $known */
        $known = $this->memory->get('values');
        $this->values = $known['values'] ?? $this->values;
        $this->readAt = microtime(true);
        if ($known === null || $this->readAt - $known['time'] >= self::LIFETIME_S) {
            $this->refresh();
        }

        return $this->values;
    }

    private function read(): void
    {
        $start = microtime(true);
        $this->values = $this->registry->read();
        $this->readAt = microtime(true);
        $this->memory->set('values', ['time' => $start, 'values' => $this->values], self::MEMORY_S);
    }

    /**
     * @param callable(bool): ?string $value gets whether another process came first; returns null for no change
     * @throws RuntimeException the value was not saved
     */
    private function change(string $key, callable $value): void
    {
        for ($try = 0; $try < self::TRIES; $try++) {
            $this->read();
            $old = $this->values[$key] ?? null;
            $new = $value($try > 0);
            if ($new === null) {
                return;
            }
            if ($this->registry->replace($key, $old, $new)) {
                $this->read();

                return;
            }
        }
        throw new RuntimeException("`{$key}` was not saved: too many changes at the same time");
    }

    private static function newName(): string
    {
        return bin2hex(random_bytes(4));
    }
}
