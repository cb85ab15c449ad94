"""Track the marks of the guard's server, in order to notice when it loses data."""

from __future__ import annotations

from collections import deque

from .mark import Mark, reaches
from .view import ServerView

NOTE_LAG_S = 3.0
"""How far the note lags behind. A server that loses newer marks in a power cut is still intact."""


class Memory:
    """The marks that a server has had.

    Attributes:
        note: the mark that the server must have after a restart. The guard saves it to disk.
        latest: the newest mark that this Redis process has written as master, or replicated.
    """

    def __init__(self, note: Mark | None) -> None:
        self.note = note
        self.latest: Mark | None = None
        self._run_id = ""
        self._stored: Mark | None = None
        self._recent: deque[tuple[float, Mark]] = deque()
        self._has_joined = False
        self._is_sync_unsaved = False

    def join(self) -> None:
        """Record that the server is joining a master, so a sync may replace its data."""
        self._has_joined = True

    def observe(self, server: ServerView, now_s: float, *, is_rewriting: bool = False) -> None:
        """Update the latest mark and the note from the server's current state.

        Args:
            is_rewriting: the server is writing a new append-only file. After a full sync, its disk
                has only the old data until that finishes.
        """
        if self._has_discarded_data(server):
            self._keep_latest_as_note(server)
        if server.is_linked and self._has_joined:
            self._reset_after_sync()
        if not is_rewriting:
            self._is_sync_unsaved = False
        self._record_mark(server, now_s)
        self._advance_note(now_s)

    def _has_discarded_data(self, server: ServerView) -> bool:
        """Return True if Redis has restarted, or has discarded its data for a full sync."""
        return server.run_id != self._run_id or not (server.has_replicated or server.is_master)

    def _keep_latest_as_note(self, server: ServerView) -> None:
        """Move the note up to the latest mark, without the usual lag.

        The guard has outlived the data in memory, so there was no power cut to allow for.
        """
        self.note = self.latest or self.note
        self._run_id, self.latest = server.run_id, None
        self._recent.clear()

    def _reset_after_sync(self) -> None:
        """Forget the marks from before a sync, which say nothing about the current data."""
        self._has_joined, self._is_sync_unsaved, self.latest = False, True, None
        self._recent.clear()

    def _record_mark(self, server: ServerView, now_s: float) -> None:
        if server.stored_mark and self._is_new(server, server.stored_mark):
            self.latest = server.stored_mark
            self._recent.append((now_s, server.stored_mark))
        self._stored = server.stored_mark

    def _advance_note(self, now_s: float) -> None:
        """Move the note up to the newest mark that is at least `NOTE_LAG_S` old.

        There is no lag until a sync has been saved to disk, because a restart would lose all of it.
        """
        lag_s = 0 if self._is_sync_unsaved else NOTE_LAG_S
        while self._recent and self._recent[0][0] <= now_s - lag_s:
            self.note = self._recent.popleft()[1]

    def _is_new(self, server: ServerView, mark: Mark) -> bool:
        """Return True if a stored mark shows real progress, and should become the latest mark."""
        if self.latest is None:
            is_own = server.is_master and mark.master_id == server.run_id
            return server.is_linked or (is_own and (not self.note or reaches(mark, self.note)))
        if mark.set_id == self.latest.set_id:
            return mark.order > self.latest.order
        # FUNCTION RESTORE may bring the mark of another set. Only a master's marks keep rising.
        previous = self._stored
        return previous is not None and previous != mark and reaches(mark, previous)

    def lost_mark(self, server: ServerView) -> Mark | None:
        """Return the note if the server has lost data since it was taken, otherwise None."""
        if self.latest or server.is_linked or self.note is None:
            return None
        return None if reaches(server.mark, self.note) else self.note

    def last_mark(self, server: ServerView) -> Mark | None:
        """Return the latest mark if a client has removed or replaced it."""
        return None if self.latest and reaches(server.stored_mark, self.latest) else self.latest
