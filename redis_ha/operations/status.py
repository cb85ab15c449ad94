"""The status of an environment: the cluster, and everything else on its nodes."""

from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from functools import partial
from typing import Any

from redis_ha import recover
from redis_ha.backup import history
from redis_ha.cluster import (
    existing,
    guards,
    handover_obstacles,
    health,
    maintenance,
    persist,
    processes,
    query,
    verdict,
)
from redis_ha.cluster.guards import GuardedSet, ReplacedData
from redis_ha.cluster.processes import RUNNING, ProcessState
from redis_ha.cluster.state import Snapshot
from redis_ha.doctor.differences import node_differences
from redis_ha.doctor.finding import Finding
from redis_ha.errors import Diagnosis
from redis_ha.nodes.environment import Environment
from redis_ha.provision import observed
from redis_ha.roles.guard import NAME as GUARD
from redis_ha.wait import poll

REPORT_S = 2.0
"""The time that a guard needs to connect to its Redis, after a start or a failover."""


@dataclass(frozen=True)
class EnvironmentStatus:
    """The cluster and everything else on its nodes.

    Args:
        diagnoses: everything that makes the environment unhealthy.
        processes: the processes of other roles.
        unfinished: changes that a killed command has not reverted.
        drift: settings of running servers that differ from the inventory, without harm.
        differences: what a failover would change for clients.
        is_up: whether all nodes run.
        replaced: data that copies have replaced.
        warnings: what an operator should know, although the set is healthy.
        chains: the history of the nodes, None if they keep none.
    """

    snapshot: Snapshot
    diagnoses: Sequence[Diagnosis]
    processes: Sequence[ProcessState] = ()
    unfinished: Sequence[str] = ()
    drift: Sequence[str] = ()
    differences: Sequence[Finding] = ()
    is_up: bool = True
    replaced: Sequence[ReplacedData] = ()
    warnings: Sequence[Diagnosis] = ()
    chains: Sequence[history.Chain] | None = None

    @property
    def problems(self) -> list[str]:
        """Return the diagnoses in words."""
        return [*map(str, self.diagnoses)]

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
            "warnings": [str(warning) for warning in self.warnings],
            "replaced": [data.as_json() for data in self.replaced],
            **({} if self.chains is None else {"history": history.reach_as_json(self.chains)}),
        }


def healthy_text(snapshot: Snapshot) -> str:
    """Return the verdict of a healthy cluster."""
    return f"healthy: {snapshot.master} is master{maintenance.summary(snapshot)}"


def read_status(environment: Environment) -> EnvironmentStatus:
    """Ask all servers on running nodes, and the nodes themselves."""
    if isinstance(environment, existing.ExistingSet):
        found = verdict.read_verdict(environment)
        differences = node_differences(found.snapshot)
        return EnvironmentStatus(
            found.snapshot, found.problems, differences=differences, warnings=found.warnings
        )
    running = environment.provider.running()
    environment.require_own()

    def read_snapshot() -> Snapshot:
        return query.read_snapshot(environment, running, requires_password=False)

    if running:
        return status_of(environment.without(environment.nodes.keys() - running), read_snapshot)
    snapshot = read_snapshot()
    return EnvironmentStatus(snapshot, health.diagnose(snapshot), is_up=False)


def status_of(environment: Environment, read_snapshot: Callable[[], Snapshot]) -> EnvironmentStatus:
    """Return the status of running nodes, with their processes and settings."""
    with ThreadPoolExecutor() as pool:
        # A login on a node takes longer than a query of its servers.
        unfinished = pool.submit(recover.find_unfinished, environment)
        unwritable = pool.submit(processes.diagnose_files, environment)
        replaced = pool.submit(guards.read_replaced, environment)
        chains = pool.submit(history.read_available, environment)
        snapshot = read_snapshot()
        guarded = pool.submit(guards.read_guarded, environment, snapshot)
        process_states = pool.submit(processes.read_processes, environment, snapshot)
        deletions = pool.submit(persist.deletion_notes, environment, snapshot)
        drift = observed.runtime_drift(environment, snapshot)
        others = process_states.result()
        connected = _wait_for_guards(environment, guarded.result(), _running_guards(others))
        found = verdict.judge(connected, _running_guards(others))
        no_handover = pool.submit(handover_obstacles.read_obstacles, environment, connected)
        diagnoses = [
            # The nodes have the names of replaced data, and know an acknowledgement at once.
            *(problem for problem in found.problems if problem.kind != guards.REPLACED_DATA),
            *dict.fromkeys(state.diagnosis for state in others if state.diagnosis),
            *processes.diagnose_stops(environment, snapshot),
            *unwritable.result(),
            *(data.diagnosis for data in replaced.result() if data.is_alarm),
        ]
        return EnvironmentStatus(
            snapshot,
            diagnoses,
            others,
            [str(change) for change in unfinished.result()],
            [*observed.drift_notes(environment, snapshot, drift), *deletions.result()],
            node_differences(snapshot, {setting.name for setting in drift}),
            is_up=not environment.dead,
            replaced=replaced.result(),
            chains=chains.result(),
            warnings=[*found.warnings, *no_handover.result()],
        )


def _running_guards(states: Sequence[ProcessState]) -> set[str]:
    return {state.node for state in states if (state.role, state.state) == (GUARD, RUNNING)}


def _wait_for_guards(
    environment: Environment, guarded: GuardedSet, running: set[str]
) -> GuardedSet:
    """Return the set when all guards that run have had the time to connect."""
    if running.intersection(guarded.unguarded):
        guarded = poll(
            partial(guards.read_guarded, environment, guarded.snapshot),
            accept=lambda guarded: running.isdisjoint(guarded.unguarded),
            timeout_s=REPORT_S,
        )
    return guarded
