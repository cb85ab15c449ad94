"""Limits that a server has nearly reached."""

from typing import Any

import pytest

from redis_ha.doctor import server_rules
from tests.unit.builders import redis_view, sentinel_view, snapshot

MIB = 1 << 20
HEALTHY: dict[str, Any] = {
    "connected_clients": 10,
    "maxclients": 100,
    "used_memory": 9 * MIB,
    "used_memory_dataset": 8 * MIB,
    "maxmemory": 10 * MIB,
    "maxmemory_policy": "volatile-ttl",
    "db0": {"keys": 50, "expires": 40, "avg_ttl": 0},
    "db1": {"keys": 50, "expires": 0, "avg_ttl": 0},
}

CASES: dict[str, tuple[dict[str, Any], list[str]]] = {
    "90 % used, much evictable": ({}, []),
    "90 % used, little evictable": (
        {"db0": {"keys": 50, "expires": 12}},
        ["maxmemory: 9.0 of 10.0 MiB in use on redis1"],
    ),
    "90 % used, just enough evictable": ({"db0": {"keys": 50, "expires": 13}}, []),
    "80 % used, nothing evictable": (
        {"used_memory": 8 * MIB, "maxmemory_policy": "noeviction"},
        [],
    ),
    "90 % used, no eviction": (
        {"maxmemory_policy": "noeviction"},
        ["maxmemory: 9.0 of 10.0 MiB in use on redis1"],
    ),
    "90 % used, all keys evictable": (
        {"maxmemory_policy": "allkeys-lru", "db0": {"keys": 9, "expires": 0}},
        [],
    ),
    "90 % used, but not by keys": (
        {"used_memory_dataset": 0, "db0": {"keys": 0, "expires": 0}, "db1": {"keys": 0}},
        ["maxmemory: 9.0 of 10.0 MiB in use on redis1"],
    ),
    "no limit": ({"maxmemory": 0, "maxmemory_policy": "noeviction"}, []),
    "replica buffers do not count": (
        {"mem_not_counted_for_evict": MIB, "maxmemory_policy": "noeviction"},
        [],
    ),
    "79 % of the connections": ({"connected_clients": 79}, []),
    "80 % of the connections": (
        {"connected_clients": 80},
        ["maxclients: 80 of 100 in use on redis1"],
    ),
}


@pytest.mark.parametrize(("changes", "expected"), CASES.values(), ids=CASES)
def test_nearly_reached_limits_are_reported(changes: dict[str, Any], expected: list[str]) -> None:
    findings = server_rules.check_running(snapshot([redis_view("redis1", info=HEALTHY | changes)]))
    assert [f"{finding.setting}: {finding.now}" for finding in findings] == expected
    assert not any(finding.is_wrong for finding in findings)


@pytest.mark.parametrize(("clients", "count"), [(79, 0), (92, 1)])
def test_connections_of_a_sentinel_are_checked(clients: int, count: int) -> None:
    sentinels = [sentinel_view("redis2", clients=clients, max_clients=100)]
    findings = server_rules.check_running(snapshot(sentinels=sentinels))
    expected = ("92 of 100 in use on Sentinel redis2:26379", "redis2")
    assert [(finding.now, finding.node) for finding in findings] == [expected] * count


def test_evictable_memory_is_estimated_from_the_keys() -> None:
    assert server_rules.evictable_bytes(HEALTHY) == pytest.approx(3.2 * MIB)
