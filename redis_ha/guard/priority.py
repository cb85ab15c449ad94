"""The `replica-priority` of a guard's server, which others may set too."""

from __future__ import annotations

import re
from contextlib import suppress
from pathlib import Path

from . import disk
from .rules import NEVER
from .server import OwnServer
from .view import ALL

MAINTENANCE = "maintenance"
"""The folder with an empty file for each address in maintenance, or for `ALL`."""
ENTRY = re.compile(rf"{ALL}|[0-9a-f.:]+")


class Priority:
    """Sets the priority when the guard's decision changes: a switchover sets it in between.

    Attributes:
        is_barred: an operator has set it to 0. That stays after a restart.
        maintenance: as in `Report`.
        is_in_maintenance: it stays 0, also after a change by hand.
    """

    def __init__(self, own: OwnServer, state: Path) -> None:
        self._own, self._path = own, state / disk.NEVER
        self.is_barred = self._path.exists()
        self._folder, self.maintenance, self.is_in_maintenance = state / MAINTENANCE, "", False
        self._author = ""
        self._decided = self._known = -1

    def observe(self, author: str) -> None:
        """Notice a change by hand in the Redis process with this ID."""
        priority = int(self._own.settings["replica-priority"])
        if author != self._author:
            self._author, self._decided = author, -1
        elif priority != self._known and self.is_barred != (priority == NEVER):
            self.is_barred = priority == NEVER
            with suppress(OSError):
                disk.write(self._path, "") if self.is_barred else self._path.unlink()
        self._known = priority
        if self.is_in_maintenance and priority != NEVER:
            self._decided = -1

    def read_maintenance(self, address: str) -> None:
        """Notice the begin and the end of maintenance."""
        entries = sorted(filter(ENTRY.fullmatch, (path.name for path in self._folder.glob("*"))))
        self.maintenance = "+".join(entries)
        self.is_in_maintenance = ALL in entries or address in entries

    def set(self, priority: int) -> None:
        """Set it if the decision is new. Without a reply, its value is unknown."""
        if priority != self._decided:
            author, self._author = self._author, ""
            self._own.connection.call("CONFIG", "SET", "replica-priority", priority)
            self._author, self._decided, self._known = author, priority, priority
