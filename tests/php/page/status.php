<?php

/* Parses the status page of a proxy from standard input, after one line of headers, and prints the result. */

declare(strict_types=1);

use RedisHa\Page\ProxyStatus;

require dirname(__DIR__, 3) . '/php/autoload.php';

[$headers, $csv] = explode("\n", (string) stream_get_contents(STDIN), 2) + ['', ''];
$status = ProxyStatus::parse($csv, $headers);
echo json_encode($status === null ? null : [
    'master' => $status->master,
    'for' => $status->masterForS,
    'former' => (object) $status->formerMasters,
    'may_have_master' => $status->mayHaveMaster(),
    'sentinels' => $status->sentinels(),
    'reason' => $status->reason(),
], JSON_THROW_ON_ERROR);
