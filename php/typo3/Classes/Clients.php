<?php

declare(strict_types=1);

namespace RedisHa\Typo3Sentinel;

use LogicException;
use RedisHa\Sentinel\Client;
use RedisHa\Sentinel\Settings;

/**
 * The connections of this process: one for all parts of TYPO3 that use the same servers.
 *
 * @phpstan-type Options array{
 *     hostname?: string, port?: int|string, username?: string, password?: string|array<string>|null,
 *     sentinels?: list<string>|string, master?: string, tls?: array<string, mixed>|bool
 * }
 */
final class Clients
{
    private static ?Client $site = null;
    /** @var array<string, Client> by `sessions`, `locks` or the name of a cache */
    private static array $parts = [];
    /** @var array<string, Client> */
    private static array $others = [];

    /**
     * Set the servers of some parts of the site, and of all parts that have none. Nothing connects yet.
     *
     * @param list<string> $parts `sessions`, `locks` and names of caches
     */
    public static function setSite(Settings $settings, array $parts = []): void
    {
        self::$site = new Client($settings);
        self::$parts = array_fill_keys($parts, self::$site) + self::$parts;
    }

    public static function hasSite(): bool
    {
        return self::$site !== null;
    }

    /** Return the client for the servers that were set last. */
    public static function site(): Client
    {
        return self::$site ?? throw new LogicException(
            'no Redis is set: call RedisHa\Typo3Sentinel\Setup::apply() in config/system/additional.php',
        );
    }

    /**
     * Return the client for options that TYPO3's own Redis backends have too; without an address that of a part.
     *
     * @param array<mixed> $options
     * @param string $part `sessions`, `locks` or the name of a cache
     */
    public static function fromOptions(array $options, string $part = ''): Client
    {
        if (!isset($options['hostname']) && !isset($options['sentinels'])) {
            return self::$parts[$part] ?? self::site();
        }
        /** @var Options $options */
        $id = md5(serialize($options));

        return self::$others[$id] ??= new Client(self::settings($options));
    }

    /** @param Options $options */
    private static function settings(array $options): Settings
    {
        $password = $options['password'] ?? '';
        // TYPO3 12 and 13 have no option for a user. It stands beside the password there.
        [$user, $password] = is_array($password) ? array_values($password) : [$options['username'] ?? '', $password];
        $tls = $options['tls'] ?? str_starts_with($options['hostname'] ?? '', 'tls://');
        if (isset($options['sentinels'])) {
            return new Settings($options['sentinels'], $options['master'] ?? 'mymaster', '', $user, $password, tls: $tls);
        }
        $host = (string) preg_replace('#^(tls|tcp)://#', '', $options['hostname'] ?? '');
        $host = str_contains($host, ':') ? "[{$host}]" : $host;
        $server = str_starts_with($host, '/') ? $host : $host . ':' . ($options['port'] ?? 6379);

        return new Settings(server: $server, user: $user, password: $password, tls: $tls);
    }
}
