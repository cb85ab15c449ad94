"""The status of an environment: the cluster, and everything else on its nodes."""

from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from typing import Any

from redis_ha import recover
from redis_ha.cluster import existing, health, persist, processes, query
from redis_ha.cluster.processes import ProcessState
from redis_ha.cluster.state import Snapshot
from redis_ha.doctor.differences import node_differences
from redis_ha.doctor.finding import Finding
from redis_ha.nodes.environment import Environment
from redis_ha.provision import observed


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
    """

    snapshot: Snapshot
    problems: list[str]
    processes: Sequence[ProcessState] = ()
    unfinished: Sequence[str] = ()
    drift: Sequence[str] = ()
    differences: Sequence[Finding] = ()
    is_up: bool = True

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
        }


def healthy_text(snapshot: Snapshot) -> str:
    """Return the verdict of a healthy cluster."""
    return f"healthy: {snapshot.master} is master"


def read_status(environment: Environment) -> EnvironmentStatus:
    """Ask all servers on running nodes, and the nodes themselves if all of them run."""
    if isinstance(environment, existing.ExistingSet):
        snapshot = existing.read_snapshot(environment)
        problems = list(existing.problems(environment, snapshot))
        return EnvironmentStatus(snapshot, problems, differences=node_differences(snapshot))
    running = environment.provider.running()

    def read_snapshot() -> Snapshot:
        return query.read_snapshot(environment, running, requires_password=False)

    if running >= environment.nodes.keys():
        return status_of(environment, read_snapshot)
    snapshot = read_snapshot()
    return EnvironmentStatus(snapshot, health.problems(snapshot), is_up=False)


def status_of(environment: Environment, read_snapshot: Callable[[], Snapshot]) -> EnvironmentStatus:
    """Return the status of running nodes, with their processes and settings."""
    with ThreadPoolExecutor() as pool:
        # A login on a node takes longer than a query of its servers.
        unfinished = pool.submit(recover.find_unfinished, environment)
        write_problems = pool.submit(processes.write_problems, environment)
        snapshot = read_snapshot()
        process_states = pool.submit(processes.read_processes, environment, snapshot)
        deletions = pool.submit(persist.deletion_notes, environment, snapshot)
        drift = observed.runtime_drift(environment, snapshot)
        reasons = [
            *processes.stop_reasons(environment, snapshot),
            *processes.promotion_problems(environment, snapshot),
            *write_problems.result(),
        ]
        others = process_states.result()
        return EnvironmentStatus(
            snapshot,
            [*health.problems(snapshot), *processes.process_problems(others), *reasons],
            others,
            [str(change) for change in unfinished.result()],
            [*observed.drift_notes(environment, snapshot, drift), *deletions.result()],
            node_differences(snapshot, {setting.name for setting in drift}),
        )
