<?php

/*
 * Redis with Sentinel for TYPO3 13.4: hash, pages, rootline; sessions; locks.
 * It needs the extension redis_sentinel. `redis-ha typo3.extension` writes its package.
 *
 * Keep it as config/system/redis.php. Include it at the end of config/system/additional.php:
 *
 *     if (is_file(__DIR__ . '/redis.php')) {
 *         require __DIR__ . '/redis.php';
 *     }
 *
 * A staging site needs keys of its own. If its SQL database does not tell it from the live site, it gets a
 * redis.local.php beside this file. Do not commit that one:
 *
 *     <?php return ['prefix' => 'staging_'];
 *
 * With 'oneWebServer' => true in that file, all locks work while Redis is away, but only for a single web server.
 *
 * These files contain only a password: mode 0640, group of the web server's PHP. Without one TYPO3 works without Redis.
 *
 *     /etc/redis-ha/typo3/redis-password     of Redis
 *     /etc/redis-ha/typo3/sentinel-password  of the Sentinels
 */

$cachesInRedis = (static function (): array {
    if (getenv('TYPO3_WITHOUT_REDIS')) {
        return []; // a command line while Redis is taken out: it sees the site as it will be
    }
    $databases = [
        'sessions' => 2,
        'locks' => 3,
        'hash' => 4,
        'pages' => 5,
        'rootline' => 6,
    ];
    $defaults = ['prefix' => '', 'cachePrefix' => '', 'oneWebServer' => false, 'persistent' => true, 'databases' => []];
    $local = is_file(__DIR__ . '/redis.local.php') ? require __DIR__ . '/redis.local.php' : [];
    $local = is_array($local) ? array_replace($defaults, $local) : [];
    $parts = [...array_keys($databases), 'frontendSessions'];
    // A misspelled name would leave this installation with the keys of another one.
    if (
        array_map('gettype', $local) !== array_map('gettype', $defaults)
        || array_intersect_key(array_filter($local['databases'], 'is_int'), array_flip($parts)) !== $local['databases']
    ) {
        throw new \InvalidArgumentException(
            __DIR__ . '/redis.local.php must return an array with some of these keys and types: ' . json_encode($defaults)
            . ". 'databases' is [NAME => NUMBER], and the names are " . implode(', ', $parts),
        );
    }

    $autoloader = dirname(__DIR__) . '/ext/redis_sentinel/autoload.php'; // for classic mode
    if (!class_exists(\RedisHa\Typo3Sentinel\Setup::class) && is_file($autoloader)) {
        require $autoloader;
    }
    $cause = class_exists(\RedisHa\Typo3Sentinel\Setup::class) ? null : 'the extension redis_sentinel is missing';
    $passwords = [];
    foreach (['/etc/redis-ha/typo3/redis-password', '/etc/redis-ha/typo3/sentinel-password'] as $file) {
        if (@is_readable($file)) {
            $passwords[] = rtrim((string)file_get_contents($file), "\r\n");
        } else {
            $cause ??= "its password cannot be read in $file";
        }
    }
    $configurations = &$GLOBALS['TYPO3_CONF_VARS']['SYS']['caching']['cacheConfigurations'];
    $names = array_diff(array_keys($databases), ['sessions', 'locks']);
    // `redis:status` and `typo3.check` report this note. Programs that only read the settings leave it alone.
    $note = null;
    if (class_exists(\TYPO3\CMS\Core\Core\Environment::class, false) && !defined('RedisHa\ONLY_READS_SETTINGS')) {
        $kind = PHP_SAPI === 'cli' ? 'command' : 'web';
        $account = function_exists('posix_geteuid') ? '-' . posix_geteuid() : '';
        // Hosts and pools may share var/. FPM shows the pool's name only in the title of the process.
        $host = function_exists('gethostname') ? '-' . rawurlencode((string)gethostname()) : '';
        $pool = PHP_SAPI !== 'fpm-fcgi' ? '' : '-' . hash('crc32b', serialize([
            trim((string)@file_get_contents('/proc/self/cmdline')),
            PHP_BINARY,
            function_exists('ini_get') ? [ini_get('open_basedir'), ini_get('error_log')] : [],
        ]));
        $note = \TYPO3\CMS\Core\Core\Environment::getVarPath() . "/redis-fallback-$kind$account$host$pool";
    }
    if ($cause !== null) {
        $cause .= ini_get('open_basedir') ? '; open_basedir is ' . ini_get('open_basedir') : '';
        if (function_exists('error_log')) {
            error_log("TYPO3 works without Redis: $cause");
        }
        if ($note !== null) {
            @file_put_contents($note, "$cause\n");
        }
        foreach ($names as $name) {
            // Not the database: its cache tables are missing if the site was set up with Redis.
            $configurations[$name]['backend'] = \TYPO3\CMS\Core\Cache\Backend\FileBackend::class;
            $configurations[$name]['options'] = [];
        }
        return $names;
    }
    // A command proves nothing about the next one, which may have another php.ini or other groups.
    if ($note !== null && PHP_SAPI !== 'cli' && is_file($note)) {
        @unlink($note);
    }

    // TYPO3's cache identifiers are the same in all sites. The encryption key tells the sites apart.
    $encryptionKey = (string)($GLOBALS['TYPO3_CONF_VARS']['SYS']['encryptionKey'] ?? '');
    $cachePrefix = substr(hash_hmac('sha256', 'redis-ha cache prefix', $encryptionKey), 0, 8) . '_' . $local['cachePrefix'];
    $ownPrefixes = [];
    foreach ($names as $name) {
        $ownPrefixes[$name] = (string)($configurations[$name]['options']['keyPrefix'] ?? '');
    }

    \RedisHa\Typo3Sentinel\Setup::apply(
        [
            'sentinels' => ['10.213.7.11:26379', '10.213.7.12:26379', '10.213.7.13:26379'],
            'master' => 'mymaster',
            'password' => $passwords[0],
            'sentinelPassword' => $passwords[1],
            // Each PHP worker keeps its connection, unless redis.local.php says 'persistent' => false.
            ...(property_exists(\RedisHa\Sentinel\Settings::class, 'persistent') ? ['persistent' => $local['persistent']] : []),
            // How long a request waits for a failover. Older releases of the extension have no such setting.
            ...(class_exists(\RedisHa\Sentinel\Deadline::class) ? ['failoverWaitS' => 7.25] : []),
        ],
        databases: array_replace($databases, $local['databases']),
        oneWebServer: $local['oneWebServer'],
        prefix: $local['prefix'],
        cachePrefix: $cachePrefix,
    );

    // apply() has replaced each cache's own keyPrefix. Append it, but only once if this file is included twice.
    $common = $local['prefix'] . $cachePrefix;
    foreach ($ownPrefixes as $name => $own) {
        $configurations[$name]['options']['keyPrefix'] = str_starts_with($own, $common) ? $own : $common . $own;
    }

    return $names;
})();

// TYPO3 reports success for a flush that has not reached Redis. This frontend notices such a flush.
if (class_exists(\TYPO3\CMS\Core\Cache\Frontend\VariableFrontend::class) && !class_exists(RedisAwareFrontend::class, false)) {
    final class RedisAwareFrontend extends \TYPO3\CMS\Core\Cache\Frontend\VariableFrontend
    {
        private static bool $isReported = false;

        public static function useFor(string $name): void
        {
            $cache = &$GLOBALS['TYPO3_CONF_VARS']['SYS']['caching']['cacheConfigurations'][$name];
            if (ltrim($cache['frontend'] ?? parent::class, '\\') === parent::class) {
                $cache['frontend'] = self::class;
            }
        }

        public function __construct($identifier, $backend)
        {
            parent::__construct($identifier, $backend);
            if (PHP_SAPI !== 'cli' && is_file($this->reminder()) && $this->obstacle() === null) {
                parent::flush();
                @unlink($this->reminder());
            }
        }

        public function remove($entryIdentifier): bool
        {
            $this->invalidateOthers();
            return parent::remove($entryIdentifier);
        }

        public function flush(): void
        {
            $this->invalidateOthers();
            parent::flush();
        }

        public function flushByTag($tag): void
        {
            $this->invalidateOthers();
            parent::flushByTag($tag);
        }

        public function flushByTags(array $tags): void
        {
            $this->invalidateOthers();
            parent::flushByTags($tags);
        }

        /** Invalidate the entries that only other processes use: those in files, or those in Redis. */
        private function invalidateOthers(): void
        {
            $obstacle = $this->obstacle();
            if ($obstacle === null) {
                $folder = \TYPO3\CMS\Core\Core\Environment::getVarPath() . "/cache/data/$this->identifier";
                array_map(static fn(string $file): bool => @unlink($file), glob("$folder/*") ?: []);
            } elseif (class_exists(\RedisHa\Typo3Sentinel\Generations::class)) {
                \RedisHa\Typo3Sentinel\Generations::instance()->end($this->identifier);
            } else {
                @touch($this->reminder());
                self::report("The caches in Redis are not flushed: $obstacle. Repair that, then run cache:flush");
            }
        }

        /** Return why this cache does not reach Redis, null if it does. */
        private function obstacle(): ?string
        {
            if ($this->backend instanceof \TYPO3\CMS\Core\Cache\Backend\FileBackend) {
                return 'this account works with files, see ' . __FILE__;
            }
            // TYPO3's own backend has no method for this.
            return (fn() => $this->connected ?? true)->call($this->backend) ? null : 'Redis takes no connection';
        }

        /** Return the file that makes the next web request with Redis flush this cache. */
        private function reminder(): string
        {
            return \TYPO3\CMS\Core\Core\Environment::getVarPath() . "/redis-missed-flush-$this->identifier";
        }

        private static function report(string $message): void
        {
            if (PHP_SAPI !== 'cli') {
                function_exists('error_log') && error_log($message);
            } elseif (!self::$isReported) {
                self::$isReported = true;
                fwrite(STDERR, "$message\n");
                // The command finishes its work, and all other shutdown functions run first.
                register_shutdown_function(register_shutdown_function(...), static fn() => exit(1));
            }
        }
    }
}
if (class_exists(RedisAwareFrontend::class, false)) {
    array_map(RedisAwareFrontend::useFor(...), $cachesInRedis);
}
