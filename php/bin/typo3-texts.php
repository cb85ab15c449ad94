<?php

/*
 * Prints the text of each text element of a TYPO3 site by uid, as JSON.
 *
 * usage: php typo3-texts.php FOLDER
 */

declare(strict_types=1);

use RedisHa\Typo3\Database;
use RedisHa\Typo3\Site;

require __DIR__ . '/../autoload.php';

$rows = Database::open(Site::load($argv[1] ?? '.')->database())
    ->rows("SELECT uid, bodytext FROM tt_content WHERE CType = 'text' AND deleted = 0");
$texts = (object)array_column($rows, 'bodytext', 'uid');
echo json_encode($texts, JSON_THROW_ON_ERROR | JSON_INVALID_UTF8_SUBSTITUTE), "\n";
