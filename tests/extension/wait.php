<?php

declare(strict_types=1);

namespace RedisHa\Tests;

use RedisException;
use RuntimeException;

/** Wait until a condition is true. A server that closes the connection meanwhile is asked again. */
function wait_until(callable $condition, string $what, float $timeoutS = 60.0): void
{
    $end = microtime(true) + $timeoutS;
    while (true) {
        try {
            if ($condition()) {
                return;
            }
        } catch (RedisException) {
            // The next try has a connection of its own.
        }
        if (microtime(true) > $end) {
            throw new RuntimeException("not within {$timeoutS} s: {$what}");
        }
        usleep(20_000);
    }
}
