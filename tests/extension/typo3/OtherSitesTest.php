<?php

declare(strict_types=1);

namespace RedisHa\Tests\typo3;

use RedisHa\Sentinel\Settings;
use RedisHa\Typo3Sentinel\Clients;
use RedisHa\Typo3Sentinel\Registry;
use RedisHa\Typo3Sentinel\Status\OtherSites;
use RedisHa\Typo3Sentinel\Status\Part;

final class OtherSitesTest extends RedisTestCase
{
    private Registry $live;

    protected function setUp(): void
    {
        parent::setUp();
        Clients::setSite(new Settings(...$this->settings()), ['sessions', 'pages']);
        $this->live = new MemoryRegistry();
        $this->installation('live', $this->live)->announce();
    }

    protected function tearDown(): void
    {
        unset($GLOBALS['TYPO3_CONF_VARS']);
        parent::tearDown();
    }

    public function testACopyAndItsOriginalReportEachOther(): void
    {
        $staging = $this->installation('staging', clone $this->live);
        $staging->announce();

        self::assertSame(['staging' => ['sessions', 'pages']], $this->found($this->installation('live', $this->live)));
        self::assertSame(['live' => ['sessions', 'pages']], $this->found($staging));
    }

    public function testWebServersAndReleasesWithOneDatabaseAreOneSite(): void
    {
        $this->installation('second web server', $this->live)->announce();
        $this->installation('next release', $this->live, cachePrefix: '2_')->announce();

        self::assertSame([], $this->found($this->installation('live', $this->live)));
    }

    public function testOnlySharedKeysCount(): void
    {
        $this->installation('another release', clone $this->live, cachePrefix: '2_')->announce();
        $GLOBALS['TYPO3_CONF_VARS']['SYS']['encryptionKey'] = 'another';
        $this->installation('another project', new MemoryRegistry())->announce();
        unset($GLOBALS['TYPO3_CONF_VARS']);

        $expected = ['another release' => ['sessions'], 'another project' => ['pages']];
        self::assertSame($expected, $this->found($this->installation('live', $this->live)));
    }

    public function testACopyThatGetsItsOwnPrefixIsNotReportedAnyLonger(): void
    {
        $copy = clone $this->live;
        $this->installation('staging', $copy)->announce();

        self::assertSame([], $this->found($this->installation('staging', $copy, prefix: 'staging_')));
        self::assertSame([], $this->found($this->installation('live', $this->live)));
    }

    public function testARestoredDatabaseIsNoOtherSite(): void
    {
        $dump = clone $this->live;
        $this->installation('live', $this->live)->announce();

        self::assertSame([], $this->installation('live', $dump)->find());
    }

    public function testATokenThatRedisRefusedLeavesTheLastOneValid(): void
    {
        $this->installation('staging', clone $this->live)->announce();
        $this->exhaustMemory('noeviction');
        $this->installation('live', $this->live)->lines();

        self::assertSame(['staging'], array_keys($this->found($this->installation('second web server', $this->live))));
    }

    public function testOldTokensDoNotCountAndAreRemoved(): void
    {
        $this->redis->run('HSET', 'redis-sentinel:sites', 'gone', json_encode(['time' => time() - 4000, 'token' => 'a', 'folder' => 'gone']));
        $this->live->replace('old', null, json_encode(['time' => time() - 8000]));
        $live = $this->installation('live', $this->live);

        self::assertSame([], $live->find());
        $live->announce();
        self::assertSame(['live'], $this->redis->run('HKEYS', 'redis-sentinel:sites'));
        self::assertArrayNotHasKey('old', $this->live->read());
    }

    /** @return array<string, list<string>> the shared parts by folder, after what `redis:status` does */
    private function found(OtherSites $sites): array
    {
        [$line] = $sites->lines();
        self::assertSame($sites->find() === [], $line->isGood);

        return array_column($sites->find(), 'parts', 'folder');
    }

    private function installation(string $name, Registry $database, string $prefix = '', string $cachePrefix = ''): OtherSites
    {
        $parts = [
            new Part('sessions', ['database' => 2, 'keyPrefix' => $prefix]),
            new Part('pages', ['database' => 0, 'keyPrefix' => $prefix . $cachePrefix]),
        ];

        return new OtherSites($parts, $name, $name, $database);
    }
}
