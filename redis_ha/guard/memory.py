"""What a guard remembers of its server's data, to notice when they are lost."""

from __future__ import annotations

from collections import deque

from .mark import Mark, reaches
from .view import Server

NOTE_LAG_S = 3.0
"""The age of the mark in the note. A power cut may take newer ones, and the server is intact."""


class Memory:
    """The marks that a server has had.

    Args:
        note: the mark that the server must have after a restart, from the node's disk.
    """

    def __init__(self, note: Mark | None) -> None:
        self.note = note
        self._author = ""
        self._latest: Mark | None = None
        self._recent: deque[tuple[float, Mark]] = deque()
        self._has_joined = False
        self._is_copied = False

    def join(self) -> None:
        """Expect that a copy replaces the data."""
        self._has_joined = True

    def observe(self, server: Server, now_s: float, *, is_rewriting: bool = False) -> None:
        """Follow the marks of the server.

        Args:
            is_rewriting: it writes a new append-only file. After a full copy, its disk has only
                the old data until then.
        """
        if server.author != self._author or not (server.is_running or server.is_master):
            # This guard has outlived the data in memory, so the power was not cut.
            self.note = self._latest or self.note
            self._author, self._latest = server.author, None
            self._recent.clear()
        if server.is_linked and self._has_joined:
            self._has_joined, self._is_copied, self._latest = False, True, None
            self._recent.clear()
        self._is_copied &= is_rewriting
        if server.loaded and self._is_new(server, server.loaded):
            self._latest = server.loaded
            self._recent.append((now_s, server.loaded))
        lag_s = 0 if self._is_copied else NOTE_LAG_S
        while self._recent and self._recent[0][0] <= now_s - lag_s:
            self.note = self._recent.popleft()[1]

    def _is_new(self, server: Server, mark: Mark) -> bool:
        if self._latest:
            return not reaches(self._latest, mark)
        is_own = server.is_master and mark.author == server.author
        return server.is_linked or (is_own and (not self.note or reaches(mark, self.note)))

    def lost(self, server: Server) -> Mark | None:
        """Return the note if the server has lost data since."""
        is_whole = self._latest or server.is_linked or not self.note
        return None if is_whole or (self.note and reaches(server.loaded, self.note)) else self.note

    def had(self, server: Server) -> Mark | None:
        """Return the last mark of a running server if a client has removed or replaced it."""
        return None if self._latest and reaches(server.loaded, self._latest) else self._latest
