"""Choose the master from the servers' last replies: a pure function."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from .config import Config, Server

LATE_S = 0.2
"""Writes and new connections wait while the master's reply is overdue by more than this. If it
hangs, they then continue on the next one."""


class Candidate(NamedTuple):
    """A Redis: whether it last reported to be a master that accepts writes, and its silence."""

    is_writable: bool
    silent_s: float


class Vote(NamedTuple):
    """The master that a Sentinel last named, whether a quorum sees it down, and its own silence."""

    master: tuple[str, int]
    is_down: bool
    silent_s: float


class Choice(NamedTuple):
    """The master, None for no node."""

    master: Server | None = None
    is_late: bool = False


def choose(config: Config, candidates: Mapping[Server, Candidate], votes: Sequence[Vote]) -> Choice:
    """Return the writable master that more than half of all Sentinels name."""
    timing, votes = config.timing, recent(config, votes)
    # A series of slow commands delays our checks more than the Sentinels' pings.
    is_down = any(vote.is_down for vote in votes)
    patience_s = timing.proxy_silence_s if is_down else timing.proxy_patience_s
    for server, candidate in candidates.items():
        is_alive = candidate.is_writable and candidate.silent_s <= patience_s
        if is_alive and count(server, votes) >= config.majority:
            return Choice(server, candidate.silent_s > LATE_S)
    return Choice()


def recent(config: Config, votes: Sequence[Vote]) -> list[Vote]:
    """Return the votes that still count."""
    silence_s = config.timing.proxy_silence_s
    return [vote for vote in votes if vote.silent_s <= silence_s]


def count(server: Server, votes: Sequence[Vote]) -> int:
    """Return how many Sentinels name a server."""
    return sum(vote.master == (server.address, server.port) for vote in votes)
