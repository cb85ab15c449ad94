"""Planned changes as faults: switchover, restart, upgrade, restored data and changed settings.

Each round sets another value in the same way as `provision`; at the end the value of the inventory
is restored.
"""

import tempfile
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path

from redis_ha.cluster.changing import restart, switchover, wait
from redis_ha.cluster.reading import query
from redis_ha.cluster.state import Snapshot
from redis_ha.errors import RedisHaError
from redis_ha.faults.target import REDIS, Target
from redis_ha.inventory.model import Backup
from redis_ha.nodes.environment import Environment
from redis_ha.providers import no_log
from redis_ha.provision.request import ProvisionRequest
from redis_ha.roles.redis import Redis
from redis_ha.wait import now_s


def planned_obstacle(target: Target) -> str | None:
    """Return why the change is not possible: it always changes the master."""
    if target.master in target.names:
        return None
    return f"it changes the master, which is {target.master}: leave out `--target`"


@contextmanager
def switch_over_now(target: Target) -> Iterator[float]:
    """Do a switchover."""
    yield switchover.switch_over(target.environment).timing.at_s


@contextmanager
def restart_now(target: Target) -> Iterator[float]:
    """Restart all nodes, one at a time."""
    at_s = now_s()
    restart.restart_rolling(target.environment, no_log)
    yield at_s


@contextmanager
def upgrade_now(target: Target) -> Iterator[float]:
    """Upgrade all nodes with newer packages, one at a time."""
    from redis_ha.provision import upgrade

    pending = upgrade.pending(target.environment)
    at_s = now_s()
    upgrade.run(target.environment, pending, lambda _: None, no_log)
    yield at_s


def upgrade_obstacle(target: Target) -> str | None:
    """Return why no upgrade is possible."""
    from redis_ha.provision import upgrade

    if reason := planned_obstacle(target):
        return reason
    try:
        upgrade.require_packages(target.environment)
    except RedisHaError as error:
        return str(error)
    pending = upgrade.pending(target.environment)
    if not pending:
        return "no newer packages for any node"
    return (
        None if target.master in pending else f"no newer packages for the master, {target.master}"
    )


@contextmanager
def sentinel_failover(target: Target) -> Iterator[float]:
    """Send SENTINEL FAILOVER without preparation."""
    snapshot = query.read_snapshot(target.environment)
    at_s = now_s()
    switchover.ask_sentinel(target.environment, snapshot)
    yield at_s


CATCH_UP_S = 30.0


@contextmanager
def restore_now(target: Target) -> Iterator[float]:
    """Take a backup, and restart all nodes from it. The fault begins after the backup.

    The master already refuses writes before the backup, because the restore would lose them.
    """
    from redis_ha.backup import rdb, restore

    environment = target.environment
    master = environment.node(target.master)
    with (
        tempfile.TemporaryDirectory(prefix="redis-ha-") as folder,
        restore.refusing_writes(environment, master),
    ):
        wait.wait_at_most(environment, _has_equal_data, CATCH_UP_S)
        file = rdb.take(environment.with_tables(Backup()), Path(folder))
        at_s = now_s()
        restore.restore(environment, file, lambda _: None, no_log)
    yield at_s


def _has_equal_data(snapshot: Snapshot) -> bool:
    return all(server.lag_bytes == 0 for server in snapshot.replicas)


Change = Callable[[Redis, int], Redis]
"""Returns the settings of Redis with another value, for the number of a round."""
VALUES = 2
"""Number of values that alternate; neither is the inventory's."""
MEBIBYTE = 1 << 20
LIMIT = 1 << 40
"""Used if the inventory has no limit: a small limit would evict keys."""


def change_memory(table: Redis, number: int) -> Redis:
    """Increase `maxmemory` a little, which needs no restart."""
    size = (table.maxmemory_bytes or LIMIT) + _next_value(number) * MEBIBYTE
    return replace(table, maxmemory=str(size))


def change_databases(table: Redis, number: int) -> Redis:
    """Increase `databases`, which needs a restart."""
    return replace(table, databases=table.databases + _next_value(number))


def _next_value(number: int) -> int:
    return 1 + number % VALUES


@contextmanager
def change_setting(target: Target, change: Change) -> Iterator[float]:
    """Provision another value of a setting to every Redis."""
    environment = target.environment
    at_s = now_s()
    _provision(environment.with_tables(change(environment.topology.redis, target.number)))
    yield at_s


@contextmanager
def restore_setting(environment: Environment, setting: str) -> Iterator[None]:
    """Restore the value of the inventory at the end."""

    def undo() -> None:
        _provision(environment)
        wait.wait_healthy(environment)

    places = ((node.name, setting) for node in environment.redis_nodes)
    with environment.journal.reverting(undo, "setting", *places):
        yield


def _provision(environment: Environment) -> None:
    from redis_ha.provision import apply, plan  # slow to import, and not needed by `status`

    # A drill raises `maxmemory` by a few MiB. Only the return from such a value may evict keys.
    highest = environment.topology.redis.maxmemory_bytes + VALUES * MEBIBYTE
    limits = (
        master.info.get("maxmemory", 0) for master in query.read_snapshot(environment).masters
    )
    may_evict = all(0 < limit <= highest for limit in limits)
    request = ProvisionRequest(may_evict=may_evict)
    apply.provision(environment, plan.with_dependencies(REDIS), lambda _: None, request=request)
