<?php

declare(strict_types=1);

namespace RedisHa\Session;

/**
 * The Lua scripts of `Store`. Their keys are a session, its lock and the index; their first argument is a token.
 *
 * A full Redis evicts keys with a TTL, so these have none. The index is a sorted set with the time at which each key
 * expires, and each request deletes some that are due. A key with a TTL was last used by another handler, such as that
 * of an earlier release, and is left to Redis.
 *
 * A full Redis checks only the first write command of a script. So it rejects LOCK and WRITE, and accepts the others.
 */
final class Scripts
{
    private const FUNCTIONS = <<<'LUA'
        local session, lock, index, token = KEYS[1], KEYS[2], KEYS[3], ARGV[1]
        local time = redis.call('TIME')
        local now = time[1] * 1000 + math.floor(time[2] / 1000)
        local function keep(key, ms) redis.call('ZADD', index, now + ms, key) end
        local function delete(key) redis.call('DEL', key) redis.call('ZREM', index, key) end
        local function expire(key)
          if redis.call('PTTL', key) == -1 then delete(key) else redis.call('ZREM', index, key) end
        end
        local function get(key)
          local ends = redis.call('ZSCORE', index, key)
          if ends and tonumber(ends) <= now then expire(key) end
          return redis.call('GET', key)
        end
        local function unlock() if redis.call('GET', lock) == token then delete(lock) end end
        local function touch()
          redis.call('PERSIST', session)
          if redis.call('EXISTS', session) == 0 then return false end
          keep(session, ARGV[2])
          return true
        end

        LUA;

    /**
     * The start of the scripts that replicas confirm. They also take a receipt, and its lifetime in ms.
     *
     * A script is sent again if its connection breaks, and other requests may have changed or ended the session since.
     * The receipt shows that this master has run it already. Renewing the receipt gives WAIT a change to confirm.
     */
    private const UNLESS_DONE = self::FUNCTIONS . <<<'LUA'
        local function done()
          redis.call('SET', KEYS[4], '')
          keep(KEYS[4], ARGV[2])
          return 1
        end
        if redis.call('EXISTS', KEYS[4]) == 1 then
          delete(KEYS[4])
          return done()
        end

        LUA;

    /**
     * Take the lock if it is free, and return its owner and the session. Further argument: lifetime of the lock in ms.
     *
     * It deletes expired keys first, so that a Redis that they fill recovers. A request adds at most three keys.
     */
    public const LOCK = self::FUNCTIONS . <<<'LUA'
        for _, key in ipairs(redis.call('ZRANGEBYSCORE', index, '-inf', now, 'LIMIT', 0, 50)) do expire(key) end
        local owner, data = get(lock), get(session)
        if redis.call('SET', lock, token, 'NX') then keep(lock, ARGV[2]) end
        return {owner or token, data or 0}
        LUA;

    /**
     * Write a session and release its lock. Further arguments: lifetime in ms, digest of the data that was read, new data.
     *
     * If the lock has expired or was lost with a master, the session is written only if it is unchanged.
     */
    public const WRITE = self::UNLESS_DONE . <<<'LUA'
        local owner = get(lock)
        if owner ~= token then
          local data = get(session)
          if owner or (data and redis.sha1hex(data) or '') ~= ARGV[4] then return 0 end
        end
        redis.call('SET', session, ARGV[5])
        keep(session, ARGV[3])
        unlock()
        return done()
        LUA;

    /** Delete a session and release its lock. */
    public const DESTROY = self::UNLESS_DONE . 'delete(session) unlock() return done()';

    /** Extend the lifetime of a session and release its lock, unless it is missing. Further argument: lifetime in ms. */
    public const TOUCH = self::FUNCTIONS . 'if not touch() then return 0 end unlock() return 1';

    /** The same, but release the lock in any case. */
    public const RELEASE = self::FUNCTIONS . 'touch() unlock() return 1';

    public const UNLOCK = self::FUNCTIONS . 'unlock() return 1';
}
