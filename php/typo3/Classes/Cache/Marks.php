<?php

declare(strict_types=1);

namespace RedisHa\Typo3Sentinel\Cache;

/**
 * Lua that records flushes, so that no request stores what it has read before one.
 *
 * A flush leaves a mark: the key `flushed:` with the tag, or without one for the whole cache. Its value is the time in
 * ms with three decimals, followed by the ID of the one request that may ignore it. Earlier releases use the same marks.
 *
 * `flushIndex:tags` lists the newest marks of tags. All others are merged into the mark of the cache, which refuses
 * at least the same stores.
 *
 * While a flush of the whole cache runs, it has a hold in `flushIndex:holds`. The mark of the cache then has the time
 * at which the last hold ends, and refuses all stores.
 *
 * None of these keys expires, so Redis cannot evict them.
 */
final class Marks
{
    public const NOW = <<<'LUA'
        local time = redis.call('TIME')
        local now = time[1] * 1000 + time[2] / 1000

        LUA;

    /** These need the variables `now`, `cacheMark` (its key), `request` (its ID) and `start` (of the request). */
    public const FUNCTIONS = <<<'LUA'
        local cachePrefix = string.sub(cacheMark, 1, -#'flushed:' - 1)
        local index = cachePrefix .. 'flushIndex:tags'
        local function timeOf(mark) return tonumber(string.match(mark or '', '^%d+%.%d%d%d')) or 0 end
        local function refuses(mark) return mark and timeOf(mark) > start and string.sub(mark, -#request) ~= request end
        local function newMark(at, refusesAll) return string.format('%.3f', at) .. (refusesAll and '0' or request) end
        local function isTagMark(key)
          if string.sub(key, 1, #cachePrefix) ~= cachePrefix then return false end
          local generation = string.match(key, '^([%x.]*)flushed:.', #cachePrefix + 1)
          return generation and string.gsub(generation, '%x%x%x%x%x%x%x%x%.', '') == ''
        end
        local function merge(keys)
          if #keys == 0 then return end
          local former = redis.call('GET', cacheMark)
          local latest, refusesAll = timeOf(former), refuses(former)
          for _, mark in ipairs(redis.call('MGET', unpack(keys))) do
            latest, refusesAll = math.max(latest, math.min(timeOf(mark), now)), refusesAll or refuses(mark)
          end
          redis.call('UNLINK', unpack(keys))
          redis.call('ZREM', index, unpack(keys))
          if latest > 0 then redis.call('SET', cacheMark, newMark(latest, refusesAll)) end
        end
        local function mergeUnlisted()
          local keys, credit = {}, 2
          while credit > 0 and #keys < 1000 do
            local key = redis.call('RANDOMKEY')
            local isUnlisted = key and not keys[key] and isTagMark(key) and not redis.call('ZSCORE', index, key)
              and timeOf(redis.call('MGET', key)[1]) > 0
            if isUnlisted then keys[#keys + 1], keys[key] = key, true end
            credit = math.min(credit + (isUnlisted and 3 or -1), 20)
          end
          merge(keys)
        end

        LUA;

    /** The start of the scripts that flush. ARGV: the mark of the cache, ID of the request, its age in ms. */
    private const START = self::NOW . "local cacheMark, request, start = ARGV[1], ARGV[2], now - ARGV[3]\n" . self::FUNCTIONS;

    /** Define `markTags(keys)`. ARGV begins as for `START`. */
    public const OF_TAGS = self::START . <<<'LUA'
        local mostMarks = 1000
        local function markTags(keys)
          local score, own, common = string.format('%.3f', now), newMark(now, false), newMark(now, true)
          local formers = redis.call('MGET', unpack(keys))
          local marks, members = {}, {}
          for number, key in ipairs(keys) do
            marks[2 * number - 1], marks[2 * number] = key, refuses(formers[number]) and common or own
            members[2 * number - 1], members[2 * number] = score, key
          end
          redis.call('UNLINK', keys[1])
          redis.call('MSET', unpack(marks))
          redis.call('ZADD', index, unpack(members))
          merge(redis.call('ZRANGE', index, 0, -mostMarks - 1))
          mergeUnlisted()
        end

        LUA;

    /** Merge the marks in KEYS into that of the cache. ARGV is that of `START`. */
    public const MERGE = self::START . 'merge(KEYS)';

    /**
     * The start of each step of a whole flush. ARGV: as for `START`, and the name of the flush.
     *
     * A hold is unbroken while its name is listed: no entry has been stored since the flush began. It breaks after 5 s
     * without a step, and when an earlier release overwrites the mark. That release's hold is listed instead.
     */
    private const HOLDS = self::START . <<<'LUA'
        local holds, ending = cachePrefix .. 'flushIndex:holds', math.floor(now) + 5000
        local unbroken, broken = ARGV[4], ARGV[4] .. ' broken'
        local function lastEnding() return tonumber(redis.call('ZRANGE', holds, -1, -1, 'WITHSCORES')[2]) or now end
        local function markCache()
          redis.call('SET', cacheMark, newMark(lastEnding(), refuses(redis.call('GET', cacheMark))))
        end
        redis.call('ZREMRANGEBYSCORE', holds, 0, now)
        local marked = math.max(now, timeOf(redis.call('GET', cacheMark)))
        if marked ~= lastEnding() or marked > ending then
          redis.call('UNLINK', holds)
          if marked > now then redis.call('ZADD', holds, math.min(math.ceil(marked), ending), 'unknown') end
        end

        LUA;

    /** ARGV[5] is 0 on a new master, which may still have entries that earlier steps have removed. */
    private const RENEWAL = self::HOLDS . <<<'LUA'
        local isUnbroken = ARGV[5] == '1' and redis.call('ZSCORE', holds, unbroken)
        redis.call('ZADD', holds, ending, isUnbroken and unbroken or broken)
        markCache()

        LUA;

    public const BEGIN_FLUSH = self::HOLDS . <<<'LUA'
        redis.call('UNLINK', index)
        redis.call('ZADD', holds, ending, unbroken)
        markCache()
        LUA;

    /** Remove the entries and marks in KEYS. */
    public const FLUSH_ENTRIES = self::RENEWAL . <<<'LUA'
        local marks = {}
        for _, key in ipairs(KEYS) do
          if isTagMark(key) then table.insert(marks, key) end
        end
        merge(marks)
        redis.call('UNLINK', unpack(KEYS))
        LUA;

    /** Remove the lists of tags in KEYS. Returns nil instead if they may name a new entry. */
    public const FLUSH_LISTS = self::RENEWAL . "return isUnbroken and redis.call('UNLINK', unpack(KEYS))";

    /** The last flush to end also removes the keys in KEYS. */
    public const END_FLUSH = self::HOLDS . <<<'LUA'
        redis.call('ZREM', holds, unbroken, broken)
        markCache()
        if #KEYS > 0 and lastEnding() == now then redis.call('UNLINK', unpack(KEYS)) end
        LUA;

    /** Remove the mark of an old flush, and no other value. KEYS: the mark. ARGV: its minimum age in ms. */
    public const CLEAN_MARK = self::NOW . <<<'LUA'
        local mark = redis.pcall('GET', KEYS[1])
        local isMark = type(mark) == 'string' and string.find(mark, '^' .. string.rep('%d', 13) .. '%.%d%d%d%d+$')
        if isMark and now - mark > tonumber(ARGV[1]) then return redis.call('UNLINK', KEYS[1]) end
        return 0
        LUA;

    /** Remove old flushes from an index. KEYS: the index. ARGV: their minimum age in ms. */
    public const CLEAN_INDEX = self::NOW . <<<'LUA'
        return redis.call('TYPE', KEYS[1]).ok == 'zset' and redis.call('ZREMRANGEBYSCORE', KEYS[1], 1e12, now - ARGV[1])
        LUA;
}
