<?php

declare(strict_types=1);

namespace RedisHa\Tests\typo3;

use RedisHa\Sentinel\Settings;
use RedisHa\Typo3Sentinel\Clients;
use RedisHa\Typo3Sentinel\Status\Line;
use RedisHa\Typo3Sentinel\Status\Part;
use RedisHa\Typo3Sentinel\Status\Site;

final class StatusTest extends RedisTestCase
{
    private const DATABASES = ['sessions' => 2, 'locks' => 3, 'pages' => 5];

    public function testNothingIsWrongWithTheRightsOfTheManual(): void
    {
        self::assertSame('', $this->problems());
    }

    public function testTheUserOfTheManualCannotReadPasswords(): void
    {
        $this->expectExceptionMessage('NOPERM');
        $this->client()->run([['CONFIG', 'GET', 'masterauth']]);
    }

    public function testAMissingDatabaseIsNamed(): void
    {
        self::assertMatchesRegularExpression('/^Database 16 hash .* out of range$/', $this->problems(['hash' => 16]));
    }

    public function testAPolicyThatEvictsSessionsIsWrong(): void
    {
        $this->redis->run('CONFIG', 'SET', 'maxmemory-policy', 'allkeys-lru');

        self::assertStringStartsWith('Eviction policy allkeys-lru', $this->problems());
    }

    public function testMemoryIsFullOnlyIfRedisCanEvictNothing(): void
    {
        $this->redis->run('SETRANGE', 'large', 40_000_000, 'x');
        preg_match('/used_memory:(\d+)/', $this->redis->run('INFO', 'memory'), $used);
        $this->redis->run('CONFIG', 'SET', 'maxmemory', (int) ($used[1] * 1.06));
        $this->redis->run('CONFIG', 'SET', 'maxmemory-policy', 'volatile-ttl');
        self::assertStringContainsString('full, and Redis can evict nothing', $this->problems());

        $this->redis->run('EXPIRE', 'large', 3600);
        self::assertSame('', $this->problems());

        $this->exhaustMemory('noeviction');
        self::assertMatchesRegularExpression('/Database 2 sessions .* OOM/', $this->problems());
    }

    public function testACacheThatNothingRegistersOrUsesIsNamed(): void
    {
        self::assertStringStartsWith('Cache page no cache has this name', $this->problems(['page' => 0], ['page']));

        $this->redis->run('SET', 'identData:entry', 'data');
        self::assertSame('', $this->problems(['page' => 0], ['page']));
    }

    public function testCachesWithTheSameKeysAreNamed(): void
    {
        self::assertStringStartsWith('Cache pages has the keys of `hash`', $this->problems(['hash' => 5]));
    }

    public function testEachSetIsJudged(): void
    {
        $other = $this->server('maxmemory-policy allkeys-lfu');
        Clients::setSite(new Settings(...$this->settings($other)), ['rootline']);

        self::assertStringStartsWith('Eviction policy allkeys-lfu', $this->problems(others: [new Part('rootline', [])]));
    }

    /**
     * @param array<string, int> $databases
     * @param list<string> $unregistered
     * @param list<Part> $others
     */
    private function problems(array $databases = [], array $unregistered = [], array $others = []): string
    {
        $databases += self::DATABASES;
        Clients::setSite(new Settings(...$this->settings()), array_keys($databases));
        $parts = array_map(static fn (string $name): Part => new Part($name, ['database' => $databases[$name]]), array_keys($databases));
        $wrong = array_filter((new Site([...$parts, ...$others], $unregistered))->lines(), static fn (Line $line): bool => !$line->isGood);

        return implode("\n", array_map(static fn (Line $line): string => "{$line->title} {$line->value} {$line->remark}", $wrong));
    }
}
