<?php

// Writes with the Sentinel support of phpredis: php client.php KEY.

declare(strict_types=1);

$login = json_decode(getenv('LOGIN'), true);
$auth = [$login['username'], $login['password']];
$sentinel = version_compare(phpversion('redis'), '6', '<')
    ? new RedisSentinel($login['host'], $login['port'], 5, null, 0, 5, $auth)
    : new RedisSentinel(['host' => $login['host'], 'port' => $login['port'], 'auth' => $auth]);
foreach (['master', 'slaves', 'sentinels'] as $command) {
    $sentinel->$command($login['name']) ?: exit(1);
}
[$host, $port] = $sentinel->getMasterAddrByName($login['name']);
$redis = new Redis();
$redis->connect($host, (int) $port, 5);
$redis->auth($auth);
$redis->set($argv[1], 'written');
