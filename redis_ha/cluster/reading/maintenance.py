"""What the guards report about maintenance. Each one reports it for the whole set."""

from collections.abc import Iterator, Mapping

import redis

from redis_ha.cluster.reading.client import send
from redis_ha.cluster.state import Snapshot
from redis_ha.errors import Diagnosis
from redis_ha.guard.survey import REPORTS
from redis_ha.guard.view import ALL, Report
from redis_ha.kinds import Kind
from redis_ha.places import CMD

PAUSED = "automatic failover is paused"


def is_reported(client: redis.Redis, address: str) -> bool:
    """Say whether the guard of a Redis reports that it is in maintenance."""
    pipeline = client.pipeline(transaction=False)
    send(pipeline, "CLIENT", "LIST")
    (clients,) = pipeline.execute(raise_on_error=False)  # a user may lack the right
    reports = filter(None, map(Report.parse, REPORTS.findall(str(clients))))
    return any({ALL, address} & report.in_maintenance for report in reports)


def is_paused(snapshot: Snapshot) -> bool:
    """Say whether maintenance leaves no replica that may become master."""
    candidates = [replica for replica in snapshot.replicas if replica.priority]
    return bool(candidates) and all(replica.is_in_maintenance for replica in candidates)


def summary(snapshot: Snapshot) -> str:
    """Return what a verdict has to add; nothing without maintenance."""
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
        yield Diagnosis(PAUSED, fix=_end(ALL), kind=Kind.MAINTENANCE)
    for node in snapshot.nodes:
        own = reports[node.name].in_maintenance if node.name in reports else agreed
        if node.address in own or ALL in own - agreed:
            fix = _end(node.name if node.address in own else ALL)
            problem = "is in maintenance, and is never promoted"
            yield Diagnosis(problem, node.name, node.name, fix, Kind.MAINTENANCE)


def _end(target: str) -> str:
    return f"`{CMD} maintenance {target} off` ends that"
