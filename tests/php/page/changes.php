<?php

/* Records masters from standard input, [[MASTER, TIME, SINCE, FORMER], …], and prints the changes. */

declare(strict_types=1);

use RedisHa\Page\MasterChanges;

require dirname(__DIR__, 3) . '/php/autoload.php';

$records = json_decode((string) stream_get_contents(STDIN), true, flags: JSON_THROW_ON_ERROR);
foreach ($records as $record) {
    $master = $record[0];
    MasterChanges::record(...$record);
}
echo json_encode(['list' => MasterChanges::all(), 'since' => MasterChanges::since($master)], JSON_THROW_ON_ERROR);
