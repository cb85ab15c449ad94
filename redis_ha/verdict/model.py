"""The verdict as data: findings, and whether a failover would work."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from redis_ha.cluster.judging import guards, processes
from redis_ha.cluster.reading import certificates
from redis_ha.cluster.state import Snapshot
from redis_ha.errors import Diagnosis
from redis_ha.guard.view import Report
from redis_ha.kinds import Effect, Kind


@dataclass(frozen=True)
class Verdict:
    """The state of a set.

    Args:
        findings: all problems and warnings.
        obstacles: why a failover would not work now.
        successors: the replicas of which one would become master.
        connectivity_problem: why this machine cannot reach the set or its master.
        reports: the guards' reports, by node.
        states: the processes other than Redis and Sentinel.
    """

    snapshot: Snapshot
    findings: Sequence[Diagnosis]
    obstacles: Sequence[Diagnosis] = ()
    successors: Sequence[str] = ()
    connectivity_problem: Diagnosis | None = None
    served: Sequence[certificates.ServedCertificate] = ()
    reports: Mapping[str, Report] = field(default_factory=dict)
    states: Sequence[processes.ProcessState] = ()
    replaced: Sequence[guards.ReplacedData] = ()

    @property
    def problems(self) -> list[Diagnosis]:
        """Return the findings that make the set unhealthy."""
        return [finding for finding in self.findings if finding.kind.effect is not Effect.WARNING]

    @property
    def warnings(self) -> list[Diagnosis]:
        return [finding for finding in self.findings if finding.kind.effect is Effect.WARNING]

    @property
    def is_ready(self) -> bool:
        """Return True if a failover would work."""
        return not self.obstacles

    @property
    def takes_writes(self) -> bool:
        """Return True if there is exactly one master, and it accepts writes."""
        return self.snapshot.master is not None and not self.snapshot.masters[0].refusal

    @property
    def failover_text(self) -> str:
        """Return the obstacles in words, or what would happen."""
        if self.obstacles:
            return "; ".join(map(str, self.obstacles))
        has_doubt = any(finding.kind == Kind.RENAMED_COMMAND for finding in self.findings)
        condition = ", if the Sentinels use the renamed commands" if has_doubt else ""
        return f"{' or '.join(self.successors)} would replace {self.snapshot.master}{condition}"

    @property
    def failover_line(self) -> str:
        if self.connectivity_problem or any(
            obstacle.kind in (Kind.UNREACHABLE, Kind.NOT_APPLIED) for obstacle in self.obstacles
        ):
            return "this machine cannot tell whether a failover would work"
        verb = "would work" if self.is_ready else "would not work"
        return f"a failover {verb} now: {self.failover_text}"
