"""One reading of a set: the verdict of `status`, plus what only matters over time."""

import time
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from functools import partial

from redis_ha.backup import result
from redis_ha.backup.result import BackupResult
from redis_ha.cluster.judging.existing import by_hand
from redis_ha.cluster.judging.guards import utc
from redis_ha.errors import Diagnosis, RedisHaError, Unreachable
from redis_ha.inventory.model import Backup, Monitor
from redis_ha.kinds import Kind
from redis_ha.monitor.credentials import MonitorNode, WatchedSet, is_command_running
from redis_ha.monitor.proxies import Proxies
from redis_ha.nodes.environment import Environment
from redis_ha.places import CMD, WORKSPACE
from redis_ha.verdict.model import Verdict
from redis_ha.verdict.read import read_verdict

BACKUP_GRACE_S = 3600
"""A backup, or its copy, is late this long after it was due."""
NEW_LOGIN = (
    f"give the monitor the current password; `{CMD} monitor.services` writes it for services"
)


class AllSilent(Unreachable):
    """Neither a Redis nor a Sentinel answers."""


class PlannedOutage(Unreachable):
    """The set cannot be read, because a command has stopped all servers."""


@dataclass(frozen=True)
class Reading:
    """The state of a set at one moment.

    Args:
        has_command: an operator's command is changing the servers. Only a monitor's node knows.
        is_outage_planned: that command has stopped all servers.
    """

    verdict: Verdict
    settings: Monitor
    backup: BackupResult
    node: MonitorNode | None = None
    has_command: bool = False
    is_outage_planned: bool = False

    @property
    def free_percent(self) -> Mapping[str, int]:
        """Return the percentage of free disk space on each node whose guard reports it."""
        return {
            node: report.free for node, report in self.verdict.reports.items() if report.free >= 0
        }

    @property
    def warnings(self) -> list[Diagnosis]:
        """Return the warnings of `status`, then the warnings about backups."""
        found = backup_warnings(self.backup, self.settings.backup_hours)
        if self.node:
            found = (with_node_fix(one, self.node.name, self.node.backup_unit) for one in found)
        return [*self.verdict.warnings, *found]

    @property
    def findings(self) -> list[Diagnosis]:
        """Return everything that is wrong, which excludes deliberately renamed commands."""
        warnings = (warning for warning in self.warnings if warning.kind != Kind.RENAMED_COMMAND)
        return [*self.verdict.problems, *self.verdict.obstacles, *warnings]


def with_node_fix(warning: Diagnosis, node: str, unit: str) -> Diagnosis:
    """Advise the node's own unit: a backup on the operator's machine would not end the warning."""
    fix = f"on {node}, see `journalctl -u {unit}`; `sudo systemctl start {unit}` tries again"
    if warning.kind == Kind.BACKUP_NOT_LOADED:
        fix = f"`{CMD} provision.monitor` updates the server for that; {fix}"
    return replace(warning, fix=fix)


def backup_warnings(backup: BackupResult, hours: int | None) -> Iterator[Diagnosis]:
    """Yield what is wrong with backups that are due at this interval."""
    if backup.error:
        yield Diagnosis(f"the last backup failed: {backup.error}", kind=Kind.BACKUP_FAILED)
    if reason := backup.after_error or _unfinished_copy(backup):
        yield Diagnosis(f"the last backup was not copied: {reason}", kind=Kind.BACKUP_NOT_COPIED)
    if backup.file and backup.keys is None:
        yield Diagnosis(
            "the last backup was not verified by loading it, so it may be damaged",
            fix="the backup machine needs `redis-server`, and enough memory for the data",
            kind=Kind.BACKUP_NOT_LOADED,
        )
    if hours and time.time() - (backup.good_s or 0) > hours * 3600 + BACKUP_GRACE_S:
        since = f" since {utc(backup.good_s)}" if backup.good_s else ""
        fix = f"`{CMD} backup` takes one"
        yield Diagnosis(f"there has been no good backup{since}", fix=fix, kind=Kind.BACKUP_LATE)


def _unfinished_copy(backup: BackupResult) -> str:
    """A run that hangs or is killed records no error."""
    if backup.uncopied_s and time.time() - backup.uncopied_s > BACKUP_GRACE_S:
        return f"`backup.after` has not finished since {utc(backup.uncopied_s)}"
    return ""


def read(environment: Environment, proxies: Proxies | None = None) -> Reading:
    """Query all servers, each with a timeout.

    Raises:
        WrongPassword: no Redis or no Sentinel accepts the login.
        Unreachable: this machine cannot connect, or a certificate is refused.
    """
    try:
        verdict = read_verdict(environment)
    except RedisHaError as error:
        error.revise(partial(by_hand, fixes={"password": NEW_LOGIN}))
        raise
    snapshot = verdict.snapshot
    node = environment.credentials.node if isinstance(environment, WatchedSet) else None
    is_outage_planned = node is not None and node.expects_outage()
    if problem := verdict.connectivity_problem:
        if is_outage_planned:
            raise PlannedOutage(*verdict.findings)
        has_sentinel = any(
            sentinel.refusal or not sentinel.error for sentinel in snapshot.sentinels
        )
        if problem.kind == Kind.UNREACHABLE and not has_sentinel:
            raise AllSilent(*verdict.findings)
        raise Unreachable(*verdict.findings)
    if proxies and snapshot.master and isinstance(environment, WatchedSet):
        missing = proxies.diagnose(environment, snapshot.master)
        verdict = replace(verdict, findings=[*verdict.findings, *missing])
    topology = environment.topology
    backup = result.read(result.path(WORKSPACE / topology.table(Backup).folder, topology.name))
    has_command = node is not None and is_command_running()
    return Reading(verdict, topology.table(Monitor), backup, node, has_command, is_outage_planned)
