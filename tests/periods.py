"""The intervals at which Sentinels query servers: shorter for tests that measure no time."""

from collections.abc import Iterator
from contextlib import contextmanager, suppress
from threading import Event, Thread

from redis_ha.cluster.reading.client import connection, send
from redis_ha.errors import RedisHaError
from redis_ha.nodes.environment import Environment

DEFAULT = {"INFO-PERIOD": "2000", "PUBLISH-PERIOD": "2000", "TILT-PERIOD": "30000"}
QUICK = {"INFO-PERIOD": "1000", "PUBLISH-PERIOD": "500", "TILT-PERIOD": "4000"}
"""Intervals in ms.

INFO-PERIOD: a Sentinel learns about replicas and priorities. PUBLISH-PERIOD: after four of them it
turns an old master that returns into a replica. TILT-PERIOD: it does not act after it was paused.
"""
AGAIN_S = 0.5


def shipped(environment: Environment) -> dict[str, str]:
    """Return the intervals that `up` leaves."""
    return DEFAULT | {"INFO-PERIOD": str(environment.topology.sentinel.info_ms)}


def apply(environment: Environment, periods: dict[str, str]) -> None:
    """Set the intervals of every Sentinel that answers, until it restarts."""
    words = [word for pair in periods.items() for word in pair]
    for node in environment.sentinel_nodes:
        for port in node.spec.sentinels:
            with (
                suppress(RedisHaError),
                connection(
                    node.name, node.address, port, **environment.client_options("sentinel")
                ) as client,
            ):
                send(client, "SENTINEL", "DEBUG", *words)


def read(environment: Environment) -> list[dict[str, str]]:
    """Return the intervals of every Sentinel."""
    values = []
    for node in environment.sentinel_nodes:
        for port in node.spec.sentinels:
            with connection(
                node.name, node.address, port, **environment.client_options("sentinel")
            ) as client:
                flat = [str(word) for word in send(client, "SENTINEL", "DEBUG")]
                settings = dict(zip(flat[::2], flat[1::2], strict=True))
                values.append({name: settings[name] for name in DEFAULT})
    return values


@contextmanager
def quick(environment: Environment) -> Iterator[None]:
    """Shorten the intervals during the block, also for Sentinels that start in the meantime."""
    apply(environment, QUICK)
    ended = Event()
    thread = Thread(target=_apply_repeatedly, args=(environment, ended))
    thread.start()
    try:
        yield
    finally:
        ended.set()
        thread.join()
        apply(environment, shipped(environment))


def _apply_repeatedly(environment: Environment, ended: Event) -> None:
    while not ended.wait(AGAIN_S):
        apply(environment, QUICK)
