"""Warn before the keys that Redis cannot evict have filled `maxmemory`.

INFO counts the keys with and without a TTL, but has only the size of all of them together. So under
a `volatile` policy this is an estimate. It errs on the low side, because a full cache is normal.
"""

from collections.abc import Iterator

from redis_ha.cluster.reading.redis_replies import (
    evictable,
    key_count,
    memory_counted,
    memory_error,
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


def warnings(snapshot: Snapshot) -> Iterator[Diagnosis]:
    """Yield a warning if the master will soon reject writes. It concerns the whole set."""
    for master in snapshot.masters:
        if (share := fixed_share(master.info)) >= WARN_SHARE and not memory_error(master.info):
            yield Diagnosis(
                f"keys that cannot be evicted take about {100 * share:.0f} % of the memory for "
                "keys, and writes fail once it is full",
                fix=f"`{CMD} memory` shows them; delete some, or raise `maxmemory`",
                kind=Kind.LOW_MEMORY,
            )


def fixed_share(info: Info) -> float:
    """Estimate the share of the memory for keys that eviction cannot free."""
    overhead = sum(int(info.get(field, 0)) for field in OVERHEAD)
    room, used = int(info.get("maxmemory", 0)) - overhead, memory_counted(info) - overhead
    loose_keys = evictable(info)
    fixed_keys = key_count(info, "keys") - loose_keys
    if room <= 0 or not fixed_keys:
        return 0
    weighted = loose_keys * (TAGGED_WEIGHT if "cmdstat_sadd" in info else WEIGHT)
    freeable = min(used * weighted / (weighted + fixed_keys), loose_keys * LARGEST_AVERAGE)
    return min(1, (used - freeable) / room)
