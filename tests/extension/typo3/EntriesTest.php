<?php

declare(strict_types=1);

namespace RedisHa\Tests\typo3;

use RedisHa\Tests\Server;
use RedisHa\Typo3Sentinel\Cache\Entries;
use RedisHa\Typo3Sentinel\Cache\Request;
use RedisHa\Typo3Sentinel\Generations;
use RedisHa\Typo3Sentinel\Registry;

final class EntriesTest extends RedisTestCase
{
    private const MB = 1_048_576;

    private Registry $registry;
    /** @var list<string> */
    private array $log = [];

    protected function setUp(): void
    {
        parent::setUp();
        $this->registry = new MemoryRegistry();
    }

    /** @return iterable<array{callable(Entries): void}> */
    public static function flushes(): iterable
    {
        yield 'by tag' => [static fn (Entries $cache) => $cache->flushByTags(['tag'])];
        yield 'whole cache' => [static fn (Entries $cache) => $cache->flush()];
    }

    /** @dataProvider flushes */
    public function testARequestStoresAfterItsOwnFlush(callable $flush): void
    {
        $cache = $this->request();

        $flush($cache);
        $cache->set('page', 'new', ['tag'], 60);

        self::assertSame('new', $cache->get('page'));
    }

    /** @dataProvider flushes */
    public function testAnEntryBegunBeforeAnotherRequestsFlushIsNotStored(callable $flush): void
    {
        $slow = $this->request(ageS: 30.0);

        $flush($this->request());
        $this->request()->set('page', 'of a later request', [], 60);
        self::assertTrue($slow->has('page'));
        $slow->set('page', 'old', ['tag'], 60);

        self::assertFalse($slow->get('page'));
    }

    /** @dataProvider flushes */
    public function testARequestsOwnFlushDoesNotHideThatOfAnother(callable $flush): void
    {
        $slow = $this->request(ageS: 30.0);
        $this->request()->flushByTags(['tag']);

        $flush($slow);
        $slow->set('page', 'old', ['tag'], 60);

        self::assertFalse($slow->get('page'));
    }

    public function testAFlushOfAnotherTagRefusesNothing(): void
    {
        $slow = $this->request(ageS: 30.0);

        $this->request()->flushByTags(['other']);
        $slow->set('page', 'text', ['tag'], 60);

        self::assertSame('text', $slow->get('page'));
    }

    public function testAnImportLeavesFewMarksAndStillRefusesAnOlderEntry(): void
    {
        $slow = $this->request(ageS: 30.0);

        $this->request()->flushByTags(array_map(static fn (int $uid): string => "news_{$uid}", range(1, 5000)));
        $slow->set('slow', 'old', ['news_1'], 60);

        self::assertSame([1002, 1000], [$this->redis->run('DBSIZE'), $this->redis->run('ZCARD', 'flushIndex:tags')]);
        $this->request()->set('later', 'new', ['news_1'], 60);
        self::assertSame([false, 'new'], array_map($slow->get(...), ['slow', 'later']));
    }

    /** @return iterable<array{callable(Entries): void}> */
    public static function writes(): iterable
    {
        yield from self::flushes();
        yield 'store' => [static fn (Entries $cache) => $cache->set('page', 'text', [], 60)];
        yield 'cleanup' => [static fn (Entries $cache) => $cache->collectGarbage()];
    }

    /** @dataProvider writes */
    public function testTheMarksOfAnEarlierReleaseLeaveAFullRedis(callable $write): void
    {
        $this->redis->run('EVAL', "for uid = 1, 5000 do redis.call('SET', 'flushed:news_' .. uid, ARGV[1]) end", 0, time() . '000.0001');
        $this->exhaustMemory('volatile-ttl');

        foreach (range(1, 20) as $_) {
            $write($this->request());
        }

        self::assertLessThan(20, $this->redis->run('DBSIZE'));
    }

    public function testTheCleanupRemovesTheIndexOfAFormerRelease(): void
    {
        $this->redis->run('ZADD', 'r1_flushIndex:tags', 1000 * (time() - 7200), 'r1_flushed:tag');
        $this->redis->run('ZADD', 'r2_flushIndex:tags', 1000 * time(), 'r2_flushed:tag');

        $this->request(prefix: 'r3_')->collectGarbage('');

        self::assertSame(['r2_flushIndex:tags'], $this->redis->run('KEYS', '*'));
    }

    public function testEntriesWithManyTagsAreStoredAndFlushed(): void
    {
        $cache = $this->request();
        $tags = array_map(static fn (int $uid): string => "tt_content_{$uid}", range(1, 9000));
        foreach (range(1, 4) as $page) {
            $cache->set("page{$page}", 'text', $tags, 60);
        }
        self::assertCount(4, $cache->identifiers('tt_content_9000'));

        $cache->flushByTags(['tt_content_9000']);

        self::assertEqualsCanonicalizing(['flushed:tt_content_9000', 'flushIndex:tags'], $this->redis->run('KEYS', '*'));
        self::assertSame([], $this->log);
    }

    public function testAFlushLeavesTheKeysOfOthers(): void
    {
        $this->redis->run('SET', 'typo3_ses_FE_id', 'a session');
        $this->request(prefix: 'release2_')->set('page', 'of release 2', ['tag'], 60);
        $this->request()->set('page', 'without a prefix', ['tag'], 60);

        $this->request()->flush();

        self::assertFalse($this->request()->get('page'));
        self::assertSame('of release 2', $this->request(prefix: 'release2_')->get('page'));
        self::assertSame('a session', $this->redis->run('GET', 'typo3_ses_FE_id'));
    }

    public function testTheCleanupRemovesOnlyOrphansOfOtherPrefixesOfTheSite(): void
    {
        $prefixes = ['shop_', 'shop_r1_', 'shop_r1_0a1b2c3d.', 'shop_r2_own:', 'blog_'];
        foreach ($prefixes as $prefix) {
            $cache = $this->request(prefix: $prefix);
            $cache->set('live', 'text', ['both'], 600);
            $cache->set('expired', 'text', ['both', 'one'], 600);
            $cache->flushByTags(['recent']);
            $this->redis->run('DEL', "{$prefix}identData:expired");
            $this->redis->run('SET', "{$prefix}flushed:old", '10' . substr($this->redis->run('GET', "{$prefix}flushed:recent"), 2));
        }
        $this->redis->run('MSET', 'shop_app:flushed:count', 5, 'shop_app:identTags:a', 1, 'shop_app:tagIdents:a', 1);
        $this->redis->run('SADD', 'shop_app:flushed:jobs', 1);
        $before = $this->redis->run('KEYS', '*');

        $this->request(prefix: 'shop_r2_')->collectGarbage('shop_');

        $orphans = preg_grep('/^shop_.*:(expired|one|old)$/', $before);
        self::assertCount(12, $orphans);
        self::assertEqualsCanonicalizing($orphans, array_diff($before, $this->redis->run('KEYS', '*')));
        self::assertSame(['live'], $this->request(prefix: 'shop_r1_')->identifiers('both'));
        self::assertCount(2, $this->request(prefix: 'blog_')->identifiers('both'));
        self::assertSame([], $this->log);
    }

    public function testTheCleanupRemovesTheFlushMarkOfAFormerReleaseAfterADay(): void
    {
        foreach (['r1_' => 25, 'r2_' => 23] as $prefix => $hours) {
            $this->redis->run('SET', "{$prefix}flushed:", (time() - 3600 * $hours) . '000.0001');
        }

        $this->request(prefix: 'r3_')->collectGarbage('');

        self::assertSame(['r2_flushed:'], $this->redis->run('KEYS', '*'));
    }

    public function testAFullRedisFlushesAndTheWebServerKeepsWhatItRefuses(): void
    {
        $this->request()->set('page', 'old', ['tag'], 60);
        $this->request()->set('other', 'old', ['other'], 60);
        $this->request()->set('kept', 'text', [], 60);
        $this->exhaustMemory('noeviction');

        $this->request()->set('page', 'new', ['tag'], 60);
        self::assertSame('new', $this->request()->get('page'));
        self::assertStringContainsString('OOM', $this->log[0]);
        $this->request()->flushByTags(['tag', 'other']);

        self::assertSame([false, false, 'text'], array_map($this->request()->get(...), ['page', 'other', 'kept']));
        $this->request()->flush();
        self::assertSame(['flushed:'], $this->redis->run('KEYS', '*'));
    }

    public function testFailoversThatKeepAllFlushesKeepTheEntries(): void
    {
        $this->successorOf($this->redis); // The first replica changes the replication ID.
        $this->request()->flushByTags(['tag']);
        $this->request()->set('page', 'text', ['tag'], 60);

        $second = $this->successorOf($this->redis);
        self::assertSame('text', $this->request($second)->get('page'));

        self::assertSame('text', $this->request($this->successorOf($second))->get('page'));
    }

    public function testAMasterThatLostAFlushHasNoEntriesAndReadersWriteNoRow(): void
    {
        $this->request()->set('page', 'old', ['tag'], 60);
        $next = $this->successorOf($this->redis);
        $this->request()->flushByTags(['tag']);
        $rows = $this->registry->read();

        self::assertFalse($this->request($next)->get('page'));
        $this->request($next)->set('page', 'new', ['tag'], 60);
        apcu_clear_cache();
        self::assertSame('new', $this->request($next)->get('page'), 'on another web server');
        self::assertSame($rows, $this->registry->read());

        $this->request($next)->flushByTags(['other']);
        self::assertSame('new', $this->request($next)->get('page'), 'after the next flush');
        $this->request($next)->collectGarbage();
        self::assertFalse($next->run('GET', 'identData:page'));
        self::assertSame('new', $this->request($next)->get('page'), 'after garbage collection');
    }

    public function testAFlushReachesAGenerationThatBeganDuringItsRequest(): void
    {
        $editor = $this->request();
        self::assertFalse($editor->get('page'));
        (new Generations($this->registry))->end('pages');
        $this->request()->set('page', 'old', ['tag'], 60);

        $editor->flushByTags(['tag']);

        self::assertFalse($this->request()->get('page'));
    }

    public function testCachesOnTwoServersDoNotEndEachOther(): void
    {
        $other = $this->server();
        $this->request($other)->flushByTags(['tag']);
        $this->request($other)->set('page', 'text', [], 60);

        $this->request(cache: 'hash')->flushByTags(['tag']);

        self::assertSame('text', $this->request($other)->get('page'));
    }

    public function testALargeEntryBypassesLuaAndHasItsTags(): void
    {
        $this->redis->run('CONFIG', 'SET', 'slowlog-log-slower-than', 0);
        $data = random_bytes(self::MB + 1);

        $this->request()->set('page', $data, ['tag'], 60);

        $large = array_filter(
            array_column($this->redis->run('SLOWLOG', 'GET', -1), 3),
            static fn (array $words): bool => preg_grep('/\(\d{7} more bytes\)$/', $words) !== [],
        );
        self::assertSame(['SETEX'], array_column($large, 0));
        self::assertTrue($data === $this->request()->get('page'));
        self::assertGreaterThan(0, $this->redis->run('TTL', 'identData:page'));
        $this->request()->flushByTags(['tag']);
        self::assertFalse($this->request()->has('page'));
        self::assertSame([], $this->log);
    }

    /** @dataProvider flushes */
    public function testALargeEntryBegunBeforeAnotherRequestsFlushIsNotStored(callable $flush): void
    {
        $slow = $this->request(ageS: 30.0);
        $flush($this->request());

        $slow->set('page', str_repeat('x', 2 * self::MB), ['tag'], 60);
        self::assertFalse($slow->has('page'));

        $this->request()->set('page', str_repeat('x', 2 * self::MB), ['tag'], 60);
        self::assertTrue($slow->has('page'));
    }

    public function testAnEntryPastTheLimitRemovesTheFormerOne(): void
    {
        $this->request()->set('page', 'old', ['tag'], 60);

        $this->request()->set('page', str_repeat('x', 33 * self::MB), ['tag'], 60);

        self::assertSame([], $this->redis->run('KEYS', '*'));
        self::assertSame(['The cache `pages` does not store the entry `page`: it has 33.0 MB, and the limit is 32 MB'], $this->log);
    }

    public function testALargeEntryThatAFullRedisRefusesRemovesTheFormerOneAndLeavesNoCopy(): void
    {
        $this->request()->set('page', 'old', ['tag'], 60);
        $this->exhaustMemory('noeviction');
        $this->request()->set('other', 'a copy', [], 60);

        $this->request()->set('page', str_repeat('x', 2 * self::MB), ['tag'], 60);
        $this->request()->set('other', str_repeat('x', 2 * self::MB), [], 60);

        self::assertSame([false, false], array_map($this->request()->has(...), ['page', 'other']));
        self::assertStringContainsString('OOM', $this->log[0]);
    }

    public function testAUserWithoutTransactionsStillStoresLargeEntries(): void
    {
        $this->redis->run('ACL', 'SETUSER', 'site', '-multi', '-exec');

        $this->request()->set('page', str_repeat('x', 2 * self::MB), ['tag'], 60);

        self::assertSame(['page'], $this->request()->identifiers('tag'));
        self::assertTrue($this->request()->has('page'));
        self::assertStringContainsString('+multi +exec', $this->log[0]);
    }

    /** Return a cache as a web request has it. */
    private function request(?Server $server = null, float $ageS = 0.0, string $prefix = '', string $cache = 'pages'): Entries
    {
        $request = new Request(microtime(true) - $ageS, isWeb: true);

        return new Entries($cache, $this->client($server), 0, $prefix, new Generations($this->registry), $request, function (string $line): void {
            $this->log[] = $line;
        });
    }
}
