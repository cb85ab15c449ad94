<?php

/**
 * For `auto_prepend_file`: session_start() keeps sessions in Redis, without a change to
 * the application. An application that sets its own handler uses that one.
 */

declare(strict_types=1);

require_once __DIR__ . '/autoload.php';

RedisHa\Session\Settings::useSavePath();
RedisHa\Session\Handler::install();
