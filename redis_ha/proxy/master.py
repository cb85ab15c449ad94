"""One master's tenure: from its choice until it fails, restarts or steps down."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from typing import TYPE_CHECKING

from redis_ha.guard import drain

from .barrier import STALLED_S, Barrier, Statistics
from .checks import Position, Reading, RedisCheck
from .commands import LOCAL, NOTHING, RESET, RESET_REPLY, WRITE
from .config import Config
from .loop import Loop, ServerChannel, ignore
from .notices import Notices

if TYPE_CHECKING:
    from .client import Client

POOL_SIZE, POOL_S = 64, 2.0
"""So many idle connections wait so long for the next client."""
LINGER_S = 0.25
"""The time for the last replies of a former master, and for their confirmation."""


class Pool:
    """Connections that earlier clients have left. Each has been reset."""

    def __init__(self, loop: Loop) -> None:
        self._loop = loop
        self._idle: dict[ServerChannel, None] = {}
        self._returned_s: dict[ServerChannel, float] = {}

    def take(self) -> ServerChannel | None:
        """Return the connection that was used last."""
        if not self._idle:
            return None
        channel, _ = self._idle.popitem()
        del self._returned_s[channel]
        return channel

    def put(self, channel: ServerChannel) -> None:
        """Reset a connection and keep it, if there is room."""
        if len(self._returned_s) >= POOL_SIZE:
            channel.close()
            return
        self._returned_s[channel] = self._loop.now_s
        channel.on_data, channel.on_ready = partial(self._receive, channel), ignore
        channel.on_end = lambda _: self._drop(channel)
        channel.set_reading(True)
        channel.send(RESET)

    def trim(self, age_s: float = 0) -> None:
        """Close the connections that have waited so long."""
        for channel, returned_s in list(self._returned_s.items()):
            if self._loop.now_s - returned_s >= age_s:
                self._drop(channel)

    def _receive(self, channel: ServerChannel, data: bytes) -> None:
        if data == RESET_REPLY and channel not in self._idle:
            self._idle[channel] = None
        else:
            self._drop(channel)

    def _drop(self, channel: ServerChannel) -> None:
        channel.close()
        self._idle.pop(channel, None)
        del self._returned_s[channel]


class Master:
    """The server to which the proxy forwards, with the connections that it has there.

    Attributes:
        first: the reading with which it was chosen.
        checked_s: when it was last asked, and then still master.
        highest_effect: the requests that may be sent to it now.
        is_open: it takes new connections.
        connecting: the clients whose connections are being established.
        final: its position while it is paused for a planned change. No write follows.
    """

    highest_effect, is_open, is_late = NOTHING, False, False
    final: Position | None = None
    ended_s: float | None = None

    def __init__(
        self,
        loop: Loop,
        check: RedisCheck,
        first: Reading,
        notices: Notices,
        statistics: Statistics,
    ) -> None:
        self._loop, self.check, self.first = loop, check, first
        self.began_s, self.checked_s = loop.now_s, first.asked_s
        self.clients: set[Client] = set()
        self.connecting: set[Client] = set()
        self.pool, self.barrier = Pool(loop), Barrier(loop, check, first, statistics)
        self.notices = notices

    @property
    def is_gone(self) -> bool:
        """True if its tenure has ended, and no more replies are awaited."""
        return self.ended_s is not None and self._loop.now_s - self.ended_s > LINGER_S

    def configure(self, config: Config) -> None:
        """Take new settings, and log in again."""
        self.barrier.configure(config.min_replicas)
        if config.confirms:  # tests the rights, and makes the replicas report their offsets
            self.barrier.cover()
        self.pool.trim()

    def connect(self) -> ServerChannel:
        """Return a connection for a client. Raise `OSError` if that fails at once."""
        return self.pool.take() or ServerChannel(self._loop, self.check.server, self.check.ca)

    def update(self, reading: Reading, others: Sequence[Reading], *, is_late: bool) -> None:
        """Take the latest readings, in which it is still the master."""
        self.checked_s, self.is_late = reading.asked_s, is_late
        self.barrier.review(others)
        is_held = bool(self.notices.step)
        self.pool.trim(0 if is_held or reading.is_full else POOL_S)
        self._answer_notice(reading)
        is_stalled = is_late or self.barrier.age_s > STALLED_S
        self.highest_effect = NOTHING if is_held else LOCAL if is_stalled else WRITE
        # Our own connections come first, or clients could take all of `maxclients`.
        has_own = self.barrier.has_connected and self.notices.has_connected
        self.is_open = has_own and not (is_held or is_late)

    def end(self) -> None:
        """End its tenure. Replies that are under way may still arrive."""
        self.ended_s, self.highest_effect, self.is_open = self._loop.now_s, NOTHING, False
        self.pool.trim()
        self.barrier.end(keeps_located=True)

    def linger(self, others: Sequence[Reading]) -> None:
        """After its end, confirm what the other servers prove, and let its clients leave."""
        self.barrier.review(others)
        if self.is_gone:
            self.barrier.end(keeps_located=False)
        for client in list(self.clients):
            client.advance()

    def _answer_notice(self, reading: Reading) -> None:
        """Answer once all replies have arrived, and are confirmed."""
        notices = self.notices
        if notices.step != drain.CLOSE:
            self.final = None
        if not notices.step or notices.is_answered or self.barrier.batches:
            return
        # A blocked pop may have been served just before the pause. Its reply precedes this reading.
        if notices.step == drain.CLOSE and reading.asked_s <= notices.step_s:
            return
        if all(client.is_quiet for client in self.clients):
            self.final = reading.position if notices.step == drain.CLOSE else None
            notices.answer()
