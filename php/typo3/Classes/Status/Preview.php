<?php

declare(strict_types=1);

namespace RedisHa\Typo3Sentinel\Status;

use InvalidArgumentException;
use RedisHa\Typo3Sentinel\Session\RedisSentinelSessions;

/**
 * Compares a site's settings with those of a `redis.php` that it does not include yet. It connects to no server.
 *
 * @phpstan-type Entry array{backend?: string, options?: array{database?: int|string, keyPrefix?: string}}
 */
final class Preview
{
    private const SESSIONS = ['BE' => ['Backend sessions', 'sessions'], 'FE' => ['Frontend sessions', 'frontendSessions']];

    /** @return list<Line> */
    public static function lines(string $file): array
    {
        if (!is_file($file)) {
            return [new Line($file, 'is missing', 'print it with `redis-ha typo3.settings --mode sentinel`', false)];
        }
        if (in_array(realpath($file), get_included_files(), true)) {
            return [new Line($file, 'is in use already', 'omit --preview', false)];
        }
        [$before, $caches] = self::entries();
        defined('RedisHa\ONLY_READS_SETTINGS') || define('RedisHa\ONLY_READS_SETTINGS', true);
        try {
            require $file;
        } catch (InvalidArgumentException $failure) {
            return [new Line('redis.local.php', 'would break every page', $failure->getMessage(), false)];
        }
        [$after] = self::entries();
        if (($after['BE']['backend'] ?? '') !== RedisSentinelSessions::class) {
            return [new Line($file, 'would not use the extension', 'it needs `--mode sentinel`, and password files that this account can read', false)];
        }
        $lines = [];
        foreach (self::SESSIONS as $kind => [$title, $name]) {
            $lines[] = self::sessions($title, $name, $before[$kind] ?? [], $after[$kind]);
        }
        foreach (array_filter($caches, self::isInRedis(...)) as $name => $cache) {
            $lines[] = new Line("Old cache {$name}", self::place($cache), 'remove its keys after the switch');
        }

        return $lines;
    }

    /**
     * @param Entry $before
     * @param Entry $after
     */
    private static function sessions(string $title, string $name, array $before, array $after): Line
    {
        if (!self::isInRedis($before)) {
            return new Line($title, 'end', 'they are not in Redis now');
        }
        if (self::place($before) === self::place($after)) {
            return new Line($title, 'stay', self::place($after));
        }
        [$database, $prefix] = self::options($before);
        $setting = $prefix === self::options($after)[1] ? "'{$name}' => {$database} in `databases`" : "'prefix' => '{$prefix}'";

        return new Line($title, 'would end', "redis.local.php needs {$setting}", false);
    }

    /** @return array{array<string, Entry>, array<string, Entry>} the settings of the sessions and of the caches */
    private static function entries(): array
    {
        /** @var array{SYS?: array{session?: array<string, Entry>, caching?: array{cacheConfigurations: array<string, Entry>}}} $variables */
        $variables = $GLOBALS['TYPO3_CONF_VARS'] ?? [];
        $entries = [[], []];
        foreach ([$variables['SYS']['session'] ?? [], $variables['SYS']['caching']['cacheConfigurations'] ?? []] as $index => $group) {
            foreach ($group as $name => $entry) {
                $entries[$index][$name] = $entry; // This copies an entry to which the site's settings hold a reference.
            }
        }

        return $entries;
    }

    /** @param Entry $entry */
    private static function isInRedis(array $entry): bool
    {
        return stripos($entry['backend'] ?? '', 'redis') !== false;
    }

    /** @param Entry $entry */
    private static function place(array $entry): string
    {
        [$database, $prefix] = self::options($entry);

        return "database {$database}" . ($prefix === '' ? '' : ", prefix {$prefix}");
    }

    /**
     * @param Entry $entry
     * @return array{int, string} its database and its prefix
     */
    private static function options(array $entry): array
    {
        return [(int) ($entry['options']['database'] ?? 0), $entry['options']['keyPrefix'] ?? ''];
    }
}
