<?php

declare(strict_types=1);

namespace RedisHa\Typo3Sentinel\Cache;

/**
 * What Redis does in one step, in Lua.
 *
 * Keys are those of TYPO3's own Redis backend: `identData:` the entry, `identTags:` its tags, `tagIdents:` the
 * entries of a tag. The prefix is what they all begin with. `Marks` describes the keys that flushes leave.
 *
 * An entry and its `identTags:` expire, and Redis may evict either without the other. Flushes rely on `tagIdents:`
 * alone, which does not expire and names every entry that has the tag.
 *
 * A script that begins with a removal may write to a full Redis. Lua's `unpack` fails with about 8,000 values.
 */
final class Scripts
{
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
     * A hold applies to its own request too, which may have forked. KEYS and ARGV are those of `SET`.
     */
    private const FLUSH_CHECK = "local cacheMark, request = KEYS[3], ARGV[6]\n" . Marks::FUNCTIONS . <<<'LUA'
        local tags, marks = {}, {cacheMark}
        for number = 7, #ARGV do
          tags[number - 6] = ARGV[number]
          if ARGV[5] ~= '0' then marks[number - 5] = ARGV[1] .. 'flushed:' .. ARGV[number] end
        end
        for first = 1, #marks, 1000 do
          for _, mark in ipairs(redis.call('MGET', unpack(marks, first, math.min(first + 999, #marks)))) do
            if refuses(mark) or (mark and timeOf(mark) > now) then
              remove()
              return 0
            end
          end
        end

        LUA;

    /**
     * Define `clean()`, which removes orphans: unlisted marks, and names of evicted entries in the lists of tags.
     *
     * It samples the lists of the entry's tags, and then random keys. Like Redis's own expiry, it goes on while a
     * quarter of what it checks is orphaned. Its limit grows with the number of tags, since each will leave an orphan.
     * An orphan loses its `identTags:` too, which releases up to 0.8.0 take as proof that it is in the lists.
     */
    private const CLEANING = <<<'LUA'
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
          return 1, 0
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
          mergeUnlisted()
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
    public const SET = Marks::NOW . self::REMOVAL . "local start = now - ARGV[5]\n" . self::FLUSH_CHECK . self::CLEANING . <<<'LUA'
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
    public const COMPLETE = Marks::NOW . self::REMOVAL . "local start = ARGV[4] - ARGV[5]\n"
        . self::FLUSH_CHECK . self::CLEANING . self::TAGGING;

    /** Remove an entry. KEYS: entry, its tags. ARGV: prefix, identifier. */
    public const REMOVE = self::REMOVAL . 'return remove()';

    /**
     * Remove entries of tags, and mark the tags.
     *
     * The entries also leave their other tags. If those are few, it is faster to remove every entry from all of them.
     * An entry with many tags counts as several.
     *
     * KEYS: the tags. ARGV: the mark of the cache, ID of the request, its age in ms, prefix, how many entries at most.
     * Returns 1 if there are more.
     */
    public const FLUSH_TAGS = Marks::OF_TAGS . <<<'LUA'
        local prefix, marks, flushed = ARGV[4], {}, {}
        for number, key in ipairs(KEYS) do
          local tag = string.sub(key, #prefix + #'tagIdents:' + 1)
          marks[number], flushed[tag] = prefix .. 'flushed:' .. tag, true
        end
        markTags(marks)
        local dataPrefix, tagsPrefix = prefix .. 'identData:', prefix .. 'identTags:'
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
            if not flushed[tag] then redis.call('SREM', prefix .. 'tagIdents:' .. tag, unpack(members)) end
          end
          redis.call('UNLINK', unpack(entries))
          redis.call('UNLINK', unpack(lists))
        end
        local left = tonumber(ARGV[5])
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

    /** Remove the tags of an entry that has expired. KEYS: the tags, the entry. */
    public const CLEAN_ENTRY = self::ONLY_SETS . <<<'LUA'
        if redis.call('EXISTS', KEYS[2]) == 0 then return redis.call('UNLINK', KEYS[1]) end
        return 0
        LUA;
}
