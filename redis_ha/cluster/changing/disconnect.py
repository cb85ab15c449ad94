"""Close connections to a server so that the applications behind a proxy do not notice it."""

from collections.abc import Mapping, Sequence
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass
from typing import Any

import redis

from redis_ha.cluster.reading.client import Server, send
from redis_ha.guard import drain
from redis_ha.roles.redis import NAME as REDIS
from redis_ha.wait import now_s, pause_until


def drained(server: Server, client: redis.Redis) -> AbstractContextManager[object]:
    """Return a short block in which connections may be closed: each write has its reply by then.

    Afterwards the proxies log their clients in again, and close those that the server refuses.
    """
    if server.role != REDIS:
        return nullcontext()
    return drain.drained(_Connection(client), server.node.address, _Clock())


def close_connections(
    server: Server, client: redis.Redis, entries: Sequence[Mapping[str, str]]
) -> None:
    """Close these entries of CLIENT LIST. A proxy's subscription is last: the drain needs it."""
    listeners = [entry for entry in entries if entry["name"] == drain.LISTENER]
    if others := [entry for entry in entries if entry not in listeners]:
        with drained(server, client):
            _kill(client, others)
    _kill(client, listeners)


def _kill(client: redis.Redis, entries: Sequence[Mapping[str, str]]) -> None:
    _Connection(client).batch(*(("CLIENT", "KILL", "ID", entry["id"]) for entry in entries))


@dataclass(frozen=True)
class _Connection:
    """A client with the methods of the guard's connection."""

    client: redis.Redis

    def call(self, *command: object) -> Any:
        return send(self.client, *map(str, command))

    def batch(self, *commands: Sequence[object]) -> list[Any]:
        pipeline = self.client.pipeline(transaction=False)
        for command in commands:
            send(pipeline, *map(str, command))
        return pipeline.execute()


class _Clock:
    def monotonic(self) -> float:
        return now_s()

    def sleep(self, seconds: float) -> None:
        pause_until(now_s() + seconds)
