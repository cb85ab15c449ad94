"""Manage the server's `replica-priority`, which operators and commands may also set."""

from __future__ import annotations

import re
from contextlib import suppress

from .disk import EXCLUDED, MAINTENANCE, Disk
from .rules import NEVER
from .server import OwnServer
from .view import ALL, MAINTENANCE_HOURS, ServerView

ENTRY = re.compile(rf"{ALL}|[0-9a-f.:]+")
UNKNOWN = -1


class Priority:
    """Sets the priority only when the decision changes, so as not to undo a switchover's value.

    Attributes:
        maintenance, overdue: as in `Report`.
    """

    def __init__(self, own: OwnServer, disk: Disk) -> None:
        self._own, self._disk = own, disk
        self.maintenance, self.overdue, self._is_in_maintenance = "", "", False
        self._is_excluded = disk.read(EXCLUDED) is not None
        self._run_id = ""
        self._decided = self._last_read = UNKNOWN

    @property
    def is_eligible(self) -> bool:
        """True unless an operator has excluded the server, or put it into maintenance."""
        return not (self._is_excluded or self._is_in_maintenance)

    def observe(self, server: ServerView) -> None:
        """Read the maintenance state, and detect a priority that the guard did not set."""
        entries = sorted(filter(ENTRY.fullmatch, self._disk.names(MAINTENANCE)))
        self.maintenance = "+".join(entries)
        self.overdue = "+".join(filter(self._is_overdue, entries))
        self._is_in_maintenance = ALL in entries or server.address in entries
        priority = int(self._own.settings["replica-priority"])
        if server.run_id != self._run_id:  # a new process, or the last CONFIG SET got no reply
            self._run_id, self._decided = server.run_id, UNKNOWN
        elif priority != self._last_read:  # the guard has not set it
            self._set_excluded(is_excluded=priority == NEVER)
        self._last_read = priority
        if self._is_in_maintenance and priority != NEVER:
            self._decided = UNKNOWN  # so that `set` writes 0 again

    def _is_overdue(self, entry: str) -> bool:
        with suppress(OSError):  # the maintenance has just ended
            return self._disk.age_s(f"{MAINTENANCE}/{entry}") > MAINTENANCE_HOURS * 3600
        return False

    def _set_excluded(self, *, is_excluded: bool) -> None:
        """Record on disk whether an operator has set the priority to 0."""
        if is_excluded == self._is_excluded:
            return
        self._is_excluded = is_excluded
        with suppress(OSError):  # a full disk must not stop the guard
            if is_excluded:
                self._disk.write(EXCLUDED, "")
            else:
                self._disk.remove(EXCLUDED)

    def set(self, priority: int) -> None:
        """Set the priority if the decision has changed.

        If Redis does not reply, the value counts as unknown, and is set again on the next tick.
        """
        if priority != self._decided:
            run_id, self._run_id = self._run_id, ""
            self._own.connection.batch(("CONFIG", "SET", "replica-priority", priority))
            self._run_id, self._decided, self._last_read = run_id, priority, priority
