<?php

declare(strict_types=1);

namespace RedisHa\Session;

use RedisHa\Connection;
use RedisHa\Sentinel\Client;
use RedisHa\Unavailable;

/** The sessions and their locks in Redis, always on the master. */
final class Store
{
    private const ATTEMPTS = 3;
    private const FIRST_PAUSE_S = 0.005;
    private const LONGEST_PAUSE_S = 0.05;

    /**
     * Write a session and release its lock. Keys: data, lock.
     * Arguments: token, lifetime in ms, digest of the data that was read, new data, `first` or `retry`.
     *
     * If the lock has expired or was lost with a master, the session is written only if it is unchanged.
     * If the reply to the first attempt was lost, the retry finds the new data and succeeds.
     */
    private const WRITE = <<<'LUA'
        local owner = redis.call('GET', KEYS[2])
        if owner ~= ARGV[1] then
          local data = redis.call('GET', KEYS[1])
          local digest = data and redis.sha1hex(data) or ''
          local unchanged = digest == ARGV[3] and not owner
          local written = ARGV[5] == 'retry' and data == ARGV[4]
          if not unchanged and not written then return 0 end
        end
        redis.call('SET', KEYS[1], ARGV[4], 'PX', ARGV[2])
        if owner == ARGV[1] then redis.call('DEL', KEYS[2]) end
        return 1
        LUA;

    /**
     * Extend the lifetime of a session and release its lock, unless the session is missing.
     * Keys: data, lock. Arguments: token, lifetime in ms.
     */
    private const TOUCH = <<<'LUA'
        if redis.call('PEXPIRE', KEYS[1], ARGV[2]) == 0 then return 0 end
        if redis.call('GET', KEYS[2]) == ARGV[1] then redis.call('DEL', KEYS[2]) end
        return 1
        LUA;

    /** Delete a session and release its lock. Keys: data, lock. Argument: token. */
    private const DESTROY = Client::LUA_DELETE . <<<'LUA'
        delete(KEYS[1])
        if redis.call('GET', KEYS[2]) == ARGV[1] then redis.call('DEL', KEYS[2]) end
        return 1
        LUA;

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

    public function __construct(private readonly Settings $settings, private readonly Connection $connection)
    {
        $this->locks = new LockRegistry((int) ceil($settings->lockLifetime));
    }

    /**
     * Lock a session and read it.
     *
     * @throws Unavailable Redis is unreachable, or another request keeps the lock
     */
    public function lock(string $id, string $token): LockedSession
    {
        $deadline = microtime(true) + $this->settings->lockWait;
        for ($pause = self::FIRST_PAUSE_S; ; $pause = min(2 * $pause, self::LONGEST_PAUSE_S)) {
            [$isLocked, $owner, $data] = $this->tryLock($id, $token);
            if ($isLocked || $owner === $token) {
                return new LockedSession($id, $token, $data);
            }
            if ($owner !== false && $this->locks->isAbandoned($owner)) {
                $this->retry(['EVAL', self::DELETE_LOCK, 1, $this->lockKey($id), $owner]);
                $this->locks->remove($owner);
                continue;
            }
            if (microtime(true) >= $deadline) {
                throw new Unavailable("another request has kept the lock for {$this->settings->lockWait} s");
            }
            usleep((int) ($pause * random_int(500_000, 1_000_000)));
        }
    }

    /** @throws Unavailable it was not written or not confirmed, or another request has written the session */
    public function write(LockedSession $session, string $data, int $lifetimeMs): void
    {
        $reply = $this->runConfirmed(self::WRITE, $session, [$lifetimeMs, $session->digest, $data]);
        if ($reply !== 1) {
            throw new Unavailable('the lock expired, and another request has written the session');
        }
    }

    /** Extend the lifetime of an unchanged session. If it has expired meanwhile, write it. */
    public function touch(LockedSession $session, int $lifetimeMs): void
    {
        [$reply] = $this->retry(['EVAL', self::TOUCH, 2, ...$this->keys($session), $session->token, $lifetimeMs]);
        if ($reply === 1) {
            $this->locks->remove($session->token);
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
        $this->locks->remove($session->token);
    }

    /** @throws Unavailable Redis is unreachable */
    public function exists(string $id): bool
    {
        return $this->retry(['EXISTS', $this->dataKey($id)])[0] === 1;
    }

    /** Leave the lock in Redis. The next request of this pool deletes it. */
    public function abandon(LockedSession $session): void
    {
        $this->locks->abandon($session->token);
    }

    /**
     * Try once to lock a session. The lock is registered first, because the reply may be lost.
     *
     * @return array{bool, string|false, string|false} whether it is locked now, the owner of the lock, the data
     */
    private function tryLock(string $id, string $token): array
    {
        $this->locks->add($token);
        try {
            [$isLocked, $owner, $data] = $this->retry(
                ['SET', $this->lockKey($id), $token, 'NX', 'PX', (int) ($this->settings->lockLifetime * 1000)],
                ['GET', $this->lockKey($id)],
                ['GET', $this->dataKey($id)],
            );

            return [$isLocked === true, is_string($owner) ? $owner : false, is_string($data) ? $data : false];
        } catch (Unavailable $failure) {
            $this->locks->abandon($token);
            throw $failure;
        }
    }

    /**
     * Run a script, and wait until replicas confirm it. Each attempt that returns 1 must have changed data.
     *
     * @param list<int|string> $arguments
     */
    private function runConfirmed(string $script, LockedSession $session, array $arguments): mixed
    {
        $command = ['EVAL', $script, 2, ...$this->keys($session), $session->token, ...$arguments];
        $replicas = $this->settings->confirmReplicas;
        $wait = $replicas > 0 ? [['WAIT', $replicas, $this->settings->confirmTimeoutMs]] : [];
        $reply = $this->attempt(function (int $attempt) use ($command, $replicas, $wait): mixed {
            $command[] = $attempt === 1 ? 'first' : 'retry';
            [$reply, $confirmations] = [...$this->connection->run($command, ...$wait), 0];
            if ($reply === 1 && $confirmations < $replicas) {
                throw new Unavailable("{$confirmations} of {$replicas} required replicas confirmed the write", 0.0);
            }

            return $reply;
        });
        $this->locks->remove($session->token);

        return $reply;
    }

    /**
     * @param list<int|string> ...$commands
     * @return array<mixed> their replies
     */
    private function retry(array ...$commands): array
    {
        return $this->attempt(fn (): array => $this->connection->run(...$commands));
    }

    /**
     * Repeat an action that a failover may have interrupted.
     *
     * The proxy holds each new connection until there is a master. If it refuses the connection, no master
     * is expected soon.
     *
     * @template T
     * @param callable(int): T $action gets the number of the attempt
     * @return T
     */
    private function attempt(callable $action): mixed
    {
        $deadline = microtime(true) + $this->settings->readTimeout;
        for ($attempt = 1; ; $attempt++) {
            try {
                return $action($attempt);
            } catch (Unavailable $failure) {
                $this->connection->close();
                $isLast = $failure->retryAfter === null || $attempt === self::ATTEMPTS;
                if ($isLast || microtime(true) >= $deadline) {
                    throw $failure;
                }
                usleep((int) ($failure->retryAfter * 1_000_000));
            }
        }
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
