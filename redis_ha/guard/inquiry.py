"""Notice that a connection has ended, although its socket is still open.

The child that Redis forks for a rewrite or a snapshot inherits all sockets. Until it exits, clients
do not see a crash of its parent. On Redis 7.0, they do not see `CLIENT KILL` either.
"""

from __future__ import annotations

import math
from collections.abc import Callable

from .stream import Stream
from .system import System

OVERDUE_S = 0.03
"""A reply is overdue after this time plus that of the slowest recent reply."""
DECAY = 0.8
"""Each reply reduces the weight of the earlier ones by this factor."""
REPEAT_S = 0.5
"""The pause between two inquiries. Each needs a new connection, and the server may just be busy."""
POLL_S = 0.01


class Abandoned(ConnectionError):
    """Redis no longer serves a connection that looks open."""


def hides_kills(version: str) -> bool:
    """Return True if this version's clients cannot see `CLIENT KILL` while it has a child."""
    return version.startswith("7.0.")


class Inquiry:
    """Asks whether a connection still exists when its reply is overdue.

    Args:
        is_gone: asks the server. It runs in a thread, so that it never delays a reply or a timeout.
    """

    def __init__(
        self, system: System, stream: Stream, is_gone: Callable[[], bool], round_trip_s: float
    ) -> None:
        self._system, self._stream, self._is_gone = system, stream, is_gone
        self._reply_s = round_trip_s
        self._sent_s = self._allowed_s = 0.0
        self._is_abandoned = False

    def expect_reply(self) -> None:
        """Record that a command has just been sent."""
        self._sent_s = self._system.monotonic()

    def wait_readable(self, timeout_s: float) -> bool:
        """Wait for a reply; return False on a timeout, or raise `Abandoned` if none can come."""
        now_s = self._system.monotonic()
        deadline_s = now_s + timeout_s
        while not self._stream.wait_readable(min(POLL_S, deadline_s - now_s)):
            if self._is_abandoned:
                raise Abandoned("the server has closed the connection")
            now_s = self._system.monotonic()
            if now_s >= deadline_s:
                return self._stream.wait_readable(0)  # the guard itself may have stalled
            if now_s >= max(self._sent_s + OVERDUE_S + self._reply_s, self._allowed_s):
                self._allowed_s = math.inf
                self._system.start_thread(self._ask)
        self._reply_s = max(DECAY * self._reply_s, self._system.monotonic() - self._sent_s)
        return True

    def _ask(self) -> None:
        self._is_abandoned = self._is_gone()
        self._allowed_s = self._system.monotonic() + REPEAT_S
