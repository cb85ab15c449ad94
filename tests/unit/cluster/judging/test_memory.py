"""The estimate of the memory that eviction cannot free, and the order of eviction."""

import pytest

from redis_ha.cluster.judging.memory import WARN_SHARE, eviction_warnings, fixed_share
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


def database(keys, hours, expires=None):
    return {"keys": keys, "expires": expires or keys, "avg_ttl": hours * 3_600_000}


ORDERS = {
    "sessions expire before a cache": ({}, True),
    "a few locks go first": ({"db4": database(300, 0.1)}, True),
    "a cache never expires": ({"db3": database(5000, 0.1, expires=2)}, True),
    "tag sets never expire": ({"db3": database(5000, 0.1, expires=99), "cmdstat_sadd": {}}, False),
    "there is room": ({"used_memory": 70}, False),
    "no limit": ({"maxmemory": 0}, False),
    "another policy": ({"maxmemory_policy": "allkeys-lru"}, False),
    "sessions outlive the cache": ({"db1": database(200, 48)}, False),
    "few of the keys expire": ({"db1": database(200, 1, expires=3)}, False),
    "the lifetime is not known yet": ({"db1": database(200, 0)}, False),
    "the other database is smaller": ({"db3": database(100, 24)}, False),
    "pages go first, rootlines last": (
        {"db1": database(200, 48), "db6": database(9000, 720)},
        False,
    ),
}


@pytest.mark.parametrize(("changes", "warns"), ORDERS.values(), ids=ORDERS)
def test_precious_keys_that_go_first(changes, warns):
    info = {"maxmemory": 100, "used_memory": 85, "maxmemory_policy": "volatile-ttl"}
    info |= {"db1": database(200, 0.4), "db3": database(5000, 24), **changes}
    assert len([*eviction_warnings(info, precious=(1, 2))]) == warns
    assert not [*eviction_warnings(info, precious=())]
