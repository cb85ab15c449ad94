"""Detect a replication link that is up but dead, as after a firewall has lost its state.

Silence alone proves nothing, because the master may be idle or paused.
"""

from __future__ import annotations

from .view import ServerView, View

BACKOFF_S = 3.3
"""A working link can be silent for this long beyond D. It may be idle for 2 s before a short
outage, and TCP's backoff then takes 3 s."""
TRANSIT_S = 0.2
"""How long a responsive master gets to send what it has."""


class LinkWatch:
    """Tracks for how long the guard's replica has received nothing, although data were due."""

    def __init__(self) -> None:
        self._position: object = None
        self._received_s = 0.0
        self._behind_since_s: float | None = None
        self._behind_s = 0.0
        self._transit_s = TRANSIT_S

    @property
    def is_behind(self) -> bool:
        """True if the master has data for the replica, and none have arrived since."""
        return self._behind_since_s is not None

    def observe(self, own: ServerView, now_s: float) -> None:
        """Start over if a byte has arrived, or the link has changed."""
        position = own.run_id, own.follows, own.is_linked, own.received
        if position != self._position:
            self._position, self._received_s = position, now_s
            self._behind_since_s, self._behind_s = None, 0

    def compare(self, view: View, own: ServerView, now_s: float) -> None:
        """Record whether a survey has found the master ahead."""
        master = view.server(own.follows)
        if not (master and own.awaits_data_of(master)):
            self._behind_since_s, self._behind_s = None, 0
        elif self._behind_since_s is None:
            self._behind_since_s = now_s
        else:
            self._behind_s = now_s - self._behind_since_s
            # After an outage, TCP's backoff can take as long again.
            backoff_s = self._behind_since_s - self._received_s + BACKOFF_S
            self._transit_s = backoff_s if _is_worth_waiting(view, own, master) else TRANSIT_S

    def is_dead(self, down_after_s: float, now_s: float) -> bool:
        """Return True if the data are overdue. Ask after `observe`, which may have seen them."""
        limit_s = down_after_s + BACKOFF_S
        return self._behind_s >= self._transit_s and now_s - self._received_s > limit_s


def _is_worth_waiting(view: View, own: ServerView, master: ServerView) -> bool:
    """Return True if a new link would need a full sync, and other replicas confirm the writes."""
    others = sum(server.hears_master and server.is_replica_of(master) for server in view.servers)
    gap = master.offsets[0][1] - own.received
    return gap > master.backlog_bytes and others >= view.min_replicas
