<?php

declare(strict_types=1);

namespace RedisHa\Typo3Sentinel\Cache;

/**
 * What Redis does in one step, in Lua.
 *
 * Keys are those of TYPO3's own Redis backend: `identData:` the entry, `identTags:` its tags, `tagIdents:` the
 * entries of a tag. ARGV[1] is what they all begin with.
 *
 * A flush leaves a mark, `flushed:` with the tag, or without one for the whole cache. It is a number: the time in ms
 * with three decimals, followed by the ID of the request. Marks do not expire, so Redis cannot evict them.
 *
 * An entry and its `identTags:` expire, and Redis may evict either without the other. Flushes rely on `tagIdents:`
 * alone, which does not expire and names every entry that has the tag.
 *
 * A script that begins with a removal may write to a full Redis. Lua's `unpack` fails with about 8,000 values.
 */
final class Scripts
{
    private const NOW = <<<'LUA'
        local time = redis.call('TIME')
        local now = time[1] * 1000 + time[2] / 1000

        LUA;

    /** KEYS: entry, its tags. ARGV: prefix, identifier. */
    private const REMOVAL = <<<'LUA'
        local function remove()
          for _, tag in ipairs(redis.call('SMEMBERS', KEYS[2])) do
            redis.call('SREM', ARGV[1] .. 'tagIdents:' .. tag, ARGV[2])
          end
          redis.call('UNLINK', KEYS[2])
          return redis.call('UNLINK', KEYS[1])
        end

        LUA;

    /**
     * Remove the entry and return if another request has flushed it since `start`: it may be made of old texts.
     * KEYS and ARGV are those of `SET`.
     */
    private const FLUSH_CHECK = <<<'LUA'
        local tags, marks = {}, {KEYS[3]}
        for number = 7, #ARGV do
          tags[number - 6] = ARGV[number]
          if ARGV[5] ~= '0' then marks[number - 5] = ARGV[1] .. 'flushed:' .. ARGV[number] end
        end
        for first = 1, #marks, 1000 do
          for _, mark in ipairs(redis.call('MGET', unpack(marks, first, math.min(first + 999, #marks)))) do
            if mark and tonumber(mark) > start and string.sub(mark, -#ARGV[6]) ~= ARGV[6] then
              remove()
              return 0
            end
          end
        end

        LUA;

    /**
     * Define `clean()`, which removes orphans: old marks, and names of evicted entries in the lists of tags.
     *
     * It samples the lists of the entry's tags, and then random keys. Like Redis's own expiry, it goes on while a
     * quarter of what it checks is orphaned. Its limit grows with the number of tags, since each will leave an orphan.
     * An orphan loses its `identTags:` too, which releases up to 0.8.0 take as proof that it is in the lists.
     */
    private const CLEANING = <<<'LUA'
        local cachePrefix = string.sub(KEYS[3], 1, -#'flushed:' - 1)
        local function sampleList(key, prefix)
          local identifiers, entries, orphans, lists = redis.pcall('SRANDMEMBER', key, 10), {}, {}, {}
          for number, identifier in ipairs(identifiers) do entries[number] = prefix .. 'identData:' .. identifier end
          if #entries == 0 then return 1, 0 end
          if redis.call('EXISTS', unpack(entries)) == #entries then return #entries, 0 end
          for number, identifier in ipairs(identifiers) do
            if redis.call('EXISTS', entries[number]) == 0 then
              table.insert(orphans, identifier)
              table.insert(lists, prefix .. 'identTags:' .. identifier)
            end
          end
          redis.call('UNLINK', unpack(lists))
          return #entries, redis.call('SREM', key, unpack(orphans))
        end
        local function sample(key)
          if not key or string.sub(key, 1, #cachePrefix) ~= cachePrefix then return 1, 0 end
          local generation = string.match(key, '^([%x.]*)tagIdents:', #cachePrefix + 1)
          if generation then return sampleList(key, cachePrefix .. generation) end
          local isMark = key ~= KEYS[3] and string.find(key, ARGV[1] .. 'flushed:', 1, true) == 1
          return 1, isMark and now - redis.call('GET', key) > 60000 and redis.call('UNLINK', key) or 0
        end
        local function sweep(nextKey)
          local left, credit, key = math.min(100 + 4 * #tags, 2000), 3, nil
          while left > 0 and credit > 0 do
            key = key or nextKey()
            local checked, removed = sample(key)
            left, credit = left - checked, credit + 4 * removed - checked
            if removed < 5 then key = nil end
          end
        end
        local function clean()
          local position = time[2]
          local function nextList()
            position = 1 + position % #tags
            return ARGV[1] .. 'tagIdents:' .. tags[position]
          end
          if #tags > 0 then sweep(nextList) end
          sweep(function() return redis.call('RANDOMKEY') end)
        end

        LUA;

    /** Save the tags of a stored entry. This follows `FLUSH_CHECK` and `CLEANING`. */
    private const TAGGING = <<<'LUA'
        local hasTag = {}
        for _, tag in ipairs(tags) do
          hasTag[tag] = true
          redis.call('SADD', ARGV[1] .. 'tagIdents:' .. tag, ARGV[2])
        end
        for _, tag in ipairs(redis.call('SMEMBERS', KEYS[2])) do
          if not hasTag[tag] then
            redis.call('SREM', KEYS[2], tag)
            redis.call('SREM', ARGV[1] .. 'tagIdents:' .. tag, ARGV[2])
          end
        end
        for first = 1, #tags, 1000 do
          redis.call('SADD', KEYS[2], unpack(tags, first, math.min(first + 999, #tags)))
        end
        if #tags > 0 then redis.call('EXPIRE', KEYS[2], ARGV[3]) end
        clean()
        return 1
        LUA;

    /**
     * Store an entry with its tags. KEYS: entry, its tags, the mark of the cache. ARGV: prefix, identifier, lifetime,
     * data, age of the request in ms, its ID, tags. If the entry is not stored, the former one is removed.
     */
    public const SET = self::NOW . self::REMOVAL . "local start = now - ARGV[5]\n" . self::FLUSH_CHECK . self::CLEANING . <<<'LUA'
        local reply = redis.pcall('SETEX', KEYS[1], ARGV[3], ARGV[4])
        if reply.err then
          remove()
          clean()
          return reply
        end

        LUA . self::TAGGING;

    /**
     * Complete an entry whose data the same transaction has stored. In place of the data, ARGV has the time in ms at
     * which the age of the request was measured, because the transfer has taken a while since.
     */
    public const COMPLETE = self::NOW . self::REMOVAL . "local start = ARGV[4] - ARGV[5]\n"
        . self::FLUSH_CHECK . self::CLEANING . self::TAGGING;

    /** Remove an entry. KEYS: entry, its tags. ARGV: prefix, identifier. */
    public const REMOVE = self::REMOVAL . 'return remove()';

    /** Mark a flush of the whole cache. KEYS: the mark. ARGV: for how many ms it goes on, ID of the request. */
    public const MARK_FLUSH = self::NOW . <<<'LUA'
        redis.call('UNLINK', KEYS[1])
        return redis.call('SET', KEYS[1], string.format('%.3f', now + ARGV[1]) .. ARGV[2])
        LUA;

    /**
     * Remove entries of tags, and mark the tags.
     *
     * The entries also leave their other tags. If those are few, it is faster to remove every entry from all of them.
     * An entry with many tags counts as several.
     *
     * KEYS: the tags. ARGV: prefix, how many entries at most, ID of the request. Returns 1 if there are more.
     */
    public const FLUSH_TAGS = self::NOW . <<<'LUA'
        local mark, flushed = string.format('%.3f', now) .. ARGV[3], {}
        for number, key in ipairs(KEYS) do
          local tag = string.sub(key, #ARGV[1] + #'tagIdents:' + 1)
          if number == 1 then redis.call('UNLINK', ARGV[1] .. 'flushed:' .. tag) end
          redis.call('SET', ARGV[1] .. 'flushed:' .. tag, mark)
          flushed[tag] = true
        end
        local dataPrefix, tagsPrefix = ARGV[1] .. 'identData:', ARGV[1] .. 'identTags:'
        local function remove(identifiers)
          local entries, lists, others = {}, {}, {}
          for number, identifier in ipairs(identifiers) do
            entries[number], lists[number] = dataPrefix .. identifier, tagsPrefix .. identifier
          end
          local tags = redis.call('SUNION', unpack(lists))
          if #tags <= 20 then
            for _, tag in ipairs(tags) do others[tag] = identifiers end
          else
            for number, list in ipairs(lists) do
              for _, tag in ipairs(redis.call('SMEMBERS', list)) do
                others[tag] = others[tag] or {}
                table.insert(others[tag], identifiers[number])
              end
            end
          end
          for tag, members in pairs(others) do
            if not flushed[tag] then redis.call('SREM', ARGV[1] .. 'tagIdents:' .. tag, unpack(members)) end
          end
          redis.call('UNLINK', unpack(entries))
          redis.call('UNLINK', unpack(lists))
        end
        local left = tonumber(ARGV[2])
        for _, key in ipairs(KEYS) do
          if left < 1 then break end
          local identifiers = {}
          for number, identifier in ipairs(redis.call('SRANDMEMBER', key, math.floor(left))) do
            identifiers[number] = identifier
            left = left - math.max(1, redis.call('SCARD', tagsPrefix .. identifier) / 50)
            if left < 1 then break end
          end
          if #identifiers > 0 then
            redis.call('SREM', key, unpack(identifiers))
            remove(identifiers)
          end
        end
        return redis.call('EXISTS', unpack(KEYS)) > 0 and 1 or 0
        LUA;

    /** The cleanup leaves a key of another application alone, even if it is named like a list of tags. */
    private const ONLY_SETS = "if redis.call('TYPE', KEYS[1]).ok ~= 'set' then return '0' end\n";

    /** Remove expired entries from a tag. KEYS: the tag. ARGV: prefix, cursor. Returns the next cursor. */
    public const CLEAN_TAG = self::ONLY_SETS . <<<'LUA'
        local found = redis.call('SSCAN', KEYS[1], ARGV[2], 'COUNT', 1000)
        for _, identifier in ipairs(found[2]) do
          if redis.call('EXISTS', ARGV[1] .. 'identData:' .. identifier) == 0 then
            redis.call('SREM', KEYS[1], identifier)
          end
        end
        return found[1]
        LUA;

    /** Remove the mark of an old flush, and no other value. KEYS: the mark. ARGV: its minimum age in ms. */
    public const CLEAN_MARK = <<<'LUA'
        local mark = redis.pcall('GET', KEYS[1])
        local isMark = type(mark) == 'string' and string.find(mark, '^' .. string.rep('%d', 13) .. '%.%d%d%d%d+$')
        if isMark and redis.call('TIME')[1] * 1000 - mark > tonumber(ARGV[1]) then return redis.call('UNLINK', KEYS[1]) end
        return 0
        LUA;

    /** Remove the tags of an entry that has expired. KEYS: the tags, the entry. */
    public const CLEAN_ENTRY = self::ONLY_SETS . <<<'LUA'
        if redis.call('EXISTS', KEYS[2]) == 0 then return redis.call('UNLINK', KEYS[1]) end
        return 0
        LUA;
}
