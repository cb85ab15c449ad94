"""Whether the hand-over is on, when the inventory omits `sentinel.handover`.

An existing environment keeps its guards' setting, and a new one gets the hand-over. Commands that
change nodes query them once. Other commands use the inventory last applied from the state folder.
"""

from collections.abc import Iterable
from dataclasses import replace
from pathlib import Path

from redis_ha import secrets, state
from redis_ha.concurrency import run_each
from redis_ha.errors import UnreadableRecord
from redis_ha.inventory import Inventory, applied
from redis_ha.nodes import Node, identity
from redis_ha.roles import guard
from redis_ha.roles.adopted import is_own

CHOSEN = "handover"
"""This file in the state folder says that the first installation has begun with the hand-over."""


def is_configured(guard_config: str | None) -> bool:
    """Return True if the configuration file of a guard turns the hand-over on."""
    return "handover yes" in (guard_config or "").splitlines()


def with_value(topology: Inventory, *, is_on: bool) -> Inventory:
    """Return an inventory with a value for the missing key."""
    changed = topology.with_tables(replace(topology.sentinel, handover=is_on or None))
    return changed.with_default_lag() if changed.has_default_lag else changed


def assume(topology: Inventory, folder: Path) -> Inventory:
    """Return an inventory with the likely value, without a connection to a node."""
    if topology.sentinel.handover is not None:
        return topology
    is_new = is_own(topology) and not (folder / secrets.FILE).exists()
    return with_value(
        topology, is_on=_applied(topology, folder, default=is_new or _is_chosen(topology, folder))
    )


def read(topology: Inventory, folder: Path, redis_nodes: Iterable[Node]) -> bool:
    """Ask the nodes for the value of the missing key."""
    results = run_each(redis_nodes, identity.read).values()
    nodes = [result for result in results if isinstance(result, identity.Ownership)]
    if guards := [config for node in nodes if (config := node.configs.get(guard.NAME))]:
        return any(map(is_configured, guards))
    if any(node.has_servers for node in nodes):
        return _is_chosen(topology, folder)
    return _applied(topology, folder, default=is_own(topology))


def remember(topology: Inventory, folder: Path) -> None:
    """Save the choice of a first installation, before it writes the servers' files.

    After an interruption, servers without guards would look like those of an early release.
    """
    if not topology.sentinel.handover:
        (folder / CHOSEN).unlink(missing_ok=True)
    elif not (folder / state.APPLIED).exists():
        state.write_private(folder / CHOSEN, "")


def _is_chosen(topology: Inventory, folder: Path) -> bool:
    return is_own(topology) and (folder / CHOSEN).exists() and not (folder / state.APPLIED).exists()


def _applied(topology: Inventory, folder: Path, *, default: bool) -> bool:
    try:
        last = applied.read(topology, folder)
    except UnreadableRecord:  # `status` still has to work; a change stops at that record
        return default
    return bool(last.sentinel.handover) if last else default
