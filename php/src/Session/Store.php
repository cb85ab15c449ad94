<?php

declare(strict_types=1);

namespace RedisHa\Session;

use RedisHa\Connection;
use RedisHa\Sentinel\Deadline;
use RedisHa\Sentinel\Memory;
use RedisHa\Sentinel\System;
use RedisHa\Unavailable;

/** The sessions and their locks in Redis, always on the master. */
final class Store
{
    private const FIRST_PAUSE_S = 0.005;
    private const LONGEST_PAUSE_S = 0.05;
    /** A receipt outlasts the deadline, because the last attempt may begin just before it. */
    private const RECEIPT_MARGIN_S = 3;

    /**
     * The start and the end of the scripts that replicas confirm. Keys: data, lock, receipt.
     * Arguments: token, lifetime of the receipt in ms, and those of the script.
     *
     * A script is sent again if its connection breaks, and other requests may have changed or ended the session since.
     * The receipt shows that this master has run it already. Renewing the receipt gives WAIT a change to confirm.
     * A full Redis checks only the first write command of a script, so it rejects WRITE and accepts DESTROY.
     */
    private const UNLESS_DONE = <<<'LUA'
        if redis.call('EXISTS', KEYS[3]) == 1 then return redis.call('PEXPIRE', KEYS[3], ARGV[2]) end
        local owner = redis.call('GET', KEYS[2])

        LUA;
    private const DONE = <<<'LUA'

        if owner == ARGV[1] then redis.call('DEL', KEYS[2]) end
        redis.call('SET', KEYS[3], '', 'PX', ARGV[2])
        return 1
        LUA;

    /**
     * Write a session and release its lock. Further arguments: lifetime in ms, digest of the data that was read, new data.
     *
     * If the lock has expired or was lost with a master, the session is written only if it is unchanged.
     */
    private const WRITE = self::UNLESS_DONE . <<<'LUA'
        if owner ~= ARGV[1] then
          local data = redis.call('GET', KEYS[1])
          if owner or (data and redis.sha1hex(data) or '') ~= ARGV[4] then return 0 end
        end
        redis.call('SET', KEYS[1], ARGV[5], 'PX', ARGV[3])
        LUA . self::DONE;

    /**
     * Extend the lifetime of a session and release its lock, unless the session is missing.
     * Keys: data, lock. Arguments: token, lifetime in ms.
     */
    private const TOUCH = <<<'LUA'
        if redis.call('PEXPIRE', KEYS[1], ARGV[2]) == 0 then return 0 end
        if redis.call('GET', KEYS[2]) == ARGV[1] then redis.call('DEL', KEYS[2]) end
        return 1
        LUA;

    /** Delete a session and release its lock. */
    private const DESTROY = self::UNLESS_DONE . "redis.call('DEL', KEYS[1])" . self::DONE;

    /** Extend the lifetime of a session and release its lock. Keys: data, lock. Arguments: token, lifetime in ms. */
    private const RELEASE = <<<'LUA'
        redis.call('PEXPIRE', KEYS[1], ARGV[2])
        if redis.call('GET', KEYS[2]) == ARGV[1] then redis.call('DEL', KEYS[2]) end
        return 1
        LUA;

    /** Key: lock. Argument: token. */
    private const DELETE_LOCK = <<<'LUA'
        if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('DEL', KEYS[1]) end
        return 0
        LUA;

    private readonly LockRegistry $locks;
    private readonly Deadline $deadline;

    public function __construct(private readonly Settings $settings, private readonly Connection $connection)
    {
        $this->locks = new LockRegistry((int) ceil($settings->lockLifetime));
        $site = Settings::path(); // Its wrong settings must not look like an outage to other sites.
        $pool = new Memory("redis-ha:sessions:{$site}:{$settings->sentinels}:{$settings->address}:{$settings->port}:");
        $this->deadline = new Deadline($settings->readTimeout, $pool);
    }

    /**
     * Lock a session and read it.
     *
     * @param bool $wasSeen this request has found the session before
     * @throws Unavailable Redis is unreachable, or another request keeps the lock
     */
    public function lock(string $id, string $token, bool $wasSeen = false): LockedSession
    {
        try {
            $session = $this->waitForLock($id, $token, $wasSeen);
        } catch (Unavailable $failure) {
            $this->locks->release($id);
            throw $failure;
        }
        $this->locks->renew($id);

        return $session;
    }

    /** @throws Unavailable it was not written or not confirmed, or another request has written the session */
    public function write(LockedSession $session, string $data, int $lifetimeMs): void
    {
        $reply = $this->runConfirmed(self::WRITE, $session, [$lifetimeMs, $session->digest, $data]);
        if ($reply !== 1) {
            throw new Unavailable('the lock expired, and another request has written the session', isLockConflict: true);
        }
    }

    /** Extend the lifetime of an unchanged session. If it has expired meanwhile, write it. */
    public function touch(LockedSession $session, int $lifetimeMs): void
    {
        [$reply] = $this->retry(['EVAL', self::TOUCH, 2, ...$this->keys($session), $session->token, $lifetimeMs]);
        if ($reply === 1) {
            $this->locks->release($session->id);
        } else {
            $this->write($session, (string) $session->data, $lifetimeMs);
        }
    }

    /** @throws Unavailable the session may still exist */
    public function destroy(LockedSession $session): void
    {
        $this->runConfirmed(self::DESTROY, $session, []);
    }

    /** Extend the lifetime of a session and release its lock, if this request still has it. */
    public function release(LockedSession $session, int $lifetimeMs): void
    {
        $this->retry(['EVAL', self::RELEASE, 2, ...$this->keys($session), $session->token, $lifetimeMs]);
        $this->locks->release($session->id);
    }

    /** @throws Unavailable Redis is unreachable */
    public function exists(string $id): bool
    {
        return $this->retry(['EXISTS', $this->dataKey($id)])[0] === 1;
    }

    /** Leave the lock in Redis. The next request of this pool deletes it. */
    public function abandon(LockedSession $session): void
    {
        $this->locks->release($session->id);
    }

    private function waitForLock(string $id, string $token, bool $wasSeen): LockedSession
    {
        $end = microtime(true) + $this->settings->lockWait;
        for ($pause = self::FIRST_PAUSE_S; ; $pause = min(2 * $pause, self::LONGEST_PAUSE_S)) {
            if ($this->locks->claim($id)) {
                [$isLocked, $data] = $this->tryLock($id, $token);
                if ($isLocked) {
                    return new LockedSession($id, $token, $data, hasEnded: $wasSeen && $data === false);
                }
                $wasSeen = $wasSeen || $data !== false;
            } else {
                $wasSeen = $wasSeen || $this->exists($id);
                $pause = self::FIRST_PAUSE_S; // Asking APCu costs Redis nothing.
            }
            if (microtime(true) >= $end) {
                throw new Unavailable("another request has kept the lock for {$this->settings->lockWait} s", isLockConflict: true);
            }
            System::sleep($pause * random_int(50, 100) / 100);
        }
    }

    /**
     * Lock a session unless a running request has it.
     *
     * @return array{bool, string|false} whether this request has the lock now, and the data
     */
    private function tryLock(string $id, string $token): array
    {
        [$isLocked, $owner, $data] = $this->retry(
            ['SET', $this->lockKey($id), $token, 'NX', 'PX', (int) ($this->settings->lockLifetime * 1000)],
            ['GET', $this->lockKey($id)],
            ['GET', $this->dataKey($id)],
        );
        $isLocked = $isLocked === true || $owner === $token; // The reply to an earlier attempt may have been lost.
        if (!$isLocked && is_string($owner) && $this->locks->isAbandoned($owner)) {
            $this->retry(['EVAL', self::DELETE_LOCK, 1, $this->lockKey($id), $owner]);

            return $this->tryLock($id, $token);
        }

        return [$isLocked, is_string($data) ? $data : false];
    }

    /**
     * Run a script that releases the lock, and wait until replicas confirm it.
     *
     * @param list<int|string> $arguments
     */
    private function runConfirmed(string $script, LockedSession $session, array $arguments): mixed
    {
        $keys = [...$this->keys($session), $this->lockKey('saved:' . bin2hex(random_bytes(12)))];
        $receiptMs = (int) (1000 * ($this->settings->readTimeout + self::RECEIPT_MARGIN_S));
        $command = ['EVAL', $script, count($keys), ...$keys, $session->token, $receiptMs, ...$arguments];
        [$reply] = $this->connection->retry([$command], $this->deadline, $this->settings->confirmReplicas);
        $this->locks->release($session->id);

        return $reply;
    }

    /**
     * @param list<int|string> ...$commands
     * @return array<mixed> their replies
     */
    private function retry(array ...$commands): array
    {
        return $this->connection->retry(array_values($commands), $this->deadline);
    }

    /** @return array{string, string} */
    private function keys(LockedSession $session): array
    {
        return [$this->dataKey($session->id), $this->lockKey($session->id)];
    }

    private function dataKey(string $id): string
    {
        return $this->settings->prefix . $id;
    }

    private function lockKey(string $id): string
    {
        return $this->settings->lockPrefix . $id;
    }
}
