"""Which servers work, and which of them the set can spare during a rolling change."""

from collections.abc import Collection

from redis_ha.cluster.judging import health
from redis_ha.cluster.reading.client import Server
from redis_ha.cluster.state import Snapshot
from redis_ha.nodes.environment import Environment
from redis_ha.roles.redis import NAME as REDIS

FAILING_OVER = frozenset({"o_down", "failover_in_progress"})
"""Sentinel's flags for a master that it is about to replace."""


def master_of(snapshot: Snapshot) -> str | None:
    """Return the only master, or else the one that the Sentinels name."""
    return snapshot.master or snapshot.named_master()


def is_calm(snapshot: Snapshot) -> bool:
    """Return True if no failover is running, or no Sentinel could run one."""
    entries = (sentinel.master_seen for sentinel in snapshot.sentinels if sentinel.master_seen)
    if any(FAILING_OVER & {*entry.flags} for entry in entries):
        return False
    return snapshot.named_master() is None or health.sentinels_agree(snapshot)


def answers(snapshot: Snapshot, server: Server) -> bool:
    """Return True if a server has reported its state."""
    return (server.node.name, server.port) not in snapshot.silent


def works(snapshot: Snapshot, server: Server) -> bool:
    """Return True for a master, a replica that is in sync, and a Sentinel with a quorum."""
    if server.role == REDIS:
        states = (state for state in snapshot.nodes if state.name == server.node.name)
        return any(state.role == "master" or state.is_in_sync for state in states)
    place = server.node.name, server.port
    return any(state.quorum_ok for state in snapshot.sentinels if (state.node, state.port) == place)


def are_enough(working: Collection[object], leaving: Collection[str], min_replicas: int) -> bool:
    """Return True if the working nodes that stay make up a master and the replicas for a write."""
    return len({*working} - {*leaving}) > min_replicas


def is_spare(environment: Environment, name: str, snapshot: Snapshot) -> bool:
    """Return False if writes need the Redis of this node, although the set has enough nodes."""
    linked = {replica.name for replica in snapshot.replicas if replica.link == "up"}
    if not linked or name not in (*linked, snapshot.master):
        return True
    configured = environment.topology.redis.min_replicas_to_write
    limits = (master.settings.get("min-replicas-to-write") for master in snapshot.masters)
    needed = max(map(int, filter(None, limits)), default=configured)
    other_replicas = len(snapshot.nodes) - 2
    return other_replicas < needed or are_enough({*linked, snapshot.master}, [name], needed)
