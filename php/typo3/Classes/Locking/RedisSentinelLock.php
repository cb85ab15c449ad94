<?php

declare(strict_types=1);

namespace RedisHa\Typo3Sentinel\Locking;

use Closure;
use RedisHa\Sentinel\CommandFailed;
use RedisHa\Sentinel\Memory;
use RedisHa\Sentinel\Replication;
use RedisHa\Sentinel\Unavailable;
use RedisHa\Typo3Sentinel\Clients;
use RedisHa\Typo3Sentinel\Setup;
use TYPO3\CMS\Core\Locking\Exception\LockAcquireException;
use TYPO3\CMS\Core\Locking\Exception\LockAcquireWouldBlockException;
use TYPO3\CMS\Core\Locking\FileLockStrategy;
use TYPO3\CMS\Core\Locking\LockingStrategyInterface;

/** Locks for all web servers of a site. Redis wakes the next waiter when a lock is released. */
final class RedisSentinelLock implements LockingStrategyInterface
{
    /** A killed process blocks others for so long at most. */
    private const LIFETIME_S = 30;
    /** How long a request waits for a lock, and for a new master. */
    private const LONGEST_WAIT_S = 60.0;
    private const MASTER_WAIT_S = 5.0;
    /** After this time a waiter asks again, because a master that hangs does not wake waiters. */
    private const LONGEST_BLOCK_S = 0.3;
    private const PRIORITY = 95;

    /**
     * KEYS: the lock. ARGV: holder, lifetime in ms, a former holder that has gone, the replication ID of the master.
     * Returns how many ms another holder has left, and its name; 0 if the lock is taken.
     *
     * A lock from before a failover may have been released on the former master. So it ends after 3 s.
     */
    private const TAKE = <<<'LUA'
        local holder, master = string.match(redis.call('GET', KEYS[1]) or '', '^(%w+) (%w*)$')
        if holder and holder ~= ARGV[1] and holder ~= ARGV[3] then
          if master ~= ARGV[4] and redis.call('PTTL', KEYS[1]) > 3000 then redis.call('PEXPIRE', KEYS[1], 3000) end
          return {math.max(redis.call('PTTL', KEYS[1]), 1), holder}
        end
        redis.call('SET', KEYS[1], ARGV[1] .. ' ' .. ARGV[4], 'PX', ARGV[2])
        return {0, ARGV[1]}
        LUA;

    /** KEYS: the lock, the list that wakes waiters. ARGV: holder, lifetime in ms. */
    private const RELEASE = <<<'LUA'
        if string.match(redis.call('GET', KEYS[1]) or '', '^%w+') ~= ARGV[1] then return 0 end
        redis.call('DEL', KEYS[1], KEYS[2])
        redis.call('RPUSH', KEYS[2], 1)
        redis.call('PEXPIRE', KEYS[2], ARGV[2])
        return 1
        LUA;

    private readonly string $subject;
    private readonly string $key;
    /** Another name for each time that the lock is taken. */
    private string $holder = '';
    private bool $isAcquired = false;
    private ?FileLockStrategy $file = null;

    /** @param string $subject */
    public function __construct($subject)
    {
        $this->subject = (string) $subject;
        $this->key = 'lock:' . sha1(Setup::encryptionKey() . " {$this->subject}");
    }

    public function __destruct()
    {
        $this->release();
    }

    public static function getCapabilities(): int
    {
        return self::LOCK_CAPABILITY_EXCLUSIVE | self::LOCK_CAPABILITY_NOBLOCK;
    }

    public static function getPriority(): int
    {
        return self::PRIORITY;
    }

    public function acquire($mode = self::LOCK_CAPABILITY_EXCLUSIVE): bool
    {
        if ($this->isAcquired()) {
            return true;
        }
        $end = microtime(true) + self::LONGEST_WAIT_S;
        $this->holder = bin2hex(random_bytes(8));
        try {
            while (($leftMs = $this->take()) > 0) {
                if ($mode & self::LOCK_CAPABILITY_NOBLOCK) {
                    throw new LockAcquireWouldBlockException('Another process has the lock.', 1766577602);
                }
                if (microtime(true) >= $end) {
                    $wait = self::LONGEST_WAIT_S;
                    throw new LockAcquireException("Another process has had the lock for {$wait} s.", 1766577603);
                }
                $this->waitForRelease($leftMs / 1000);
            }
        } catch (Unavailable | CommandFailed $failure) {
            return $this->acquireFile($mode, $failure);
        }

        return $this->isAcquired = true;
    }

    public function release(): bool
    {
        if ($this->file !== null) {
            $isReleased = $this->file->release();
            $this->file = null;

            return $isReleased;
        }
        if (!$this->isAcquired) {
            return true;
        }
        $this->isAcquired = false;
        $this->leave(); // A failover may undo the release.
        try {
            $release = ['EVAL', self::RELEASE, 2, $this->key, "{$this->key}:free", $this->holder, self::LIFETIME_S * 1000];
            [$released] = $this->run([$release]);

            return $released === 1;
        } catch (Unavailable | CommandFailed) {
            return false;
        }
    }

    public function destroy(): void
    {
        $file = $this->file;
        $this->release();
        $file?->destroy();
    }

    public function isAcquired(): bool
    {
        return $this->isAcquired || $this->file?->isAcquired();
    }

    /** Take the lock, or return how many ms its holder may keep it. */
    private function take(): int
    {
        $gone = '';
        do {
            $take = fn (Replication $master): array => [
                ['EVAL', self::TAKE, 1, $this->key, $this->holder, self::LIFETIME_S * 1000, $gone, $master->id],
            ];
            try {
                /** @var array{array{int, string}} $replies */
                $replies = $this->run($take, Setup::hasOneWebServer() ? 0.0 : self::MASTER_WAIT_S);
                [[$leftMs, $holder]] = $replies;
            } catch (Unavailable $failure) {
                $this->leave(); // Redis may have run the command.
                throw $failure;
            }
            $isGone = $leftMs > 0 && $holder !== $gone && $this->gone()->get($holder) !== null;
            $gone = $holder;
        } while ($isGone);

        return $leftMs;
    }

    /** Note that this lock may stay in Redis. The next process of this web server that needs it takes it over. */
    private function leave(): void
    {
        $this->gone()->set($this->holder, true, self::LIFETIME_S);
    }

    private function gone(): Memory
    {
        return new Memory('redis-sentinel lock ');
    }

    private function waitForRelease(float $seconds): void
    {
        $seconds = min($seconds, self::LONGEST_BLOCK_S);
        try {
            $this->run([['BLPOP', "{$this->key}:free", sprintf('%.3F', $seconds)]], blockS: $seconds);
        } catch (Unavailable) {
            return; // The next try to take the lock waits for another master.
        }
    }

    /**
     * @param list<list<int|string>>|Closure(Replication): list<list<int|string>> $commands
     * @return list<mixed>
     */
    private function run(array|Closure $commands, float $waitS = 0.0, float $blockS = 0.0): array
    {
        return Clients::fromOptions([], 'locks')->run($commands, (int) Setup::lockDatabase(), $waitS, $blockS);
    }

    /** Lock a file while Redis is away. Other web servers do not see it. */
    private function acquireFile(int $mode, Unavailable|CommandFailed $failure): bool
    {
        if (!Setup::hasOneWebServer()) {
            throw new LockAcquireException(
                "Locks are not available: {$failure->getMessage()}. With one web server, set `oneWebServer`.",
                1766577604,
            );
        }
        $file = new FileLockStrategy($this->subject);
        $isAcquired = $file->acquire($mode);
        $this->file = $isAcquired ? $file : null;

        return $isAcquired;
    }
}
