"""The deletions of a history: flushes, large commands, transactions, and runs of commands.

This module runs on nodes: Python 3.9, standard library only.

Ids are stored in the records of undos, and operators keep them across upgrades. So an id must never
come to mean other commands: rules that group commands differently need new ids.
"""

from __future__ import annotations

import hashlib
import re
from collections import OrderedDict
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from typing import NamedTuple

DELETIONS = ("DEL", "UNLINK")
LARGE_KEYS = 99
"""A command or a run with fewer distinct keys is not listed."""
RUN_PAUSE_S = 3
"""The longest time between two commands of a run."""
SAMPLE_KEYS = 1000
"""A run recognizes repeats of about this many keys. Remembering all would take too much memory."""
OPEN_RUNS = 20_000
"""The number of recent runs that a command can continue."""
NAMESPACE = re.compile(rb".*[^0-9A-Za-z\x80-\xff]|\D*", re.DOTALL)
"""A prefix up to its last separator. Without one, it ends before its first digit."""
Sample = Sequence[bytes]
"""The first `SAMPLE_KEYS` keys of a command."""


class Command(NamedTuple):
    """A command with its position in a chain.

    Args:
        keys: the number of its arguments.
        is_hidden: it deletes only keys of this tool, or is part of a routine or unfinished
            transaction.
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
    at_s: float
    earlier: Command | None


class Rules(NamedTuple):
    """How a release finds and names deletions.

    Args:
        transaction_keys: a transaction that deletes fewer keys is routine, and is ignored.
        batch: the text in the ids of batches.
        group: yields the run of each part, which is then its last one.
        run_id: the text that is hashed for a run's id, with the ids of its first and its last part.
        portion: the name of a portion of a run in the records of its undo, in the same form.
        resumes_at_marks: the runs after a pause do not depend on the commands before it.
    """

    transaction_keys: int
    batch: str
    group: Callable[[Iterable[tuple[Part, Sample]]], Iterator[Run]]
    run_id: str
    portion: str
    resumes_at_marks: bool = True


class Deletion(NamedTuple):
    """One command, or a run of commands. `history_files.Content.parts_of` reads them all.

    Args:
        large: the commands of a run that are deletions by themselves.
    """

    id: str
    first: Part
    last: Part
    keys: int
    prefix: bytes
    rules: Rules
    large: Sequence[Part] = ()

    @classmethod
    def of(cls, part: Part, rules: Rules) -> Deletion:
        return cls(part.id, part, part, part.command.keys, namespace(part.command.prefix), rules)

    @property
    def large_parts(self) -> list[Deletion]:
        return [Deletion.of(part, self.rules) for part in self.large if part.id != self.id]


class Run:
    """A summary of the commands that a run has so far. An application's run may never end."""

    __slots__ = ("first", "keys", "large", "last", "prefix", "seen")

    def __init__(self, first: Part) -> None:
        self.first = self.last = first
        self.keys, self.prefix = 0, first.command.prefix
        self.large: list[Part] = []
        self.seen: set[bytes] = set()

    def add(self, part: Part, sample: Sample) -> None:
        new = {*sample} - self.seen
        self.keys += part.command.keys - (len(sample) - len(new))
        if len(self.seen) < SAMPLE_KEYS:
            self.seen |= new
        self.last, self.prefix = part, common_prefix((self.prefix, part.command.prefix))
        if part.command.is_large:
            self.large.append(part)

    def id(self, rules: Rules) -> str:
        if self.first is self.last:
            return self.first.id
        return digest(rules.run_id.format(self.first.id, self.last.id))

    def deletion(self, rules: Rules) -> Deletion:
        summary = self.first, self.last, self.keys, namespace(self.prefix)
        return Deletion(self.id(rules), *summary, rules, (*self.large,))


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


def digest(text: str) -> str:
    """Return the id for a text."""
    return hashlib.sha256(text.encode()).hexdigest()[:10]


def runs(parts: Iterable[tuple[Part, Sample]]) -> Iterator[Run]:
    """Group commands by their database and namespace. A flush ends all runs."""
    open_runs: OrderedDict[tuple[int, bytes], Run] = OrderedDict()  # the least recent one first
    for part, sample in parts:
        since_s = float("inf") if part.command.is_flush else part.at_s - RUN_PAUSE_S
        while open_runs and (
            next(iter(open_runs.values())).last.at_s < since_s or len(open_runs) > OPEN_RUNS
        ):
            open_runs.popitem(last=False)[1].seen.clear()
        place = part.command.database, namespace(part.command.prefix)
        run = open_runs.pop(place, None) or Run(part)
        run.add(part, sample)
        if place[1]:
            open_runs[place] = run
        else:
            run.seen.clear()
        yield run


CURRENT = Rules(10, "transaction", runs, "commands {} {}", "{}_{}")
"""A run's id covers both ends, so it does not select commands that continue the run later."""


def survey(
    growing: Iterable[Run], rules: Rules, ids: Collection[str]
) -> tuple[list[Deletion], list[Deletion]]:
    """Return the deletions that are large enough, the oldest first, and those with these ids."""
    listed, selected = {}, []
    for run in growing:
        part = run.last
        if run.keys >= LARGE_KEYS or part.command.is_flush:
            listed[run.first.id] = run
        if part.id in ids and part.command.is_large:
            selected.append(Deletion.of(part, rules))
        if ids and part is not run.first and run.id(rules) in ids:
            selected.append(run.deletion(rules))
    oldest_first = sorted(listed.values(), key=lambda run: run.first.command)
    return [run.deletion(rules) for run in oldest_first], selected
