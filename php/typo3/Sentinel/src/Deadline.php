<?php

declare(strict_types=1);

namespace RedisHa\Sentinel;

use Closure;

/**
 * Limits how long requests wait for a failover.
 *
 * With a shared memory, the time counts from the start of the outage. So all requests wait out a failover, but in a
 * longer outage they fail at once and leave the processes to pages that need no Redis. Reads and confirmed writes have
 * separate outages, because a master without enough replicas still serves reads.
 *
 * If no call has failed for as long as the deadline, the outage may have ended unnoticed. The next failure then counts
 * as a new outage, unless the caller can show that the old one goes on.
 */
final class Deadline
{
    private const READS = 'reads fail since';
    private const WRITES = 'writes fail since';
    /** The prefix under which an outage that has passed the deadline is kept for longer. */
    private const OVERDUE = 'overdue: ';
    private const OVERDUE_S = 86_400;

    /** The deadline of this request, which covers all its calls until a write succeeds. */
    private float $end = 0.0;

    public function __construct(private readonly float $seconds, private readonly ?Memory $memory = null)
    {
    }

    /**
     * Record a failure, and return true if there is time left to wait.
     *
     * @param float $start when the call began, from `microtime(true)`
     * @param (Closure(float): bool)|null $isDownFor returns whether the servers have been down for so many seconds
     */
    public function allowsWaiting(float $start, bool $isWrite, ?Closure $isDownFor = null): bool
    {
        if ($start >= $this->end) {
            $this->end = $start + $this->seconds;
        }
        $name = $isWrite ? self::WRITES : self::READS;
        $since = $this->since($name) ?? $this->overdueSince($name, $isDownFor) ?? $start;
        $this->remember($name, $since);
        $now = microtime(true);
        if ($now >= $since + $this->seconds) {
            $this->memory?->set(self::OVERDUE . $name, $since, self::OVERDUE_S);
        }

        return $now < min($this->end, $since + $this->seconds);
    }

    /** Record the failure of a call that does not wait, such as a cache's. It prolongs an outage, but begins none. */
    public function failed(): void
    {
        $since = $this->since(self::READS);
        if ($since !== null) {
            $this->remember(self::READS, $since);
        }
    }

    /** Record the end of an outage, if there was one. */
    public function succeeded(bool $isWrite): void
    {
        $this->end = $isWrite ? 0.0 : $this->end;
        foreach ($isWrite ? [self::READS, self::WRITES] : [self::READS] as $name) {
            $this->forget($name);
            $this->forget(self::OVERDUE . $name);
        }
    }

    private function since(string $name): ?float
    {
        $since = $this->memory?->get($name);

        return is_float($since) ? $since : null;
    }

    /** @param (Closure(float): bool)|null $isDownFor */
    private function overdueSince(string $name, ?Closure $isDownFor): ?float
    {
        $since = $this->since(self::OVERDUE . $name);

        return $since !== null && $isDownFor !== null && $isDownFor($this->seconds) ? $since : null;
    }

    private function remember(string $name, float $since): void
    {
        $this->memory?->set($name, $since, max(1, (int) ceil($this->seconds)));
    }

    private function forget(string $name): void
    {
        if ($this->memory?->get($name) !== null) { // Deleting would lock APCu for all processes.
            $this->memory->delete($name);
        }
    }
}
