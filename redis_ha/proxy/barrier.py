"""Confirm writes: find out when enough replicas have all that a master has answered so far.

`WAIT` covers only what its own connection has replicated. So a barrier first publishes an empty
message, which follows all earlier writes in the replication stream. A write pause stops it, and so
does a dead connection. An overdue barrier is therefore also decided by the servers' offsets.
"""

from __future__ import annotations

import logging
import time
from collections import deque
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial

from redis_ha.guard.stream import Refused, encode
from redis_ha.guard.survey import parse_info

from .checks import INFO, Position, Reading, RedisCheck
from .link import NAME, Link, Replies
from .loop import Loop

CHANNEL = "__sentinel__:barrier"
"""A shard channel, which no pattern subscription receives."""
OVERDUE_S = 0.02
STALLED_S = 0.2
"""Further writes wait in the proxy while a barrier is this old."""
RETRY_S = 0.05
DEAD_S = 1.0
"""A connection is replaced if it has been silent so long although the replicas have its barrier."""
TRUST_S = 0.1
"""After this time, a barrier checks again that its server has stayed master."""
SAMPLES = 1000


class Statistics:
    """The durations of the last barriers, their total number, and why they fail."""

    def __init__(self) -> None:
        self.durations_s: deque[float] = deque(maxlen=SAMPLES)
        self.count, self.error = 0, ""


class Batch:
    """Replies that are confirmed together.

    Attributes:
        waiters: are called when it is confirmed or lost.
        last_s: when its last reply was read.
        position: the master's position at some time after that.
    """

    is_confirmed = is_lost = False
    position: Position | None = None

    def __init__(self, now_s: float) -> None:
        self.first_s = self.last_s = now_s
        self.waiters: list[Callable[[], None]] = []


class Barrier:
    """The confirmations of one master, for as long as it has this identity.

    Attributes:
        batches: those that are not decided, the oldest first.
        is_due: `send` should be called at the end of this turn.
        has_connected: its first connection has logged in, or failed.
    """

    is_due = has_connected = _has_ended = False
    _link: Link | None = None
    _open: Batch | None = None
    _sent_s = _verified_s = _retry_s = float("-inf")

    def __init__(
        self, loop: Loop, check: RedisCheck, first: Reading, statistics: Statistics
    ) -> None:
        self._loop, self._check, self._statistics = loop, check, statistics
        self._identity = first.identity
        self.batches: deque[Batch] = deque()

    @property
    def age_s(self) -> float:
        """Return for how long the oldest reply has waited."""
        return self._loop.now_s - self.batches[0].first_s if self.batches else 0

    def configure(self, replicas: int) -> None:
        """Set the number of replicas that must have a write, and connect."""
        self._replicas = replicas
        self._packet = encode(("SPUBLISH", CHANNEL, "")) + encode(("WAIT", replicas, 0))
        self._connect()

    def cover(self) -> Batch:
        """Return the batch for a reply that has just been read."""
        batch = self._open
        if batch is None:
            batch = self._open = Batch(self._loop.now_s)
            if self._has_ended:
                batch.is_lost, self._open = True, None
                return batch
            self.batches.append(batch)
            self.is_due = True
        batch.last_s, batch.position = self._loop.now_s, None
        return batch

    def send(self) -> None:
        """Send a barrier for all batches, unless one is under way."""
        self.is_due, link = False, self._link
        if not (self.batches and link) or link.is_busy or self._loop.now_s < self._retry_s:
            return
        self._open, self._sent_s = None, self._loop.now_s
        if time.monotonic() - self._verified_s > TRUST_S:
            self._verify(link)
        link.request(self._packet, 2, partial(self._receive, self.batches[-1]))

    def review(self, others: Sequence[Reading]) -> None:
        """Decide overdue batches by the other servers' readings, and repair the connection."""
        own = self._check.reading
        if self.age_s > OVERDUE_S:
            self._open = None  # otherwise, new replies would keep it younger than each reading
        for batch in self.batches:
            if own and own.identity == self._identity and own.asked_s > batch.last_s:
                batch.position = batch.position or own.position
        while self.batches and (position := self.batches[0].position):
            if sum(other.has(position) for other in others) < self._replicas:
                break
            self._confirm(self.batches[0])
            if self._link and self._link.is_busy and self._loop.now_s - self._sent_s > DEAD_S:
                self._drop_link()
        if not (self._link or self._has_ended) and self._loop.now_s >= self._retry_s:
            self._connect()
        self.send()

    def end(self, *, keeps_located: bool) -> None:
        """Give up the batches, or only those that no replica's offset can prove any more."""
        self._has_ended, self._open = True, None
        self._drop_link()
        while self.batches and not (keeps_located and self.batches[-1].position):
            batch = self.batches.pop()
            batch.is_lost = True
            for waiter in batch.waiters:
                waiter()

    def _connect(self) -> None:
        self._drop_link()
        self._sent_s = self._loop.now_s
        with suppress(OSError):
            self._link = self._check.connect(NAME)
            self._link.on_close = self._lose
            self._verify(self._link)
            return
        self._lose(None)

    def _drop_link(self) -> None:
        if self._link:
            self._link.close()
        self._link = None

    def _lose(self, _: OSError | None) -> None:
        self._drop_link()
        self.has_connected, self._retry_s = True, self._loop.now_s + RETRY_S

    def _verify(self, link: Link) -> None:
        """Check the server's identity. Another one closes the link before the next reply counts."""

        def compare(replies: Replies) -> None:
            (info,) = replies
            if isinstance(info, Refused) or Reading(parse_info(info), 0).identity != self._identity:
                self._lose(None)
            self.has_connected = self.is_due = True

        self._verified_s = time.monotonic()
        link.request(INFO, 1, compare)

    def _receive(self, last: Batch, replies: Replies) -> None:
        published, count = replies
        # After a refused message, `WAIT` would report the success of the previous barrier.
        if isinstance(published, Refused) or isinstance(count, Refused):
            self._fail(str(published if isinstance(published, Refused) else count))
            return
        self._statistics.error = ""
        while int(count) >= self._replicas and not last.is_confirmed:
            self._confirm(self.batches[0])
        self.is_due = bool(self.batches)

    def _fail(self, error: str) -> None:
        self._retry_s = self._loop.now_s + RETRY_S
        is_lasting = error.startswith(("NOPERM", "ERR unknown command"))
        if is_lasting and error != self._statistics.error:
            logging.error("the master refuses the barrier: %s", error)
            self._statistics.error = error

    def _confirm(self, batch: Batch) -> None:
        self.batches.popleft()
        if batch is self._open:
            self._open = None
        batch.is_confirmed = True
        self._statistics.count += 1
        self._statistics.durations_s.append(self._loop.now_s - batch.first_s)
        for waiter in batch.waiters:
            waiter()
