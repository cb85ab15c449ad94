"""The mark: a value stored with the data that shows how recent they are.

It is the return value of a function in a Redis library. Replicas, append-only files and snapshots
therefore contain it, while commands that work on keys never see it.
"""

from __future__ import annotations

from collections.abc import Iterable
from functools import lru_cache
from typing import Any, NamedTuple

LIBRARY = "redis_ha"
FUNCTION = "redis_ha_mark"
READ = ("FCALL_RO", FUNCTION, "0")
"""The command that returns the mark."""
CODE = (
    f"#!lua name={LIBRARY}\nredis.register_function{{function_name='{FUNCTION}', "
    "flags={'no-writes', 'allow-stale'}, callback=function() return '%s' end}"
)
Position = tuple[int, int, int]
"""A point in a set's sequence of writes: the term and time of a mark, and the tail after it."""
NOWHERE: Position = (0, 0, 0)


class Mark(NamedTuple):
    """A mark. Its text is stored with the data, so the fields and their order must not change.

    Args:
        set_id: chosen with the set's first mark. Marks of different sets are not comparable.
        epoch: the configuration epoch in which the Sentinels named the master.
        term: rises with each new master, including one that resumes after a restart.
        time_ms: the master's clock; it always rises within a term.
        master_id: the first characters of the master's `run_id`.
        parent_term, parent_ms, parent_tail: the position at which this term began.
        is_proven: 1 if the term is certain to have begun with all confirmed writes.
        parent_master_id: the master that wrote the mark at which this term began.
        unproven_term, unproven_ms, unproven_tail: see `unproven`.
    """

    set_id: str
    epoch: int
    term: int
    time_ms: int
    master_id: str
    parent_term: int = 0
    parent_ms: int = 0
    parent_tail: int = 0
    is_proven: int = 1
    parent_master_id: str = ""
    unproven_term: int = 0
    unproven_ms: int = 0
    unproven_tail: int = 0

    @staticmethod
    @lru_cache(maxsize=64)
    def parse(text: str | None) -> Mark | None:
        """Parse a mark; return None if the text is not one."""
        words = (text or "").strip().split(".")
        try:
            values: list[Any] = [
                word if name.endswith("_id") else int(word)
                for name, word in zip(Mark._fields, words)
            ]
            return Mark(*values)
        except (TypeError, ValueError):
            return None

    def __str__(self) -> str:
        return ".".join(map(str, self))

    @property
    def order(self) -> tuple[int, int, int]:
        """The sort key for marks of the same set."""
        return self.epoch, self.term, self.time_ms

    @property
    def is_first(self) -> bool:
        """True if it begins a term. Any joining replica's guard may write that mark, even late."""
        return self.time_ms == self.parent_ms + 1

    @property
    def start(self) -> Position:
        """The position at which its term began."""
        return self.parent_term, self.parent_ms, self.parent_tail

    @property
    def unproven(self) -> Position:
        """The position after which an absent server may have confirmed writes.

        That is the start of the first unproven term since all replicas were linked, or `NOWHERE`.
        """
        return self.unproven_term, self.unproven_ms, self.unproven_tail

    def with_unproven(self, position: Position) -> Mark:
        """Return a copy with a different `unproven` position."""
        term, time_ms, tail = position
        return self._replace(unproven_term=term, unproven_ms=time_ms, unproven_tail=tail)

    @property
    def command(self) -> tuple[str, ...]:
        """The command that writes this mark."""
        return "FUNCTION", "LOAD", "REPLACE", CODE % str(self)


def reaches(mark: Mark | None, other: Mark) -> bool:
    """Return True if `mark` belongs to the same set as `other`, and is at least as recent."""
    return mark is not None and mark.set_id == other.set_id and mark.order >= other.order


class Tail(NamedTuple):
    """The writes after a mark in an append-only file.

    Args:
        size: their size in bytes, -1 if unknown.
        is_exact: no rewrite has moved any of them to the base file.
        mark: the mark that they follow, if it is in the file.
    """

    size: int = -1
    is_exact: bool = False
    mark: Mark | None = None


def tail_after(wanted: Mark | None, marks: Iterable[tuple[Mark | None, int]]) -> Tail:
    """Return the tail after `wanted`, or after the last mark in the file if `wanted` is None.

    A first mark may arrive after later marks of its term. The tail then starts at the last of
    those.

    Args:
        marks: the file's marks, newest first, each with the bytes of writes after it. A final
            None stands for the start of the file.
    """
    marks = iter(marks)
    found, size = next(pair for pair in marks if pair[0] is None or wanted in (None, pair[0]))
    if found is None:  # a rewrite has moved the mark to the base file
        return Tail(size)
    tail = Tail(size, not found.is_first, found)
    while not tail.is_exact:  # a first mark may follow later marks of its term
        earlier, size = next(marks)
        if earlier is None:
            break
        if earlier.master_id != found.master_id or earlier.term < found.term:
            return tail._replace(is_exact=True)
        tail = Tail(size, not earlier.is_first, earlier)
    return tail
