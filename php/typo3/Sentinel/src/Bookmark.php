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
    /** Null if PHP does not reveal its temporary folder. */
    private readonly ?string $path;

    public function __construct(Settings $settings)
    {
        $account = function_exists('posix_geteuid') ? posix_geteuid() : PHP_SAPI;
        $name = "redis-ha-sentinel-{$settings->id()}-{$account}";
        $this->path = function_exists('sys_get_temp_dir') ? sys_get_temp_dir() . "/{$name}" : null;
    }

    public function read(): int
    {
        return $this->path !== null && @is_file($this->path) ? max(0, (int) @file_get_contents($this->path, length: 4)) : 0;
    }

    public function write(int $position): void
    {
        if ($this->path === null || !function_exists('tempnam')) {
            return;
        }
        // A new file replaces the old one, so that no link is followed.
        $new = @tempnam(dirname($this->path), 'redis-ha-');
        if ($new !== false && !(@file_put_contents($new, (string) $position) && @rename($new, $this->path))) {
            @unlink($new);
        }
    }
}
