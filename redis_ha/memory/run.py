"""Measure the memory of an environment: the keys of a replica, and the limits of the master."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from functools import partial

from redis_ha.cluster.judging import health
from redis_ha.cluster.reading import query
from redis_ha.cluster.reading.client import connect, redis_client
from redis_ha.cluster.state import Snapshot
from redis_ha.doctor.host import MEMORY, available_mb
from redis_ha.errors import CheckFailed, RedisHaError
from redis_ha.memory import model
from redis_ha.memory.key_patterns import NamedPattern, as_text, naming_for
from redis_ha.memory.model import Growth, Memory, ServerMemory
from redis_ha.memory.scan import (
    TIMEOUT_S,
    PurposeMemory,
    ScannedKeys,
    ThrottledConnection,
    scan_keys,
)
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.provision.capacity import databases_in_use
from redis_ha.wait import now_s, pause_until


def examine_memory(environment: Environment, *, over_s: int = 0, every: bool = False) -> Memory:
    """Measure the keys of a replica, and read the limits of the master.

    Args:
        over_s: measure again after this time, and report the growth.
        every: measure every key.

    Raises:
        CheckFailed: no Redis is available for the measurement.
    """
    snapshot = query.read_snapshot(environment)
    environment = environment.with_connect(
        partial(environment.connect or connect, timeout_s=TIMEOUT_S)
    )
    node = environment.node(chosen_server(snapshot))
    master = environment.node(snapshot.master or node.name)
    before, began_s = _server_memory(environment, master), now_s()
    keys, busy_s = _scan(environment, node, every=every)
    purposes, last_s = keys.estimates(), began_s
    if over_s:
        pause_until(began_s + over_s)
        last_s = now_s()
        keys, busy_s = _scan(environment, node, every=every)
        purposes = with_growth(purposes, keys.estimates(), last_s - began_s)
    took_s, server = now_s() - last_s, _server_memory(environment, master)
    return Memory(
        provider=environment.choice.name,
        inventory=as_text(environment.topology.name),
        seen_on=node.name,
        role="master" if node.name == snapshot.master else "replica",
        server=server,
        growth=Growth(
            round(now_s() - began_s, 1),
            server.counted - before.counted,
            server.evicted - before.evicted,
        ),
        purposes=tuple(purposes),
        largest=tuple(keys.largest),
        took_s=round(took_s, 2),
        busy_share=round(busy_s / took_s, 4),
        read=keys.read,
        measured=keys.measured,
    )


def chosen_server(snapshot: Snapshot) -> str:
    """Return the node to measure: the replica in sync that would be promoted last.

    Without replicas it is the master.

    Raises:
        CheckFailed: there is no master, or no replica is in sync.
    """
    synced = [
        replica for replica in snapshot.replicas if replica.is_in_sync and not replica.refusal
    ]
    if synced:
        return max(synced, key=lambda replica: (replica.priority == 0, replica.priority)).name
    if snapshot.master and not snapshot.replicas:
        return snapshot.master
    problems = health.diagnose(snapshot)
    raise CheckFailed(*problems) if problems else CheckFailed("no replica is in sync")


def with_growth(
    before: Iterable[PurposeMemory], after: Iterable[PurposeMemory], over_s: float
) -> list[PurposeMemory]:
    """Return the purposes of the second measurement with their growth.

    The size follows from the number of keys. Two samples of the same keys differ in size by chance.
    """
    old_keys = {(old.database, old.name, old.kind, old.prefix): old.keys for old in before}
    purposes = []
    for purpose in after:
        key = (purpose.database, purpose.name, purpose.kind, purpose.prefix)
        keys = (purpose.keys - old_keys.get(key, 0)) * 60 / over_s
        size = keys * purpose.bytes / max(purpose.keys, 1)
        purposes.append(replace(purpose, keys_a_minute=round(keys, 1), bytes_a_minute=round(size)))
    return purposes


def _scan(environment: Environment, node: Node, *, every: bool) -> tuple[ScannedKeys, float]:
    """Return the keys of a node, and the time of the server that this used."""
    named = [NamedPattern.read(text) for text in environment.topology.redis.purposes]
    with redis_client(environment, node) as client:
        server, sizes = ThrottledConnection(client), databases_in_use(client.info("keyspace"))
        keys = scan_keys(
            server, sizes, partial(naming_for, named=named), every=every, node=node.name
        )
    return keys, server.busy_s


def _server_memory(environment: Environment, node: Node) -> ServerMemory:
    with redis_client(environment, node) as client:
        info = client.info("everything")
    try:
        free = available_mb(node.run("cat", str(MEMORY)).stdout) << 20
    except (RedisHaError, KeyError):
        free = None
    return model.server_memory(node.name, info, free)
