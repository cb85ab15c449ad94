"""What only a server's own guard knows: its note, its files, and an operator's choice."""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path

from . import disk
from .mark import Mark, Tail, reaches
from .memory import Memory
from .server import OwnServer
from .view import CHANGES, LOADING, Report, Server

UNKNOWN = Tail()


class Reporter:
    """Keeps the guard's folder up to date, and makes the report for other guards."""

    def __init__(self, own: OwnServer, state: Path) -> None:
        self._own, self._state = own, state
        self._saved_note = Mark.parse(disk.read(state / disk.NOTE))
        self.memory, self.replaced = Memory(self._saved_note), disk.Replaced(state)
        self._counts, self._free = (0, 0), -1
        self._measured: tuple[object, ...] = ()
        self._tail = UNKNOWN

    def observe(self, server: Server, now_s: float) -> None:
        """Follow the marks of the server."""
        if not server.is_loading:
            is_rewriting = self._own.is_rewriting or self._own.info["aof_enabled"] == "0"
            self.memory.observe(server, now_s, is_rewriting=is_rewriting)

    def save(self) -> None:
        """Measure the disk, count the replaced data, and write the note if it is new."""
        self._free = disk.free_percent(self._own.settings["dir"])
        self._counts = self.replaced.counts()
        if (note := self.memory.note) != self._saved_note:
            disk.write(self._state / disk.NOTE, f"{note}\n")
            self._saved_note = note

    def report(self, server: Server, state: str, *, is_eligible: bool) -> Report:
        """Return the report. While writes arrive, it stays the same."""
        had = self.memory.had(server)
        takes_writes = server.is_master and server.replicas >= self._own.min_replicas
        is_moving = server.is_linked or server.is_loading or takes_writes
        has_joined = server.is_linked or (takes_writes and state == "master")
        changes = 0 if is_moving else int(self._own.info[CHANGES])
        origin = server.author, had or server.loaded
        tail = UNKNOWN if is_moving else self._measure_tail(*origin)
        if server.is_linked or self._measured[:2] != origin:
            self._measured, self._tail = (), UNKNOWN
        shown = self._tail.mark
        return Report(
            state,
            self.memory.lost(server),
            shown if shown and not reaches(origin[1], shown) else had,
            tail.size,
            tail.is_exact,
            is_eligible=is_eligible,
            is_chosen=self._is_chosen(server.author, has_joined=has_joined),
            kept=self._counts[0],
            alarms=self._counts[1],
            changes=LOADING if server.is_loading else changes,
            least=max(0, self._tail.size),
            free=self._free,
        )

    def _measure_tail(self, author: str, mark: Mark | None) -> Tail:
        info, is_rewriting = self._own.info, self._own.is_rewriting
        if int(info.get("aof_buffer_length", 0)):
            return UNKNOWN
        files = author, mark, info[CHANGES], info.get("aof_current_size"), is_rewriting
        if files != self._measured:
            self._measured, self._tail = files, disk.measure_tail(self._own.settings, mark)
        # The file that follows a full copy is not in the manifest before its rewrite has ended.
        return UNKNOWN if is_rewriting and not self._tail.is_exact else self._tail

    def _is_chosen(self, author: str, *, has_joined: bool) -> bool:
        """An operator's choice holds for one Redis process, until it is master or replica."""
        path = self._state / disk.CHOSEN
        text = disk.read(path)
        if text is None:
            return False
        if has_joined or text.strip() not in ("", author):
            path.unlink(missing_ok=True)
            return False
        if not text.strip():
            with suppress(OSError):
                disk.write(path, author)
        return True
