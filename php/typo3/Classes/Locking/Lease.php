<?php

declare(strict_types=1);

namespace RedisHa\Typo3Sentinel\Locking;

use RedisHa\Sentinel\Client;
use RedisHa\Sentinel\CommandFailed;
use RedisHa\Sentinel\Connection;
use RedisHa\Sentinel\Deadline;
use RedisHa\Sentinel\Replication;
use RedisHa\Sentinel\System;
use RedisHa\Sentinel\Unavailable;
use RedisHa\Typo3Sentinel\Confirmation;

/**
 * One holder's claim to a lock in Redis.
 *
 * The holder subscribes to a channel with its name. The connection closes however the request ends, so Redis knows
 * whether the holder lives. The key has no time limit, or a full Redis would evict it first.
 *
 * Sites that share a name each have a field in a hash. Earlier releases know only one key for all sites. So the holders
 * of all sites have that key together, under a common name, and wait while an earlier release has it.
 */
final class Lease
{
    /** After this time a waiter asks again: neither a holder that dies nor a master that hangs wakes it. */
    private const BLOCK_S = 0.3;
    private const CHANNEL = 'redis-sentinel:';
    private const SITES = ':sites';

    /**
     * KEYS: the common key, the hash. ARGV: holder, common name, site, replication ID of the master, lifetime in ms,
     * whether it is strict, whether the holder must have it already. Returns 0 if another has the lock, 1 if it is
     * taken, 2 if it is taken but Redis does not know whether the holder lives.
     *
     * A claim has the holder, the master on which it subscribed, and the end of the lifetime. A key with a time
     * limit is one of the first release. A random lock whose holders have gone is removed too. A holder
     * cannot subscribe on a new master while it works, so the first script that finds its claim there renews it, once.
     * A script that begins with DEL may write to a full Redis.
     */
    private const TAKE = "local channel, suffix = '" . self::CHANNEL . "', '" . self::SITES . "'\n" . <<<'LUA'
        local me, common, site, master, lifetime = unpack(ARGV)
        local isStrict, mustHaveIt = ARGV[6] == '1', ARGV[7] == '1'
        local time = redis.call('TIME')
        local now = time[1] * 1000 + math.floor(time[2] / 1000)
        local function lives(holder) return (redis.pcall('PUBSUB', 'NUMSUB', channel .. holder)[2] or 0) > 0 end
        local function parse(text)
          local holder, master, ending = string.match(text or '', '^(%w+) (%w*) (%d+)$')
          return {holder = holder, master = master, ending = tonumber(ending) or 0}
        end

        local isWatched = lives(me)
        local function blocks(claim, own)
          if not claim.holder or claim.holder == own then return false end
          local isAlive, isInTime = lives(claim.holder), now < claim.ending
          local isInDoubt = claim.master ~= master or not isWatched
          return (isAlive and (isStrict or isInTime)) or (isStrict and isInTime and isInDoubt)
        end
        local function isInherited(claim)
          return claim.holder and claim.master ~= '' and claim.master ~= master and not lives(claim.holder)
        end
        local ofAll, ofSite = parse(redis.call('GET', KEYS[1])), parse(redis.call('HGET', KEYS[2], site))
        if mustHaveIt and (ofAll.holder ~= common or ofSite.holder ~= me) then return 0 end
        if redis.call('PTTL', KEYS[1]) > 0 or blocks(ofAll, common) then return 0 end

        local holder, watcher, ending = me, isWatched and master or '', now + lifetime
        if isStrict and ofSite.holder ~= me and isInherited(ofSite) then
          holder, watcher = ofSite.holder, ''
        elseif blocks(ofSite, me) then
          return 0
        end
        redis.call('DEL', KEYS[1])
        redis.call('HSET', KEYS[2], site, string.format('%s %s %d', holder, watcher, ending))
        if redis.call('HLEN', KEYS[2]) > 1 then watcher, ending = '', math.max(ending, ofAll.ending) end
        redis.call('SET', KEYS[1], string.format('%s %s %d', common, watcher, ending))
        if holder ~= me then return 0 end

        local other = string.match(redis.call('RANDOMKEY'), '^lock:%x+$')
        local claim = other and isWatched and parse(redis.call('GET', other))
        if claim and isInherited(claim) then
          redis.call('SET', other, string.format('%s  %d', claim.holder, math.max(claim.ending, now + lifetime)))
        elseif claim and claim.holder and now > claim.ending and not lives(claim.holder) then
          redis.call('DEL', other, other .. suffix)
        end
        return isWatched and 1 or 2
        LUA;

    /** KEYS: the common key, the hash, the list that wakes waiters. ARGV: holder, common name, site. */
    private const RELEASE = <<<'LUA'
        local function holder(claim) return string.match(claim or '', '^%w+') end
        if holder(redis.call('HGET', KEYS[2], ARGV[3])) ~= ARGV[1] then return 0 end
        redis.call('HDEL', KEYS[2], ARGV[3])
        if holder(redis.call('GET', KEYS[1])) ~= ARGV[2] then return 0 end
        if redis.call('EXISTS', KEYS[2]) == 0 then redis.call('DEL', KEYS[1]) end
        redis.call('DEL', KEYS[3])
        redis.call('RPUSH', KEYS[3], 1)
        redis.call('PEXPIRE', KEYS[3], 1000)
        return 1
        LUA;

    private readonly string $key;
    private readonly string $holder;
    private readonly string $commonName;
    private readonly int $process;
    private ?Connection $subscription = null;
    private bool $maySubscribe = true;
    private bool $isWatched = false;

    /**
     * @param int $lifetimeS how long the lock stays when Redis cannot know whether its holder lives
     * @param bool $isStrict false takes the lock in case of doubt, and from a holder that has had it for the lifetime
     * @param string $site holders of different sites do not wait for each other
     * @param int|null $minReplicas the master's `min-replicas-to-write`, if the site knows it
     */
    public function __construct(
        private readonly Client $client,
        private readonly int $database,
        string $name,
        private readonly int $lifetimeS,
        private readonly bool $isStrict,
        private readonly string $site = '',
        private readonly ?int $minReplicas = null,
    ) {
        $this->key = 'lock:' . sha1($name);
        $this->holder = bin2hex(random_bytes(8));
        $this->commonName = sha1($name);
        $this->process = System::processId();
    }

    /**
     * Take the lock; false if another holder has it.
     *
     * @param float|Deadline $waitS how long to wait for a new master
     * @throws Unavailable|CommandFailed
     */
    public function take(float|Deadline $waitS = 0.0): bool
    {
        return $this->claim($waitS, mustHaveIt: false);
    }

    /**
     * Begin the lifetime again; false if the lock is lost.
     *
     * @throws Unavailable|CommandFailed
     */
    public function renew(float|Deadline $waitS = 0.0): bool
    {
        return $this->claim($waitS, mustHaveIt: true);
    }

    /** Return true if the lock ends with its connection. It does not if the user may not subscribe. */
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

    /** Give the lock up; false if it was lost or inherited, or Redis is away. */
    public function release(float|Deadline $waitS = 0.0): bool
    {
        try {
            if ($this->process !== System::processId()) {
                $this->leaveToParent();

                return false;
            }
            $release = ['EVAL', self::RELEASE, 3, ...$this->keys(), "{$this->key}:free", ...$this->names()];

            return $this->client->run([$release], $this->database, $waitS) === [1];
        } catch (Unavailable | CommandFailed) {
            return false;
        } finally {
            $this->subscription?->close();
        }
    }

    private function claim(float|Deadline $waitS, bool $mustHaveIt): bool
    {
        // A master that is cut off still takes writes for a moment, and its successor would not have the lock.
        $replicas = $this->isStrict ? Confirmation::replicas($this->client, $this->minReplicas) : 0;
        [$result] = $this->client->run(function (Replication $master) use ($mustHaveIt): array {
            $this->subscribe();

            return [$this->takeCommand($master->id, $mustHaveIt)];
        }, $this->database, $waitS, replicas: $replicas);
        $this->isWatched = $result === 1;

        return $result !== 0;
    }

    /** PHP ends a TLS connection for all processes that share it. So the parent keeps the lock for its lifetime. */
    private function leaveToParent(): void
    {
        if ($this->subscription !== null && $this->client->settings->tlsOptions() !== null) {
            $this->client->run([$this->takeCommand(master: '', mustHaveIt: true)], $this->database);
        }
    }

    /** @return list<int|string> */
    private function takeCommand(string $master, bool $mustHaveIt): array
    {
        $terms = [$master, $this->lifetimeS * 1000, (int) $this->isStrict, (int) $mustHaveIt];

        return ['EVAL', self::TAKE, 2, ...$this->keys(), ...$this->names(), ...$terms];
    }

    /** @return list<string> */
    private function keys(): array
    {
        return [$this->key, $this->key . self::SITES];
    }

    /** @return list<string> */
    private function names(): array
    {
        return [$this->holder, $this->commonName, $this->site];
    }

    private function subscribe(): void
    {
        $master = $this->client->address();
        $isSubscribed = $master !== null && $this->subscription?->address->equals($master) && $this->subscription->isOpen();
        if ($isSubscribed || !$this->maySubscribe) {
            return;
        }
        try {
            $this->subscription = $this->client->subscribe(self::CHANNEL . $this->holder, self::CHANNEL . $this->commonName);
        } catch (Unavailable | CommandFailed $failure) {
            if ($failure instanceof Unavailable && $failure->isFull) {
                return; // The lock then lasts for its lifetime.
            }
            if ($failure instanceof Unavailable && $failure->isPassing) {
                throw $failure;
            }
            $this->maySubscribe = false;
        }
    }
}
