<?php

declare(strict_types=1);

namespace RedisHa\Session;

use RedisHa\Connection;
use RedisHa\Sentinel\Deadline;
use RedisHa\Sentinel\Memory;
use RedisHa\Sentinel\System;
use RedisHa\Unavailable;

/** The sessions and their locks in Redis, always on the master. `Scripts` says how they expire. */
final class Store
{
    private const FIRST_PAUSE_S = 0.005;
    private const LONGEST_PAUSE_S = 0.05;
    /** A receipt outlasts the deadline, because the last attempt may begin just before it. */
    private const RECEIPT_MARGIN_S = 3;
    /** The name of the index after the prefix of locks. PHP accepts no session ID with these brackets. */
    private const INDEX = '<expiry>';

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
        $reply = $this->runConfirmed(Scripts::WRITE, $session, [$lifetimeMs, $session->digest, $data]);
        if ($reply !== 1) {
            throw new Unavailable('the lock expired, and another request has written the session', isLockConflict: true);
        }
    }

    /** Extend the lifetime of an unchanged session. If it has expired meanwhile, write it. */
    public function touch(LockedSession $session, int $lifetimeMs): void
    {
        $reply = $this->run(Scripts::TOUCH, $session->id, $session->token, $lifetimeMs);
        if ($reply === 1) {
            $this->locks->release($session->id);
        } else {
            $this->write($session, (string) $session->data, $lifetimeMs);
        }
    }

    /** @throws Unavailable the session may still exist */
    public function destroy(LockedSession $session): void
    {
        $this->runConfirmed(Scripts::DESTROY, $session, []);
    }

    /** Extend the lifetime of a session and release its lock, if this request still has it. */
    public function release(LockedSession $session, int $lifetimeMs): void
    {
        $this->run(Scripts::RELEASE, $session->id, $session->token, $lifetimeMs);
        $this->locks->release($session->id);
    }

    /** @throws Unavailable Redis is unreachable */
    public function exists(string $id): bool
    {
        // This is no script, because the proxy would wait for a replica.
        [$data, , $index] = $this->keys($id);
        [$ttlMs, $endMs, [$nowS]] = $this->retry(['PTTL', $data], ['ZSCORE', $index, $data], ['TIME']);

        return $ttlMs >= 0 || ($ttlMs === -1 && !(is_numeric($endMs) && $endMs <= 1000 * (int) $nowS));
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
        [$owner, $data] = $this->run(Scripts::LOCK, $id, $token, (int) ($this->settings->lockLifetime * 1000));
        $isLocked = $owner === $token; // The reply to an earlier attempt may have been lost.
        if (!$isLocked && is_string($owner) && $this->locks->isAbandoned($owner)) {
            $this->run(Scripts::UNLOCK, $id, $owner);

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
        $keys = [...$this->keys($session->id), $this->lockKey('saved:' . bin2hex(random_bytes(12)))];
        $receiptMs = (int) (1000 * ($this->settings->readTimeout + self::RECEIPT_MARGIN_S));
        $command = ['EVAL', $script, count($keys), ...$keys, $session->token, $receiptMs, ...$arguments];
        [$reply] = $this->connection->retry([$command], $this->deadline, $this->settings->confirmReplicas);
        $this->locks->release($session->id);

        return $reply;
    }

    private function run(string $script, string $id, int|string ...$arguments): mixed
    {
        return $this->retry(['EVAL', $script, 3, ...$this->keys($id), ...array_values($arguments)])[0];
    }

    /**
     * @param list<int|string> ...$commands
     * @return array<mixed> their replies
     */
    private function retry(array ...$commands): array
    {
        return $this->connection->retry(array_values($commands), $this->deadline);
    }

    /** @return array{string, string, string} the data, the lock and the index */
    private function keys(string $id): array
    {
        return [$this->settings->prefix . $id, $this->lockKey($id), $this->lockKey(self::INDEX)];
    }

    private function lockKey(string $id): string
    {
        return $this->settings->lockPrefix . $id;
    }
}
