<?php

declare(strict_types=1);

namespace RedisHa\Typo3Sentinel\Status;

/** Finds a `redis.local.php` that has no effect. The settings that redis-ha printed before 0.6.0 ignore it. */
final class LocalSettings
{
    /** @return list<Line> */
    public static function lines(string $folder): array
    {
        $path = "{$folder}/redis.local.php";
        if (!is_file($path) || in_array(realpath($path), get_included_files(), true)) {
            return [];
        }
        $remark = 'this site may use the keys of another: print redis.php again with `typo3.settings`, and keep both in one folder';

        return [new Line('redis.local.php', 'is not read', $remark, false)];
    }
}
