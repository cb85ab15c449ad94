"""Time the recovery of a restarted server, during which it does not count as intact.

A crash or power cut may have taken its last writes without a trace, so the servers that have them
get time to return.
"""

from __future__ import annotations

import math
from contextlib import suppress
from functools import partial

from .disk import LOADED
from .system import System
from .timing import recovery_s
from .view import ServerView, View

PROGRESS_S = 5.0
"""How long a loading server gets to advance again, or to finish and report its data."""


class Recovery:
    """The recovery of the guard's own Redis process.

    Attributes:
        is_active: the process has not replicated yet, and its time has not run out.
    """

    def __init__(self, system: System) -> None:
        self._system = system
        self.is_active = True
        self._run_id = ""
        self._loaded_s, self._progress_s = math.inf, -math.inf
        self._loaded_bytes: dict[str, int] = {}

    def observe(self, own: ServerView, now_s: float) -> None:
        """Start over for a new process, and start the timer once that has loaded its data."""
        if own.run_id != self._run_id:
            self._run_id, self._loaded_s, self._loaded_bytes = own.run_id, math.inf, {}
            self.is_active = True
        if own.has_replicated:
            self.is_active = False
        if self.is_active and not own.is_loading and self._loaded_s == math.inf:
            self._loaded_s = self._end_of_load(now_s)

    def update(self, view: View, now_s: float) -> None:
        """End the recovery on time, unless a survey finds a server that is loading its files.

        Only a new maximum is progress, because a server may fail to load them again and again.
        """
        for server in view.servers:
            has_advanced = server.loaded_bytes > self._loaded_bytes.get(server.address, -1)
            if server.is_loading and not server.is_copying and has_advanced:
                self._loaded_bytes[server.address], self._progress_s = server.loaded_bytes, now_s
        is_due = now_s - self._loaded_s >= recovery_s(view.down_after_s)
        if is_due and now_s - self._progress_s >= PROGRESS_S:
            self.is_active = False

    def _end_of_load(self, now_s: float) -> float:
        """Return when a guard first saw the process loaded, and save that for the next guard.

        Guards share the monotonic clock until the next boot, which also changes the `run_id`.
        """
        with suppress(ValueError):
            run_id, saved_s = (self._system.disk.read(LOADED) or "").split()
            if run_id == self._run_id:
                return min(now_s, float(saved_s))
        self._system.start_thread(partial(self._save, f"{self._run_id} {now_s}\n"))
        return now_s

    def _save(self, text: str) -> None:
        with suppress(OSError):  # the next guard then starts the timer again
            self._system.disk.write(LOADED, text)
