<?php

declare(strict_types=1);

namespace RedisHa\Typo3Sentinel;

use InvalidArgumentException;
use RedisHa\Sentinel\Settings;
use RedisHa\Typo3Sentinel\Cache\RedisSentinelBackend;
use RedisHa\Typo3Sentinel\Session\RedisSentinelSessions;
use SensitiveParameter;
use TYPO3\CMS\Core\Information\Typo3Version;

/**
 * Moves caches, sessions and locks to Redis. Call it at the end of config/system/additional.php.
 *
 * @phpstan-import-type ServerSettings from Settings
 */
final class Setup
{
    public const NOT_IN_REDIS = [
        'core' => 'it contains PHP code, which must be files',
        'di' => 'it contains PHP code, which must be files',
        'fluid_template' => 'it contains PHP code, which must be files',
        'typoscript' => 'it contains PHP code, which must be files',
        'runtime' => 'it lives for one request',
        'ratelimiter' => 'a lost entry would allow more password guesses',
    ];

    /** A flush empties the whole database of a cache, so each has its own. */
    private const DATABASES = ['sessions' => 2, 'locks' => 3, 'hash' => 4, 'pages' => 5, 'rootline' => 6];
    private const DATABASES_OF_12 = self::DATABASES + ['imagesizes' => 7];

    /** How long TYPO3 keeps entries without a lifetime of their own, where that is not an hour. */
    private const LIFETIMES = ['rootline' => 2_592_000, 'imagesizes' => 0, 'l10n' => 0, 'assets' => 0, 'extbase' => 0];

    private static ?int $lockDatabase = null;
    private static bool $hasOneWebServer = false;

    /**
     * @param ServerSettings $servers `sentinels` and `master`, or `server` for a single Redis; `user`, `password`,
     *     `tls` and the other settings of RedisHa\Sentinel\Settings
     * @param array<string, int>|null $databases what moves to Redis, each with its database: `sessions`, `locks`
     *     and names of caches; null for everything that is worth it
     * @param bool $oneWebServer lets locks be files while Redis is away
     * @param string $prefix what all keys begin with, if several sites share the databases
     * @param int|null $minReplicas the master's `min-replicas-to-write`, for a user that may not run CONFIG GET
     * @throws InvalidArgumentException a value is wrong
     */
    public static function apply(
        #[SensitiveParameter]
        array $servers,
        ?array $databases = null,
        bool $oneWebServer = false,
        string $prefix = '',
        ?int $minReplicas = null,
    ): void {
        $databases ??= (new Typo3Version())->getMajorVersion() < 13 ? self::DATABASES_OF_12 : self::DATABASES;
        self::check($databases);
        Clients::setSite(new Settings(...$servers));
        /** @var array{SYS: array{
         *     caching: array{cacheConfigurations: array<string, array<string, mixed>>},
         *     session: array<string, array<string, mixed>>
         * }} $variables
         */
        $variables = &$GLOBALS['TYPO3_CONF_VARS'];
        $system = &$variables['SYS'];
        $common = $prefix === '' ? [] : ['keyPrefix' => $prefix];
        foreach (array_diff_key($databases, ['sessions' => 0, 'locks' => 0]) as $cache => $database) {
            $options = ['database' => $database] + $common;
            $options += isset(self::LIFETIMES[$cache]) ? ['defaultLifetime' => self::LIFETIMES[$cache]] : [];
            $options += $cache === 'pages' ? ['compression' => true] : [];
            $system['caching']['cacheConfigurations'][$cache]['backend'] = RedisSentinelBackend::class;
            $system['caching']['cacheConfigurations'][$cache]['options'] = $options;
        }
        $confirmation = $minReplicas === null ? [] : ['minReplicas' => $minReplicas];
        foreach (isset($databases['sessions']) ? ['BE', 'FE'] : [] as $kind) {
            $system['session'][$kind]['backend'] = RedisSentinelSessions::class;
            $system['session'][$kind]['options'] = ['database' => $databases['sessions']] + $common + $confirmation;
        }
        self::$lockDatabase = $databases['locks'] ?? null;
        self::$hasOneWebServer = $oneWebServer;
    }

    /** Return what makes the names of this site different from those of others. */
    public static function encryptionKey(): string
    {
        /** @var array{SYS?: array{encryptionKey?: string}} $variables */
        $variables = $GLOBALS['TYPO3_CONF_VARS'] ?? [];

        return $variables['SYS']['encryptionKey'] ?? '';
    }

    /** Return the database of the locks; null if they are not in Redis. */
    public static function lockDatabase(): ?int
    {
        return self::$lockDatabase;
    }

    public static function hasOneWebServer(): bool
    {
        return self::$hasOneWebServer;
    }

    /** @param array<string, int> $databases */
    private static function check(array $databases): void
    {
        foreach ($databases as $name => $database) {
            if (isset(self::NOT_IN_REDIS[$name])) {
                throw new InvalidArgumentException("the cache `{$name}` cannot be in Redis: " . self::NOT_IN_REDIS[$name]);
            }
            if (!is_string($name) || !is_int($database) || $database < 0) {
                throw new InvalidArgumentException("databases: write 'NAME' => NUMBER, such as 'pages' => 5");
            }
        }
        foreach (array_count_values($databases) as $database => $count) {
            if ($count > 1) {
                $names = implode('` and `', array_keys($databases, $database, true));
                throw new InvalidArgumentException("`{$names}` need databases of their own: a flush empties a whole one");
            }
        }
    }
}
