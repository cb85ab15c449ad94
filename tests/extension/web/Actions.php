<?php

declare(strict_types=1);

namespace RedisHa\Tests\web;

use Greedy;
use TYPO3\CMS\Core\Cache\CacheManager;
use TYPO3\CMS\Core\Database\Connection;
use TYPO3\CMS\Core\Database\ConnectionPool;
use TYPO3\CMS\Core\Locking\Exception\LockAcquireWouldBlockException;
use TYPO3\CMS\Core\Locking\LockFactory;
use TYPO3\CMS\Core\Locking\LockingStrategyInterface as Lock;
use TYPO3\CMS\Core\Session\SessionManager;
use TYPO3\CMS\Core\Utility\GeneralUtility;

/** What editors, jobs and extensions do in a site. A job prints a line, and goes on when it reads one. */
final class Actions
{
    /** Change the text of a page, and flush as TYPO3's DataHandler does. */
    public static function edit(int $page, string $text): void
    {
        self::database()->update('tt_content', ['bodytext' => $text], ['uid' => $page]);
        self::caches()->flushCachesInGroupByTags('pages', ["pageId_{$page}", "tt_content_{$page}"]);
    }

    public static function flush(): void
    {
        self::caches()->flushCachesInGroup('pages');
    }

    /** Let a page exhaust `memory_limit`. */
    public static function spoil(int $page): void
    {
        $script = "page.5 = USER\npage.5.userFunc = Greedy->show";
        self::database()->insert('sys_template', ['pid' => $page, 'title' => 'greedy', 'config' => $script]);
    }

    public static function flushInTransaction(): void
    {
        self::database()->beginTransaction();
        self::edit(30, 'imported');
        self::pause();
        self::database()->commit();
    }

    public static function holdRegistry(): void
    {
        self::database()->beginTransaction();
        self::database()->fetchAllAssociative("SELECT * FROM sys_registry WHERE entry_namespace = 'redis_sentinel' FOR UPDATE");
        self::pause();
    }

    public static function holdLock(): bool
    {
        $lock = self::lock();
        $lock->acquire();
        self::pause();

        return $lock->isAcquired();
    }

    public static function dieWithLock(): void
    {
        $lock = self::lock();
        $lock->acquire();
        (new Greedy())->show();
    }

    public static function isLockFree(): bool
    {
        try {
            return self::lock()->acquire(Lock::LOCK_CAPABILITY_EXCLUSIVE | Lock::LOCK_CAPABILITY_NOBLOCK);
        } catch (LockAcquireWouldBlockException) {
            return false;
        }
    }

    /** Return by how many bytes the peak of the memory grows. */
    public static function collectSessions(): int
    {
        $sessions = GeneralUtility::makeInstance(SessionManager::class)->getSessionBackend('FE');
        $peak = memory_get_peak_usage();
        $sessions->collectGarbage(3600, 3600);

        return memory_get_peak_usage() - $peak;
    }

    /**
     * @param array<string, mixed> $server options of TYPO3's own backends
     * @return list<string> the calls with different results
     */
    public static function compare(array $server, int $seed): array
    {
        self::database()->beginTransaction();

        return (new Comparison($server, $seed))->differences();
    }

    private static function pause(): void
    {
        fwrite(STDOUT, "paused\n");
        fgets(STDIN);
    }

    private static function lock(): Lock
    {
        return GeneralUtility::makeInstance(LockFactory::class)->createLocker('import');
    }

    private static function caches(): CacheManager
    {
        return GeneralUtility::makeInstance(CacheManager::class);
    }

    private static function database(): Connection
    {
        return GeneralUtility::makeInstance(ConnectionPool::class)->getConnectionByName('Default');
    }
}
