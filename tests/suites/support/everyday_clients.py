"""The clients of an ordinary application, and what they notice. No library hides anything."""

from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from itertools import count
from secrets import token_hex
from threading import Event
from typing import Any

import redis

from redis_ha.cluster.reading.client import connect
from redis_ha.nodes.environment import Environment
from redis_ha.optional.proxy import service as proxy_service
from redis_ha.optional.proxy.role import Proxy
from redis_ha.wait import now_s, wait_until

Address = tuple[str, int]
TIMEOUT_S = 30.0
"""Longer than any disturbance: a timeout of the client is no fault of the servers."""
INTERVAL_S = 0.02


@dataclass
class Harm:
    """What the clients of one route have noticed.

    Args:
        errors: the error replies, by their text.
        closed: connections that were closed or refused.
        doubled: writes that ran twice, because the client repeated them.
        writes: all acknowledged writes.
    """

    errors: Counter[str] = field(default_factory=Counter)
    closed: int = 0
    doubled: int = 0
    writes: int = 0

    @property
    def counts(self) -> tuple[int, int, int]:
        return self.errors.total(), self.closed, self.doubled

    @contextmanager
    def counting(self) -> Iterator[None]:
        """Count the failure that ends the block."""
        try:
            yield
        except (redis.ConnectionError, redis.TimeoutError):
            self.closed += 1
        except redis.ResponseError as error:
            self.errors[str(error).partition(".")[0]] += 1


@dataclass(frozen=True)
class Route:
    """A way to Redis.

    Args:
        locate: returns the address for a new connection.
        options: the login and TLS, as options of `connect`.
    """

    name: str
    locate: Callable[[], Address]
    options: Mapping[str, Any]

    def client(self) -> redis.Redis:
        return connect(*self.locate(), timeout_s=TIMEOUT_S, name=None, **self.options)

    @contextmanager
    def connection(self) -> Iterator[redis.Connection]:
        """Yield one connection. Unlike the pool of a client, it notices when it was closed."""
        with self.client() as client:
            yield client.connection_pool.get_connection()


def app_login(environment: Environment) -> dict[str, Any]:
    app = environment.accounts.of("redis", "app")
    return {"user": app.user or None, "password": app.password}


def server_route(environment: Environment, name: str, role: str, user: str = "operator") -> Route:
    """Return the route to the Redis or the first Sentinel of a node."""
    node = environment.node(name)
    port = environment.topology.redis.port if role == "redis" else node.spec.sentinels[0]
    options = {
        **environment.client_options(role),
        **(app_login(environment) if user == "app" else {}),
    }
    return Route(f"{role} of {name}", lambda: (node.address, port), options)


def proxy_route(environment: Environment) -> Route:
    (node,) = environment.nodes_with("proxy")
    address = (proxy_service.address(node), environment.topology.table(Proxy).port)
    return Route("proxy", lambda: address, app_login(environment))


def call(connection: redis.Connection, *words: object) -> Any:
    connection.send_command(*words)
    return connection.read_response()


class Application:
    """Four kinds of client on one route.

    Args:
        is_idle: the writes change nothing, so nothing is replicated. Redis can still refuse them.
    """

    def __init__(self, route: Route, *, is_idle: bool = False) -> None:
        self.harm, self._is_idle = Harm(), is_idle
        self._route, self._ended = route, Event()
        self._key = f"day:{token_hex(4)}"
        """The name of a channel, and the prefix of all keys."""
        self.runs = f"{self._key}:runs"
        """A hash that counts how often each write has run."""
        self._numbers = count()
        self._waiting: set[str] = set()

    @contextmanager
    def running(self) -> Iterator[Harm]:
        """Run all clients during the block. The result is complete after it."""
        clients = (self._keep_connection, self._connect_each_time, self._subscribe, self._block)
        with ThreadPoolExecutor(len(clients)) as pool:
            futures = [pool.submit(client) for client in clients]
            try:
                wait_until(self._has_begun, what=f"{self._route.name} runs", timeout_s=TIMEOUT_S)
                yield self.harm
            finally:
                self._ended.set()
                self._wake_idle_clients()
        for future in futures:
            future.result()
        # After a stall that was too long, a failover may still be under way.
        runs = wait_until(
            self._read_runs,
            accept=lambda runs: runs is not None,
            what=f"{self._route.name} answers",
            timeout_s=TIMEOUT_S,
        )
        self.harm.doubled = sum(number != "1" for number in runs)

    def _read_runs(self) -> list[str] | None:
        with suppress(redis.ConnectionError), self._route.client() as client:
            return client.hvals(self.runs)
        return None

    def _has_begun(self) -> bool:
        return self.harm.writes > 0 and self._waiting == {"subscriber", "worker"}

    def _keep_connection(self) -> None:
        """Write over one connection. If it is closed, repeat the write as redis-rb does."""
        number = next(self._numbers)
        while not self._ended.wait(INTERVAL_S):
            with self.harm.counting(), self._route.connection() as connection:
                while not self._ended.wait(INTERVAL_S):
                    self._write(connection, number)
                    number = next(self._numbers)

    def _connect_each_time(self) -> None:
        while not self._ended.wait(5 * INTERVAL_S):
            with self.harm.counting(), self._route.connection() as connection:
                self._write(connection, next(self._numbers))

    def _write(self, connection: redis.Connection, number: int) -> None:
        if self._is_idle:
            call(connection, "HDEL", self.runs, number)
        else:
            call(connection, "HINCRBY", self.runs, number, 1)
        self.harm.writes += 1

    def _subscribe(self) -> None:
        with self.harm.counting(), self._route.connection() as connection:
            call(connection, "SUBSCRIBE", self._key)
            self._wait_for_reply("subscriber", connection)

    def _block(self) -> None:
        with self.harm.counting(), self._route.connection() as connection:
            connection.send_command("BLPOP", f"{self._key}:jobs", 0)
            self._wait_for_reply("worker", connection)

    def _wait_for_reply(self, name: str, connection: redis.Connection) -> None:
        self._waiting.add(name)
        while not self._ended.is_set() and not connection.can_read(timeout=0.5):
            pass
        connection.read_response()

    def _wake_idle_clients(self) -> None:
        with self.harm.counting(), self._route.client() as client:
            client.publish(self._key, "end")
            client.rpush(f"{self._key}:jobs", "end")


@contextmanager
def timing_stalls(servers: Sequence[Route]) -> Iterator[dict[str, float]]:
    """Ping servers during the block; yield the longest time between two replies of each."""
    stalls, ended = {server.name: 0.0 for server in servers}, Event()

    def ping(server: Route) -> None:
        last_s = now_s()
        with server.client() as client:
            while not ended.wait(2 * INTERVAL_S):
                # A replica that loads a full copy replies with an error, but it does not stall.
                with suppress(redis.RedisError):
                    client.ping()
                stalls[server.name] = max(stalls[server.name], now_s() - last_s)
                last_s = now_s()

    with ThreadPoolExecutor(len(servers)) as pool:
        futures = [pool.submit(ping, server) for server in servers]
        try:
            yield stalls
        finally:
            ended.set()
    for future in futures:
        future.result()
