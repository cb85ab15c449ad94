<?php

declare(strict_types=1);

namespace RedisHa\Tests\web;

use Greedy;
use TYPO3\CMS\Core\Cache\CacheManager;
use TYPO3\CMS\Core\Core\Environment;
use TYPO3\CMS\Core\Database\Connection;
use TYPO3\CMS\Core\Database\ConnectionPool;
use TYPO3\CMS\Core\Locking\Exception\LockAcquireWouldBlockException;
use TYPO3\CMS\Core\Locking\LockFactory;
use TYPO3\CMS\Core\Locking\LockingStrategyInterface as Lock;
use TYPO3\CMS\Core\Session\SessionManager;
use TYPO3\CMS\Core\Session\UserSessionManager;
use TYPO3\CMS\Core\Utility\GeneralUtility;
use TYPO3\CMS\Frontend\Page\CacheHashCalculator;

/** What editors, jobs and extensions do in a site. A job prints a line, and goes on when it reads one. */
final class Actions
{
    private const WEB_SERVERS = ['entry_namespace' => 'redis_sentinel_servers'];

    /** Change the text of a page, and flush as TYPO3's DataHandler does. */
    public static function edit(int $page, string $text, int $paddingBytes = 0): void
    {
        $text .= $paddingBytes > 0 ? ' ' . base64_encode(random_bytes($paddingBytes)) : '';
        self::database()->update('tt_content', ['bodytext' => $text], ['uid' => $page]);
        self::caches()->flushCachesInGroupByTags('pages', ["pageId_{$page}", "tt_content_{$page}"]);
    }

    public static function flush(): void
    {
        self::caches()->flushCachesInGroup('pages');
    }

    /** @return list<string> paths of a story that each have their own cache entry */
    public static function variants(int $story, int $count): array
    {
        $hash = GeneralUtility::makeInstance(CacheHashCalculator::class)->generateForParameters(...);
        $page = 10 + $story;

        return array_map(static fn (int $n): string => "story-{$story}?n={$n}&cHash=" . $hash("id={$page}&n={$n}"), range(1, $count));
    }

    public static function pid(): int
    {
        return getmypid();
    }

    /** Update a session that was never stored, as a captcha does, and return the value that it then has. */
    public static function updateNewSession(string $value): string
    {
        $manager = UserSessionManager::create('FE');
        $session = $manager->createAnonymousSession();
        $session->set('captcha', $value);

        return $manager->updateSession($session)->get('captcha');
    }

    /** Move a page below another one, whose subpages only members may see. */
    public static function protect(int $page, int $parent): void
    {
        self::database()->update('pages', ['fe_group' => '1', 'extendToSubpages' => 1], ['uid' => $parent]);
        self::database()->update('pages', ['pid' => $parent], ['uid' => $page]);
    }

    public static function collectCaches(): void
    {
        array_map(static fn (string $name) => self::caches()->getCache($name)->collectGarbage(), ['hash', 'pages', 'rootline']);
    }

    public static function countSessions(): int
    {
        return count(GeneralUtility::makeInstance(SessionManager::class)->getSessionBackend('FE')->getAll());
    }

    /** Store random bytes in a cache, and return their digest. */
    public static function storeLarge(string $identifier, int $megabytes): string
    {
        $data = random_bytes($megabytes * 1_048_576);
        self::caches()->getCache('hash')->set($identifier, $data, ['large']);

        return md5($data);
    }

    public static function digest(string $identifier): string
    {
        return md5((string) self::caches()->getCache('hash')->get($identifier));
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

    public static function webServers(): int
    {
        return self::database()->count('*', 'sys_registry', self::WEB_SERVERS);
    }

    public static function forgetWebServers(): void
    {
        self::database()->delete('sys_registry', self::WEB_SERVERS);
    }

    /** Give the caches the keys of a new site, whatever earlier tests have flushed. */
    public static function forgetGenerations(): void
    {
        self::database()->delete('sys_registry', ['entry_namespace' => 'redis_sentinel']);
        apcu_clear_cache();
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

    public static function dieBeforeProgram(): void
    {
        $lock = self::lock();
        $lock->acquire();
        file_put_contents(Environment::getVarPath() . '/program.pid', exec('sleep 120 > /dev/null 2>&1 & echo $!'));
        (new Greedy())->show();
    }

    /** Have forked workers use the cache and end, while their parent has a lock. */
    public static function forkWithLock(): bool
    {
        $lock = self::lock();
        $lock->acquire();
        $cache = self::caches()->getCache('hash');
        array_map(static fn (int $number) => $cache->set("entry{$number}", $number), range(0, 2));
        foreach (range(0, 2) as $number) {
            if (pcntl_fork() === 0) {
                $values = array_map(static fn (): mixed => $cache->get("entry{$number}"), range(1, 200));
                exit(array_unique($values) === [$number] && !$lock->isAcquired() ? 0 : 1);
            }
        }
        $failures = 0;
        while (pcntl_wait($status) > 0) {
            $failures += $status;
        }
        self::pause();

        return $failures === 0 && $lock->isAcquired();
    }

    /** Save bytes in a new session, and return what it then has; both in Base64. */
    public static function saveInSession(string $bytes): string
    {
        $sessions = GeneralUtility::makeInstance(SessionManager::class)->getSessionBackend('FE');
        $sessions->set('bytes', ['ses_userid' => 0, 'ses_data' => base64_decode($bytes)]);
        $sessions->update('bytes', ['ses_userid' => 1]);

        return base64_encode($sessions->get('bytes')['ses_data']);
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

    /** End the sessions of a visitor, as TYPO3 does after a change of the password. */
    public static function endSessions(int $userId): void
    {
        $manager = GeneralUtility::makeInstance(SessionManager::class);
        $manager->invalidateAllSessionsByUserId($manager->getSessionBackend('FE'), $userId);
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

    /** @return list<array<string, mixed>> the different results of some orders, each with its first seed */
    public static function inParallel(string $action, int $seeds): array
    {
        $results = array_map(static fn (int $seed): array => (new ParallelRequests())->run($action, $seed), range(0, $seeds - 1));
        $results = array_unique($results, SORT_REGULAR);

        return array_map(static fn (int $seed): array => ['seed' => $seed] + $results[$seed], array_keys($results));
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
