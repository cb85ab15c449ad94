<?php

/*
 * Redis for TYPO3 14.3: hash, pages, rootline, l10n, assets, extbase, database_schema; sessions of backend and frontend; locks.
 *
 * Save this file as config/system/redis.php, and include it at the end of config/system/additional.php:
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
 * /etc/redis-ha/typo3/redis-password contains only the password. Its mode is 0640, its group that of PHP.
 * Leave it empty if Redis has no password. If it is missing, the site works without Redis.
 * Set default_socket_timeout = 10 in php.ini: longer than the proxy lets a connection wait for a master.
 * Set openssl.cafile in php.ini to the CA that has signed the certificate of 127.0.0.1.
 * Each cache has its own database, because a cache flush empties the whole database.
 */

$cachesInRedis = (static function (): array {
    if (getenv('TYPO3_WITHOUT_REDIS')) {
        return []; // for the steps that remove Redis
    }
    $file = '/etc/redis-ha/typo3/redis-password';
    $password = @is_readable($file) ? trim((string)file_get_contents($file)) : false;
    $server = [
        'hostname' => 'tls://127.0.0.1',
        'port' => 6379,
        'username' => 'typo3',
        'password' => $password,
    ];
    if ($password === '') {
        unset($server['password'], $server['username']);
    }

    $configurations = &$GLOBALS['TYPO3_CONF_VARS']['SYS']['caching']['cacheConfigurations'];
    $caches = [
        'hash' => ['database' => 4],
        'pages' => ['database' => 5, 'compression' => true],
        'rootline' => ['database' => 6, 'defaultLifetime' => 2592000],
        'l10n' => ['database' => 8, 'defaultLifetime' => 0],
        'assets' => ['database' => 9, 'defaultLifetime' => 0],
        'extbase' => ['database' => 10, 'defaultLifetime' => 0],
        'database_schema' => ['database' => 11],
    ];
    $names = array_keys($caches);
    $defaults = ['prefix' => '', 'databases' => []];
    $local = is_file(__DIR__ . '/redis.local.php') ? require __DIR__ . '/redis.local.php' : [];
    $local = is_array($local) ? array_replace($defaults, $local) : [];
    $parts = ['sessions', 'frontendSessions', 'locks', ...$names];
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

    // An installation with another SQL database is a copy, such as a staging site. It must not use the site's keys.
    $sql = $GLOBALS['TYPO3_CONF_VARS']['DB']['Connections']['Default'] ?? [];
    $sqlDatabase = rawurldecode(ltrim((string)parse_url((string)($sql['url'] ?? ''), PHP_URL_PATH), '/')) ?: (string)($sql['dbname'] ?? '');
    $isCopy = !in_array(strtolower($sqlDatabase), ['', 'shop'], true);
    if ($isCopy) {
        $local['prefix'] = 'copy-' . substr(sha1("{$local['prefix']} $sqlDatabase"), 0, 8) . '_';
    }
    $server += $local['prefix'] === '' ? [] : ['keyPrefix' => $local['prefix']];

    $cause = $password === false ? "its password cannot be read in $file" : null;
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

    foreach ($caches as $name => $own) {
        $own['database'] = $local['databases'][$name] ?? $own['database'];
        $configurations[$name]['backend'] = \TYPO3\CMS\Core\Cache\Backend\RedisBackend::class;
        $configurations[$name]['options'] = $own + ['connectionTimeout' => 1] + $server;
    }

    foreach (['BE' => 'sessions', 'FE' => 'frontendSessions'] as $kind => $part) {
        $session = &$GLOBALS['TYPO3_CONF_VARS']['SYS']['session'][$kind];
        $session['backend'] = \TYPO3\CMS\Core\Session\Backend\RedisSessionBackend::class;
        $session['options'] = ['database' => $local['databases'][$part] ?? $local['databases']['sessions'] ?? 2] + $server;
        unset($session);
    }

    // Sessions of the install tool. If Redis does not answer, it uses files.
    // They take no prefix, so a copy keeps them in files.
    $isCopy || $GLOBALS['TYPO3_CONF_VARS']['BE']['installToolSessionHandler'] = [
        'className' => \TYPO3\CMS\Install\Service\Session\RedisSessionHandler::class,
        'options' => [
            'host' => $server['hostname'],
            'port' => $server['port'],
            'database' => $local['databases']['sessions'] ?? 2,
            'authentication' => $password === '' ? [] : ['user' => 'typo3', 'pass' => $password],
        ],
    ];

    // b13/distributed-locks has separate options for password and user.
    $GLOBALS['TYPO3_CONF_VARS']['SYS']['locking']['redis'] = [
        'hostname' => $server['hostname'],
        'port' => $server['port'],
        'database' => $local['databases']['locks'] ?? 3,
        'username' => 'typo3',
        'password' => $password,
        'ttl' => 30,
        'connectionTimeout' => 1,
        'gracefulDegradation' => false, // or each web server would use its own locks after an error of Redis
    ];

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
