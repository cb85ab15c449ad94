"""The clients of the comparison. Each writes in a thread, and records its operations."""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from secrets import token_hex
from threading import Event, Thread
from typing import Protocol

import redis

from redis_ha.cluster.reading.client import server_reply
from redis_ha.drill.clients import (
    CONFIRM_MS,
    ClientSettings,
    NoMaster,
    SentinelAware,
    client_settings,
)
from redis_ha.drill.history import NO_MASTER, History, Operation, Outcome
from redis_ha.drill.worker import try_write
from redis_ha.nodes.environment import Environment
from redis_ha.wait import now_s, ticks

FOLLOWER, KEEPER = "follower", "keeper"
"""The kinds of clients: one asks the Sentinels after every error, one keeps its connection."""
ORDINARY = "ordinary"
"""The kind that `ordinary.py` adds."""
INTERVAL_S = {FOLLOWER: 0.025, ORDINARY: 0.025, KEEPER: 0.1}
PATIENCE_S = 5
PATIENT_CONFIRM_MS = 3000
"""On a slow master, a `WAIT` with the usual timeout succeeds only by luck."""
WITHOUT_REPLICAS = ("NOREPLICAS", "confirmed by")
"""How the errors of a master begin that lacks its replicas."""
ERROR_KINDS = {"ConnectionError": "closed", "TimeoutError": "timeout", NO_MASTER: NO_MASTER}
Attempt = tuple[Outcome, str | None]


class Client(Protocol):
    @property
    def node(self) -> str | None: ...

    def write(self, key: str) -> Attempt: ...

    def failed(self) -> None: ...


@dataclass(frozen=True)
class PatientSettings(ClientSettings):
    """The settings of an application whose servers are slow."""

    def connect(self, address: str, timeout_s: float = PATIENCE_S) -> redis.Redis:
        return super().connect(address, timeout_s)

    def connect_sentinel(self, address: str, port: int) -> redis.Redis:
        client = super().connect_sentinel(address, port)
        client.connection_pool.connection_kwargs["socket_timeout"] = PATIENCE_S
        return client


class Follower(SentinelAware):
    """The client that decides the verdict of a drill: a replica confirms each of its writes."""

    def __init__(self, settings: ClientSettings) -> None:
        super().__init__(settings)
        self._is_patient = isinstance(settings, PatientSettings)

    def write(self, key: str) -> Attempt:
        confirm_ms = PATIENT_CONFIRM_MS if self._is_patient else CONFIRM_MS
        outcome, error = try_write(self, key, 1, confirm_ms)
        # A new connection to a slow master takes seconds, which would count as a pause of the set.
        if error and not (self._is_patient and error.startswith(WITHOUT_REPLICAS)):
            self.failed()
        return outcome, error


class Keeper(SentinelAware):
    """Asks the Sentinels only when its connection is closed, as ioredis and Predis do.

    It has no timeout. It bypasses the pool of redis-py, which would connect again unnoticed.
    """

    def __init__(self, settings: ClientSettings, ended: Event) -> None:
        super().__init__(settings)
        self._ended = ended
        self._connection: redis.Connection | None = None

    def write(self, key: str) -> Attempt:
        try:
            self._connection = self._connection or self.get().connection_pool.get_connection()
            self._connection.send_command("SET", key, key)
            while not self._connection.can_read(INTERVAL_S[KEEPER]):
                if self._ended.is_set():
                    return Outcome.INDETERMINATE, None
            self._connection.read_response()
        except NoMaster as error:
            return Outcome.FAILED, str(error)
        except redis.RedisError as error:
            if not isinstance(error, redis.ResponseError):
                self.failed()
            return Outcome.FAILED, server_reply(error) or type(error).__name__
        return Outcome.ACKNOWLEDGED, None

    def failed(self) -> None:
        self._connection = None
        super().failed()


class Clients:
    """The clients of one round."""

    def __init__(self, environment: Environment, *, is_patient: bool) -> None:
        self._environment = environment
        self._settings_class = PatientSettings if is_patient else ClientSettings
        self._operations: list[Operation] = []
        self._threads: list[Thread] = []
        self._ended = Event()

    @property
    def history(self) -> History:
        return History(self._operations.copy())

    @contextmanager
    def running(self) -> Iterator[None]:
        """Run a client of each kind during the block."""
        self.add_follower()
        self._start(KEEPER, Keeper(self._settings(), self._ended))
        try:
            yield
        finally:
            self.stop()

    def stop(self) -> None:
        self._ended.set()
        for thread in self._threads:
            thread.join()

    def add_follower(self, only: Sequence[str] = ()) -> None:
        """Start a follower that reaches only these nodes, or all."""
        self._start(FOLLOWER, Follower(self._settings(only)))

    def error_kinds(self) -> frozenset[str]:
        """Return the first words of the servers' error replies, and names for other failures."""
        return frozenset(_kind(op.error) for op in self.history if op.error)

    def _settings(self, only: Sequence[str] = ()) -> ClientSettings:
        return self._settings_class(**vars(client_settings(self._environment, only)))

    def _start(self, kind: str, client: Client) -> None:
        self._threads.append(Thread(target=self._write, args=(kind, client)))
        self._threads[-1].start()

    def _write(self, kind: str, client: Client) -> None:
        name = f"{kind}-{token_hex(4)}"
        for number, start_s in enumerate(ticks(INTERVAL_S[kind])):
            if self._ended.is_set():
                break
            key = f"{name}:{number}"
            outcome, error = client.write(key)
            operation = Operation(name, key, start_s, now_s(), outcome, client.node, error)
            self._operations.append(operation)
        client.failed()  # closes the connection


def _kind(error: str) -> str:
    code = error.partition(" ")[0]
    return code if code.isupper() else ERROR_KINDS.get(error, "unconfirmed")
