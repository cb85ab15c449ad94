<?php

declare(strict_types=1);

/*
 * Lets a request die in the middle of an exchange with Redis. PHP prefers these functions to the global ones.
 *
 *     ?dieAt=NUMBER_OF_THE_POINT&by=exit|error
 */

namespace RedisHa\Sentinel;

function passPoint(): void
{
    static $points = 0;
    if (++$points === (int) ($_GET['dieAt'] ?? 0)) {
        header('X-Died: yes');
        $_GET['by'] === 'exit' ? exit : str_repeat('x', 1 << 30); // A fatal error skips all destructors.
    }
}

function fwrite($stream, string $text): int
{
    $count = \fwrite($stream, substr($text, 0, random_int(0, strlen($text))));
    passPoint();

    return $count + \fwrite($stream, substr($text, (int) $count));
}

function fgets($stream): string|false
{
    passPoint();

    return \fgets($stream);
}

function stream_get_contents($stream, int $length): string
{
    $text = \stream_get_contents($stream, random_int(0, $length));
    passPoint();

    return $text . \stream_get_contents($stream, $length - strlen($text));
}
