<?php

/*
 * Redis for TYPO3 12.4: hash, pages, rootline, imagesizes, l10n, assets, extbase, database_schema; sessions of backend and frontend; locks.
 *
 * Save this file as config/system/redis.php, and include it at the end of config/system/additional.php:
 *
 *     if (is_file(__DIR__ . '/redis.php')) {
 *         require __DIR__ . '/redis.php';
 *     }
 *
 * /etc/redis-ha/typo3/redis-password contains only the password. Its mode is 0640, its group that of PHP.
 * Leave it empty if Redis has no password. If it is missing, the site works without Redis.
 * Set default_socket_timeout = 10 in php.ini: longer than the proxy lets a connection wait for a master.
 * Set openssl.cafile in php.ini to the CA that has signed the certificate of 127.0.0.1.
 * Each cache has its own database, because a cache flush empties the whole database.
 */

(static function (): void {
    if (getenv('TYPO3_WITHOUT_REDIS')) {
        return; // for the steps that remove Redis
    }
    // TYPO3 reports success for a flush that has not reached Redis.
    $isFlush = PHP_SAPI === 'cli' && preg_grep('/^cache:flush/', $_SERVER['argv'] ?? []);
    $failFlush = static function (string $cause): never {
        fwrite(STDERR, "The caches in Redis are not flushed: $cause\n");
        exit(1);
    };
    $file = '/etc/redis-ha/typo3/redis-password';
    $password = is_readable($file) ? trim((string)file_get_contents($file)) : false;
    $server = [
        'hostname' => 'tls://127.0.0.1',
        'port' => 6379,
        'password' => ['it\'s \\ mine', $password],
    ];
    if ($password === '') {
        unset($server['password'], $server['username']);
    }

    $configurations = &$GLOBALS['TYPO3_CONF_VARS']['SYS']['caching']['cacheConfigurations'];
    $caches = [
        'hash' => ['database' => 4],
        'pages' => ['database' => 5, 'compression' => true],
        'rootline' => ['database' => 6, 'defaultLifetime' => 2592000],
        'imagesizes' => ['database' => 7, 'defaultLifetime' => 0],
        'l10n' => ['database' => 8, 'defaultLifetime' => 0],
        'assets' => ['database' => 9, 'defaultLifetime' => 0],
        'extbase' => ['database' => 10, 'defaultLifetime' => 0],
        'database_schema' => ['database' => 11],
    ];
    if ($password === false) {
        error_log("TYPO3 works without Redis: its password cannot be read in $file");
        if ($isFlush) {
            register_shutdown_function($failFlush, "this account cannot read $file");
        }
        foreach (array_keys($caches) as $name) {
            // Not the database: its cache tables are missing if the site was set up with Redis.
            $configurations[$name]['backend'] = \TYPO3\CMS\Core\Cache\Backend\FileBackend::class;
            $configurations[$name]['options'] = [];
        }
        return;
    }
    try {
        $isReachable = !$isFlush || @(new \Redis())->connect($server['hostname'], $server['port'], 1);
    } catch (\RedisException) {
        $isReachable = false;
    }
    if (!$isReachable) {
        register_shutdown_function($failFlush, "{$server['hostname']} takes no connection");
    }
    foreach ($caches as $name => $own) {
        $configurations[$name]['backend'] = \B13\GracefulCache\Backend\RedisCacheBackend::class;
        $configurations[$name]['options'] = $own + ['connectionTimeout' => 1] + $server;
    }

    foreach (['BE', 'FE'] as $kind) {
        $session = &$GLOBALS['TYPO3_CONF_VARS']['SYS']['session'][$kind];
        $session['backend'] = \TYPO3\CMS\Core\Session\Backend\RedisSessionBackend::class;
        $session['options'] = ['database' => 2] + $server;
        unset($session);
    }

    // b13/distributed-locks has separate options for password and user.
    $GLOBALS['TYPO3_CONF_VARS']['SYS']['locking']['redis'] = [
        'hostname' => $server['hostname'],
        'port' => $server['port'],
        'database' => 3,
        'username' => 'it\'s \\ mine',
        'password' => $password,
        'ttl' => 30,
        'connectionTimeout' => 1,
    ];
})();
