<?php

declare(strict_types=1);

// Uses a library again and again, each time with a new connection like a request, and prints `done` for each success.
// usage: php work.php LIBRARY

require 'Symfony/Component/Cache/autoload.php';

function useSymfony(string $key, int $number): bool
{
    require __DIR__ . '/cache.php';

    return $cache->save($cache->getItem($key)->set($number)) && $cache->getItem($key)->get() === $number;
}

function usePhpredis(string $key, int $number): bool
{
    $redis = new Redis();
    $redis->connect(getenv('REDIS_HOST'), (int) getenv('REDIS_PORT'), 0.5, null, 0, 10.0);
    $redis->auth([getenv('REDIS_USERNAME'), getenv('REDIS_PASSWORD')]);

    return $redis->set($key, $number);
}

$use = ['Symfony' => useSymfony(...), 'phpredis' => usePhpredis(...)][$argv[1]];
for ($number = 1;; $number++) {
    try {
        echo $use(getenv('QUEUE'), $number) ? 'done' : 'not stored', "\n";
    } catch (Exception $error) {
        echo $error->getMessage(), "\n";
    }
    usleep(200_000);
}
