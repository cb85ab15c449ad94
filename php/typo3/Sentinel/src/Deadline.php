<?php

declare(strict_types=1);

namespace RedisHa\Sentinel;

/**
 * Limits how long requests wait for a failover.
 *
 * With a shared memory, the time counts from the start of the outage. So all requests wait out a failover, but in a
 * longer outage they fail at once and leave the processes to pages that need no Redis. Reads and confirmed writes have
 * separate outages, because a master without enough replicas still serves reads.
 */
final class Deadline
{
    private const READS = 'reads fail since';
    private const WRITES = 'writes fail since';

    /** The deadline of this request, which covers all its calls until a write succeeds. */
    private float $end = 0.0;

    public function __construct(private readonly float $seconds, private readonly ?Memory $memory = null)
    {
    }

    /**
     * Record a failure, and return true if there is time left to wait.
     *
     * @param float $start when the call began, from `microtime(true)`
     */
    public function allowsWaiting(float $start, bool $isWrite): bool
    {
        if ($start >= $this->end) {
            $this->end = $start + $this->seconds;
        }
        $name = $isWrite ? self::WRITES : self::READS;
        $since = $this->memory?->get($name);
        $since = is_float($since) ? $since : $start;
        $this->memory?->set($name, $since, max(1, (int) ceil($this->seconds)));

        return microtime(true) < min($this->end, $since + $this->seconds);
    }

    /** Record the end of an outage, if there was one. */
    public function succeeded(bool $isWrite): void
    {
        $this->end = $isWrite ? 0.0 : $this->end;
        foreach ($isWrite ? [self::READS, self::WRITES] : [self::READS] as $name) {
            if ($this->memory?->get($name) !== null) { // Deleting would lock APCu for all processes.
                $this->memory->delete($name);
            }
        }
    }
}
