"""States of a set, for the rules of `doctor`."""

from pathlib import Path
from typing import Any

from redis_ha import inventory
from redis_ha.doctor.settings import RedisSettings, SentinelSettings, Settings
from redis_ha.inventory.model import Client
from redis_ha.nodes.environment import Environment
from tests.unit.builders import NAMES, changed, redis_view, snapshot

DOWN = snapshot([redis_view(name, "down") for name in NAMES])
"""All nodes run, but no Redis."""


def file_of(environment: Environment, node: str, process: str) -> Path:
    return Path(environment.node(node).path(f"/etc/redis/{process}.conf"))


def client(retry_budget_ms: int | None) -> inventory.Inventory:
    topology = inventory.load("default")
    return changed(topology, client=Client(retry_budget_ms))


TOPOLOGY = client(60_000)


def redis(number: int, **values: Any) -> RedisSettings:
    defaults: dict[str, Any] = {
        "priority": 25 * number,
        "min_replicas": 1,
        "max_lag_s": 1,
        "maxmemory": 256 << 20,
        "policy": "volatile-ttl",
        "appendonly": True,
        "has_snapshots": False,
        "has_password": True,
        "has_master_password": True,
    }
    return RedisSettings(f"redis{number}", **{**defaults, **values})


def sentinel(node: str, **values: Any) -> SentinelSettings:
    defaults: dict[str, Any] = {
        "down_after_ms": 2000,
        "failover_timeout_ms": 10_000,
        "has_password": True,
        "has_master_password": True,
    }
    return SentinelSettings(node, **{**defaults, **values})


def cluster(nodes: int = 3, sentinels: tuple[int, ...] = (), **values: Any) -> Settings:
    """Return the settings of a cluster.

    Args:
        nodes: the number of Redis nodes.
        sentinels: the number of Sentinels on each node; additional nodes have no Redis. By default
            each Redis node has one.
        values: settings of Redis or Sentinel.
    """
    redis_values = {key: value for key, value in values.items() if key in vars(redis(1))}
    sentinel_values = {key: value for key, value in values.items() if key in vars(sentinel(""))}
    assert {*redis_values, *sentinel_values} == {*values}
    counts = sentinels or (1,) * nodes
    names = [f"redis{number}" if number <= nodes else f"web{number}" for number in range(1, 20)]
    quorum = {"quorum": sum(counts) // 2 + 1, **sentinel_values}
    return Settings(
        TOPOLOGY,
        tuple(redis(number, **redis_values) for number in range(1, nodes + 1)),
        tuple(
            sentinel(name, **quorum)
            for name, count in zip(names, counts, strict=False)
            for _ in range(count)
        ),
    )
