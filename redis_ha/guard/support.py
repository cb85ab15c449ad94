"""The fence's pure functions: how long Sentinels support a master, and when a replica is late.

The results are times on the guard's clock, so the fence can schedule its next step in advance.
"""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from typing import NamedTuple

GRACE_S = 0.45
"""After the guard itself has stalled, its peers get this long to respond again."""


class Opinion(NamedTuple):
    """A Sentinel's last reply.

    Args:
        asked_s: when the guard asked for it.
        reached_s: the latest time at which the Sentinel had no unanswered ping to this master.
        names_it: it names this master, and is not running a failover.
        is_down: it considers this master down.
        returned_s: when it last answered the guard again after an outage.
    """

    asked_s: float
    reached_s: float
    names_it: bool
    is_down: bool
    quorum: int
    down_after_s: float
    returned_s: float = -math.inf


class Stall(NamedTuple):
    """A period in which the fence did not run."""

    start_s: float
    end_s: float


class Patience(NamedTuple):
    """How long the fence waits for its peers.

    Args:
        silent_s: a peer counts as silent this long after the last query that it answered.
        lead_s: how long the master currently takes to run the fence's commands.
        stalls: the guard's recent stalls.
    """

    silent_s: float
    lead_s: float = 0
    stalls: Sequence[Stall] = ()

    def grace_until(self, heard_s: float) -> float:
        """Return the end of a peer's grace period after a stall of the guard.

        A peer that was already overdue before the stall gets none.
        """
        stalls = (stall for stall in self.stalls if stall.start_s - heard_s < self.silent_s / 2)
        return max((stall.end_s + GRACE_S for stall in stalls), default=-math.inf)


def last_return(before: Opinion | None, asked_s: float) -> float:
    """Return `returned_s` for a Sentinel that has just answered the query sent at `asked_s`."""
    if before is None:
        return -math.inf
    was_silent = asked_s - before.asked_s > before.down_after_s / 2
    return asked_s if was_silent else before.returned_s


def names_until(opinion: Opinion, patience: Patience) -> float:
    """Return the time until which a Sentinel counts as naming the master."""
    if not opinion.names_it:
        return -math.inf
    return max(opinion.asked_s + patience.silent_s, patience.grace_until(opinion.asked_s))


def reaches_until(opinion: Opinion, patience: Patience) -> float:
    """Return the earliest time at which a Sentinel could consider the master down.

    A busy master is slow to run the command that stops it, so the deadline is earlier for a
    Sentinel that has also stopped responding to the guard.
    """
    if opinion.is_down or not opinion.names_it:
        return -math.inf
    deadline_s = opinion.reached_s + patience.silent_s
    early_s = max(deadline_s - patience.lead_s, opinion.asked_s + patience.silent_s / 2)
    return max(min(deadline_s, early_s), patience.grace_until(opinion.asked_s))


def supported_until(opinions: Sequence[Opinion], sentinel_count: int, patience: Patience) -> float:
    """Return the time until which a majority names the master, and no quorum can replace it."""
    naming = [names_until(opinion, patience) for opinion in opinions]
    reaching = [reaches_until(opinion, patience) for opinion in opinions]
    return min(
        _nth_latest(naming, sentinel_count // 2 + 1),
        _nth_latest(reaching, max(1, sentinel_count - quorum(opinions) + 1)),
    )


def quorum(opinions: Sequence[Opinion]) -> int:
    """Return the smallest quorum that a Sentinel reports."""
    return min((opinion.quorum for opinion in opinions), default=1)


def _nth_latest(times_s: list[float], n: int) -> float:
    return sorted(times_s)[-n] if n <= len(times_s) else -math.inf


class Link(NamedTuple):
    """A replication link.

    Args:
        since_s: when the fence first saw it.
        alive_s: the last time at which it was seen to work.
        acked, lag: the replica's `offset` and `lag` in the master's INFO.
        received: the offset that the replica itself reports; None if that is unknown.
        sent: the master's own offset.
    """

    since_s: float
    alive_s: float
    acked: int
    lag: int
    received: int | None
    sent: int


def follow_link(
    before: Link | None, entry: Mapping[str, str], received: int | None, sent: int, now_s: float
) -> Link:
    """Return a link's state, updated from the replica's entry in the master's INFO.

    A replica acknowledges only once a second, and on an idle set that may change neither `offset`
    nor `lag`. In between, the link counts as alive if the replica has all data, or is receiving
    more.
    """
    acked, lag = int(entry["offset"]), int(entry["lag"])
    if before is None:
        return Link(now_s, now_s, acked, lag, received, sent)
    alive_s = before.alive_s
    if acked != before.acked or lag < before.lag:
        alive_s = now_s - max(0, lag - 1)
    elif lag <= 1 and received is None:
        alive_s = now_s - lag if acked >= before.sent else alive_s
    elif lag <= 1 and received is not None:
        alive_s = now_s if received >= before.sent or received != before.received else alive_s
    return Link(before.since_s, max(alive_s, before.alive_s), acked, lag, received, sent)
