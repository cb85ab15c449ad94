<?php

declare(strict_types=1);

namespace RedisHa\Tests\typo3;

use RedisHa\Sentinel\Address;
use RedisHa\Sentinel\Socket;
use RedisHa\Tests\Server;
use RedisHa\Typo3Sentinel\Locking\Lease;

use function RedisHa\Tests\wait_until;

final class LeaseTest extends RedisTestCase
{
    public function testALockStaysBeyondItsLifetimeWhileItsHolderLives(): void
    {
        $holder = $this->lease(lifetimeS: 0);
        self::assertTrue($holder->take() && $holder->isWatched());

        self::assertFalse($this->lease()->take());
        self::assertTrue($holder->renew());
        self::assertTrue($holder->release());
        self::assertTrue($this->lease()->take());
    }

    public function testALockEndsWithItsConnection(): void
    {
        self::assertTrue($this->lease()->take());

        wait_until($this->lease()->take(...), 'the lock is free');
    }

    public function testAFullRedisNeitherEvictsNorRefusesLocks(): void
    {
        $holder = $this->lease();
        $holder->take();

        $this->exhaustMemory('volatile-ttl');

        self::assertFalse($this->lease()->take());
        self::assertTrue($holder->renew() && $holder->release());
        self::assertTrue($this->lease()->take());
    }

    public function testAHolderLearnsThatItsLockWasEvicted(): void
    {
        $holder = $this->lease();
        $holder->take();

        $this->exhaustMemory('allkeys-lru');

        wait_until(static fn (): bool => !$holder->renew(), 'the lock is lost');
        self::assertFalse($holder->release());
    }

    public function testAfterAFailoverOnlyAStrictLockStays(): void
    {
        $holder = $this->lease();
        $holder->take();

        $next = $this->successorOf($this->redis);

        self::assertFalse($this->lease($next)->take());
        self::assertTrue($this->lease($next, isStrict: false)->take());
    }

    public function testTheLifetimeBeginsAgainWithANewMaster(): void
    {
        $holder = $this->lease(lifetimeS: 0);
        $holder->take();

        $next = $this->successorOf($this->redis);
        $cleaner = new Lease($this->client($next), 0, 'other', 3600, true);
        array_map(static fn (): bool => $cleaner->take(), range(1, 100));

        self::assertFalse($this->lease($next)->take());
        self::assertFalse($this->lease($next)->take());
    }

    public function testTheLockOfAFormerMasterEndsAfterOneMoreLifetime(): void
    {
        $holder = $this->lease();
        $holder->take();

        $waiter = $this->lease($this->successorOf($this->redis), lifetimeS: 1);

        self::assertFalse($waiter->take());
        wait_until($waiter->take(...), 'the lock is free');
    }

    public function testAPageIsTakenOverAfterTheLifetime(): void
    {
        $slow = $this->lease(lifetimeS: 0, isStrict: false);
        $slow->take();
        $next = $this->lease(isStrict: false);

        self::assertTrue($next->take());
        self::assertFalse($slow->renew());
        self::assertFalse($this->lease(isStrict: false)->take());
    }

    public function testWithoutTheRightToSubscribeALockHasItsLifetime(): void
    {
        $this->redis->run('ACL', 'SETUSER', 'site', '-subscribe', '-pubsub');
        $short = $this->lease(lifetimeS: 0);
        self::assertTrue($short->take());
        self::assertFalse($short->isWatched());

        self::assertTrue($this->lease()->take());

        self::assertFalse($short->renew());
        self::assertFalse($this->lease()->take());
    }

    public function testALockOfTheFirstReleaseIsRespected(): void
    {
        $this->redis->run('SET', 'lock:' . sha1('name'), 'holder master', 'EX', 3600);

        self::assertFalse($this->lease()->take());
    }

    public function testTwoSitesHaveALockEach(): void
    {
        [$live, $staging] = [$this->lease(), $this->lease(site: 'staging_')];

        self::assertTrue($live->take() && $staging->take());

        self::assertFalse($this->lease()->take() || $this->lease(site: 'staging_')->take());
        self::assertTrue($staging->release() && $live->renew() && $live->release());
        self::assertSame([], preg_grep('/:free$/', $this->redis->run('KEYS', '*'), PREG_GREP_INVERT));
    }

    public function testLocksOfHoldersThatHaveGoneAreRemoved(): void
    {
        self::assertTrue((new Lease($this->client(), 0, 'left', 0, true))->take());
        $other = $this->lease();

        wait_until(fn (): bool => $other->take() && $this->redis->run('DBSIZE') === 2, 'one lock is left');
    }

    public function testAReleaseWakesAWaiter(): void
    {
        $holder = $this->lease();
        $holder->take();
        $waiter = new Socket(new Address('127.0.0.1', $this->redis->port), null, 30.0);
        $waiter->write([['BLPOP', 'lock:' . sha1('name') . ':free', 0]], 60.0);
        wait_until(fn (): bool => str_contains($this->redis->run('INFO', 'clients'), 'blocked_clients:1'), 'it waits');

        $holder->release();

        self::assertIsArray($waiter->read());
    }

    private function lease(?Server $server = null, int $lifetimeS = 3600, bool $isStrict = true, string $site = ''): Lease
    {
        return new Lease($this->client($server), 0, 'name', $lifetimeS, $isStrict, $site);
    }
}
