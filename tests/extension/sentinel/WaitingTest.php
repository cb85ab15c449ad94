<?php

declare(strict_types=1);

namespace RedisHa\Tests\sentinel;

use PHPUnit\Framework\TestCase;
use RedisHa\Sentinel\Client;
use RedisHa\Sentinel\Deadline;
use RedisHa\Sentinel\Memory;
use RedisHa\Sentinel\Settings;
use RedisHa\Sentinel\Unavailable;
use RedisHa\Tests\Server;

use function RedisHa\Tests\wait_until;

/** A master and its replica that are slow, and how long requests wait for them. */
final class WaitingTest extends TestCase
{
    private Server $master;
    private Server $replica;

    protected function setUp(): void
    {
        apcu_clear_cache();
        $folder = sys_get_temp_dir() . '/redis-ha-waiting-' . bin2hex(random_bytes(4));
        $this->master = new Server("{$folder}-master", 'secret', ['save ""', 'repl-diskless-sync-delay 0']);
        $this->replica = new Server("{$folder}-replica", 'secret', ['save ""', 'masterauth secret', "replicaof 127.0.0.1 {$this->master->port}"]);
        $this->master->start();
    }

    protected function tearDown(): void
    {
        $this->master->remove();
        $this->replica->remove();
    }

    /** @return iterable<string, array{string}> */
    public static function servers(): iterable
    {
        return ['replica' => ['replica'], 'master' => ['master']];
    }

    /** @dataProvider servers */
    public function testAWriteIsSentOnceWhileAServerIsBusy(string $busy): void
    {
        $client = $this->client(addressLifetimeS: 3600.0);
        $this->replica->start();
        // A master gets a new replication ID with its first replica, which the client would take for a failover.
        wait_until(fn (): bool => str_contains($this->master->run('INFO'), 'state=online'), 'the replica has joined');
        $client->run([['SET', 'count', 0]], waitS: 60.0, replicas: 1);

        $this->{$busy}->signal(SIGSTOP);
        $this->{$busy}->resumeAfter(1.2);

        self::assertSame([1], $client->run([['INCR', 'count']], waitS: 60.0, replicas: 1));
        self::assertSame('1', $this->replica->run('GET', 'count'));
    }

    public function testAWriteIsNotSentAgainAfterItsDeadline(): void
    {
        $client = $this->client();
        $client->run([['PING']], waitS: 60.0);

        self::assertStringContainsString('0 of 1 replicas', $this->failure($client, ['INCR', 'count'], replicas: 1)->getMessage());

        self::assertSame('1', $this->master->run('GET', 'count'));
    }

    public function testARequestKeepsItsConnectionWhileTheMasterHasNoReplicas(): void
    {
        $client = $this->client();
        $this->master->run('CONFIG', 'SET', 'min-replicas-to-write', 1);
        $this->master->run('CONFIG', 'RESETSTAT');

        try {
            $client->run([['INCR', 'count']], waitS: 2.0);
            self::fail('the master has no replicas');
        } catch (Unavailable $failure) {
            self::assertStringContainsString('has lost its replicas', $failure->getMessage());
        }

        preg_match('/total_connections_received:(\d+)/', (string) $this->master->run('INFO', 'stats'), $match);
        self::assertLessThan(5, (int) $match[1]);
        self::assertNull($client->address(), 'the connection is closed at the deadline');
    }

    public function testRetriesBackOffAndNameAServerWithTooManyClients(): void
    {
        $connected = $this->client(readTimeoutS: 30.0);
        $connected->run([['CONFIG', 'SET', 'maxclients', 1]]);

        try {
            $this->client(readTimeoutS: 30.0)->run([['PING']], waitS: 2.0);
            self::fail('the server has room');
        } catch (Unavailable $failure) {
            self::assertStringContainsString('maxclients', $failure->getMessage());
        }

        self::assertLessThan(15, (int) explode('rejected_connections:', $connected->run([['INFO', 'stats']])[0])[1]);
    }

    public function testARefusedSubscriptionClosesNoOtherConnection(): void
    {
        $client = $this->client(readTimeoutS: 30.0);
        [$id] = $client->run([['CLIENT', 'ID'], ['CONFIG', 'SET', 'port', Server::freePort()]]);

        try {
            $client->run(static fn () => $client->subscribe('channel'));
            self::fail('the old port is open');
        } catch (Unavailable) {
            self::assertFalse($client->breaker->isOpen($client->settings->server));
            self::assertSame([$id], $client->run([['CLIENT', 'ID']]));
        }
    }

    public function testASlowReplyOpensTheBreakerOnlyIfAProbeFailsToo(): void
    {
        $client = $this->client();
        // A stall of this machine can fail a probe.
        $isOpen = array_map(function () use ($client): bool {
            apcu_clear_cache();
            self::assertTrue($this->failure($client, ['BLPOP', 'empty', 0])->isSilent);

            return $client->breaker->isOpen($client->settings->server);
        }, range(1, 3));
        self::assertLessThan(2, array_sum($isOpen));

        apcu_clear_cache();
        $this->master->signal(SIGSTOP);
        $this->failure($client, ['PING']);
        self::assertTrue($client->breaker->isOpen($client->settings->server));
    }

    public function testARequestThatWaitsIgnoresTheBreakerAndClosesIt(): void
    {
        $client = $this->client(pauseS: 3600.0);
        $client->breaker->failed($client->settings->server);

        self::assertSame([true], $client->run([['PING']], waitS: 30.0));
        self::assertFalse($client->breaker->isOpen($client->settings->server));
    }

    public function testAMasterThatCannotSaveIsWorthWaitingFor(): void
    {
        $this->master->run('CONFIG', 'SET', 'save', '3600 1');
        mkdir("{$this->master->folder}/dump.rdb");
        $this->master->run('BGSAVE');
        wait_until(fn (): bool => str_contains($this->master->run('INFO'), 'bgsave_status:err'), 'the snapshot fails');
        rmdir("{$this->master->folder}/dump.rdb");

        $failure = $this->failure($this->client(readTimeoutS: 30.0), ['SET', 'name', 'value']);

        self::assertStringContainsString('MISCONF', $failure->getMessage());
        self::assertSame([true, true], [$failure->isPassing, $failure->isRefusal]);
    }

    public function testAllRequestsShareTheDeadlineOfAnOutage(): void
    {
        $request = static fn (): Deadline => new Deadline(60.0, new Memory('test '));
        $now = microtime(true);
        self::assertTrue($request()->allowsWaiting($now - 50, isWrite: false));
        $request()->succeeded(isWrite: false);

        self::assertFalse($request()->allowsWaiting($now - 61, isWrite: true));
        self::assertFalse($request()->allowsWaiting($now, isWrite: true), 'the outage is longer than a failover');
        self::assertTrue($request()->allowsWaiting($now, isWrite: false), 'reads have worked until now');
        $request()->succeeded(isWrite: false);
        self::assertFalse($request()->allowsWaiting($now, isWrite: true), 'a read proves nothing about writes');
        $request()->succeeded(isWrite: true);
        self::assertTrue($request()->allowsWaiting($now, isWrite: true));
    }

    public function testTheCallsOfOneRequestShareADeadline(): void
    {
        $deadline = new Deadline(60.0);
        $now = microtime(true);
        $deadline->allowsWaiting($now - 61, isWrite: false);
        $deadline->succeeded(isWrite: false);

        self::assertFalse($deadline->allowsWaiting($now - 30, isWrite: true));
        self::assertTrue($deadline->allowsWaiting($now, isWrite: true), 'a worker waits again for the next failover');
    }

    private function client(mixed ...$others): Client
    {
        $server = ['server' => "127.0.0.1:{$this->master->port}", 'password' => 'secret', 'connectTimeoutS' => 30.0];

        return new Client(new Settings(...$others + $server));
    }

    /** @param list<int|string> $command */
    private function failure(Client $client, array $command, int $replicas = 0): Unavailable
    {
        try {
            $client->run([$command], replicas: $replicas);
            self::fail('no error');
        } catch (Unavailable $failure) {
            return $failure;
        }
    }
}
