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

/**
 * Run a function of worker.php until it ends, and return its output.
 *
 * @param array<string, mixed> $settings
 */
function run_worker(string $function, array $settings): string
{
    $words = [PHP_BINARY, __DIR__ . '/worker.php', $function, json_encode($settings)];
    $process = proc_open($words, [1 => ['pipe', 'w'], 2 => ['redirect', 1]], $pipes);
    $output = (string) stream_get_contents($pipes[1]);
    proc_close($process);

    return $output;
}
