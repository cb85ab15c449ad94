<?php

declare(strict_types=1);

use TYPO3\CMS\Core\Cache\CacheManager;
use TYPO3\CMS\Core\Core\Bootstrap;
use TYPO3\CMS\Core\Core\SystemEnvironmentBuilder;

// Usage, in the folder of a site: fill.php BYTES. Caches that many bytes of incompressible pages for a week.
const PAGE_BYTES = 50_000;

$loader = require __DIR__ . '/vendor/autoload.php';
SystemEnvironmentBuilder::run(0, SystemEnvironmentBuilder::REQUESTTYPE_CLI);
$pages = Bootstrap::init($loader)->get(CacheManager::class)->getCache('pages');
for ($page = 0, $stored = 0; $stored < (int) $argv[1]; $page++) {
    $pages->set("page{$page}", random_bytes(PAGE_BYTES), ["pageId_{$page}"], 7 * 86_400);
    $stored += $pages->has("page{$page}") ? PAGE_BYTES : 0; // The backend skips a Redis that is slow.
}
