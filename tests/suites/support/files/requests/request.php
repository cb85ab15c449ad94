<?php

declare(strict_types=1);

// Makes requests of REQUEST_MS with a session, each on a new connection, and prints their time and any error.

$login = http_build_query(['auth' => [getenv('REDIS_USERNAME'), getenv('REDIS_PASSWORD')]]);
ini_set('session.save_handler', 'redis');
ini_set('session.save_path', 'tcp://' . getenv('REDIS_HOST') . ':' . getenv('REDIS_PORT') . "?$login");
set_error_handler(static function (int $level, string $message) use (&$problem): void {
    $problem = $message;
});

while (true) {
    [$start, $problem] = [microtime(true), ''];
    try {
        session_start();
        usleep(1000 * (int) getenv('REQUEST_MS'));
        $_SESSION['time'] = $start;
        session_write_close();
    } catch (Exception $error) {
        $problem = $error->getMessage();
    }
    fwrite(STDOUT, microtime(true) - $start . " $problem\n");
}
