<?php

declare(strict_types=1);

// The same as numbered_jobs.py, with Symfony Messenger: `numbered_jobs.php [worker]`.

use Symfony\Component\EventDispatcher\EventDispatcher;
use Symfony\Component\Messenger\{Envelope, Handler, MessageBus, Middleware, Worker};
use Symfony\Component\Messenger\Bridge\Redis\Transport\{Connection, RedisTransport};

require 'Symfony/Component/EventDispatcher/autoload.php';
require 'Symfony/Component/Messenger/Bridge/Redis/autoload.php';

function record(string $name, int $number): void
{
    file_put_contents(getenv('RECORDS') . "/$name", "$number\n", FILE_APPEND);
}

function run(stdClass $job): void
{
    usleep(25_000);
    record('runs', $job->number);
}

$transport = new RedisTransport(Connection::fromDsn(getenv('REDIS_URL'), ['stream' => getenv('QUEUE')]));
if (in_array('worker', $argv, true)) {
    $handlers = new Handler\HandlersLocator([stdClass::class => [run(...)]]);
    $bus = new MessageBus([new Middleware\HandleMessageMiddleware($handlers)]);
    (new Worker(['redis' => $transport], $bus, new EventDispatcher()))->run();
} else {
    for ($number = 0; !file_exists(getenv('RECORDS') . '/stop'); $number++) {
        $transport->send(new Envelope((object) ['number' => $number]));
        record('queued', $number);
        usleep(50_000);
    }
}
