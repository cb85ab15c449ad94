<?php

// The variables and the defaults are those of a new Laravel project, which Debian does not package.

declare(strict_types=1);

$server = [];
foreach (['url', 'host', 'port', 'username', 'password'] as $name) {
    $server[$name] = env('REDIS_' . strtoupper($name));
}

return [
    'database.redis' => [
        'client' => 'phpredis',
        'options' => ['prefix' => 'laravel_database_', ...require __DIR__ . '/recipe.php'],
        'default' => $server + ['database' => env('REDIS_DB', 0)],
        'cache' => $server + ['database' => env('REDIS_CACHE_DB', 1)],
    ],
    'cache.default' => env('CACHE_DRIVER'),
    'cache.stores.redis' => ['driver' => 'redis', 'connection' => 'cache', 'lock_connection' => 'default'],
    'queue.default' => env('QUEUE_CONNECTION'),
    // A job that stays reserved returns during the test, instead of after 90 s.
    'queue.connections.redis' => ['driver' => 'redis', 'connection' => 'default', 'queue' => 'default', 'retry_after' => 15],
    'queue.failed.driver' => 'null',
    'session' => [
        'driver' => env('SESSION_DRIVER'),
        'connection' => env('SESSION_CONNECTION'),
        'lifetime' => env('SESSION_LIFETIME'),
        'cookie' => 'laravel_session',
        'path' => '/',
        'domain' => null,
        'expire_on_close' => false,
        'lottery' => [0, 1],
    ],
    'logging' => ['default' => 'errors', 'channels' => ['errors' => ['driver' => 'errorlog']]],
    'view' => ['paths' => [], 'compiled' => __DIR__],
];
