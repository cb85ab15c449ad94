"""The commands that have blocked a Redis, as events. Sentinels replace a master that is blocked."""

from datetime import datetime, tzinfo

from redis_ha.cluster.reading.client import TWO_WORDS, redis_client, send
from redis_ha.cluster.reading.logs import SentinelEvent
from redis_ha.concurrency import run_each
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment

SLOW_S = 0.5
"""A few such commands in a row outlast `down-after-milliseconds`."""


def read_events(environment: Environment) -> list[SentinelEvent]:
    """Return the slow commands in each readable SLOWLOG, dated by when they finished."""
    results = run_each(environment.redis_nodes, lambda node: _read(environment, node))
    return [event for events in results.values() if isinstance(events, list) for event in events]


def _read(environment: Environment, node: Node) -> list[SentinelEvent]:
    with redis_client(environment, node) as client:
        entries = send(client, "SLOWLOG", "GET", "-1")
    slow = [entry for entry in entries if entry[2] >= SLOW_S * 1e6]
    zone, events = _time_zone(node) if slow else None, []
    for _, end_s, duration_us, args, address, *_ in reversed(slow):
        # All other arguments may be secrets. Even the name of a key may be the ID of a session.
        command = " ".join(args[: 2 if args[0].upper() in TWO_WORDS else 1]).upper()
        detail = f"{command} from {address} took {duration_us / 1e6:.1f} s"
        at = (
            datetime.fromtimestamp(end_s, zone)
            .replace(tzinfo=None)
            .isoformat(timespec="milliseconds")
        )
        says = f"its Redis was blocked: {detail}"
        events.append(SentinelEvent(at, node.name, "slow-command", detail, says))
    return events


def _time_zone(node: Node) -> tzinfo | None:
    """Return the time zone of a node's logs, None if it is this machine's."""
    if not node.is_machine:
        return None
    return datetime.strptime(node.run("date", "+%z").stdout.strip(), "%z").tzinfo
