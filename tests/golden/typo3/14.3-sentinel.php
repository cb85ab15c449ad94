<?php

/*
 * Redis with Sentinel for TYPO3 14.3: pages, news; sessions; locks.
 * It needs the extension redis_sentinel. `redis-ha typo3.extension` writes its package.
 *
 * Keep it as config/system/redis.php. Include it at the end of config/system/additional.php:
 *
 *     if (is_file(__DIR__ . '/redis.php')) {
 *         require __DIR__ . '/redis.php';
 *     }
 *
 * These files contain only a password: mode 0640, group of the web server's PHP. Without one TYPO3 works without Redis.
 *
 *     /etc/redis-ha/typo3/redis-password     of Redis
 */

(static function (): void {
    if (getenv('TYPO3_WITHOUT_REDIS')) {
        return; // a command line while Redis is taken out: it sees the site as it will be
    }
    $databases = [
        'sessions' => 4,
        'locks' => 5,
        'pages' => 7,
        'news' => 14,
    ];
    // TYPO3 reports success for a flush that has not reached Redis.
    $isFlush = PHP_SAPI === 'cli' && preg_grep('/^cache:flush/', $_SERVER['argv'] ?? []);
    $failFlush = static function (string $cause): never {
        fwrite(STDERR, "The caches in Redis are not flushed: $cause\n");
        exit(1);
    };
    $autoloader = dirname(__DIR__) . '/ext/redis_sentinel/autoload.php'; // for classic mode
    if (!class_exists(\RedisHa\Typo3Sentinel\Setup::class) && is_file($autoloader)) {
        require $autoloader;
    }
    $passwords = [];
    foreach (['/etc/redis-ha/typo3/redis-password'] as $file) {
        $passwords[] = is_readable($file) ? rtrim((string)file_get_contents($file), "\r\n") : null;
    }
    if (in_array(null, $passwords, true) || !class_exists(\RedisHa\Typo3Sentinel\Setup::class)) {
        $cause = 'the extension redis_sentinel is missing, or this account cannot read a password: see ' . __FILE__;
        error_log("TYPO3 works without Redis: $cause");
        if ($isFlush) {
            register_shutdown_function($failFlush, $cause);
        }
        foreach (array_diff(array_keys($databases), ['sessions', 'locks']) as $name) {
            // The tables of these caches may be missing. Files need none.
            $cache = &$GLOBALS['TYPO3_CONF_VARS']['SYS']['caching']['cacheConfigurations'][$name];
            $cache['backend'] = \TYPO3\CMS\Core\Cache\Backend\FileBackend::class;
            $cache['options'] = [];
            unset($cache);
        }
        return;
    }
    \RedisHa\Typo3Sentinel\Setup::apply(
        [
            'server' => 'redis.example:6380',
            'user' => 'it\'s',
            'password' => $passwords[0],
            'tls' => true,
        ],
        databases: $databases,
        oneWebServer: true, // false if several web servers share the site
        prefix: 'shop_',
    );
})();
