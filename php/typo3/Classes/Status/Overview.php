<?php

declare(strict_types=1);

namespace RedisHa\Typo3Sentinel\Status;

use RedisHa\Sentinel\Client;
use RedisHa\Sentinel\CommandFailed;
use RedisHa\Sentinel\Memory;
use RedisHa\Sentinel\Unavailable;
use RedisHa\Typo3Sentinel\Locking\Lease;

/** The state of one set of servers. */
final class Overview
{
    /** The share of `maxmemory` from which a Redis that can evict nothing counts as full. */
    private const FULL = 0.9;

    /** @param list<Part> $parts what the site has on these servers */
    public function __construct(private readonly Client $client, private readonly array $parts = [])
    {
    }

    /** @return list<Line> */
    public function lines(): array
    {
        $breaker = $this->breaker(); // A server that answers here would close it.

        return [...$this->master(), ...$breaker, ...$this->sentinels()];
    }

    /** @return list<Line> the servers that requests leave alone, because they did not answer a moment ago */
    private function breaker(): array
    {
        if (!(new Memory(''))->isShared) {
            return []; // This process does not know what others know.
        }
        $servers = $this->client->settings->sentinels;
        try {
            $servers[] = $this->client->sentinels->master(INF);
        } catch (Unavailable) {
            // The line of the master has the cause.
        }
        $paused = array_filter($servers, $this->client->breaker->isOpen(...));

        return [new Line('Circuit breaker', $paused === [] ? 'closed' : 'open for ' . implode(', ', $paused))];
    }

    /** @return list<Line> */
    private function master(): array
    {
        try {
            $info = $this->fields($this->client->run([['INFO']])[0]);
        } catch (Unavailable | CommandFailed $failure) {
            return [new Line('Master', 'does not answer', $failure->getMessage(), false)];
        }
        $replicas = (int) ($info['connected_slaves'] ?? 0);
        $canFailOver = $replicas > 0 || $this->client->settings->server !== null;
        $hits = (int) ($info['keyspace_hits'] ?? 0);
        $reads = $hits + (int) ($info['keyspace_misses'] ?? 0);

        return [
            new Line('Master', (string) $this->client->address()),
            new Line('Replicas', (string) $replicas, $canFailOver ? '' : 'no server can replace the master', $canFailOver),
            new Line('Hit rate', $reads > 0 ? round(100 * $hits / $reads) . ' %' : 'no reads yet', 'since the master started'),
            $this->memory($info),
            $this->policy($info['maxmemory_policy'] ?? 'unknown'),
            ...array_map($this->database(...), $this->parts),
        ];
    }

    /** @param array<string, string> $info */
    private function memory(array $info): Line
    {
        $most = (int) ($info['maxmemory'] ?? 0);
        $used = (int) ($info['used_memory'] ?? 0) - (int) ($info['mem_not_counted_for_evict'] ?? 0);
        $text = round($used / 1_048_576) . ' MB';
        if ($most === 0) {
            return new Line('Memory', $text, 'no limit: set maxmemory');
        }
        $policy = $info['maxmemory_policy'] ?? '';
        $hasTimeLimits = preg_grep('/^keys=\d+,expires=[1-9]/', $info) !== [];
        $canEvict = str_starts_with($policy, 'allkeys-') || (str_starts_with($policy, 'volatile-') && $hasTimeLimits);
        $isFull = $used >= self::FULL * $most && !$canEvict;
        $remark = $isFull ? 'full, and Redis can evict nothing: run cache:flush and redis:sessions, or raise maxmemory' : '';

        return new Line('Memory', "{$text} of " . round($most / 1_048_576) . ' MB', $remark, !$isFull);
    }

    private function policy(string $policy): Line
    {
        $isGood = !str_starts_with($policy, 'allkeys-');
        $hasCaches = array_filter($this->parts, static fn (Part $part): bool => $part->isCache()) !== [];

        return new Line('Eviction policy', $policy, match (true) {
            !$isGood => 'it evicts sessions, locks and the tags that flushes need: '
                . "move other applications' caches to another set, and then set " . ($hasCaches ? 'volatile-ttl' : 'noeviction'),
            $policy === 'noeviction' && $hasCaches => 'caches can fill the memory: set volatile-ttl',
            default => '',
        }, $isGood);
    }

    /** Write to the database of a part, and run a script there. */
    private function database(Part $part): Line
    {
        $title = "Database {$part->database}";
        $key = "{$part->prefix}redis-sentinel:status";
        try {
            $removal = ['EVAL', "return redis.call('DEL', KEYS[1])", 1, $key];
            $this->client->run([['SET', $key, 1, 'EX', 60], $removal], $part->database);

            return new Line($title, $part->name, $part->name === Part::LOCKS ? $this->lockRemark($part) : '');
        } catch (Unavailable | CommandFailed $failure) {
            return new Line($title, $part->name, $failure->getMessage(), false);
        }
    }

    private function lockRemark(Part $part): string
    {
        $lease = new Lease($this->client, $part->database, random_bytes(8), 1, isStrict: false);
        $lease->take();
        $lease->release();

        return $lease->isWatched()
            ? ''
            : 'locks end after their lifetime: give the user +subscribe +pubsub|numsub &redis-sentinel:*';
    }

    /** @return list<Line> */
    private function sentinels(): array
    {
        $lines = [];
        foreach ($this->client->settings->sentinels as $sentinel) {
            try {
                $lines[] = new Line("Sentinel {$sentinel}", "names {$this->client->sentinels->askOne($sentinel)}");
            } catch (Unavailable | CommandFailed $failure) {
                $lines[] = new Line("Sentinel {$sentinel}", 'does not help', $failure->getMessage(), false);
            }
        }

        return $lines;
    }

    /** @return array<string, string> */
    private function fields(mixed $reply): array
    {
        preg_match_all('/^(\w+):(.*?)\r?$/m', is_string($reply) ? $reply : '', $found);

        return array_combine($found[1], $found[2]);
    }
}
