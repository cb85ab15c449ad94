<?php

declare(strict_types=1);

namespace RedisHa\Sentinel;

/** Substitutes for functions that hosting providers often list in `disable_functions`. */
final class System
{
    /** Return the ID that tells a forked process from its parent, or 0 if PHP does not reveal it. */
    public static function processId(): int
    {
        return match (true) {
            function_exists('getmypid') => (int) getmypid(),
            function_exists('posix_getpid') => posix_getpid(),
            default => 0,
        };
    }

    public static function hostName(): string
    {
        return match (true) {
            function_exists('gethostname') => (string) gethostname(),
            function_exists('php_uname') => php_uname('n'),
            default => 'localhost',
        };
    }

    /** Return a value of php.ini, or false if it is unknown. */
    public static function setting(string $name): string|false
    {
        return function_exists('ini_get') ? ini_get($name) : false;
    }

    public static function log(string $message): void
    {
        if (function_exists('error_log')) {
            error_log($message);
        }
    }

    public static function sleep(float $seconds): void
    {
        if (function_exists('usleep')) {
            usleep((int) ($seconds * 1e6));
        } else {
            time_nanosleep((int) $seconds, (int) (fmod($seconds, 1.0) * 1e9));
        }
    }
}
