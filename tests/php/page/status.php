<?php

/* Parses the state of a proxy from standard input, and prints the result. */

declare(strict_types=1);

use RedisHa\Page\ProxyStatus;

require dirname(__DIR__, 3) . '/php/autoload.php';

$status = ProxyStatus::parse((string) stream_get_contents(STDIN));
echo json_encode($status === null ? null : [
    'master' => $status->master,
    'for' => $status->masterForS,
    'former' => (object) $status->formerMasters,
    'may_have_master' => $status->mayHaveMaster(),
    'sentinels' => $status->sentinels(),
    'reason' => $status->reason(),
], JSON_THROW_ON_ERROR);
