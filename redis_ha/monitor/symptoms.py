"""Match one reading against the alert rules, and tell planned work from failures."""

from collections.abc import Iterator
from dataclasses import dataclass, replace

from redis_ha.cluster.state import Snapshot
from redis_ha.errors import Diagnosis, RedisHaError
from redis_ha.kinds import Kind
from redis_ha.monitor.check import is_unplanned
from redis_ha.monitor.reading import AllSilent, PlannedOutage, Reading
from redis_ha.monitor.rules import Rule, rule_for, rules
from redis_ha.places import CMD
from redis_ha.verdict.model import Verdict

STARTING_S = 15
"""A server with less uptime suggests a rolling restart, as in the rule `redis_ha:planned`."""
ROLLOUT_S = 900
"""For this long after a start, loading, a full sync and mixed versions are part of a rollout."""
SEE_STATUS = f"`{CMD} status` shows the cause and the fix"
RETRY_BACKUP = f"`{CMD} backup` tries again"
FIXES = {
    Kind.DOWN: f"`{CMD} status` shows why, and `{CMD} up` starts it",
    Kind.BACKUP_FAILED: RETRY_BACKUP,
    Kind.BACKUP_NOT_COPIED: f"the backup's log has its error, and {RETRY_BACKUP}",
}
"""The advice for findings that have none."""


@dataclass(frozen=True)
class Symptom:
    """A state for which a rule fires.

    Args:
        is_excused: it raises no alert, but also ends none.
        is_outage: applications feel it, so it also counts if it comes and goes.
    """

    rule: Rule
    finding: Diagnosis
    is_excused: bool = False
    is_outage: bool = False

    @property
    def key(self) -> tuple[str, str]:
        """Return its alert. A server that is down, then loads and then syncs has only one."""
        return self.rule.name, self.finding.node or self.finding.server


def of_error(error: RedisHaError) -> Symptom:
    """Return the symptom of a set that the monitor cannot read."""
    problem = f"the monitor cannot read the set: {error.diagnosis.statement}"
    if isinstance(error, AllSilent):
        problem = "no Redis or Sentinel answers"
    finding = Diagnosis(problem, fix=error.diagnosis.fix or SEE_STATUS)
    is_excused = isinstance(error, PlannedOutage)
    return Symptom(rules()["RedisHaMonitorBlind"], finding, is_excused, is_outage=True)


def of_reading(reading: Reading) -> Iterator[Symptom]:
    """Yield the symptoms, the most serious first."""
    verdict = reading.verdict
    if not verdict.takes_writes:
        finding = Diagnosis("the set rejects writes", fix=SEE_STATUS)
        yield Symptom(
            rules()["RedisHaNoWrites"], finding, reading.is_outage_planned, is_outage=True
        )
    for finding in (*verdict.problems, *reading.warnings):
        if rule := rule_for(finding.kind):
            is_excused = rule.spares_planned_work and _is_planned(finding, reading)
            yield Symptom(rule, _for_message(finding), is_excused, _is_outage(finding, verdict))
    if not verdict.is_ready:
        finding = Diagnosis(verdict.failover_line, fix=SEE_STATUS)
        is_by_design = any(warning.kind == Kind.LAYOUT for warning in verdict.warnings)
        # A problem has its own alert, and each message says whether a failover would work.
        is_excused = is_by_design or bool(verdict.problems) or _is_planned(finding, reading)
        yield Symptom(rules()["RedisHaNoFailover"], finding, is_excused)


def _is_outage(finding: Diagnosis, verdict: Verdict) -> bool:
    refusals = [master.refusal for master in verdict.snapshot.masters]
    return finding in refusals or finding.kind in (Kind.PROXY_DOWN, Kind.PROXY_FULL)


def _for_message(finding: Diagnosis) -> Diagnosis:
    if finding.kind == Kind.BACKUP_NOT_COPIED:  # that command's output may contain its passwords
        finding = replace(finding, problem="the last backup was not copied: `backup.after` failed")
    return replace(finding, fix=finding.fix or FIXES.get(finding.kind, SEE_STATUS))


def _is_planned(finding: Diagnosis, reading: Reading) -> bool:
    verdict = reading.verdict
    if not verdict.takes_writes:
        return reading.is_outage_planned
    planned = [warning for warning in verdict.warnings if warning.kind == Kind.MAINTENANCE]
    if planned and not is_unplanned(finding, planned):
        return True
    if finding.kind == Kind.PROXY_DOWN:
        return False
    has_new_nodes = reading.node is not None and reading.node.expects_new_nodes()
    return reading.has_command or has_new_nodes or _is_rolling(finding, verdict.snapshot)


def _is_rolling(finding: Diagnosis, snapshot: Snapshot) -> bool:
    """Return True if a recent start of a server may explain a finding."""
    uptimes_s = uptimes(snapshot)
    restarted = (node for node in snapshot.nodes if uptimes_s.get(node.name, ROLLOUT_S) < ROLLOUT_S)
    return any(uptime_s < STARTING_S for uptime_s in uptimes_s.values()) or any(
        node.info.get("loading")
        or (finding.kind == Kind.LINK and node.is_syncing)
        or finding.kind == Kind.VERSION_DIFFERS
        for node in restarted
    )


def uptimes(snapshot: Snapshot) -> dict[str, float]:
    """Return the seconds since each server started, unless it is down or its clock was set back."""
    return {
        server.name: server.uptime_s
        for servers in (snapshot.nodes, snapshot.sentinels)
        for server in servers
        if server.uptime_s is not None and server.uptime_s >= 0
    }
