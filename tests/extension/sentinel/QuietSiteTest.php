<?php

declare(strict_types=1);

namespace RedisHa\Tests\sentinel;

use PHPUnit\Framework\TestCase;
use RedisHa\Sentinel\Client;
use RedisHa\Sentinel\Unavailable;
use RedisHa\Tests\RedisSet;
use RedisHa\Tests\Server;

use function RedisHa\Tests\wait_until;

/** Outages of a site whose requests are further apart than the deadline. */
final class QuietSiteTest extends TestCase
{
    private const WAIT_S = 1.0;
    /** APCu counts lifetimes in whole seconds. */
    private const QUIET_US = 2_100_000;

    private RedisSet $set;

    protected function setUp(): void
    {
        apcu_clear_cache();
        $this->set = new RedisSet();
        $this->set->start();
    }

    protected function tearDown(): void
    {
        $this->set->stop();
    }

    /** @return iterable<string, array{callable(RedisSet): list<Server>}> */
    public static function outages(): iterable
    {
        yield 'all machines' => [static fn (RedisSet $set): array => [...$set->sentinels, ...$set->servers]];
        yield 'the master and the quorum' => [static fn (RedisSet $set): array => [$set->sentinels[0], $set->sentinels[1], $set->servers[0]]];
        yield 'both replicas' => [static fn (RedisSet $set): array => array_slice($set->servers, 1)];
    }

    /** @dataProvider outages */
    public function testOnlyTheFirstRequestWaits(callable $victims): void
    {
        $this->set->allowFailover();
        array_map(static fn (Server $server) => $server->kill(), $victims($this->set));
        self::assertTrue($this->waitsInVain());

        usleep(self::QUIET_US);

        self::assertFalse($this->waitsInVain());
    }

    public function testALaterFailoverIsWaitedOutAlthoughNoRequestHasSeenTheRecovery(): void
    {
        $this->client(60.0)->deadline->allowsWaiting(microtime(true) - 600, isWrite: false);
        $this->client()->deadline->failed(); // Shortens the pause that this test needs.
        usleep(self::QUIET_US);

        $this->set->killMaster();

        $client = $this->client(60.0);
        self::assertSame([true], $client->run([['PING']], waitS: $client->deadline));
    }

    public function testCachesProlongAndEndAnOutageThatTheSentinelsDoNotSee(): void
    {
        $this->set->servers[0]->kill();
        self::assertTrue($this->waitsInVain());
        $this->readsCache(waitS: 60.0); // Stands for a minute of page requests.
        usleep(self::QUIET_US);
        self::assertFalse($this->waitsInVain());

        $this->set->servers[0]->start();
        wait_until(fn (): bool => $this->readsCache(waitS: 60.0), 'the cache is back');
        $this->set->servers[0]->kill();

        self::assertTrue($this->waitsInVain());
    }

    private function client(float $waitS = self::WAIT_S): Client
    {
        return new Client($this->set->settings(failoverWaitS: $waitS));
    }

    private function readsCache(float $waitS): bool
    {
        try {
            return $this->client($waitS)->run([['PING']]) === [true];
        } catch (Unavailable) {
            return false;
        }
    }

    /** Return whether a request for a session waits until the deadline before it fails. */
    private function waitsInVain(): bool
    {
        $client = $this->client();
        $start = microtime(true);
        try {
            $client->run([['GET', 'session']], waitS: $client->deadline);
            self::fail('the set answers');
        } catch (Unavailable) {
            return microtime(true) - $start >= self::WAIT_S;
        }
    }
}
