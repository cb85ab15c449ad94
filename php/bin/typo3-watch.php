<?php

/*
 * Watches the master of Redis, and flushes TYPO3's page caches after a change, or after refused writes.
 *
 * usage: php typo3-watch.php SETTINGS
 */

declare(strict_types=1);

use RedisHa\Unavailable;
use RedisHa\Watch\Settings;
use RedisHa\Watch\Watcher;

require __DIR__ . '/../autoload.php';

try {
    while (true) {
        (new Watcher(Settings::read($argv[1] ?? '', Watcher::TIMEOUT_S), STDOUT))->run();
    }
} catch (Unavailable $failure) {
    fwrite(STDERR, "{$failure->getMessage()}\n");
    exit(1);
}
