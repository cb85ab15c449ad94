<?php

declare(strict_types=1);

// The same as kept.py, with phpredis: `kept.php [worker]`.

function connect(): Redis
{
    $redis = new Redis();
    $redis->connect(getenv('REDIS_HOST'), (int) getenv('REDIS_PORT'));
    $redis->setOption(Redis::OPT_MAX_RETRIES, 0); // it would replace a closed connection in silence
    $redis->auth([getenv('REDIS_USERNAME'), getenv('REDIS_PASSWORD')]);

    return $redis;
}

function expect(mixed $actual, mixed ...$allowed): void
{
    if (!in_array($actual, $allowed, true)) {
        throw new UnexpectedValueException('got ' . json_encode($actual) . ', expected ' . json_encode($allowed));
    }
}

function client(string $jobs): Generator
{
    [$plain, $queueing, $watching] = [connect(), connect(), connect()];
    $plain->select(3);
    $plain->client('setname', 'kept');
    [$key, $script] = [uniqid(), $plain->script('load', "return redis.call('INCR', KEYS[1])")];
    for ($number = 1;; $number++) {
        $watching->watch($key);
        $queueing->multi()->rPush($jobs, $number);
        expect($plain->incr($key), 2 * $number - 1);
        usleep(1000 * (int) getenv('REQUEST_MS'));
        expect($plain->pipeline()->evalSha($script, [$key], 1)->get($key)->exec(), [2 * $number, (string) (2 * $number)]);
        expect($plain->client('getname'), 'kept');
        expect(count($queueing->exec()), 1);
        expect($watching->multi()->ping()->exec(), [true], false);
        yield;
    }
}

function worker(string $jobs): Generator
{
    $blocked = connect();
    for ($number = 1;; $number++) {
        expect($blocked->blPop([$jobs], 0), [$jobs, (string) $number]);
        yield;
    }
}

[$jobs, $start] = ['jobs:phpredis:' . getenv('RUN'), microtime(true)];
foreach (in_array('worker', $argv, true) ? worker($jobs) : client($jobs) as $_) {
    fwrite(STDOUT, microtime(true) - $start . "\n");
    $start = microtime(true);
}
