<?php

declare(strict_types=1);

namespace RedisHa\Tests\sentinel;

use RedisHa\Sentinel\Address;
use RedisHa\Sentinel\Client;
use RedisHa\Sentinel\CommandFailed;
use RedisHa\Sentinel\Settings;
use RedisHa\Sentinel\Unavailable;
use RedisHa\Tests\Server;
use RedisHa\Tests\typo3\RedisTestCase;
use RedisHa\Typo3Sentinel\Locking\Lease;

use function RedisHa\Tests\run_worker;
use function RedisHa\Tests\wait_until;

/** Persistent connections. Each client stands for a request, which ends when the client is destroyed. */
final class PersistentTest extends RedisTestCase
{
    public function testTheNextRequestReusesTheConnectionButNotItsDatabase(): void
    {
        $this->request()->run([['SET', 'name', 'value']], 5);

        self::assertSame([false], $this->request()->run([['GET', 'name']]));
        self::assertSame(['value'], $this->request()->run([['GET', 'name']], 5));
        self::assertSame(1, $this->logins());
    }

    public function testConnectionsAreNotPersistentByDefault(): void
    {
        $this->client()->run([['PING']]);
        $this->client()->run([['PING']]);

        self::assertSame(2, $this->logins());
    }

    public function testTwoClientsKeepAConnectionEach(): void
    {
        foreach (range(1, 3) as $round) {
            $clients = [$this->request(), $this->request()];
            array_map(static fn (Client $client): array => $client->run([['PING']]), $clients);
        }

        self::assertSame(2, $this->logins());
    }

    public function testForksOpenTheirOwnConnections(): void
    {
        self::assertSame('', run_worker('readInForks', ['persistent' => true] + $this->settings()));
        self::assertSame(4, $this->logins());
    }

    public function testAWrongPasswordInheritsNoLogin(): void
    {
        $this->request()->run([['PING']]);

        $this->expectExceptionMessage('WRONGPASS');
        $this->request(password: 'wrong')->run([['PING']]);
    }

    /**
     * @testWith ["multi"]
     *           ["WATCH", "name"]
     *           ["AUTH", "default", "any"]
     *           ["SUBSCRIBE", "redis-sentinel:channel"]
     *           ["RESET"]
     */
    public function testAConnectionWithAStateIsNotReused(string ...$command): void
    {
        $this->redis->run('ACL', 'SETUSER', 'site', '+watch');
        $this->request()->run([$command]);
        $before = $this->logins();

        self::assertSame([false], $this->request()->run([['GET', 'name']]));
        self::assertSame($before + 1, $this->logins());
    }

    public function testNoWriteFollowsAFailedSelect(): void
    {
        $client = $this->request();
        $client->run([['PING']]);
        $this->expectException(CommandFailed::class);
        try {
            $client->run([['GET', 'name'], ['SET', 'name', 'value']], 99);
        } finally {
            self::assertSame(0, $this->redis->run('DBSIZE'));
        }
    }

    public function testEachRequestChecksTheRole(): void
    {
        $this->request()->run([['PING']]);
        $this->redis->run('REPLICAOF', '127.0.0.1', Server::freePort());

        $this->expectExceptionMessage('is not the master');
        $this->request()->run([['GET', 'name']]);
    }

    public function testAClosedConnectionIsReplaced(): void
    {
        $this->request()->run([['PING']]);
        $this->redis->run('CLIENT', 'KILL', 'USER', 'site');

        self::assertSame([1], $this->request()->run([['INCR', 'count']], repeat: false));
    }

    /**
     * @testWith [false]
     *           [true]
     */
    public function testASilentConnectionIsReplaced(bool $isAfterOutage): void
    {
        fwrite($this->keptStream(), "CLIENT REPLY OFF\r\n");
        $client = $this->request(readTimeoutS: 1.0);
        if ($isAfterOutage) {
            $client->breaker->failed($this->address());
        }

        self::assertSame([1], $client->run([['INCR', 'count']], repeat: false));
        self::assertFalse($client->breaker->isOpen($this->address()));
        self::assertSame(2, $this->logins());
    }

    public function testAConnectionThatClosesAtItsFirstUseIsReplaced(): void
    {
        fwrite($this->keptStream(), "CLIENT REPLY OFF\r\n");
        $this->redis->run('CONFIG', 'SET', 'timeout', 1);

        self::assertSame([1], $this->request()->run([['INCR', 'count']], repeat: false));
    }

    public function testTheConnectionToASentinelIsKeptAndMayFallSilent(): void
    {
        $lines = ["sentinel monitor mymaster 127.0.0.1 {$this->redis->port} 1"];
        $sentinel = new Server("{$this->redis->folder}-sentinel", '', $lines, isSentinel: true);
        $sentinel->start();
        $request = fn (): Client => $this->request(server: '', sentinels: "127.0.0.1:{$sentinel->port}", connectTimeoutS: 1.0);
        $connectionAfter = static function (Client $client) use ($sentinel): string {
            $client->sentinels->master(maxAgeS: 0.0);

            return preg_match('/^id=(\d+) .*cmd=sentinel/m', $sentinel->run('CLIENT', 'LIST'), $found) ? $found[1] : 'none';
        };
        try {
            $connectionAfter($request());
            $kept = $connectionAfter($request());
            self::assertIsNumeric($kept);
            self::assertSame($kept, $connectionAfter($request()));

            $sentinel->signal(SIGSTOP);
            self::assertEquals($this->address(), $request()->sentinels->master(maxAgeS: 0.0));
            self::assertFalse($request()->breaker->isOpen(new Address('127.0.0.1', $sentinel->port)));
        } finally {
            $sentinel->remove();
        }
    }

    public function testAHungServerOpensTheBreaker(): void
    {
        $this->request()->run([['PING']]);
        $this->redis->signal(SIGSTOP);
        $client = $this->request(readTimeoutS: 0.1);
        $this->expectException(Unavailable::class);
        try {
            $client->run([['PING']]);
        } finally {
            self::assertTrue($client->breaker->isOpen($this->address()));
        }
    }

    public function testALockEndsWithItsRequest(): void
    {
        self::assertTrue((new Lease($this->request(), 0, 'name', 3600, true))->take());

        wait_until((new Lease($this->request(), 0, 'name', 3600, true))->take(...), 'the lock is free');
    }

    /** @return resource the stream that the next request gets */
    private function keptStream()
    {
        $client = $this->request();
        $client->run([['PING']]);
        $streams = get_resources('persistent stream');

        return end($streams);
    }

    private function address(): Address
    {
        return new Address('127.0.0.1', $this->redis->port);
    }

    private function logins(): int
    {
        return (int) explode('cmdstat_auth:calls=', $this->redis->run('INFO', 'commandstats'))[1];
    }

    private function request(mixed ...$changes): Client
    {
        return new Client(new Settings(...$changes + ['persistent' => true] + $this->settings()));
    }
}
