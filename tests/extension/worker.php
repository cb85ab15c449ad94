<?php

declare(strict_types=1);

/*
 * Workers that fork or start programs. A fork of PHPUnit would end with its report.
 *
 *     php worker.php FUNCTION SETTINGS_AS_JSON
 */

use RedisHa\Sentinel\Client;
use RedisHa\Sentinel\Settings;
use RedisHa\Typo3Sentinel\Locking\Lease;

require __DIR__ . '/bootstrap.php';

/** Run a function in several forked processes, and wait for them. */
function inForks(int $count, Closure $work): void
{
    for ($number = 0; $number < $count; $number++) {
        if (pcntl_fork() === 0) {
            $work($number);
            exit;
        }
    }
    while (pcntl_wait($status) > 0);
}

function ping(Client $client): void
{
    echo $client->run([['PING']], waitS: 60.0)[0];
}

/** Print each value that belongs to another key. */
function readInForks(Client $client): void
{
    $client->run([['MSET', 0, 0, 1, 1, 2, 2, 3, 3]]);
    $read = static function (int $key) use ($client): void {
        for ($round = 0; $round < 200; $round++) {
            [$value] = $client->run([['GET', $key]]);
            echo $value === (string) $key ? '' : "{$key} has {$value}\n";
        }
    };
    inForks(3, $read);
    $read(3);
}

function releaseInFork(Client $client): void
{
    $lease = new Lease($client, 0, 'name', 3600, true);
    $lease->take();
    inForks(1, static fn (): bool => $lease->release());
    usleep(100_000); // Redis would notice the end of the holder's connection.
    echo (new Lease($client, 0, 'name', 3600, true))->take() || !$lease->renew() ? 'lost' : 'kept';
}

/** Print the ID of the program. */
function dieBeforeProgram(Client $client): void
{
    $lease = new Lease($client, 0, 'name', 3600, true);
    $lease->take();
    echo exec('sleep 120 > /dev/null 2>&1 & echo $!');
    posix_kill(getmypid(), SIGKILL);
}

$argv[1](new Client(new Settings(...json_decode($argv[2], true))));
