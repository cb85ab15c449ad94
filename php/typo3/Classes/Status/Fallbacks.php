<?php

declare(strict_types=1);

namespace RedisHa\Typo3Sentinel\Status;

/** The notes that the settings of `redis-ha typo3.settings` leave in `var/` when a process works without Redis. */
final class Fallbacks
{
    /** Each such process renews its note, and a cron job may run only once a day. */
    private const LIFETIME_S = 86_400;

    /** @return list<Line> */
    public static function lines(string $folder): array
    {
        $lines = [];
        $isNote = static fn (string $name): bool => str_starts_with($name, 'redis-fallback-');
        foreach (array_filter(@scandir($folder) ?: [], $isNote) as $name) {
            $ageS = time() - (int) @filemtime("{$folder}/{$name}");
            if ($ageS < self::LIFETIME_S) {
                $title = str_starts_with($name, 'redis-fallback-command') ? 'A command' : 'A web request';
                $cause = trim((string) @file_get_contents("{$folder}/{$name}"));
                $remark = "{$cause}. Repair that, then delete {$folder}/{$name}";
                $lines[] = new Line($title, "worked without Redis {$ageS} s ago", $remark, false);
            }
        }

        return $lines;
    }
}
