<?php

declare(strict_types=1);

namespace RedisHa\Typo3Sentinel\Locking;

use RedisHa\Sentinel\Client;
use RedisHa\Sentinel\CommandFailed;
use RedisHa\Sentinel\Connection;
use RedisHa\Sentinel\Replication;
use RedisHa\Sentinel\Unavailable;

/**
 * One holder's claim to a lock in Redis.
 *
 * The holder subscribes to a channel with its name. The connection closes however the request ends, so Redis knows
 * whether the holder lives. The key has no time limit, or a full Redis would evict it first.
 */
final class Lease
{
    /** After this time a waiter asks again: neither a holder that dies nor a master that hangs wakes it. */
    private const BLOCK_S = 0.3;
    private const CHANNEL = 'redis-sentinel:';

    /**
     * KEYS: the lock. ARGV: holder, replication ID of the master, lifetime in ms, whether it is strict, whether the
     * holder must have it already. Returns 0 if another has the lock, 1 if it is taken, 2 if it is taken but Redis does
     * not know whether the holder lives.
     *
     * The value has the holder, the master on which it subscribed, and the end of the lifetime. A key with a time
     * limit is one of an earlier release. A random lock whose holder has gone is removed too.
     * A script that begins with DEL may write to a full Redis.
     */
    private const TAKE = "local channel = '" . self::CHANNEL . "'\n" . <<<'LUA'
        local time = redis.call('TIME')
        local now = time[1] * 1000 + math.floor(time[2] / 1000)
        local isStrict = ARGV[4] == '1'
        local function read(key) return string.match(redis.call('GET', key) or '', '^(%w+) (%w*) (%d+)$') end
        local function lives(holder) return (redis.pcall('PUBSUB', 'NUMSUB', channel .. holder)[2] or 0) > 0 end

        local isWatched = lives(ARGV[1])
        local holder, master, ending = read(KEYS[1])
        if holder ~= ARGV[1] and (ARGV[5] == '1' or redis.call('PTTL', KEYS[1]) > 0) then return 0 end
        if holder and holder ~= ARGV[1] then
          local isAlive, isInTime = lives(holder), now < tonumber(ending)
          if isAlive and (isStrict or isInTime) then return 0 end
          if isStrict and isInTime and (master ~= ARGV[2] or not isWatched) then return 0 end
        end
        redis.call('DEL', KEYS[1])
        redis.call('SET', KEYS[1], string.format('%s %s %d', ARGV[1], isWatched and ARGV[2] or '', now + ARGV[3]))

        local other = string.match(redis.call('RANDOMKEY'), '^lock:%x+$')
        if other and isWatched then
          holder, master, ending = read(other)
          if holder and now > tonumber(ending) and not lives(holder) then redis.call('DEL', other) end
        end
        return isWatched and 1 or 2
        LUA;

    /** KEYS: the lock, the list that wakes waiters. ARGV: holder. */
    private const RELEASE = <<<'LUA'
        if string.match(redis.call('GET', KEYS[1]) or '', '^%w+') ~= ARGV[1] then return 0 end
        redis.call('DEL', KEYS[1], KEYS[2])
        redis.call('RPUSH', KEYS[2], 1)
        redis.call('PEXPIRE', KEYS[2], 1000)
        return 1
        LUA;

    private readonly string $key;
    private readonly string $holder;
    private ?Connection $subscription = null;
    private bool $maySubscribe = true;
    private bool $isWatched = false;

    /**
     * @param int $lifetimeS how long the lock stays when Redis cannot know whether its holder lives
     * @param bool $isStrict false takes the lock in case of doubt, and from a holder that has had it for the lifetime
     */
    public function __construct(
        private readonly Client $client,
        private readonly int $database,
        string $name,
        private readonly int $lifetimeS,
        private readonly bool $isStrict,
    ) {
        $this->key = 'lock:' . sha1($name);
        $this->holder = bin2hex(random_bytes(8));
    }

    /**
     * Take the lock; false if another holder has it.
     *
     * @param float $waitS how long to wait for a new master
     * @throws Unavailable|CommandFailed
     */
    public function take(float $waitS = 0.0): bool
    {
        return $this->claim($waitS, mustHaveIt: false);
    }

    /**
     * Begin the lifetime again; false if the lock is lost.
     *
     * @throws Unavailable|CommandFailed
     */
    public function renew(float $waitS = 0.0): bool
    {
        return $this->claim($waitS, mustHaveIt: true);
    }

    /** Say whether the lock ends with its connection. It does not if the user may not subscribe. */
    public function isWatched(): bool
    {
        return $this->isWatched;
    }

    /** Wait until the lock may be free. */
    public function wait(): void
    {
        try {
            $this->client->run([['BLPOP', "{$this->key}:free", self::BLOCK_S]], $this->database, blockS: self::BLOCK_S);
        } catch (Unavailable) {
            return; // The next try to take the lock waits for another master.
        }
    }

    /** Give the lock up; false if it was lost, or Redis is away. */
    public function release(float $waitS = 0.0): bool
    {
        try {
            $release = ['EVAL', self::RELEASE, 2, $this->key, "{$this->key}:free", $this->holder];

            return $this->client->run([$release], $this->database, $waitS) === [1];
        } catch (Unavailable | CommandFailed) {
            return false;
        } finally {
            $this->subscription?->close();
        }
    }

    private function claim(float $waitS, bool $mustHaveIt): bool
    {
        [$result] = $this->client->run(function (Replication $master) use ($mustHaveIt): array {
            $this->subscribe();
            $arguments = [$this->holder, $master->id, $this->lifetimeS * 1000, (int) $this->isStrict, (int) $mustHaveIt];

            return [['EVAL', self::TAKE, 1, $this->key, ...$arguments]];
        }, $this->database, $waitS);
        $this->isWatched = $result === 1;

        return $result !== 0;
    }

    private function subscribe(): void
    {
        $master = $this->client->address();
        $isSubscribed = $master !== null && $this->subscription?->address->equals($master) && $this->subscription->isOpen();
        if ($isSubscribed || !$this->maySubscribe) {
            return;
        }
        try {
            $this->subscription = $this->client->subscribe(self::CHANNEL . $this->holder);
        } catch (Unavailable | CommandFailed $failure) {
            if ($failure instanceof Unavailable && $failure->isPassing) {
                throw $failure;
            }
            $this->maySubscribe = false;
        }
    }
}
