"""Findings about the memory of a Redis."""

from collections.abc import Callable, Iterator
from dataclasses import asdict
from typing import Any

from redis_ha.doctor.eviction import policy_findings
from redis_ha.finding import Finding, Severity
from redis_ha.memory.key_patterns import BY_ENTRY, CACHE, ENTRIES, SESSIONS
from redis_ha.memory.model import NOT_KEYS, Memory, memory_verdict, mib, recommend, with_unit
from redis_ha.memory.scan import PurposeMemory
from redis_ha.places import CMD
from redis_ha.text import MIB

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


def check_memory(memory: Memory) -> list[Finding]:
    """Return the findings of all rules."""
    return [finding for rule in MEMORY_RULES for finding in rule(memory)]


def _limit_finding(memory: Memory) -> Iterator[Finding]:
    limits, better = memory.server, recommend(memory)
    fixed, most = memory.fixed - limits.excess_scripts, limits.maxmemory
    if not most:
        now = f"no limit, {mib(limits.counted)} in use"
        why = f"without a limit Redis may use all memory of the machine; {better.why}"
        yield Finding("maxmemory", Severity.RISKY, now, with_unit(better.maxmemory), why)
    elif fixed >= TOO_FIXED * most:
        now = f"{mib(fixed)} of {mib(most)} can never be evicted ({limits.policy})"
        why = "little is left for caches; when that is used up, Redis refuses writes (OOM)"
        yield Finding("maxmemory", Severity.WRONG, now, with_unit(better.maxmemory), why)
    elif better.maxmemory > most:
        now = f"{mib(limits.counted)} of {mib(most)} in use"
        yield Finding("maxmemory", Severity.RISKY, now, with_unit(better.maxmemory), better.why)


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
    """Check that Redis evicts cache entries before sessions."""
    policy, sessions_s = memory.server.policy, _ttl_s(memory, SESSIONS)
    caches_s = _ttl_s(memory, CACHE)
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


def _policy_finding(memory: Memory) -> Iterator[Finding]:
    """Check the policy. Only TYPO3's caches are recognizable, and they need their tag sets."""
    server, has_caches = memory.server, bool(_total_size(memory, CACHE))
    yield from policy_findings(server.policy, server.maxmemory, has_caches=has_caches or None)


def _shared_finding(memory: Memory) -> Iterator[Finding]:
    """Check that no cache without a prefix shares a database with sessions: it uses FLUSHDB."""
    flushed = {
        purpose.database
        for purpose in memory.purposes
        if purpose.use == CACHE and not purpose.prefix
    }
    for database in sorted(flushed):
        uses = {purpose.use for purpose in memory.purposes if purpose.database == database}
        if SESSIONS in uses:
            yield Finding(
                f"database {database}",
                Severity.WRONG,
                "has a cache and sessions",
                "a database for each",
                "a flush of the cache empties the whole database and logs all users out",
            )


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


def _ttl_s(memory: Memory, use: str) -> float | None:
    """Return the shortest median of all purposes with this use; None if no key expires."""
    medians_s = [purpose.ttl_median_s for purpose in memory.purposes if purpose.use == use]
    return min((median_s for median_s in medians_s if median_s is not None), default=None)


def _total_size(memory: Memory, use: str) -> int:
    return sum(purpose.bytes for purpose in memory.purposes if purpose.use == use)


MEMORY_RULES: tuple[Callable[[Memory], Iterator[Finding]], ...] = (
    _not_keys_findings,
    _limit_finding,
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
