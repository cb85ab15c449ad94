<?php

declare(strict_types=1);

namespace RedisHa\Session;

use RedisHa\Sentinel\System;

/**
 * A process, named HOST:NAMESPACE:PID. Containers may have the same host name, but each has its own PID namespace.
 *
 * Hosting providers often disable the functions for these. The part is then empty, and the process counts as running.
 */
final class Process
{
    private const EPERM = 1; // the process runs under another account

    public static function current(): string
    {
        return implode(':', [self::host(), self::pidNamespace(), self::id()]);
    }

    public static function id(): ?int
    {
        return System::processId() ?: null;
    }

    /** Return whether the process that created a token has ended; false for other machines. */
    public static function hasEnded(string $token): bool
    {
        [$host, $namespace, $process] = explode(':', $token) + ['', '', ''];
        $isLocal = $host === self::host() && $namespace === self::pidNamespace();

        return $isLocal && !in_array('', [$host, $namespace, $process], true) && !self::isRunning((int) $process);
    }

    public static function isRunning(int $process): bool
    {
        if (function_exists('posix_kill') && function_exists('posix_get_last_error')) {
            return posix_kill($process, 0) || posix_get_last_error() === self::EPERM;
        }

        // `open_basedir` and the mount option `hidepid` hide running processes, the first one too.
        return !@is_dir('/proc/1') || @is_dir("/proc/{$process}");
    }

    /** Return the host name. A substitute such as `localhost` would make all machines look the same. */
    private static function host(): string
    {
        return function_exists('gethostname') ? (string) gethostname() : '';
    }

    /** Return the PID namespace, such as 4026531836; empty if `open_basedir` forbids /proc. */
    private static function pidNamespace(): string
    {
        $link = function_exists('readlink') ? (string) @readlink('/proc/self/ns/pid') : '';

        return preg_replace('/\D/', '', $link) ?? '';
    }
}
