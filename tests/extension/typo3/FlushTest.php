<?php

declare(strict_types=1);

namespace RedisHa\Tests\typo3;

use Fiber;
use RedisHa\Tests\model\Release;
use RedisHa\Tests\model\Site;
use RedisHa\Tests\model\SteppingClient;
use RedisHa\Typo3Sentinel\Generations;

/** Flushes of several clients, whose commands interleave. */
final class FlushTest extends RedisTestCase
{
    private const ROUNDS = 200;

    protected function setUp(): void
    {
        parent::setUp();
        $this->redis->run('ACL', 'SETUSER', 'site', '+keys');
    }

    public function testNoPageSurvivesItsFlush(): void
    {
        self::assertSame([], $this->stalePages(Release::Present));
    }

    public function testNoPageSurvivesItsFlushDuringAnUpdate(): void
    {
        self::assertSame([], $this->stalePages(Release::Present, Release::V0_9_0));
    }

    public function testTheModelFindsTheStalePagesOfAnEarlierRelease(): void
    {
        self::assertNotSame([], $this->stalePages(Release::V0_9_0));
    }

    public function testEntriesAreStoredAgainAsSoonAsTheLastFlushEnds(): void
    {
        $slow = new Fiber($this->request()->flush(...));
        $slow->start();

        $this->request()->flush();
        self::assertFalse($this->stores());

        while (!$slow->isTerminated()) {
            $slow->resume();
        }
        self::assertTrue($this->stores());
    }

    public function testAFlushThatDiesStopsStoresForFiveSeconds(): void
    {
        (new Fiber($this->request()->flush(...)))->start();
        self::assertFalse($this->stores());

        SteppingClient::$clockMs += 5000;

        self::assertTrue($this->stores());
    }

    public function testAFlushRepairsTheMarkOfAClockThatWasAhead(): void
    {
        SteppingClient::$clockMs += 3_600_000;
        $this->request()->flush();
        SteppingClient::$clockMs -= 3_600_000;

        $this->request()->flush();
        SteppingClient::$clockMs += 5000;

        self::assertTrue($this->stores());
    }

    /** @return list<string> those of the first round that has any */
    private function stalePages(Release $release, ?Release $other = null): array
    {
        mt_srand(1);
        $site = new Site(new SteppingClient($this->client()), $release, $other);
        for ($round = 0; $round < self::ROUNDS && $site->stalePages === []; $round++) {
            $site->playRound();
        }
        self::assertGreaterThan(10 * $round, $site->hits);

        return $site->stalePages;
    }

    private function stores(): bool
    {
        $this->request()->set('page', 'text', ['tag'], 600);

        return $this->request()->has('page');
    }

    private function request(): object
    {
        return Release::Present->request(new SteppingClient($this->client()), new Generations(new MemoryRegistry()));
    }
}
