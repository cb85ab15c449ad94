"""Faults of a set that serves its clients, and would not keep its promise in a failure."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from redis_ha.cluster.reading import config_file
from redis_ha.cluster.state import Snapshot
from redis_ha.concurrency import run_each
from redis_ha.errors import Diagnosis
from redis_ha.kinds import Kind
from redis_ha.nodes import read_file
from redis_ha.nodes.environment import Environment
from redis_ha.places import CMD
from redis_ha.provision.plan import SERVERS
from redis_ha.roles import guard
from redis_ha.roles.redis import Redis

APPLY = f"`{CMD} up` applies the inventory"
SYNCS = ("no", "everysec", "always")
"""The values of `appendfsync`, the weakest first."""


def diagnose_durability(
    snapshot: Snapshot, wanted: Sequence[Redis], *, is_adopted: bool
) -> Iterator[Diagnosis]:
    """Yield the servers that protect writes less than they should.

    Args:
        wanted: the table of the inventory, and the applied one. A server may have either.
    """
    running = [server for server in snapshot.nodes if server.settings]
    # Nodes that have joined need their confirmations, even if `up` has not finished.
    needed = min(wanted[0].min_replicas_to_write, len(running) // 2)
    tables = [
        replace(table, min_replicas_to_write=max(table.min_replicas_to_write, needed))
        for table in wanted
    ]
    for server in running:
        sync = "no" if is_adopted else "always" if server.link == "up" else "everysec"
        first, *others = ([*weaker_settings(server.settings, table, sync)] for table in tables)
        if weaker := [setting for setting in first if all(setting in other for other in others)]:
            problem = f"runs with `{'`, `'.join(weaker)}`, so confirmed writes can be lost"
            yield Diagnosis(problem, server.name, server.name, APPLY, Kind.WEAK_DURABILITY)


def weaker_settings(running: Mapping[str, str], wanted: Redis, default_sync: str) -> Iterator[str]:
    """Yield the settings of a server that are less durable than a table, with their values."""
    replicas, sync = wanted.min_replicas_to_write, wanted.appendfsync or default_sync
    is_weaker = {
        "appendonly": wanted.is_append_only and running.get("appendonly") == "no",
        "appendfsync": SYNCS.index(running.get("appendfsync", sync)) < SYNCS.index(sync),
        "min-replicas-to-write": int(running.get("min-replicas-to-write", replicas)) < replicas,
        "min-replicas-max-lag": replicas > 0 and running.get("min-replicas-max-lag") == "0",
    }
    return (f"{name} {running[name]}" for name in is_weaker if is_weaker[name])


def diagnose_guards(environment: Environment, snapshot: Snapshot) -> Iterator[Diagnosis]:
    """Yield the guards whose file lacks a running Redis. They would not follow it as master."""
    running = [server for server in snapshot.nodes if not server.is_down]
    texts = run_each(environment.redis_nodes, lambda node: read_file(node, guard.CONFIG))
    for name, text in texts.items():
        lines = config_file.parse_config(text).get(SERVERS) if isinstance(text, str) else None
        if not lines:
            continue
        if unknown := ", ".join(one.name for one in running if one.address not in lines[-1]):
            problem = f"the guard does not know {unknown}, and would not follow it as master"
            yield Diagnosis(problem, node=name, fix=APPLY, kind=Kind.UNKNOWN_NODE)
