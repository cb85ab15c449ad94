"""The verdict on a set: its problems, and whether a failover would work.

It needs only the Redis protocol, and has the same rules for own and for existing servers.
"""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, field

from redis_ha.cluster import existing, guards, health, query
from redis_ha.cluster.failover import Failover
from redis_ha.cluster.guards import GuardedSet
from redis_ha.cluster.state import Snapshot
from redis_ha.errors import Diagnosis
from redis_ha.guard.view import Report
from redis_ha.nodes.environment import Environment


@dataclass(frozen=True)
class Verdict:
    """What the servers of a set show.

    Args:
        problems: everything that makes the set unhealthy.
        obstacles: why a failover would not work now.
        successor: the replica that Sentinel would select.
        warnings: what an operator should know, although the set is healthy.
        reports: those of the guards, by node.
    """

    snapshot: Snapshot
    problems: list[Diagnosis]
    obstacles: list[Diagnosis]
    successor: str | None
    warnings: list[Diagnosis] = field(default_factory=list)
    reports: Mapping[str, Report] = field(default_factory=dict)

    @property
    def is_ready(self) -> bool:
        """Say whether a failover would work."""
        return not self.obstacles

    @property
    def takes_writes(self) -> bool:
        """Say whether there is one master, and it refuses no writes."""
        return self.snapshot.master is not None and not self.snapshot.masters[0].refusal

    @property
    def failover_text(self) -> str:
        """Return the obstacles in words, or what would happen."""
        if self.obstacles:
            return "; ".join(map(str, self.obstacles))
        has_doubt = any(warning.kind == health.RENAMED for warning in self.warnings)
        condition = ", if the Sentinels know the renamed commands" if has_doubt else ""
        return f"{self.successor} would replace {self.snapshot.master}{condition}"


def read_verdict(environment: Environment) -> Verdict:
    """Ask all servers of a set.

    Raises:
        WrongPassword: no Redis or no Sentinel accepts the login.
    """
    if isinstance(environment, existing.ExistingSet):
        snapshot = existing.read_snapshot(environment)
        failover = Failover(snapshot)
        problems = existing.diagnose(environment, snapshot)
        warnings = [*_warnings(snapshot), *health.renamed_commands(snapshot)]
        return Verdict(snapshot, problems, failover.obstacles(), failover.successor, warnings)
    snapshot = query.read_snapshot(environment, requires_password=False)
    return judge(guards.read_guarded(environment, snapshot))


def judge(guarded: GuardedSet, running: Collection[str] | None = None) -> Verdict:
    """Return the verdict on servers with guards.

    Args:
        running: as for `guards.guard_problems`.
    """
    snapshot = guarded.snapshot
    held = [
        node.name
        for node in snapshot.nodes
        if node.name in guarded.unguarded and node.is_held is not False
    ]
    failover = Failover(snapshot, guarded.view.min_replicas, held)
    return Verdict(
        snapshot,
        [*health.diagnose(snapshot), *guards.guard_problems(guarded, running)],
        failover.obstacles(),
        failover.successor,
        [*_warnings(snapshot), *guards.guard_warnings(guarded)],
        guarded.reports,
    )


def _warnings(snapshot: Snapshot) -> Iterator[Diagnosis]:
    """Yield the replicas of replicas. A client that takes a backup announces no port."""
    known = {f"{node.address}:{node.port}" for node in snapshot.nodes}
    for replica in snapshot.replicas:
        for address in replica.serves:
            if address not in known and not address.endswith(":0"):
                yield Diagnosis(
                    f"replicates from the replica {replica.name}: it confirms no writes, and "
                    "Sentinel does not discover it",
                    f"replica {address}",
                    replica.name,
                    "let it replicate from the master, or stop it",
                    "chained_replica",
                )
