"""Findings about the memory of a Redis."""

from collections.abc import Callable, Iterator
from dataclasses import asdict
from typing import Any

from redis_ha.doctor.eviction import FILLING_SHARE, NAMED_SET, Contents, policy_findings
from redis_ha.finding import Finding, Severity
from redis_ha.memory.key_patterns import BACKEND, BY_ENTRY, CACHE, ENTRIES, FRONTEND, SESSIONS
from redis_ha.memory.model import NOT_KEYS, Memory, memory_verdict, recommend
from redis_ha.memory.scan import PurposeMemory
from redis_ha.places import CMD
from redis_ha.text import MIB, as_size, mib

TOO_FIXED = 0.75
"""If this share of `maxmemory` cannot be evicted, caches have no room and writes soon fail."""
FRAGMENTED = 1.5
WORTH_MIB = 64
"""Fragmentation is reported from this size on."""
ORPHANS = 0.05
"""Garbage collection does not work if this share of tag sets has no entry."""
FEW = 100
UNSEEN = 0.1
"""A note appears if estimates miss this share of all data."""
LARGE = 0.1
"""Keys are a large group from this share of `maxmemory`."""
QUEUE_TYPES = ("list", "stream")
BARE_HASH = "*"
"""The purpose of keys whose name is only a hash, like the few sessions of TYPO3's Install Tool."""


def check_memory(memory: Memory) -> list[Finding]:
    """Return the findings of all rules."""
    return [finding for rule in MEMORY_RULES for finding in rule(memory)]


def _limit_finding(memory: Memory) -> Iterator[Finding]:
    limits, better = memory.server, recommend(memory)
    fixed, most = memory.fixed - limits.excess_scripts, limits.maxmemory
    if not most:
        now = f"no limit, {mib(limits.counted)} in use"
        why = f"without a limit Redis may use all memory of the machine; {better.why}"
        yield Finding("maxmemory", Severity.RISKY, now, as_size(better.maxmemory), why)
    elif fixed >= TOO_FIXED * most:
        now = f"{mib(fixed)} of {mib(most)} can never be evicted ({limits.policy})"
        why = "little is left for caches; when that is used up, Redis refuses writes (OOM)"
        yield Finding("maxmemory", Severity.WRONG, now, as_size(better.maxmemory), why)
    elif better.maxmemory > most:
        now = f"{mib(limits.counted)} of {mib(most)} in use"
        yield Finding("maxmemory", Severity.RISKY, now, as_size(better.maxmemory), better.why)


def _lifetime_finding(memory: Memory) -> Iterator[Finding]:
    """Name the ways out if unknown keys without a TTL fill the set. They may be a cache, or not."""
    server = memory.server
    unknown = [purpose for purpose in memory.purposes if not purpose.use]
    size = sum(purpose.without_ttl_bytes for purpose in unknown)
    is_filling = 0 < FILLING_SHARE * server.maxmemory <= memory.fixed
    if server.policy.startswith("allkeys") or not is_filling or size < LARGE * server.maxmemory:
        return
    largest = max(unknown, key=lambda purpose: purpose.without_ttl_bytes)
    lifetime = "a lifetime with volatile-ttl" if server.policy == "noeviction" else "a lifetime"
    ways, risk = f"{lifetime}, or allkeys-lru", "allkeys-lru evicts any idle key, also sessions"
    if _has_keys_to_keep(memory):
        ways = NAMED_SET if server.policy == "noeviction" else f"a lifetime, or {NAMED_SET}"
        risk = "the policy covers the whole set, which also has TYPO3's keys or a queue"
    yield Finding(
        "keys without a TTL",
        Severity.RISKY,
        f"{mib(size)}, above all {_label(largest)}",
        f"for a cache: {ways}; for data that must stay: more memory",
        "writes fail when they fill the memory, and a cache fills any limit; with a lifetime, "
        f"sessions that expire sooner are evicted first; {risk}",
    )


def _has_keys_to_keep(memory: Memory) -> bool:
    """Return True if the set has TYPO3's keys or a queue."""
    has_typo3 = any(
        purpose.use == CACHE or purpose.kind in (BACKEND, FRONTEND) for purpose in memory.purposes
    )
    has_backlog = any(key.kind in QUEUE_TYPES for key in memory.largest)
    return has_typo3 or has_backlog or memory.server.serves_queue


def _label(purpose: PurposeMemory) -> str:
    return f"{purpose.name} in database {purpose.database}"


def _not_keys_findings(memory: Memory) -> Iterator[Finding]:
    """Check what counts towards `maxmemory` besides keys: Redis evicts keys to make room for it."""
    server = memory.server
    if server.excess_scripts:
        is_full = server.maxmemory and memory.fixed >= TOO_FIXED * server.maxmemory
        yield Finding(
            "scripts",
            Severity.WRONG if is_full else Severity.RISKY,
            f"{server.script_count:,} cached scripts take {mib(server.scripts)}",
            "`SCRIPT FLUSH` on the master, and scripts that get their values as arguments",
            "Redis caches each distinct EVAL script, and evicts keys or refuses writes to keep it",
        )
    if server.maxmemory and server.clients > NOT_KEYS * server.maxmemory:
        now = f"they take {mib(server.clients)} of {mib(server.maxmemory)}"
        better = "fewer connections or smaller replies; `CLIENT LIST` has their sizes in `tot-mem`"
        why = "they count towards `maxmemory`, so Redis evicts keys or refuses writes"
        yield Finding("buffers of clients", Severity.RISKY, now, better, why)


def _fork_finding(memory: Memory) -> Iterator[Finding]:
    limits = memory.server
    if limits.free is None or limits.free >= limits.resident:
        return
    yield Finding(
        "memory of the machine",
        Severity.RISKY,
        f"{mib(limits.free)} free, Redis has {mib(limits.resident)}",
        f"{mib(limits.resident - limits.free)} more, or a smaller `maxmemory`",
        "Redis forks for a snapshot, an AOF rewrite or a new replica: memory pages that are "
        "written meanwhile are copied, in the worst case all of them",
    )


def _fragmentation_finding(memory: Memory) -> Iterator[Finding]:
    limits = memory.server
    lost = limits.resident - limits.counted
    if limits.fragmentation > FRAGMENTED and lost > WORTH_MIB * MIB:
        now = f"{limits.fragmentation:.2f}, {mib(lost)} more than in use"
        why = "freed memory is in pieces that are too small to use again"
        # Debian's builds refuse `activedefrag`, and INFO does not tell them from others.
        fix = f"a restart, as with `{CMD} restart --rolling`"
        yield Finding("fragmentation", Severity.NOTE, now, fix, why)


def _orphan_tags(memory: Memory) -> Iterator[Finding]:
    """Check that tag sets are deleted with their entries: only a TYPO3 scheduler task does that."""
    entries = _keys_for(memory, ENTRIES)
    for cache, sets in _keys_for(memory, BY_ENTRY).items():
        orphans = sets - entries.get(cache, 0)
        if orphans > max(FEW, ORPHANS * sets):
            yield Finding(
                f"{cache[1]} in {cache[0]}",
                Severity.RISKY,
                f"at least {orphans:,.0f} tag sets belong to entries that no longer exist",
                "TYPO3's scheduler task: caching framework garbage collection",
                "tag sets never expire: without that task they fill the memory",
            )


def _keys_for(memory: Memory, kind: str) -> dict[tuple[int, str], int]:
    return {
        (purpose.database, purpose.name): purpose.keys
        for purpose in memory.purposes
        if purpose.kind == kind
    }


def _session_finding(memory: Memory) -> Iterator[Finding]:
    """Check that Redis evicts cache entries, and other large groups, before sessions."""
    policy, sessions_s = memory.server.policy, _ttl_s(memory, SESSIONS)
    caches_s = _ttl_s(memory, CACHE, share=0.1)  # a tiny cache is gone at once
    better = "volatile-ttl, and sessions that expire later than cache entries or never"
    evicts_sessions = Finding(
        "maxmemory-policy", Severity.RISKY, policy, better, "Redis evicts sessions"
    )
    if policy == "volatile-ttl" and sessions_s is not None and caches_s and sessions_s < caches_s:
        sessions_h, caches_h = sessions_s / 3600, caches_s / 3600
        now = f"sessions live for {sessions_h:.1f} h, cache entries for {caches_h:.1f} h (medians)"
        why = "keys that expire soonest are evicted first: sessions before cache entries"
        yield Finding("sessions", Severity.RISKY, now, better, why)
    elif policy.startswith("volatile") and policy != "volatile-ttl" and sessions_s is not None:
        yield evicts_sessions
    elif policy == "volatile-ttl" and sessions_s is not None:
        yield from _outlived_sessions(memory, sessions_s)


def _outlived_sessions(memory: Memory, sessions_s: float) -> Iterator[Finding]:
    """Check the keys that are not TYPO3's. They count together: a cache may use many names."""

    def outliving_bytes(purpose: PurposeMemory) -> int:
        expires_later = (purpose.ttl_median_s or 0) > sessions_s
        return purpose.bytes if expires_later else purpose.without_ttl_bytes

    unknown = [purpose for purpose in memory.purposes if not purpose.use]
    size = sum(map(outliving_bytes, unknown))
    if 0 < LARGE * memory.server.maxmemory <= size:
        yield Finding(
            "sessions",
            Severity.RISKY,
            f"they live for {sessions_s / 3600:.1f} h (median); {mib(size)} of other keys live "
            f"longer, above all {_label(max(unknown, key=outliving_bytes))}",
            f"let those keys expire before the sessions, or move them to {NAMED_SET}",
            "a full Redis first evicts the keys that expire soonest, which logs users out",
        )


def _policy_finding(memory: Memory) -> Iterator[Finding]:
    """Check the policy. Only TYPO3's caches are recognizable, and they need their tag sets."""
    server, has_caches = memory.server, bool(_total_size(memory, CACHE))
    is_filled = memory.without_ttl_size >= FILLING_SHARE * (server.maxmemory - memory.overhead)
    contents = Contents(is_filled, _has_keys_to_keep(memory))
    yield from policy_findings(
        server.policy, server.maxmemory, has_caches=has_caches or None, contents=contents
    )


def _shared_finding(memory: Memory) -> Iterator[Finding]:
    """Check that sessions have their own database. TYPO3 uses FLUSHDB unless it has a prefix."""
    databases = {purpose.database for purpose in memory.purposes if purpose.use == SESSIONS}
    for database in sorted(databases):
        purposes = [purpose for purpose in memory.purposes if purpose.database == database]
        if any(purpose.use == CACHE and not purpose.prefix for purpose in purposes):
            yield Finding(
                f"database {database}",
                Severity.WRONG,
                "has a cache and sessions",
                "a database for each",
                "a flush of the cache empties the whole database and logs all users out",
            )
        elif other := next(filter(_is_of_another_application, purposes), None):
            yield Finding(
                f"database {database}",
                Severity.RISKY,
                f"has sessions and other keys, such as {other.name}",
                "another database for the other keys",
                "many applications clear their cache with FLUSHDB, which would log all users out",
            )


def _is_of_another_application(purpose: PurposeMemory) -> bool:
    return not purpose.use and (purpose.name != BARE_HASH or purpose.keys > FEW)


def _estimate_finding(memory: Memory) -> Iterator[Finding]:
    missed = memory.server.data - memory.size
    if missed > max(UNSEEN * memory.server.data, 8 * MIB):
        yield Finding(
            "estimate",
            Severity.NOTE,
            f"the measured keys do not explain {mib(missed)} of {mib(memory.server.data)}",
            f"`{CMD} memory --every`",
            "a few keys may be far larger than the others; this option measures all keys",
        )


def _ttl_s(memory: Memory, use: str, share: float = 0) -> float | None:
    """Return the shortest median of the purposes with this use; None if no key expires.

    Args:
        share: leave out purposes below this share of their average size.
    """
    expiring = [one for one in memory.purposes if one.use == use and one.ttl_median_s is not None]
    least = share * sum(purpose.bytes for purpose in expiring) / max(len(expiring), 1)
    medians_s = [purpose.ttl_median_s for purpose in expiring if purpose.bytes >= least]
    return min((median_s for median_s in medians_s if median_s is not None), default=None)


def _total_size(memory: Memory, use: str) -> int:
    return sum(purpose.bytes for purpose in memory.purposes if purpose.use == use)


MEMORY_RULES: tuple[Callable[[Memory], Iterator[Finding]], ...] = (
    _not_keys_findings,
    _limit_finding,
    _lifetime_finding,
    _policy_finding,
    _session_finding,
    _shared_finding,
    _orphan_tags,
    _fork_finding,
    _fragmentation_finding,
    _estimate_finding,
)


NOT_SAVED = ("use", "is_index")
"""What the rules need to know about a purpose, besides its record."""


def memory_json(memory: Memory) -> dict[str, Any]:
    """Return the record with all values that follow from it; sizes in bytes."""
    return {
        **asdict(memory),
        "verdict": memory_verdict(memory),
        "keys": sum(purpose.keys for purpose in memory.purposes),
        "bytes": memory.size,
        "unevictable_bytes": memory.fixed,
        "overhead_bytes": memory.overhead,
        "without_ttl_bytes": memory.without_ttl_size,
        "fragmentation": round(memory.server.fragmentation, 2),
        "purposes": [_purpose_json(purpose) for purpose in memory.purposes],
        "advice": asdict(recommend(memory)),
        "findings": [finding.as_json() for finding in check_memory(memory)],
    }


def _purpose_json(purpose: PurposeMemory) -> dict[str, Any]:
    """Return the record of a purpose, without growth after one measurement."""
    growth = () if purpose.keys_a_minute is not None else ("keys_a_minute", "bytes_a_minute")
    return {
        name: value for name, value in vars(purpose).items() if name not in (*NOT_SAVED, *growth)
    }
