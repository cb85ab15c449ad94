"""The status of an environment: the cluster, and everything else on its nodes."""

from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from typing import Any

from redis_ha import recover
from redis_ha.cluster import existing, guards, health, persist, processes, query
from redis_ha.cluster.guards import GuardedSet, ReplacedData
from redis_ha.cluster.processes import RUNNING, ProcessState
from redis_ha.cluster.state import Snapshot
from redis_ha.doctor.differences import node_differences
from redis_ha.doctor.finding import Finding
from redis_ha.nodes.environment import Environment
from redis_ha.places import CMD
from redis_ha.provision import observed
from redis_ha.roles.guard import NAME as GUARD
from redis_ha.wait import poll

REPORT_S = 2.0
"""The time that a guard needs to connect to its Redis, after a start or a failover."""


@dataclass(frozen=True)
class EnvironmentStatus:
    """The cluster and everything else on its nodes.

    Args:
        problems: everything that makes the environment unhealthy.
        processes: the processes of other roles.
        unfinished: changes that a killed command has not reverted.
        drift: settings of running servers that differ from the inventory, without harm.
        differences: what a failover would change for clients.
        is_up: whether all nodes run.
        replaced: data that copies have replaced.
    """

    snapshot: Snapshot
    problems: list[str]
    processes: Sequence[ProcessState] = ()
    unfinished: Sequence[str] = ()
    drift: Sequence[str] = ()
    differences: Sequence[Finding] = ()
    is_up: bool = True
    replaced: Sequence[ReplacedData] = ()

    @property
    def verdict(self) -> str:
        """Return the overall result in one line."""
        if self.problems:
            return f"not healthy: {'; '.join(self.problems)}"
        return healthy_text(self.snapshot)

    def as_json(self, environment: Environment) -> dict[str, Any]:
        """Return the record."""
        return {
            "provider": environment.choice.name,
            "inventory": environment.topology.name,
            **health.as_json(self.snapshot),
            "healthy": not self.problems,
            "problems": self.problems,
            "processes": [process.as_json() for process in self.processes],
            "left": list(self.unfinished),
            "changed": list(self.drift),
            "differences": [str(difference) for difference in self.differences],
            "replaced": [data.as_json() for data in self.replaced],
        }


def healthy_text(snapshot: Snapshot) -> str:
    """Return the verdict of a healthy cluster."""
    return f"healthy: {snapshot.master} is master"


def read_status(environment: Environment) -> EnvironmentStatus:
    """Ask all servers on running nodes, and the nodes themselves."""
    if isinstance(environment, existing.ExistingSet):
        snapshot = existing.read_snapshot(environment)
        problems = list(existing.problems(environment, snapshot))
        return EnvironmentStatus(snapshot, problems, differences=node_differences(snapshot))
    running = environment.provider.running()
    environment.require_own()

    def read_snapshot() -> Snapshot:
        return query.read_snapshot(environment, running, requires_password=False)

    if running:
        return status_of(environment.without(environment.nodes.keys() - running), read_snapshot)
    snapshot = read_snapshot()
    return EnvironmentStatus(snapshot, health.problems(snapshot), is_up=False)


def status_of(environment: Environment, read_snapshot: Callable[[], Snapshot]) -> EnvironmentStatus:
    """Return the status of running nodes, with their processes and settings."""
    with ThreadPoolExecutor() as pool:
        # A login on a node takes longer than a query of its servers.
        unfinished = pool.submit(recover.find_unfinished, environment)
        write_problems = pool.submit(processes.write_problems, environment)
        replaced = pool.submit(guards.read_replaced, environment)
        snapshot = read_snapshot()
        guarded = pool.submit(guards.read_guarded, environment, snapshot)
        process_states = pool.submit(processes.read_processes, environment, snapshot)
        deletions = pool.submit(persist.deletion_notes, environment, snapshot)
        drift = observed.runtime_drift(environment, snapshot)
        others = process_states.result()
        reasons = [
            *processes.stop_reasons(environment, snapshot),
            *_unguarded(environment, guarded.result(), others),
            *guards.wait_reasons(guarded.result()),
            *write_problems.result(),
            *(str(data) for data in replaced.result() if data.is_alarm),
        ]
        return EnvironmentStatus(
            snapshot,
            [*health.problems(snapshot), *processes.process_problems(others), *reasons],
            others,
            [str(change) for change in unfinished.result()],
            [*observed.drift_notes(environment, snapshot, drift), *deletions.result()],
            node_differences(snapshot, {setting.name for setting in drift}),
            is_up=not environment.dead,
            replaced=replaced.result(),
        )


def _unguarded(
    environment: Environment, guarded: GuardedSet, states: Sequence[ProcessState]
) -> list[str]:
    """Return in words the guards that run and are not connected to a Redis that answers."""
    running = {state.node for state in states if (state.role, state.state) == (GUARD, RUNNING)}

    def silent(guarded: GuardedSet) -> list[str]:
        return [name for name, one in guarded.servers.items() if name in running and not one.report]

    names = silent(guarded) and poll(
        lambda: silent(guards.read_guarded(environment, guarded.snapshot)),
        accept=lambda names: not names,
        timeout_s=REPORT_S,
    )
    fix = f"`{CMD} logs.guard` has the reason, and `{CMD} up` gives it its files and rights"
    return [f"{name}: guard runs and does not watch its Redis; {fix}" for name in names]
