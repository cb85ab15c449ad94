"""The deletions of a history: flushes, large commands, transactions, and runs of commands.

This module runs on nodes: Python 3.9, standard library only.

Ids are stored in the records of undos, and operators keep them across upgrades. So an id must never
come to mean other commands.
"""

from __future__ import annotations

import hashlib
import re
from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from typing import NamedTuple

DELETIONS = ("DEL", "UNLINK")
LARGE_KEYS = 99
"""A command or a run with fewer keys is not listed."""
RUN_PAUSE_S = 3
"""The longest time between two commands of a run."""
NAMESPACE = re.compile(rb".*[^0-9A-Za-z\x80-\xff]|\D*", re.DOTALL)
"""A prefix up to its last separator. Without one, it ends before its first digit."""
LEGACY_RECORD = "run-"
"""In the records of release 0.5.0, this precedes the id of the last command of a portion."""
LEGACY_SEPARATOR, LEGACY_OPEN_RUNS = re.compile(rb"[0-9A-Za-z][^0-9A-Za-z]"), 100
Records = Mapping[str, tuple[str, int]]
"""The names in the records of undos, each with the file and the position of its first record."""


class Command(NamedTuple):
    """A command with its place in a chain.

    Args:
        keys: the number of its arguments.
        is_hidden: it deletes only keys of this tool, or is part of an unfinished transaction.
        prefix: what the keys of a deletion have in common.
        is_batch: it stands for all single-key deletions that a transaction makes in one database.
            It starts with the first of them, and ends with the last.
    """

    file: str
    start: int
    end: int
    name: str
    database: int
    keys: int = 0
    is_in_transaction: bool = False
    is_hidden: bool = False
    prefix: bytes = b""
    is_batch: bool = False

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
        earlier: the last mark that precedes it by more than `RUN_PAUSE_S`.
    """

    id: str
    command: Command
    is_marked: bool
    at_s: float = 0
    earlier: Command | None = None


class Deletion(NamedTuple):
    """One command, or a run of commands.

    Args:
        is_legacy: it is a run of release 0.5.0, whose commands may have different namespaces.
    """

    id: str
    parts: Sequence[Part]
    is_legacy: bool = False

    @classmethod
    def of(cls, parts: Sequence[Part]) -> Deletion:
        return cls(_run_id(parts[0], parts[-1]), parts)

    @property
    def keys(self) -> int:
        return sum(part.command.keys for part in self.parts)

    @property
    def prefix(self) -> bytes:
        return namespace(common_prefix([part.command.prefix for part in self.parts]))

    @property
    def large_parts(self) -> list[Deletion]:
        """Return the commands of a run that are deletions by themselves."""
        large = (part for part in self.parts if part.command.is_large and part.id != self.id)
        return [Deletion.of([part]) for part in large]


def common_prefix(keys: Sequence[bytes]) -> bytes:
    """Return the bytes with which all keys begin."""
    first, last = min(keys), max(keys)
    if last.startswith(first):
        return first
    return first[: next(at for at, byte in enumerate(first) if byte != last[at])]


def namespace(prefix: bytes) -> bytes:
    """Return `cart:` for `cart:12`, and `cart` for `cart12`."""
    match = NAMESPACE.match(prefix)
    return match[0] if match else b""


def _id(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()[:10]


def _run_id(first: Part, last: Part) -> str:
    """It names both ends, so it does not select the commands that continue the run later."""
    return first.id if first is last else _id(f"run {first.id} {last.id}")


def named(commands: Iterable[Command], mark: str, *, is_marked: bool) -> list[Part]:
    """Number commands backwards from their mark: a node may have the first ones in its base.

    Each kind has its own numbers, because earlier releases did not know all kinds.
    """
    parts: list[Part] = []
    numbers: Counter[str] = Counter()
    for command in reversed(
        [command for command in commands if command.keys > 1 or command.is_flush]
    ):
        kind = "batch " if command.is_batch else "" if command.is_large else "small "
        parts.append(Part(_id(f"{mark} {kind}{numbers[kind]}"), command, is_marked))
        numbers[kind] += 1
    return parts[::-1]


def runs(parts: Iterable[Part]) -> list[list[Part]]:
    """Group commands by their database and namespace, the oldest first. A flush ends all runs."""
    all_runs: list[list[Part]] = []
    open_runs: dict[tuple[int, bytes], list[Part]] = {}
    for part in parts:
        if part.command.is_flush:
            open_runs.clear()
        database, prefix = part.command.database, namespace(part.command.prefix)
        run = open_runs.get((database, prefix))
        if run and prefix and run[-1].at_s >= part.at_s - RUN_PAUSE_S:
            run.append(part)
        else:
            open_runs[database, prefix] = [part]
            all_runs.append(open_runs[database, prefix])
    return all_runs


def listed(parts: Iterable[Part]) -> list[Deletion]:
    """Return the deletions that are large enough, the oldest first."""
    return [
        Deletion.of(run)
        for run in runs(parts)
        if run[0].command.is_flush or sum(part.command.keys for part in run) >= LARGE_KEYS
    ]


def selected(parts: Sequence[Part], ids: Collection[str], records: Records) -> list[Deletion]:
    """Return the deletions with some ids. The id of a run selects no later command."""
    found = {}
    for whole in listed(parts) if ids else ():
        found.update({part.id: part for part in whole.large_parts if part.id in ids})
        for end, last in enumerate(whole.parts, 1):
            if (name := _run_id(whole.parts[0], last)) in ids:
                found[name] = Deletion(name, whole.parts[:end])
    if records and found.keys() != {*ids}:
        return [*found.values(), *_resumed_legacy_runs(parts, ids, records)]
    return [*found.values()]


def _resumed_legacy_runs(
    parts: Sequence[Part], ids: Collection[str], records: Records
) -> Iterator[Deletion]:
    """Yield the runs of an undo that 0.5.0 has begun.

    Their ids name no end, so only the records of that undo show which commands it meant.
    """
    begun = [records[name] for name in ids if name in records]
    waiting = []
    for run in (run for run in legacy_runs(parts) if run.id in ids):
        names = [LEGACY_RECORD + part.id for part in run.parts]
        if ends := [end for end, name in enumerate(names, 1) if name in records]:
            begun.append(records[names[ends[-1] - 1]])
            yield run._replace(parts=run.parts[: ends[-1]])
        else:
            waiting.append(run)
    for run in waiting if begun else ():
        last = run.parts[-1].command
        if (last.file, last.end) <= min(begun):
            yield run


def legacy_runs(parts: Iterable[Part]) -> list[Deletion]:
    """Return the runs of several commands as release 0.5.0 formed them."""
    all_runs: list[list[Part]] = []
    recent: list[tuple[bytes, list[Part]]] = []
    for part in (part for part in parts if not part.command.is_batch):
        since_s = float("inf") if part.command.is_flush else part.at_s - RUN_PAUSE_S
        recent = [pair for pair in recent[-LEGACY_OPEN_RUNS:] if pair[1][-1].at_s >= since_s]
        for number, (prefix, run) in enumerate(recent):
            if common := _legacy_prefix(prefix, run[-1].command, part.command):
                run.append(part)
                recent = [*recent[:number], *recent[number + 1 :], (common, run)]
                break
        else:
            all_runs.append([part])
            recent.append((part.command.prefix, all_runs[-1]))
    return [Deletion(_id(f"run {run[0].id}"), run, is_legacy=True) for run in all_runs if run[1:]]


def _legacy_prefix(prefix: bytes, last: Command, command: Command) -> bytes:
    """Return the prefix of a run of 0.5.0 with one more command; empty if that does not join it."""
    common = common_prefix((prefix, command.prefix))
    words = [one for one in (prefix, command.prefix) if not LEGACY_SEPARATOR.search(one)]
    is_shared = LEGACY_SEPARATOR.search(common) or common in words or words[1:]
    return common if is_shared and command.database == last.database else b""
