<?php

declare(strict_types=1);

namespace RedisHa\Typo3Sentinel;

use InvalidArgumentException;
use RedisHa\Sentinel\Settings;
use RedisHa\Typo3Sentinel\Cache\RedisSentinelBackend;
use RedisHa\Typo3Sentinel\Locking\LockSettings;
use RedisHa\Typo3Sentinel\Session\FrugalSessionManager;
use RedisHa\Typo3Sentinel\Session\NewIdReporter;
use RedisHa\Typo3Sentinel\Session\RedisSentinelSessions;
use SensitiveParameter;
use TYPO3\CMS\Core\Information\Typo3Version;
use TYPO3\CMS\Core\Session\SessionManager;
use TYPO3\CMS\Core\Session\UserSessionManager;

/**
 * Moves caches, sessions and locks to Redis. Call it at the end of config/system/additional.php, once for each set
 * of servers.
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

    private const NOT_CACHES = ['sessions' => true, 'frontendSessions' => true, 'locks' => true];
    private const DATABASES = ['sessions' => 2, 'locks' => 3, 'hash' => 4, 'pages' => 5, 'rootline' => 6];
    private const DATABASES_OF_12 = self::DATABASES + ['imagesizes' => 7];

    /** How long TYPO3 keeps entries without a lifetime of their own, where that is not an hour. */
    private const LIFETIMES = ['rootline' => 2_592_000, 'imagesizes' => 0, 'l10n' => 0, 'assets' => 0, 'extbase' => 0];

    /** The options that a cache keeps. The others belong to its former backend, or to the server of that. */
    private const KEPT_OPTIONS = ['defaultLifetime', 'compression', 'compressionLevel', 'keyPrefix'];

    /** @var array<string, array<string, int>> the databases of the parts, by the ID of their servers */
    private static array $databases = [];
    /** @var array<string, array<string, int|string>> the database and the site's prefix of each part, as options of a backend */
    private static array $parts = [];
    /** @var list<string> */
    private static array $newCaches = [];
    private static ?LockSettings $locks = null;

    /**
     * @param ServerSettings $servers `sentinels` and `master`, or `server` for a single Redis; `user`, `password`,
     *     `tls` and the other settings of RedisHa\Sentinel\Settings
     * @param array<string, int>|null $databases what moves to these servers, each with its database: `sessions`,
     *     `locks` and names of caches; null for everything that is worth it. `frontendSessions` gives those of the
     *     frontend another database than `sessions`
     * @param bool $oneWebServer lets all locks work as files while Redis is away
     * @param string $prefix what keys of caches and sessions begin with, if several sites share the databases. It keeps
     *     their locks apart too
     * @param int|null $minReplicas the master's `min-replicas-to-write`, for a user that may not run CONFIG GET
     * @param string $cachePrefix what follows `$prefix` in the keys of caches, such as the name of a release
     * @param int $lockLifetimeS how long a lock stays when Redis cannot know whether its holder lives
     * @param int $lockPriority TYPO3 takes the locking strategy with the highest priority; file locks have 75
     * @throws InvalidArgumentException a value is wrong
     */
    public static function apply(
        #[SensitiveParameter]
        array $servers,
        ?array $databases = null,
        bool $oneWebServer = false,
        string $prefix = '',
        ?int $minReplicas = null,
        string $cachePrefix = '',
        int $lockLifetimeS = 30,
        int $lockPriority = 95,
    ): void {
        $databases ??= (new Typo3Version())->getMajorVersion() < 13 ? self::DATABASES_OF_12 : self::DATABASES;
        $settings = new Settings(...$servers);
        $locks = new LockSettings($databases['locks'] ?? null, $oneWebServer, $lockLifetimeS, $lockPriority, $prefix, $minReplicas);
        self::reserve($settings, $databases);
        Clients::setSite($settings, array_keys($databases));
        foreach ($databases as $part => $database) {
            self::$parts[$part] = self::options($database, $prefix);
        }
        foreach (array_diff_key($databases, self::NOT_CACHES) as $cache => $database) {
            self::moveCache($cache, self::options($database, $prefix . $cachePrefix));
        }
        if (isset($databases['sessions'])) {
            $confirmation = $minReplicas === null ? [] : ['minReplicas' => $minReplicas];
            self::moveSessions('BE', self::options($databases['sessions'], $prefix) + $confirmation);
            self::moveSessions('FE', self::options($databases['frontendSessions'] ?? $databases['sessions'], $prefix) + $confirmation);
        }
        if ($locks->database !== null || self::lockDatabase() === null) {
            self::$locks = $locks;
        }
    }

    /** Return what makes the names of this site different from those of others. */
    public static function encryptionKey(): string
    {
        /** @var array{SYS?: array{encryptionKey?: string}} $variables */
        $variables = $GLOBALS['TYPO3_CONF_VARS'] ?? [];

        return $variables['SYS']['encryptionKey'] ?? '';
    }

    public static function locks(): LockSettings
    {
        return self::$locks ?? new LockSettings();
    }

    /** Return the database of the locks; null if they are not in Redis. */
    public static function lockDatabase(): ?int
    {
        return self::locks()->database;
    }

    public static function hasOneWebServer(): bool
    {
        return self::locks()->hasOneWebServer;
    }

    /** @return list<string> the caches that had no settings before `apply()`. Extensions register theirs later */
    public static function newCaches(): array
    {
        return self::$newCaches;
    }

    /** @return array<string, string> where the keys of each part are. All web servers of a site must agree on that */
    public static function places(): array
    {
        /** @var array{SYS?: array{caching?: array{cacheConfigurations: array<string, array{options?: array<mixed>}>}}} $variables */
        $variables = $GLOBALS['TYPO3_CONF_VARS'] ?? [];
        $parts = self::$parts;
        foreach (array_diff_key($parts, self::NOT_CACHES) as $cache => $options) {
            $parts[$cache] = ($variables['SYS']['caching']['cacheConfigurations'][$cache]['options'] ?? []) + $options;
        }

        return array_map(self::place(...), $parts);
    }

    /** Return the `prefix` with which a cache was moved, without `cachePrefix`; null if no call has named it. */
    public static function sitePrefix(string $cache): ?string
    {
        return isset(self::$parts[$cache]) ? (string) (self::$parts[$cache]['keyPrefix'] ?? '') : null;
    }

    /** @param array<mixed> $options */
    private static function place(array $options): string
    {
        /** @var array{database: int, keyPrefix?: string} $options */
        $prefix = $options['keyPrefix'] ?? '';

        return "database {$options['database']}, " . ($prefix === '' ? 'no prefix' : "prefix `{$prefix}`");
    }

    /** @return array<string, int|string> */
    private static function options(int $database, string $prefix): array
    {
        return ['database' => $database] + ($prefix === '' ? [] : ['keyPrefix' => $prefix]);
    }

    /** @param array<string, int|string> $options */
    private static function moveCache(string $cache, array $options): void
    {
        /** @var array{SYS: array{caching: array{cacheConfigurations: array<string, array{options?: array<mixed>}>}}} $variables */
        $variables = &$GLOBALS['TYPO3_CONF_VARS'];
        $present = $variables['SYS']['caching']['cacheConfigurations'][$cache] ?? null;
        if ($present === null) {
            self::$newCaches[] = $cache;
        }
        $options += array_intersect_key($present['options'] ?? [], array_flip(self::KEPT_OPTIONS));
        $options += isset(self::LIFETIMES[$cache]) ? ['defaultLifetime' => self::LIFETIMES[$cache]] : [];
        $options += $cache === 'pages' ? ['compression' => true] : [];
        $moved = ['backend' => RedisSentinelBackend::class, 'options' => $options];
        $variables['SYS']['caching']['cacheConfigurations'][$cache] = array_replace($present ?? [], $moved);
    }

    /** @param array<string, int|string> $options */
    private static function moveSessions(string $kind, array $options): void
    {
        /** @var array{SYS: array{session: array<string, array<string, mixed>>, Objects: array<string, mixed>}} $variables */
        $variables = &$GLOBALS['TYPO3_CONF_VARS'];
        $variables['SYS']['session'][$kind]['backend'] = RedisSentinelSessions::class;
        $variables['SYS']['session'][$kind]['options'] = $options;
        $variables['SYS']['Objects'][SessionManager::class] ??= ['className' => FrugalSessionManager::class];
        $variables['SYS']['Objects'][UserSessionManager::class] ??= ['className' => NewIdReporter::class];
    }

    /**
     * Note the databases of some parts. Earlier calls may have given other parts databases on the same servers.
     *
     * @param array<string, int> $databases
     */
    private static function reserve(Settings $settings, array $databases): void
    {
        if (isset($databases['frontendSessions']) && !isset($databases['sessions'])) {
            throw new InvalidArgumentException('databases: `frontendSessions` needs `sessions` in the same call');
        }
        $all = array_map(static fn (array $parts): array => array_diff_key($parts, $databases), self::$databases);
        $id = $settings->id();
        $all[$id] = ($all[$id] ?? []) + $databases;
        self::check($all[$id]);
        self::$databases = $all;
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
        foreach ($databases as $database) {
            $names = array_keys($databases, $database, true);
            $movable = array_diff($names, ['sessions', 'frontendSessions']);
            if (count($names) > 1 && $movable !== []) {
                throw new InvalidArgumentException(sprintf(
                    "`%s` need databases of their own, but share %d: choose another in `databases`, such as '%s' => %d",
                    implode('` and `', $names),
                    $database,
                    end($movable),
                    current(array_diff(range(2, count($databases) + 2), $databases)), // Other programs often use 0 and 1.
                ));
            }
        }
    }
}
