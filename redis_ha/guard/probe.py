"""Non-blocking queries from the fence to the Sentinels and the replicas.

After an outage, an open connection may wait for TCP's next retransmission for as long as the outage
lasted. A probe therefore also tries new connections, and uses whichever reply comes first.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from threading import Thread
from typing import Generic, NamedTuple, TypeVar

from .connection import LONGEST_TIMEOUT_S, Connection
from .system import System

RETRY_S = 1.0
"""How long a probe waits before it repeats an unanswered query, unless it is in a hurry."""
Answer = TypeVar("Answer")


class Attempt(NamedTuple):
    """A connection, and the thread that runs its latest query."""

    connection: Connection
    thread: Thread


class Probe(Generic[Answer]):
    """Queries one peer without ever blocking the caller.

    Args:
        connect: returns a new connection to the peer.
        ask: runs the query. It receives the previous answer, and returns the new one.

    Attributes:
        answer: the answer to the most recent query that succeeded.
        asked_s: when that query was sent.
        round_trip_s: how long its reply took.
        is_refused: nothing listens on the peer's port.
    """

    def __init__(
        self,
        system: System,
        connect: Callable[[], Connection],
        ask: Callable[[Connection, Answer | None], Answer],
    ) -> None:
        self.answer: Answer | None = None
        self.asked_s, self.round_trip_s, self.is_refused = float("-inf"), 0.0, False
        self._system, self._connect, self._ask = system, connect, ask
        self._attempts: list[Attempt] = []
        self._started_s = 0.0

    def poll(self, *, is_hurried: bool) -> None:
        """Start a query, unless the previous one is pending and can be given more time."""
        now_s = self._system.monotonic()
        pending = [attempt for attempt in self._attempts if attempt.thread.is_alive()]
        is_waiting = pending and pending[-1] is self._attempts[-1]
        if is_waiting and not is_hurried and now_s - self._started_s < RETRY_S:
            return
        idle = [attempt.connection for attempt in self._attempts if attempt not in pending]
        connection, *spare = sorted(idle, key=lambda one: not one.is_open) or [self._connect()]
        for one in spare:
            one.close()
        thread = self._system.start_thread(partial(self._run, connection))
        self._attempts, self._started_s = [*pending, Attempt(connection, thread)], now_s

    def _run(self, connection: Connection) -> None:
        """Run one query, and store its answer unless a later query has already returned."""
        try:
            connection.open()
            connection.timeout_s, asked_s = LONGEST_TIMEOUT_S, self._system.monotonic()
            answer = self._ask(connection, self.answer)
        except OSError as error:
            self.is_refused = isinstance(error, ConnectionRefusedError)
            return
        if asked_s > self.asked_s:
            self.answer, self.asked_s, self.is_refused = answer, asked_s, False
            self.round_trip_s = self._system.monotonic() - asked_s
