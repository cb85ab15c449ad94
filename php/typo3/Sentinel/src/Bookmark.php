<?php

declare(strict_types=1);

namespace RedisHa\Sentinel;

/**
 * The position of the Sentinel that answered last, for processes that share no memory.
 *
 * Without it each of them would wait for a Sentinel whose machine is lost. The file holds no address, because other
 * accounts can write to its folder. If it cannot be written, only that time is lost.
 */
final class Bookmark
{
    private readonly string $path;

    public function __construct(Settings $settings)
    {
        $account = function_exists('posix_geteuid') ? posix_geteuid() : PHP_SAPI;
        $this->path = sys_get_temp_dir() . "/redis-ha-sentinel-{$settings->id()}-{$account}";
    }

    public function read(): int
    {
        return @is_file($this->path) ? max(0, (int) @file_get_contents($this->path, length: 4)) : 0;
    }

    public function write(int $position): void
    {
        // A new file replaces the old one, so that no link is followed.
        $new = @tempnam(dirname($this->path), 'redis-ha-');
        if ($new !== false && !(@file_put_contents($new, (string) $position) && @rename($new, $this->path))) {
            @unlink($new);
        }
    }
}
