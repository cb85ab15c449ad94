"""The metrics for Prometheus. A value that is unknown has no sample."""

import time
from collections.abc import Iterable, Iterator, Mapping

from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, Metric

from redis_ha.cluster.state import RedisState, SentinelState, Snapshot
from redis_ha.errors import Diagnosis, RedisHaError
from redis_ha.kinds import Kind
from redis_ha.monitor.changes import calls
from redis_ha.monitor.reading import PlannedOutage, Reading

PREFIX = "redis_ha_"
METRICS: Mapping[str, tuple[str, ...]] = {
    "up": ("1 if the monitor could query the set",),
    "read_timestamp_seconds": ("The time of the last query",),
    "blind": ("1 for the reason why the monitor could not query the set", "kind"),
    "healthy": ("1 if the servers have no problem",),
    "failover_ready": ("1 if a replica would replace the master and accept writes",),
    "failover_obstacle": ("1 for each reason why a failover would not work", "kind"),
    "accepts_writes": ("1 if there is one master, and it accepts writes",),
    "problem": ("1 for each problem", "kind", "node"),
    "warning": ("1 for each warning, also about disks, certificates and backups", "kind", "node"),
    "command_running": ("1 while a command changes the servers; only a monitor node knows",),
    "planned_outage": ("1 while a command runs that has stopped all servers",),
    "master": ("1 for the master, 0 for each other Redis", "node"),
    "master_changes_total": ("The failovers and switchovers that the monitor has seen", "kind"),
    "config_epoch": ("Sentinel's configuration epoch, which grows with each change of master",),
    "uptime_seconds": ("The time since the start of a Redis or Sentinel", "server"),
    "guard_up": ("1 if a responding Redis has its guard connected", "node"),
    "disk_free_ratio": ("The fraction of the data disk that is free", "node"),
    "certificate_end_timestamp_seconds": ("When a server's certificate expires", "server"),
    "backup_success_timestamp_seconds": ("When the last good backup was taken",),
    "backup_keys": ("The number of keys in the last good backup",),
    "precious_keys": ("The master's keys in a precious database", "db"),
    "flushes_total": ("The FLUSHDB and FLUSHALL calls on a Redis, in any database", "node"),
}
"""The help text and the labels of each metric. All have the label `set` too."""

Sample = tuple[str, tuple[str, ...], float | None]
"""The name of a metric, the values of its labels, and its value."""


def families(name: str, samples: Iterable[Sample]) -> list[Metric]:
    """Return the samples of a set by metric."""
    found: dict[str, CounterMetricFamily | GaugeMetricFamily] = {}
    for metric, labels, value in dict.fromkeys(samples):
        if value is not None:
            text, *names = METRICS[metric]
            kind = CounterMetricFamily if metric.endswith("_total") else GaugeMetricFamily
            family = found.setdefault(metric, kind(PREFIX + metric, text, labels=["set", *names]))
            family.add_metric([name, *labels], float(value))
    return list(found.values())


def samples(reading: Reading | RedisHaError, changes: Mapping[str, int]) -> Iterator[Sample]:
    """Yield all samples.

    Args:
        reading: or the reason why the set could not be queried.
        changes: the changes of master by kind.
    """
    yield "up", (), isinstance(reading, Reading)
    yield "read_timestamp_seconds", (), round(time.time())
    yield from (("master_changes_total", (kind,), count) for kind, count in changes.items())
    if isinstance(reading, RedisHaError):
        # Existing sets are discovered through their Sentinels, so this means that none answered.
        kind = reading.diagnosis.kind or "other"
        yield "blind", ("unreachable" if kind == Kind.DOWN else kind,), 1
        yield "planned_outage", (), isinstance(reading, PlannedOutage)
    else:
        yield from _verdict(reading)
        yield from _servers(reading.verdict.snapshot, reading.settings.precious)
        yield from _supplies(reading)


def place(problem: Diagnosis) -> tuple[str, str]:
    """Return the kind of a problem and its node, which is empty for a problem of the whole set."""
    return problem.kind, problem.node or problem.server


def _verdict(reading: Reading) -> Iterator[Sample]:
    verdict = reading.verdict
    yield "healthy", (), not verdict.problems
    yield "failover_ready", (), verdict.is_ready
    yield "accepts_writes", (), verdict.takes_writes
    yield "command_running", (), reading.has_command
    yield "planned_outage", (), reading.is_outage_planned
    yield from (("failover_obstacle", (obstacle.kind,), 1) for obstacle in verdict.obstacles)
    yield from (("problem", place(problem), 1) for problem in verdict.problems)
    yield from (("warning", place(warning), 1) for warning in reading.warnings)
    yield from (("guard_up", (node,), 1) for node in verdict.reports)
    yield from (
        ("guard_up", (problem.node,), 0)
        for problem in verdict.problems
        if problem.kind == Kind.UNGUARDED
    )


def _servers(snapshot: Snapshot, precious: Iterable[int]) -> Iterator[Sample]:
    epochs = [sentinel.epoch for sentinel in snapshot.sentinels if not sentinel.error]
    yield "config_epoch", (), max(epochs, default=None)
    servers: list[RedisState | SentinelState] = [*snapshot.sentinels, *snapshot.nodes]
    for server in servers:
        if (server.uptime_s or 0) >= 0:  # it is negative if the clock was set back
            yield "uptime_seconds", (server.name,), server.uptime_s
    for node in snapshot.nodes:
        yield "master", (node.name,), node.role == "master"
        if node.info:
            yield "flushes_total", (node.name,), calls(node, "flushdb") + calls(node, "flushall")
        if node.name == snapshot.master and not node.info.get("loading"):
            for number in precious:
                keys = node.info.get(f"db{number}", {}).get("keys", 0)
                yield "precious_keys", (str(number),), keys


def _supplies(reading: Reading) -> Iterator[Sample]:
    for node, percent in reading.free_percent.items():
        yield "disk_free_ratio", (node,), percent / 100
    for certificate in reading.verdict.served:
        end_s = certificate.until.timestamp() if certificate.until else None
        yield "certificate_end_timestamp_seconds", (certificate.server,), end_s
    yield "backup_success_timestamp_seconds", (), reading.backup.good_s
    yield "backup_keys", (), reading.backup.keys
