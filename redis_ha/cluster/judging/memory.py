"""Warn before a full master rejects writes, or evicts precious keys.

INFO counts the keys with and without a TTL, but has only the size of all of them together. So under
a `volatile` policy, sizes are estimates. They err on the low side: a full cache is normal.
"""

from collections import Counter
from collections.abc import Collection, Iterator

from redis_ha.cluster.reading.redis_replies import (
    evictable,
    key_count,
    keyspace,
    memory_counted,
    memory_error,
    room_for_cache,
)
from redis_ha.cluster.state import Snapshot
from redis_ha.errors import Diagnosis
from redis_ha.guard.storage import Info
from redis_ha.kinds import Kind
from redis_ha.places import CMD
from redis_ha.text import MIB

WARN_SHARE = 0.8
WEIGHT, TAGGED_WEIGHT = 4, 25
"""A key with a TTL counts as this many without. The second value is for servers that run SADD:
caches such as TYPO3's keep a small set without a TTL for each tag, often dozens for one entry."""
LARGEST_AVERAGE = MIB
"""The limit of the assumed size of a key with a TTL. A few sessions must not hide a large queue."""
OVERHEAD = ("used_memory_startup", "mem_replication_backlog", "mem_clients_normal")
"""The fields of INFO for memory that is not available to keys."""
CUSHION = 0.25
"""Precious keys are safe while the keys that go before them are this share of those that go later.
TYPO3, for example, keeps pages for a day and rootlines for a month."""


def warnings(snapshot: Snapshot, precious: Collection[int]) -> Iterator[Diagnosis]:
    """Yield the warnings about the master's memory. They concern the whole set."""
    for master in snapshot.masters:
        yield from eviction_warnings(master.info, precious)
        if (share := fixed_share(master.info)) >= WARN_SHARE and not memory_error(master.info):
            yield Diagnosis(
                f"keys that cannot be evicted take about {100 * share:.0f} % of the memory for "
                "keys, and writes fail once it is full",
                fix=f"`{CMD} memory` shows them; delete some, or raise `maxmemory`; "
                f"{room_for_cache(master.info)}",
                kind=Kind.LOW_MEMORY,
            )


def eviction_warnings(info: Info, precious: Collection[int]) -> Iterator[Diagnosis]:
    """Yield the precious databases whose keys a nearly full master would evict first."""
    is_nearly_full = 0 < WARN_SHARE * int(info.get("maxmemory", 0)) <= memory_counted(info)
    if not is_nearly_full or info.get("maxmemory_policy") != "volatile-ttl":
        return
    for number in precious:
        if (larger := _outliving_database(info, number, precious)) is not None:
            yield Diagnosis(
                f"the memory is nearly full, and Redis evicts the precious keys of database "
                f"{number} first, because those of database {larger} expire later or never",
                fix=f"let the keys of database {larger} expire before the precious ones, move them "
                f"to a named set, or raise `maxmemory`; `{CMD} memory` shows the lifetimes",
                kind=Kind.EVICTS_PRECIOUS,
            )


def _outliving_database(info: Info, number: int, precious: Collection[int]) -> int | None:
    """Return a larger database whose keys live longer, if few others would be evicted first."""
    databases = keyspace(info)
    own = databases.pop(number, {})
    # The average is 0 until Redis has sampled a database.
    if not own.get("avg_ttl") or own["expires"] <= own["keys"] / 2:
        return None
    later: Counter[int] = Counter()
    sooner = 0
    for other, entry in databases.items():
        if entry.get("avg_ttl", 0) > own["avg_ttl"]:
            later[other] += entry["expires"]
        elif other not in precious:
            sooner += entry["expires"]
        may_have_tag_sets = entry["expires"] and "cmdstat_sadd" in info
        if other not in precious and not may_have_tag_sets:
            later[other] += entry["keys"] - entry["expires"]
    for largest, count in later.most_common(1):
        if count > own["keys"] and sooner < CUSHION * count:
            return largest
    return None


def fixed_share(info: Info, tagged_weight: int = TAGGED_WEIGHT) -> float:
    """Estimate the share of the memory for keys that eviction cannot free."""
    overhead = sum(int(info.get(field, 0)) for field in OVERHEAD)
    room, used = int(info.get("maxmemory", 0)) - overhead, memory_counted(info) - overhead
    loose_keys = evictable(info)
    fixed_keys = key_count(info, "keys") - loose_keys
    if room <= 0 or not fixed_keys:
        return 0
    weighted = loose_keys * (tagged_weight if "cmdstat_sadd" in info else WEIGHT)
    freeable = min(used * weighted / (weighted + fixed_keys), loose_keys * LARGEST_AVERAGE)
    return min(1, (used - freeable) / room)
