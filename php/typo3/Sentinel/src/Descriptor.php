<?php

declare(strict_types=1);

namespace RedisHa\Sentinel;

use FFI;

/** Programs that PHP starts inherit its open files and connections. They would keep the lock of a process that is killed. */
final class Descriptor
{
    private const FOLDER = '/proc/self/fd';
    private const F_SETFD = 2;
    private const FD_CLOEXEC = 1;

    /**
     * Keep a stream from such programs, where that is possible: on Linux, with FFI. PHP has no function for it, and
     * by default allows FFI only on the command line.
     *
     * @param resource $stream
     */
    public static function closeOnExec($stream): void
    {
        if (PHP_SAPI !== 'cli' || !extension_loaded('ffi') || !@is_dir(self::FOLDER) || !($own = fstat($stream))) {
            return;
        }
        try {
            $library = FFI::cdef('int fcntl(int, int, ...);');
        } catch (FFI\Exception) {
            return; // `ffi.enable` forbids it.
        }
        clearstatcache();
        foreach (glob(self::FOLDER . '/*') ?: [] as $path) {
            $other = @stat($path);
            if ($other && [$other['dev'], $other['ino']] === [$own['dev'], $own['ino']]) {
                $library->fcntl((int) basename($path), self::F_SETFD, self::FD_CLOEXEC); // @phpstan-ignore method.notFound
            }
        }
    }
}
