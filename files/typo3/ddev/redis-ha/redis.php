<?php

/*
 * #ddev-generated
 * Caches, sessions and locks in the Redis beside this DDEV project. config/system/additional.php includes this file.
 */

declare(strict_types=1);

use RedisHa\Typo3Sentinel\Setup;

if (!class_exists(Setup::class)) {
    error_log('redis-ha: TYPO3 does not use Redis, because the extension redis_sentinel is not installed');

    return;
}

Setup::apply(
    [
        // All DDEV projects share a network, so only the names of the containers are unique.
        'sentinels' => array_map(
            static fn(int $node): string => sprintf('ddev-%s-redis-ha%d:26379', getenv('DDEV_SITENAME'), $node),
            [1, 2, 3],
        ),
        'master' => 'mymaster',
    ],
    oneWebServer: true,
);
