<?php

declare(strict_types=1);

// The requests of test_pressure.py. The pool's settings name the servers, and the folder `php` of a release.

use RedisHa\Sentinel\Client;
use RedisHa\Sentinel\Settings;
use RedisHa\Sentinel\Unavailable;
use RedisHa\Tests\typo3\MemoryRegistry;
use RedisHa\Typo3Sentinel\Cache\Entries;
use RedisHa\Typo3Sentinel\Cache\Request;
use RedisHa\Typo3Sentinel\Generations;
use RedisHa\Typo3Sentinel\Locking\Lease;

['php' => $php, 'servers' => $servers] = json_decode(file_get_contents(getenv('REDIS_HA_SESSIONS')), true);
spl_autoload_register(static fn (string $class) => require strtr($class, ['RedisHa\Typo3Sentinel' => "{$php}/typo3/Classes", '\\' => '/']) . '.php');
require __DIR__ . '/typo3/MemoryRegistry.php';
set_time_limit(0);

/** The printed settings have this value, because the application's user may not read it. */
const MIN_REPLICAS = 1;

$client = new Client(new Settings(...$servers, persistent: true));
$generations = new Generations(new MemoryRegistry());
$cache = static fn (string $name = 'pages'): Entries
    => new Entries($name, $client, 1, "0123456789ab_{$name}_", $generations, Request::present(), error_log(...));
$names = static fn (): array => array_map(static fn (int $uid): string => "tx_news_domain_model_news_{$uid}", range((int) $_GET['first'], (int) $_GET['last']));

$visit = static function () use ($client, $cache): void {
    $cache('rootline')->get('page');
    $client->run([['GET', 'session' . getmypid()]], 2, $client->deadline);
    $cache()->get('page');
    $client->run([['SET', 'session' . getmypid(), 'data']], 2, $client->deadline, replicas: 1);
};

try {
    echo json_encode(match ($_GET['do']) {
        'visit' => $visit(),
        'lock' => [($lease = new Lease($client, 3, 'name', 30, true, '', MIN_REPLICAS))->take($client->deadline), $lease->release()],
        'store' => array_map(static fn (string $name) => $cache()->set($name, 'text', [$name], 3600), $names()),
        'count' => count(array_filter($names(), $cache()->has(...))),
        'flush' => $cache()->flush(),
        'flushTags' => array_map(static fn (string $name) => $cache($name)->flushByTags($names()), ['pages', 'hash', 'rootline']),
    });
} catch (Unavailable $failure) {
    http_response_code(503);
    echo $failure->getMessage();
}
