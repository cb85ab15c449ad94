"""Redis crashes, restarts at once as under systemd, and loads its data slowly.

The hidden setting `key-load-delay`, which Redis has for its own tests, slows down a small data set.
Healing sets it to 0 during the load, which ends the load at once.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from functools import partial

import redis

from redis_ha.cluster.judging import health
from redis_ha.cluster.reading import query
from redis_ha.cluster.reading.client import redis_client, send
from redis_ha.concurrency import for_each
from redis_ha.errors import RedisHaError, TimedOut
from redis_ha.faults.target import REDIS, Target
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.wait import DAY_S, wait_until

KIND, DATA_KIND = "slow-load", "load-data"
KEYS = 100_000
PARTS = [range(start, start + 1_000) for start in range(0, KEYS, 1_000)]
"""The numbers of the keys that are written or deleted in one step."""
DELAY = "key-load-delay"
SLOW = {DELAY: "300", "loading-process-events-interval-bytes": "1024"}
"""Microseconds per key: all `KEYS` take 30 s and more. The byte interval makes Redis answer
its clients during the load, as it does with a large data set."""
DEFAULTS = {DELAY: "0", "loading-process-events-interval-bytes": f"{2 << 20}"}
RESTART_S = 15.0
"""Time limit for a reply of a restarted Redis."""
DATA_S = 60.0
"""Time limit for writing or deleting all of the data."""
Action = Callable[[redis.Redis, Sequence[str]], object]


@contextmanager
def with_slow_load(environment: Environment) -> Iterator[None]:
    """Write data that load slowly; delete them at the end.

    If no master accepts the deletion in time, the journal keeps its entry and the next `up` or
    `heal` deletes the data: the results of the drill are not lost.
    """
    master = health.require_master(query.read_snapshot(environment))
    undo = environment.journal.temporary(partial(remove_data, environment), DATA_KIND, (master, ""))
    try:
        _on_master(environment, _write, "written")
        yield
    finally:
        with suppress(TimedOut):
            undo()


def names(numbers: Iterable[int]) -> list[str]:
    """Return the names of keys."""
    return [f"redis-ha-load-{number}" for number in numbers]


def _write(client: redis.Redis, names: Sequence[str]) -> None:
    pipeline = client.pipeline(transaction=False)
    for name in names:
        pipeline.set(name, "", ex=DAY_S)
    pipeline.execute()


def has_data(environment: Environment) -> bool:
    """Return True if the master has data of this drill."""
    master = health.require_master(query.read_snapshot(environment))
    with redis_client(environment, environment.node(master)) as client:
        return bool(send(client, "EXISTS", *names((0, KEYS - 1))))


def remove_data(environment: Environment) -> None:
    """Delete the data of this drill.

    Raises:
        TimedOut: no master accepts writes.
    """
    _on_master(environment, lambda client, names: send(client, "UNLINK", *names), "deleted")


def _on_master(environment: Environment, action: Action, result: str) -> None:
    """Apply an action to all keys; retry if the master refuses, as replicas may lag."""
    parts = list(PARTS)

    def process() -> int:
        with suppress(RedisHaError):
            master = health.require_master(query.read_snapshot(environment))
            with redis_client(environment, environment.node(master)) as client:
                while parts:
                    action(client, names(parts[0]))
                    del parts[0]
        return len(parts)

    wait_until(
        process,
        accept=lambda remaining: not remaining,
        show=lambda remaining: f"{remaining} of {len(PARTS)} parts remain",
        what=f"the data of the drill `crash` are {result}",
        timeout_s=DATA_S,
    )


@contextmanager
def crash_with_data(target: Target) -> Iterator[float]:
    """Kill Redis on the target; it restarts at once and loads its data slowly."""
    environment = target.environment
    undo = partial(for_each, target.nodes, lambda item: heal(environment, item.node))
    places = ((name, DELAY) for name in target.names)
    with environment.journal.reverting(undo, KIND, *places):
        for_each(target.nodes, lambda item: _set(environment, item.node, SLOW))
        yield target.apply(lambda item: item.node.units.crash(REDIS))


def is_slow(environment: Environment, node: Node) -> bool:
    """Return True if a Redis has the setting for slow loading."""
    with redis_client(environment, node) as client:
        return str(send(client, "CONFIG", "GET", DELAY)[1]) != DEFAULTS[DELAY]


def heal(environment: Environment, node: Node) -> None:
    """Restore the normal speed of loading, also during a load; start a Redis that is down.

    Raises:
        RedisHaError: it does not start or does not reply.
    """
    if node.units.is_active(REDIS):
        with suppress(RedisHaError):  # before the start, which waits for the load
            _set(environment, node, DEFAULTS)
    node.units.start(REDIS)
    _set(environment, node, DEFAULTS)


def _set(environment: Environment, node: Node, settings: Mapping[str, str]) -> None:
    """Set and save settings of a Redis."""
    arguments = [word for pair in settings.items() for word in pair]

    def is_set() -> bool:
        with suppress(RedisHaError), redis_client(environment, node) as client:
            send(client, "CONFIG", "SET", *arguments)
            send(client, "CONFIG", "REWRITE")
            return True
        return False

    wait_until(is_set, what=f"{node.name} accepts {DELAY}", timeout_s=RESTART_S)
