"""What a guard remembers of its server's data, to notice when they are lost."""

from __future__ import annotations

from collections import deque

from .mark import Mark, reaches
from .view import ServerView

NOTE_LAG_S = 3.0
"""The age of the mark in the note. A power cut may take newer ones, and the server is intact."""


class Memory:
    """The marks that a server has had.

    Attributes:
        note: the mark that the server must have after a restart. The guard saves it on its disk.
        latest: the newest mark that this process has got as master or from a master.
    """

    def __init__(self, note: Mark | None) -> None:
        self.note = note
        self.latest: Mark | None = None
        self._run_id = ""
        self._stored: Mark | None = None
        self._recent: deque[tuple[float, Mark]] = deque()
        self._has_joined = False
        self._is_copy_unsaved = False

    def join(self) -> None:
        """Expect that a copy replaces the data."""
        self._has_joined = True

    def observe(self, server: ServerView, now_s: float, *, is_rewriting: bool = False) -> None:
        """Follow the marks of the server.

        Args:
            is_rewriting: it writes a new append-only file. After a full copy, its disk has only
                the old data until then.
        """
        if self._has_lost_its_memory(server):
            self._keep_latest_as_note(server)
        if server.is_linked and self._has_joined:
            self._begin_after_copy()
        if not is_rewriting:
            self._is_copy_unsaved = False
        self._record_mark(server, now_s)
        self._advance_note(now_s)

    def _has_lost_its_memory(self, server: ServerView) -> bool:
        """Return whether it is a new process, or has dropped its data for a full copy."""
        return server.run_id != self._run_id or not (server.has_replicated or server.is_master)

    def _keep_latest_as_note(self, server: ServerView) -> None:
        """This guard has outlived the data in memory, so the power was not cut."""
        self.note = self.latest or self.note
        self._run_id, self.latest = server.run_id, None
        self._recent.clear()

    def _begin_after_copy(self) -> None:
        """The marks from before the copy say nothing about the present data."""
        self._has_joined, self._is_copy_unsaved, self.latest = False, True, None
        self._recent.clear()

    def _record_mark(self, server: ServerView, now_s: float) -> None:
        if server.stored_mark and self._is_new(server, server.stored_mark):
            self.latest = server.stored_mark
            self._recent.append((now_s, server.stored_mark))
        self._stored = server.stored_mark

    def _advance_note(self, now_s: float) -> None:
        """A restart loses a copy that is not on the disk yet, so its marks count at once."""
        lag_s = 0 if self._is_copy_unsaved else NOTE_LAG_S
        while self._recent and self._recent[0][0] <= now_s - lag_s:
            self.note = self._recent.popleft()[1]

    def _is_new(self, server: ServerView, mark: Mark) -> bool:
        if self.latest is None:
            is_own = server.is_master and mark.master_id == server.run_id
            return server.is_linked or (is_own and (not self.note or reaches(mark, self.note)))
        if mark.set_id == self.latest.set_id:
            return mark.order > self.latest.order
        # FUNCTION RESTORE may bring the mark of another set. Only a master's marks go on rising.
        previous = self._stored
        return previous is not None and previous != mark and reaches(mark, previous)

    def lost_mark(self, server: ServerView) -> Mark | None:
        """Return the note if the server has lost data since."""
        if self.latest or server.is_linked or self.note is None:
            return None
        return None if reaches(server.mark, self.note) else self.note

    def last_mark(self, server: ServerView) -> Mark | None:
        """Return the latest mark if a client has removed or replaced it."""
        return None if self.latest and reaches(server.stored_mark, self.latest) else self.latest
