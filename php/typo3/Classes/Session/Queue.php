<?php

declare(strict_types=1);

namespace RedisHa\Typo3Sentinel\Session;

use Closure;

/** Limits how many PHP processes wait for sessions. The others go on serving pages that need none. */
final class Queue
{
    private const NAME = 'redis-sentinel waiting ';
    private const SHARE = 0.6;
    private const LEAST_PROCESSES = 5;
    /** Longer than a process waits. Processes that were killed do not count for ever. */
    private const MEMORY_S = 10;

    /**
     * Run something that waits.
     *
     * @template T of array
     * @param Closure(): T $run
     * @return T|null null if too many wait already
     */
    public static function wait(Closure $run): ?array
    {
        $limit = self::limit();
        if ($limit === null) {
            return $run();
        }
        for ($place = 0; $place < $limit; $place++) {
            if (apcu_add(self::NAME . $place, true, self::MEMORY_S)) {
                try {
                    return $run();
                } finally {
                    apcu_delete(self::NAME . $place);
                }
            }
        }

        return null;
    }

    private static function limit(): ?int
    {
        if (!function_exists('fpm_get_status') || !function_exists('apcu_enabled') || !apcu_enabled()) {
            return null;
        }
        $status = fpm_get_status();
        $processes = is_array($status) ? (int) $status['total-processes'] : 0;

        // A pool that is not `static` may start more of them.
        return (int) floor(self::SHARE * max($processes, self::LEAST_PROCESSES));
    }
}
