"""A measured sample of keys, for the tests of the memory report."""

from functools import partial
from typing import Any

from redis_ha.memory.key_patterns import Purpose
from redis_ha.memory.model import Growth, Memory
from redis_ha.memory.scan import Key, PurposeMemory
from redis_ha.text import MIB
from tests.unit.builders import memory_server as server

HOUR_S = 3600.0


def estimate(
    purpose: Purpose,
    keys: int,
    mib: float,
    *,
    without_ttl: bool = False,
    ttl_s: float | None = None,
) -> PurposeMemory:
    size = round(mib * MIB)
    return PurposeMemory(
        **vars(purpose),
        keys=keys,
        bytes=size,
        error=0.01,
        measured=keys,
        without_ttl=without_ttl * keys,
        without_ttl_bytes=without_ttl * size,
        ttl_median_s=ttl_s,
    )


DAY_S = 24 * HOUR_S
entries = partial(estimate, Purpose(3, "TYPO3 cache", "entries", "cache"), ttl_s=DAY_S)
tags = partial(estimate, Purpose(3, "TYPO3 cache", "tags by entry", "cache"), without_ttl=True)
sessions = partial(estimate, Purpose(1, "TYPO3 sessions", "frontend", "sessions"))
GOOD = (entries(1000, 70), tags(1000, 10), sessions(500, 10, without_ttl=True))


def memory(*purposes: PurposeMemory, **changes: Any) -> Memory:
    """Return a result in which these purposes replace those of the same kind."""
    by_kind = {(item.database, item.name, item.kind): item for item in (*GOOD, *purposes)}
    return Memory(
        provider="local",
        inventory="default",
        seen_on="redis3",
        role="replica",
        server=server(**changes),
        growth=Growth(10.0, MIB, 0),
        purposes=tuple(by_kind.values()),
        largest=(Key(5000, 3, "identData:1", "string"),),
        took_s=1.0,
        busy_share=0.1,
        read=9,
        measured=9,
    )
