"""The estimate of the memory that eviction cannot free."""

import pytest

from redis_ha.cluster.judging.memory import WARN_SHARE, fixed_share
from redis_ha.text import MIB

CASES = {
    "no TTL": (85, 1000, 0, {}, True),
    "no TTL, with room": (75, 1000, 0, {}, False),
    "97 % beside sessions of the same size": (100, 97_000, 3000, {}, True),
    "a queue beside a few sessions": (95, 1, 10, {}, True),
    "a full cache": (100, 0, 10, {}, False),
    "a full cache with 100 tags an entry": (100, 130_000, 2000, {"cmdstat_sadd": {}}, False),
    "noeviction": (85, 0, 1000, {"maxmemory_policy": "noeviction"}, True),
    "allkeys": (100, 1000, 0, {"maxmemory_policy": "allkeys-lru"}, False),
    "no limit": (100, 1000, 0, {"maxmemory": 0}, False),
    "buffers of replicas": (100, 1000, 0, {"mem_not_counted_for_evict": 50 * MIB}, False),
}


@pytest.mark.parametrize(("mib", "fixed", "expiring", "more", "warns"), CASES.values(), ids=CASES)
def test_warning(mib, fixed, expiring, more, warns):
    info = {
        "maxmemory": 100 * MIB,
        "maxmemory_policy": "volatile-ttl",
        "used_memory": mib * MIB,
        "db0": {"keys": fixed + expiring, "expires": expiring},
    }
    assert (fixed_share(info | more) >= WARN_SHARE) == warns
