"""The deletions of a history: flushes, large commands, and runs of commands.

This module runs on nodes: Python 3.9, standard library only.
"""

from __future__ import annotations

import hashlib
import re
from collections.abc import Iterable, Sequence
from typing import NamedTuple

DELETIONS = ("DEL", "UNLINK")
LARGE_KEYS = 99
"""A command or a run with fewer keys is not listed."""
RUN_PAUSE_S = 3
"""The longest time between two commands of a run."""
OPEN_RUNS = 100
"""The number of recent runs that a command can continue. It bounds the time of the search."""
SEPARATOR = re.compile(rb"[0-9A-Za-z][^0-9A-Za-z]")


class Command(NamedTuple):
    """A command with its place in a chain.

    Args:
        keys: the number of its arguments.
        mark: its text, if the command writes a mark.
        is_hidden: it deletes only keys of this tool, or is part of an unfinished transaction.
        prefix: what the keys of a deletion have in common.
    """

    file: str
    start: int
    end: int
    name: str
    database: int
    keys: int
    is_in_transaction: bool
    mark: str = ""
    is_hidden: bool = False
    prefix: bytes = b""

    @property
    def is_flush(self) -> bool:
        return self.name not in DELETIONS

    @property
    def is_large(self) -> bool:
        return self.is_flush or self.keys >= LARGE_KEYS


class Part(NamedTuple):
    """A command that deletes several keys. The next mark gives it its id and its time.

    Args:
        is_marked: that mark exists. Until then the id is not final.
    """

    id: str
    command: Command
    is_marked: bool
    at_s: float = 0


class Deletion:
    """One command, or a run of commands whose keys share a prefix."""

    def __init__(self, first: Part) -> None:
        self.parts, self.prefix = [first], first.command.prefix

    @property
    def id(self) -> str:
        first, *others = self.parts[:2]
        return _id(f"run {first.id}") if others else first.id

    @property
    def keys(self) -> int:
        return sum(part.command.keys for part in self.parts)

    def takes(self, part: Part) -> bool:
        """Say whether a command continues it. `product:` and `profile:` share no prefix."""
        prefixes = self.prefix, part.command.prefix
        common = common_prefix(prefixes)
        words = [prefix for prefix in prefixes if not SEPARATOR.search(prefix)]
        is_shared = SEPARATOR.search(common) or common in words or len(words) == len(prefixes)
        is_near = part.command.database == self.parts[-1].command.database
        return bool(common and is_shared and is_near)

    def add(self, part: Part) -> None:
        self.parts.append(part)
        self.prefix = common_prefix([self.prefix, part.command.prefix])


def common_prefix(keys: Sequence[bytes]) -> bytes:
    """Return the bytes with which all keys begin."""
    first, last = min(keys), max(keys)
    return first[: next((at for at, byte in enumerate(first) if byte != last[at]), None)]


def _id(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()[:10]


def named(commands: list[Command], mark: str, *, is_marked: bool) -> list[Part]:
    """Number commands backwards from their mark: a node may have the first ones in its base.

    Small commands count apart, because the ids of large ones are stored in records of undos.
    """
    parts, numbers = [], {True: 0, False: 0}
    for command in reversed(commands):
        number = numbers[command.is_large]
        numbers[command.is_large] += 1
        text = f"{mark} {number}" if command.is_large else f"{mark} small {number}"
        parts.append(Part(_id(text), command, is_marked))
    return parts[::-1]


def grouped(parts: Iterable[Part]) -> list[Deletion]:
    """Return the deletions that are large enough, the oldest first. A flush ends all runs."""
    deletions: list[Deletion] = []
    runs: list[Deletion] = []
    for part in (part for part in parts if not part.command.is_hidden):
        since_s = float("inf") if part.command.is_flush else part.at_s - RUN_PAUSE_S
        runs = [run for run in runs[-OPEN_RUNS:] if run.parts[-1].at_s >= since_s]
        if run := next((run for run in runs if run.takes(part)), None):
            runs.remove(run)
            run.add(part)
        else:
            deletions.append(run := Deletion(part))
        runs.append(run)
    return [
        deletion
        for deletion in deletions
        if deletion.parts[0].command.is_flush or deletion.keys >= LARGE_KEYS
    ]
