"""Read the deleting commands of a chain, with memory that does not grow with their number.

This module runs on nodes: Python 3.9, standard library only. The marks of the master's guard are
the clock: they follow each write within a fraction of a second, and are the same on all nodes.
"""

from __future__ import annotations

import math
import re
from collections import Counter, deque
from collections.abc import Iterable, Iterator, Mapping
from functools import partial
from itertools import chain, groupby, islice
from pathlib import Path
from typing import NamedTuple

from redis_ha.backup import aof
from redis_ha.backup.clock import Clock
from redis_ha.backup.deletions import (
    DELETIONS,
    RUN_PAUSE_S,
    SAMPLE_KEYS,
    Command,
    Part,
    Rules,
    Sample,
    common_prefix,
    digest,
)
from redis_ha.guard.mark import CODE, Mark

Files = dict[str, Path]
"""The files of a chain by name: `N.incr` has commands, and `N.base` the data before them."""
Gaps = dict[str, dict[int, int]]
"""For each file with commands, the starts and the ends of its holes and unfinished transactions."""
RECORD = b"redis-ha:undo"
"""The key to which an undo writes its progress."""
MARKS = r"4\r\n\$8\r\nFUNCTION"
FLUSHES = r"\d\r\n\$[78]\r\n(?:FLUSHDB|FLUSHALL)"
DELETING_ONE = r"2\r\n\$[36]\r\n(?:DEL|UNLINK)"
DELETING_SEVERAL = r"(?:[3-9]|\d\d+)\r\n\$[36]\r\n(?:DEL|UNLINK)"
RECORDS = rf"\d+\r\n\$5\r\nRPUSH\r\n\${len(RECORD)}\r\n{RECORD.decode()}"
"""These are patterns for `aof.scan`."""
MARK_CODE = re.compile(re.escape(CODE.encode()) % rb"([\w.-]+)")
OWN_KEYS = (b"redis-ha:", b"redis-ha-")
"""The prefixes of the keys of drills and of other tests by this tool."""
BACKLOG_KEYS = 50_000
"""The commands that wait for a mark stay in memory up to this many keys."""
Deleting = tuple[Command, Sample]


class MarkCommand(NamedTuple):
    """A mark with its position in a chain."""

    text: str
    command: Command


class Backlog:
    """A queue for the commands that wait for a mark. A stopped guard may write none for hours.

    Args:
        again: yields all commands that will be appended. It replaces those that do not fit.
    """

    def __init__(self, again: Iterable[Deleting]) -> None:
        self._again = enumerate(again)
        self._kept: dict[int, Deleting] = {}
        self._appended = self._taken = self._keys = 0

    def append(self, deleting: Deleting) -> None:
        if self._keys < BACKLOG_KEYS:
            self._kept[self._appended] = deleting
            self._keys += len(deleting[1])
        self._appended += 1

    def take(self) -> Deleting:
        wanted, self._taken = self._taken, self._taken + 1
        if kept := self._kept.pop(wanted, None):
            self._keys -= len(kept[1])
            return kept
        return next(deleting for number, deleting in self._again if number == wanted)


class Reader:
    """One pass through a chain. Its attributes are complete when `parts` is exhausted.

    Args:
        after: a mark at which to begin.

    Attributes:
        records: as `legacy_runs.Records`.
        last_mark: the last one before the time `before_s`.
        damage: for each file that cannot be read to its end, the position of the damage.
        holes: the holes of each file. They are skipped.
    """

    def __init__(
        self,
        files: Files,
        gaps: Gaps,
        rules: Rules,
        *,
        after: Command | None = None,
        before_s: float = 0,
    ) -> None:
        self.records: dict[str, tuple[str, int]] = {}
        self.last_mark: Command | None = None
        self.damage: dict[str, int] = {}
        self.holes = {name: aof.find_holes(files[name]) if gaps[name] else [] for name in gaps}
        self.clock = Clock(files[min(files)].stat().st_mtime)
        self._files, self._gaps, self._rules = files, gaps, rules
        self._after, self._before_s = after, before_s
        self._recent_marks: deque[tuple[float, Command | None]] = deque([(-math.inf, after)])

    def parts(self) -> Iterator[tuple[Part, Sample]]:
        """Yield the commands that delete several keys, the oldest first."""
        backlog = Backlog(one for one in self._commands() if not isinstance(one, MarkCommand))
        undated: list[tuple[str, Counter[str]]] = []
        mark = ""
        kinds: Counter[str] = Counter()
        for found in self._commands():
            if not isinstance(found, MarkCommand):
                backlog.append(found)
                kinds[self._kind(found[0])] += 1
                continue
            mark = found.text
            if kinds:
                undated.append((mark, kinds))
                kinds = Counter()
            if at_s := self._read_time(found):
                while undated:
                    yield from self._named(backlog, *undated.pop(0), at_s=at_s)
        for earlier_mark, earlier_kinds in undated:
            yield from self._named(backlog, earlier_mark, earlier_kinds)
        yield from self._named(backlog, f"after {mark}", kinds, is_marked=False)

    def _kind(self, command: Command) -> str:
        """Each kind has its own numbers, because earlier releases did not know all kinds."""
        return f"{self._rules.batch} " if command.is_batch else "" if command.is_large else "small "

    def _named(
        self,
        backlog: Backlog,
        mark: str,
        kinds: Counter[str],
        *,
        at_s: float = 0,
        is_marked: bool = True,
    ) -> Iterator[tuple[Part, Sample]]:
        """Number commands backwards from their mark: a node may have the first ones in its base."""
        earlier = self._recent_marks[0][1] if at_s else None
        times_s = {} if at_s else {name: self._files[name].stat().st_mtime for name in self._gaps}
        for _ in range(sum(kinds.values())):
            command, sample = backlog.take()
            kind = self._kind(command)
            kinds[kind] -= 1
            if not command.is_hidden:
                name = digest(f"{mark} {kind}{kinds[kind]}")
                yield Part(name, command, is_marked, at_s or times_s[command.file], earlier), sample

    def _read_time(self, found: MarkCommand) -> float | None:
        """Return the time of a mark. The first mark of a master only continues an earlier time."""
        if not (mark := Mark.parse(found.text)):
            return None
        if mark.is_first:
            self.clock.skip(mark.time_ms)
            return None
        self.clock.add(mark.time_ms)
        at_s, recent = mark.time_ms / 1000, self._recent_marks
        recent.append((at_s, found.command))
        while recent[1][0] < at_s - RUN_PAUSE_S:
            recent.popleft()
        if at_s < self._before_s:
            self.last_mark = found.command
        return at_s

    def _commands(self) -> Iterator[Deleting | MarkCommand]:
        """Yield the marks, and the commands that get a number."""
        pattern = f"{MARKS}|{FLUSHES}|{DELETING_SEVERAL}|{RECORDS}"
        least = max(2, self._rules.transaction_keys)
        for file, position, database in starts(self._gaps, self._after):
            entries = aof.scan(
                self._files[file],
                pattern,
                in_transactions=(DELETING_ONE, least),
                position=position,
                database=database,
                holes=self.holes[file],
                on_damage=partial(self.damage.setdefault, file),
            )
            for start, group in groupby(entries, lambda entry: entry.transaction):
                # After a gap, all commands seem to be in its transaction.
                if start is None or start in self._gaps[file]:
                    yield from self._outside_transactions(file, group)
                else:
                    yield from self._of_transaction(file, group)

    def _outside_transactions(
        self, file: str, entries: Iterable[aof.Entry]
    ) -> Iterator[Deleting | MarkCommand]:
        for entry in entries:
            if found := self._read(file, entry):
                yield found

    def _of_transaction(
        self, file: str, entries: Iterator[aof.Entry]
    ) -> Iterator[Deleting | MarkCommand]:
        first = [*islice(entries, self._rules.transaction_keys)]
        if len(first) < self._rules.transaction_keys and all(map(_deletes_one_key, first)):
            return  # a shortcut for the most common case
        transaction = Transaction(file)
        for entry in chain(first, entries):
            if _deletes_one_key(entry):
                transaction.add_single(entry)
            elif isinstance(found := self._read(file, entry), MarkCommand):
                yield from transaction.commands(self._rules)
                yield found
                transaction = Transaction(file)
            elif found:
                transaction.add(*found)
        yield from transaction.commands(self._rules)

    def _read(self, file: str, entry: aof.Entry) -> Deleting | MarkCommand | None:
        name = entry.words[0].decode().upper()
        if name == "FUNCTION":
            command = Command(file, entry.start, entry.end, name, entry.database)
            return MarkCommand(mark, command) if (mark := mark_of(entry)) else None
        if name == "RPUSH":
            self.records.setdefault(entry.words[2].decode(errors="replace"), (file, entry.start))
            return None
        return None if _deletes_one_key(entry) else _deleting(file, name, entry, self._gaps[file])


class Batch:
    """The single-key deletions that a transaction makes in one database."""

    def __init__(self, first: aof.Entry) -> None:
        self.first, self.end, self.keys = first, first.end, 0
        self.lowest = self.highest = first.words[1]
        self.sample: list[bytes] = []

    def add(self, entry: aof.Entry) -> None:
        key, self.end, self.keys = entry.words[1], entry.end, self.keys + 1
        self.lowest, self.highest = min(self.lowest, key), max(self.highest, key)
        if self.keys <= SAMPLE_KEYS:
            self.sample.append(key)

    def command(self, file: str) -> Command:
        first, prefix = self.first, common_prefix((self.lowest, self.highest))
        place = file, first.start, self.end, first.words[0].decode().upper(), first.database
        return Command(*place, self.keys, is_in_transaction=True, prefix=prefix, is_batch=True)


class Transaction:
    """The deleting commands of a transaction or a script."""

    def __init__(self, file: str) -> None:
        self._file, self._flushes = file, 0
        self._commands: list[Deleting] = []
        self._batches: dict[tuple[int, int], Batch] = {}
        self._keys: set[tuple[int, bytes]] = set()

    def add_single(self, entry: aof.Entry) -> None:
        if not (key := entry.words[1]).startswith(OWN_KEYS):
            if (place := (entry.database, self._flushes)) not in self._batches:
                self._batches[place] = Batch(entry)
            self._batches[place].add(entry)
            if len(self._keys) < SAMPLE_KEYS:
                self._keys.add((entry.database, key))

    def add(self, command: Command, sample: Sample) -> None:
        self._commands.append((command, sample))
        self._flushes += command.is_flush
        if not command.is_hidden and len(self._keys) < SAMPLE_KEYS:
            self._keys.update((command.database, key) for key in sample)

    def commands(self, rules: Rules) -> list[Deleting]:
        """Return its commands. Routine ones keep their numbers, on which other ids depend."""
        if len(self._keys) < rules.transaction_keys:
            return [
                (command if command.is_large else command._replace(is_hidden=True), sample)
                for command, sample in self._commands
            ]
        batches = (batch for batch in self._batches.values() if batch.keys > 1)
        return sorted(
            [*self._commands, *((one.command(self._file), one.sample) for one in batches)]
        )


def starts(names: Iterable[str], after: Command | None) -> Iterator[tuple[str, int, int]]:
    """Yield each file from a mark on, with the position and the database at which to begin."""
    for name in names:
        if not after or name > after.file:
            yield name, 0, 0
        elif name == after.file:
            yield name, after.end, after.database


def mark_of(entry: aof.Entry) -> str:
    """Return the text of the mark that a FUNCTION writes; empty for other functions."""
    match = MARK_CODE.fullmatch(entry.words[-1])
    return match[1].decode() if match else ""


def _deletes_one_key(entry: aof.Entry) -> bool:
    return not entry.words[2:] and entry.words[0].upper() in (b"DEL", b"UNLINK")


def _deleting(file: str, name: str, entry: aof.Entry, gaps: Mapping[int, int]) -> Deleting:
    """Return a flush, a DEL or an UNLINK."""
    keys = entry.words[1:] if name in DELETIONS else []
    is_own = bool(keys) and all(key.startswith(OWN_KEYS) for key in keys)
    is_lost = bool(gaps) and any(start <= entry.start < end for start, end in gaps.items())
    is_in_transaction = entry.transaction is not None and entry.transaction not in gaps
    prefix = common_prefix(keys) if keys else b""
    place = file, entry.start, entry.end, name, entry.database
    command = Command(*place, len(keys), is_in_transaction, is_own or is_lost, prefix)
    return command, keys[:SAMPLE_KEYS]
