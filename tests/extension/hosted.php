<?php

declare(strict_types=1);

// A page that uses each part of the extension. `folder` has the printed settings.

use RedisHa\Typo3Sentinel\Clients;
use RedisHa\Typo3Sentinel\Locking\Lease;
use RedisHa\Typo3Sentinel\Status\WebServers;

chdir($_GET['folder']);
require __DIR__ . '/stand_in.php';
require 'redis.php';

WebServers::announce();
pages()->flushByTag('tag');
pages()->set('page', 'served', ['tag']);
if (Clients::hasSite()) {
    $lease = new Lease(Clients::site(), 3, $id = bin2hex(random_bytes(8)), 30, isStrict: true);
    $lease->take() && $lease->release() || throw new LogicException('no lock');
    sessions()->set($id, []);
    sessions()->update($id, ['ses_data' => 'data']);
}
echo pages()->get('page');
