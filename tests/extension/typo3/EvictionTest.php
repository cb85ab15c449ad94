<?php

declare(strict_types=1);

namespace RedisHa\Tests\typo3;

use RedisHa\Sentinel\Client;
use RedisHa\Typo3Sentinel\Cache\Entries;
use RedisHa\Typo3Sentinel\Cache\Request;
use RedisHa\Typo3Sentinel\Generations;

/** A cache in a Redis that evicts keys. */
final class EvictionTest extends RedisTestCase
{
    /** Evict the key with a time to live that the number in ARGV selects. */
    private const EVICT = <<<'LUA'
        local keys = {}
        for _, key in ipairs(redis.call('KEYS', '*')) do
          if redis.call('TTL', key) > 0 then table.insert(keys, key) end
        end
        table.sort(keys)
        return #keys > 0 and redis.call('DEL', keys[1 + ARGV[1] % #keys])
        LUA;

    /** Write 2,000 tags with 40 evicted entries each. */
    private const LEAVE_ORPHANS = <<<'LUA'
        for number = 1, 80000 do redis.call('SADD', 'tagIdents:tag' .. number % 2000, redis.sha1hex(number)) end
        LUA;

    private Client $client;
    private Generations $generations;
    /** @var array<string, array{string, list<string>}> the data and tags that each entry may have */
    private array $model = [];

    protected function setUp(): void
    {
        parent::setUp();
        $this->client = $this->client();
        $this->generations = new Generations(new MemoryRegistry());
        mt_srand(1);
    }

    /**
     * @testWith [1]
     *           [2]
     *           [3]
     */
    public function testNoSequenceOfEvictionsLetsAnEntrySurviveItsFlush(int $seed): void
    {
        mt_srand($seed);
        $hits = 0;
        foreach (range(1, 1500) as $step) {
            $this->takeRandomStep("text {$step}");
            foreach (['page1', 'page2', 'page3'] as $page) {
                $data = $this->request()->get($page);
                self::assertContains($data, [false, $this->model[$page][0] ?? false], "{$page} after step {$step}");
                $hits += (int) ($data !== false);
            }
        }
        self::assertGreaterThan(500, $hits);
    }

    public function testEvictionDoesNotHideAFlushFromASlowRequest(): void
    {
        $slow = $this->request(ageS: 30.0);
        $this->request()->flush();
        $this->redis->run('EVAL', self::EVICT, 0, 0);

        $slow->set('page', 'old', [], 600);

        self::assertFalse($slow->get('page'));
    }

    public function testAnUnfinishedFlushLeavesTheOtherEntriesInTheirTags(): void
    {
        $pages = array_map(static fn (int $number): string => "page{$number}", range(1, 3000));
        foreach ([...$pages, 'forbidden'] as $page) {
            $this->request()->set($page, 'old', $page === 'forbidden' ? [] : [$page], 600);
        }
        // The flush stops at the forbidden key. As after a kill, no other request learns of that.
        $this->redis->run('ACL', 'SETUSER', 'site', 'resetkeys', '~*:page*', '~flush*');
        $this->request()->flush();
        self::assertSame(1, $this->redis->run('ZCARD', 'flushIndex:holds'));
        $this->redis->run('ACL', 'SETUSER', 'site', 'allkeys');
        $this->generations = new Generations(new MemoryRegistry());

        $this->request()->flushByTags($pages);

        self::assertSame(['identData:forbidden'], $this->redis->run('KEYS', 'identData:*'));
    }

    /**
     * @testWith [2000]
     *           [1000000000]
     */
    public function testAFullCacheKeepsStoringEntriesWithManyTags(int $distinctTags): void
    {
        $this->limitMemory(freeBytes: 3_000_000);

        $this->storePages(800, $distinctTags);

        self::assertStringNotContainsString('OOM', $this->redis->run('INFO', 'errorstats'));
        self::assertGreaterThan(20, count($this->redis->run('KEYS', 'identData:*')));
    }

    /**
     * @testWith [false]
     *           [true]
     */
    public function testACacheFullOfOrphanedTagsRecoversInBoundedSteps(bool $hasNewGeneration): void
    {
        $this->redis->run('EVAL', self::LEAVE_ORPHANS, 0);
        if ($hasNewGeneration) {
            $this->generations->end('pages');
        }
        $this->limitMemory(freeBytes: -200_000);
        $before = $this->statistic('total_commands_processed');

        $this->storePages(1, 2000);
        self::assertStringContainsString('OOM', $this->redis->run('INFO', 'errorstats'));
        self::assertLessThan(5000, $this->statistic('total_commands_processed') - $before);

        $this->storePages(100, 2000);
        self::assertGreaterThan(20, count($this->redis->run('KEYS', '*identData:*')));
    }

    private function takeRandomStep(string $data): void
    {
        [$cache, $page, $tags, $percent] = [$this->request(), 'page' . mt_rand(1, 3), self::tags(2, 4), mt_rand(1, 100)];
        if ($percent <= 50) {
            $cache->set($page, $data, $tags, 600);
            $this->model[$page] = [$data, $tags];
        } elseif ($percent <= 80) {
            $this->redis->run('EVAL', self::EVICT, 0, mt_rand());
        } elseif ($percent <= 92) {
            $cache->flushByTags($tags);
            $this->model = array_filter($this->model, static fn (array $entry): bool => array_intersect($entry[1], $tags) === []);
        } elseif ($percent <= 96) {
            $cache->remove($page);
            unset($this->model[$page]);
        } elseif ($percent <= 99) {
            $cache->collectGarbage();
        } else {
            $cache->flush();
            $this->model = [];
        }
    }

    private function storePages(int $count, int $distinctTags): void
    {
        while ($count-- > 0) {
            $this->request()->set(sha1((string) mt_rand()), str_repeat('x', 8000), self::tags(150, $distinctTags), 600);
        }
    }

    /** @return list<string> */
    private static function tags(int $count, int $distinct): array
    {
        return array_values(array_unique(array_map(static fn (): string => 'tag' . mt_rand(1, $distinct), range(1, $count))));
    }

    private function limitMemory(int $freeBytes): void
    {
        $this->redis->run('CONFIG', 'SET', 'maxmemory-policy', 'volatile-ttl', 'maxmemory', $this->statistic('used_memory') + $freeBytes);
    }

    private function statistic(string $name): int
    {
        return (int) explode("\n{$name}:", $this->redis->run('INFO'))[1];
    }

    private function request(float $ageS = 0.0): Entries
    {
        $request = new Request(microtime(true) - $ageS, isWeb: true);

        return new Entries('pages', $this->client, 0, '', $this->generations, $request, static fn () => null);
    }
}
