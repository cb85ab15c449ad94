"""What the guards report about maintenance. Each one reports it for the whole set."""

from collections.abc import Iterator, Mapping
from dataclasses import replace

import redis

from redis_ha.cluster.reading.client import send
from redis_ha.cluster.state import RedisState, Snapshot
from redis_ha.errors import Diagnosis
from redis_ha.guard.survey import REPORTS
from redis_ha.guard.view import ALL, MAINTENANCE_HOURS, Report
from redis_ha.kinds import Kind
from redis_ha.places import CMD

PAUSED = "automatic failover is paused"


def explain_priority(client: redis.Redis, state: RedisState) -> RedisState:
    """Add the guard's reason for a `replica-priority` of 0 to the state of a Redis."""
    pipeline = client.pipeline(transaction=False)
    send(pipeline, "CLIENT", "LIST")
    (clients,) = pipeline.execute(raise_on_error=False)  # the user may not be allowed to
    reports = list(filter(None, map(Report.parse, REPORTS.findall(str(clients)))))
    return replace(
        state,
        is_in_maintenance=any({ALL, state.address} & report.in_maintenance for report in reports),
        is_priority_pending=bool(reports) and all(report.is_eligible for report in reports),
    )


def is_paused(snapshot: Snapshot) -> bool:
    """Return True if maintenance leaves no replica that may become master."""
    candidates = [replica for replica in snapshot.replicas if replica.priority]
    return bool(candidates) and all(replica.is_in_maintenance for replica in candidates)


def summary(snapshot: Snapshot) -> str:
    """Return the suffix for the verdict's summary; empty without maintenance."""
    if is_paused(snapshot):
        return f"; {PAUSED} for maintenance"
    names = ", ".join(node.name for node in snapshot.nodes if node.is_in_maintenance)
    return f"; in maintenance: {names}" if names else ""


def warnings(snapshot: Snapshot, reports: Mapping[str, Report]) -> Iterator[Diagnosis]:
    """Yield the pause and the nodes in maintenance.

    A guard decides for its own node. For a node without a report all other guards have to agree:
    one of them may have been down when the maintenance ended.
    """
    entries = [report.in_maintenance for report in reports.values()]
    agreed = set.intersection(*entries) if entries else set()
    if ALL in agreed:
        yield _with_kind(Diagnosis(PAUSED, fix=_end(ALL)), ALL, reports)
    for node in snapshot.nodes:
        own = reports[node.name].in_maintenance if node.name in reports else agreed
        if node.address in own or ALL in own - agreed:
            entry, target = (node.address, node.name) if node.address in own else (ALL, ALL)
            problem = "is in maintenance, and will not be promoted"
            yield _with_kind(Diagnosis(problem, node.name, node.name, _end(target)), entry, reports)


def _with_kind(warning: Diagnosis, entry: str, reports: Mapping[str, Report]) -> Diagnosis:
    """Mark a maintenance as overdue if all guards that know of it say so."""
    knowing = (report for report in reports.values() if entry in report.in_maintenance)
    if not all(entry in report.overdue.split("+") for report in knowing):
        return replace(warning, kind=Kind.MAINTENANCE)
    problem = f"{warning.problem} (for over {MAINTENANCE_HOURS} hours now)"
    return replace(warning, problem=problem, kind=Kind.MAINTENANCE_OVERDUE)


def _end(target: str) -> str:
    return f"run `{CMD} maintenance {target} off` when you are done"
