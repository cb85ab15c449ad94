"""Non-blocking queries from the fence to the Sentinels and the replicas.

After an outage, an open connection may wait for TCP's next retransmission for as long as the outage
lasted. A probe therefore also tries a new connection, and uses whichever reply comes first. It
opens few of them, because TLS handshakes would slow down a peer that is merely busy.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from threading import Thread
from typing import Generic, NamedTuple, TypeVar

from .connection import LONGEST_TIMEOUT_S, Connection
from .system import System

RETRY_S, HURRIED_RETRY_S = 1.0, 0.25
"""How long a query may stay unanswered before the probe opens another connection."""
MAX_ATTEMPTS = 3
"""The limit on a probe's threads, and on its connections."""
Answer = TypeVar("Answer")


class Attempt(NamedTuple):
    """A connection, and the thread that runs its latest query. A new one must connect first."""

    connection: Connection
    thread: Thread
    started_s: float
    is_new: bool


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
        self._is_hurried = False

    def poll(self, *, is_hurried: bool) -> None:
        """Start a query, unless it needs a new connection and pending ones still have time."""
        now_s, self._is_hurried = self._system.monotonic(), is_hurried
        pending = [attempt for attempt in self._attempts if attempt.thread.is_alive()]
        idle = [attempt.connection for attempt in self._attempts if attempt not in pending]
        connection, *spare = sorted(idle, key=lambda one: not one.is_open) or [self._connect()]
        is_new = not connection.is_open
        if is_new and not self._may_connect(pending, now_s):
            return
        for one in spare:
            one.close()
        thread = self._system.start_thread(partial(self._run, connection))
        self._attempts = [*pending, Attempt(connection, thread, now_s, is_new)]

    def _may_connect(self, pending: list[Attempt], now_s: float) -> bool:
        """Return True if all pending queries are overdue. A new connection gets its full time."""
        retry_s = HURRIED_RETRY_S if self._is_hurried else RETRY_S
        return len(pending) < MAX_ATTEMPTS and all(
            now_s - attempt.started_s >= (RETRY_S if attempt.is_new else retry_s)
            for attempt in pending
        )

    def _run(self, connection: Connection) -> None:
        """Run one query, and store its answer unless a later query has already returned."""
        try:
            connection.open(lambda: self._is_hurried)
            connection.timeout_s, asked_s = LONGEST_TIMEOUT_S, self._system.monotonic()
            answer = self._ask(connection, self.answer)
        except OSError as error:
            self.is_refused = isinstance(error, ConnectionRefusedError)
            return
        if asked_s > self.asked_s:
            self.answer, self.asked_s, self.is_refused = answer, asked_s, False
            self.round_trip_s = self._system.monotonic() - asked_s
