<?php

declare(strict_types=1);

namespace RedisHa\Tests\typo3;

use PHPUnit\Framework\TestCase;
use RedisHa\Typo3Sentinel\Cache\RedisSentinelBackend;
use RedisHa\Typo3Sentinel\Clients;
use RedisHa\Typo3Sentinel\Setup;

final class SetupTest extends TestCase
{
    protected function setUp(): void
    {
        $GLOBALS['TYPO3_CONF_VARS'] = [];
    }

    public function testEachCallMovesOnlyWhatItNames(): void
    {
        Setup::apply(['server' => 'one'], ['sessions' => 0, 'locks' => 1], lockLifetimeS: 90, lockPriority: 50);
        Setup::apply(['server' => 'two'], ['pages' => 0]);

        $host = static fn (string $part): string => Clients::fromOptions([], $part)->settings->server->host;
        self::assertSame(['one', 'one', 'two'], array_map($host, ['sessions', 'locks', 'pages']));
        self::assertSame([1, 90, 50], [Setup::lockDatabase(), Setup::locks()->lifetimeS, Setup::locks()->priority]);
    }

    public function testPartsOnOneServerNeedDatabasesOfTheirOwn(): void
    {
        Setup::apply(['server' => 'shared'], ['sessions' => 2]);

        $this->expectExceptionMessage('`sessions` and `pages` need databases of their own');
        Setup::apply(['server' => 'shared'], ['hash' => 3, 'pages' => 2]);
    }

    public function testACacheKeepsItsOptionsAndLosesItsFormerServer(): void
    {
        $own = ['defaultLifetime' => 60, 'compression' => false, 'compressionLevel' => 9];
        $caches = &$GLOBALS['TYPO3_CONF_VARS']['SYS']['caching']['cacheConfigurations'];
        $caches['pages'] = ['groups' => ['pages'], 'options' => $own + ['hostname' => 'former', 'database' => 9]];

        Setup::apply(['server' => 'options'], ['pages' => 5]);

        $expected = ['groups' => ['pages'], 'options' => ['database' => 5] + $own, 'backend' => RedisSentinelBackend::class];
        self::assertSame($expected, $caches['pages']);
    }

    public function testThePrefixOfCachesLeavesSessionsAlone(): void
    {
        $GLOBALS['TYPO3_CONF_VARS']['SYS']['caching']['cacheConfigurations']['hash']['options']['keyPrefix'] = 'replaced_';

        Setup::apply(['server' => 'prefix'], ['sessions' => 2, 'hash' => 4], prefix: 'shop_', cachePrefix: 'r2_');

        $system = $GLOBALS['TYPO3_CONF_VARS']['SYS'];
        self::assertSame('shop_', $system['session']['FE']['options']['keyPrefix']);
        self::assertSame('shop_r2_', $system['caching']['cacheConfigurations']['hash']['options']['keyPrefix']);
    }

    public function testALockNeedsALifetime(): void
    {
        $this->expectExceptionMessage('`lockLifetimeS` must be 1 or more');
        Setup::apply(['server' => 'locks'], ['locks' => 3], lockLifetimeS: 0);
    }
}
