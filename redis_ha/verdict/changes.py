"""Deviations from the inventory: changes at run time, and leftovers of interrupted commands."""

from collections.abc import Iterable, Iterator

from redis_ha.cluster.changing import persist
from redis_ha.cluster.state import Snapshot
from redis_ha.errors import Diagnosis
from redis_ha.kinds import Kind
from redis_ha.nodes.environment import Environment
from redis_ha.places import CMD
from redis_ha.provision.access.logins import rotating_users
from redis_ha.provision.runtime_drift import RuntimeDrift
from redis_ha.recover import find_unfinished


def diagnose_drift(
    environment: Environment, snapshot: Snapshot, drifts: Iterable[RuntimeDrift]
) -> Iterator[Diagnosis]:
    """Yield a warning for each server with changed settings or deleted users; passwords are masked.

    Settings that all Sentinels must share are left out, because they are reported as problems.
    """
    by_server: dict[tuple[str, str], list[str]] = {}
    for drift in drifts:
        if drift.name not in snapshot.watched:
            by_server.setdefault((drift.node, drift.process), []).append(str(drift.difference))
    fix = f"`{CMD} provision` applies the inventory"
    for (node, process), differences in by_server.items():
        problem = f"{process} was changed at run time: {'; '.join(differences)}"
        yield Diagnosis(environment.secrets.masked(problem), node=node, fix=fix, kind=Kind.CHANGED)
    for node, users in persist.unsaved_deletions(environment, snapshot).items():
        problem = f"{persist.user_names(users)} was deleted only in memory, and a crash restores it"
        yield Diagnosis(problem, node=node, fix=fix, kind=Kind.CHANGED)


def diagnose_leftovers(environment: Environment) -> list[Diagnosis]:
    """Return a warning for each temporary change that a killed command left behind."""
    fix = f"`{CMD} up` reverts it"
    return [
        Diagnosis(str(change), fix=fix, kind=Kind.LEFT) for change in find_unfinished(environment)
    ]


def diagnose_rotation(environment: Environment) -> Iterator[Diagnosis]:
    """Yield a warning if a rotation has left old passwords valid."""
    if names := rotating_users(environment):
        yield Diagnosis(
            f"the old passwords of {', '.join(names)} are still valid",
            fix=f"revoke them with `{CMD} secrets.rotate` once all clients use the new ones",
            kind=Kind.OLD_PASSWORDS,
        )
