"""Follow the history from a deletion to the present.

Each transaction of an undo begins with a record of the keys that it writes. The same transaction
deletes the record's key. So the progress is in the history of every node, and not among the data.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack
from typing import IO

from redis_ha.backup import history_files
from redis_ha.backup.aof import MULTI, Words, read_commands
from redis_ha.backup.history_reader import RECORD, Files, Gaps

from .changes import Changes
from .portions import Portion, places
from .protocol import Command

BARRIER = b"redis-ha:undo:barrier"
"""A write to this key shows when the history has all writes before it."""
FINISHED = b""
"""The position of a key that needs nothing more."""
ARRIVES_S, INTERVAL_S = 30, 0.001
DELETING = (b"FLUSHDB", b"FLUSHALL", b"DEL", b"UNLINK")


def record(deletion: str, positions: Mapping[bytes, bytes]) -> list[Command]:
    """Return the commands that record how far a transaction brings some keys."""
    pairs = (arg for pair in positions.items() for arg in pair)
    return [("RPUSH", RECORD, deletion, *pairs), ("DEL", RECORD)]


def _skip_gap(file: IO[bytes], gaps: Mapping[int, int]) -> None:
    while gaps and (end := gaps.get(file.tell())):
        file.seek(end)


class LaterWrites:
    """The writes since a deletion.

    Args:
        list_files: returns the current files of the chain.
        portion: its commands.
        undone: the later ones that are undone too. They and their undo do not count as writes.

    Attributes:
        positions: how far this undo has brought each key, also in an earlier run.
    """

    def __init__(
        self,
        list_files: Callable[[], Files],
        gaps: Gaps,
        portion: Portion,
        undone: Sequence[Portion],
        stack: ExitStack,
    ) -> None:
        self.positions: dict[tuple[int, bytes], bytes] = {}
        self._list_files, self._gaps, self._stack = list_files, gaps, stack
        self._own_names = {*map(str.encode, portion.names)}
        self._undone_names = {name.encode() for piece in (portion, *undone) for name in piece.names}
        self._own, self._skipped = places([portion]), places(undone)
        self._files: dict[str, IO[bytes]] = {}
        start = portion.commands[0]
        self._name, self._database = start.file, start.database
        self._is_in_undo = False
        self._open_files()
        self._files[self._name].seek(start.end)

    def read(self, changes: Changes) -> list[bytes]:
        """Add the new commands to the changes; return the values of the barriers among them."""
        barriers = []
        changes.database = self._database
        for name, *args in self._commands():
            command = name.upper()
            if command == b"SELECT":
                changes.database = self._database = int(args[0])
            elif self._is_in_undo:
                self._is_in_undo = command != b"EXEC"
            elif command == b"RPUSH" and args[0] == RECORD:
                self._read_record(args[1], args[2:])
            elif command == b"SET" and args[0] == BARRIER:
                barriers.append(args[1])
            elif command in DELETING:
                self._read_deletion(changes, command, args)
            else:
                changes.add(command, args)
        return barriers

    def read_until(self, changes: Changes, barrier: bytes) -> None:
        """Read all commands before a barrier.

        Raises:
            TimeoutError: it does not reach the history in time.
        """
        deadline_s = time.monotonic() + ARRIVES_S
        while barrier not in self.read(changes):
            if time.monotonic() > deadline_s:
                raise TimeoutError("the latest writes have not reached this node's history")
            time.sleep(INTERVAL_S)
            self._open_files()

    def _read_record(self, deletion: bytes, pairs: Words) -> None:
        self._is_in_undo = deletion in self._undone_names
        if deletion in self._own_names:
            for key, position in zip(pairs[::2], pairs[1::2]):
                self.positions[self._database, key] = position

    def _read_deletion(self, changes: Changes, command: bytes, args: Words) -> None:
        place = self._name, self._files[self._name].tell()
        if place in self._own:
            changes.forget(args)
        elif place not in self._skipped:
            changes.add(command, args)

    def _commands(self) -> Iterator[Words]:
        """A file is complete as soon as the next one exists."""
        while True:
            following, file = history_files.following(self._name), self._files[self._name]
            gaps = self._gaps.get(self._name, {})
            _skip_gap(file, gaps)
            for args in read_commands(file):
                if gaps and (end := gaps.get(file.tell() - len(MULTI))) and args == [b"MULTI"]:
                    file.seek(end)
                else:
                    yield args
                _skip_gap(file, gaps)
            if following not in self._files:
                return
            self._files.pop(self._name).close()
            self._name = following

    def _open_files(self) -> None:
        """Open files early, because a rewrite may delete them."""
        files = self._list_files()
        for name in history_files.commands_from(files, self._name):
            if name not in self._files:
                self._files[name] = self._stack.enter_context(files[name].open("rb"))
