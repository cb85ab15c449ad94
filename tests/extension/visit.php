<?php

declare(strict_types=1);

// A page for php-fpm that uses a visitor's session and cache entry, and prints each wrong reply.
chdir($_GET['folder']);
require __DIR__ . '/web/dying.php';
require __DIR__ . '/stand_in.php';
require 'redis.php';

function checkReplies(string $name): void
{
    $replies = [sessions()->get($name)['ses_data'], pages()->get($name)];
    echo $replies === [$name, str_repeat($name, 500)] ? '' : "{$name} got " . var_export($replies, true);
}

$name = $_GET['name'];
if ($_GET['atShutdown']) {
    register_shutdown_function(checkReplies(...), $name);
}
checkReplies($name);
sessions()->update($name, ['ses_data' => $name]);
pages()->set($name, str_repeat($name, 500), ['tag']);
