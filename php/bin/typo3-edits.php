<?php

/*
 * Prints how many records of a TYPO3 site were changed since a Unix timestamp, as JSON.
 *
 * usage: php typo3-edits.php FOLDER TIMESTAMP
 */

declare(strict_types=1);

use RedisHa\Typo3\Database;
use RedisHa\Typo3\Site;

require __DIR__ . '/../autoload.php';

$since = (int)($argv[2] ?? 0);
$edits = Database::open(Site::load($argv[1] ?? '.')->database())->count('sys_history', "tstamp >= $since");
echo json_encode(['edits' => $edits], JSON_THROW_ON_ERROR), "\n";
