"""The mark: a value inside the data that tells their age.

It is the result of a function in a library of Redis. So replicas, append-only files and snapshots
have it, and commands for keys do not see it.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any, NamedTuple

LIBRARY = "redis_ha"
FUNCTION = "redis_ha_mark"
READ = ("FCALL_RO", FUNCTION, "0")
"""The command that returns the mark."""
NO_DOUBT = (0, 0, 0)
CODE = (
    f"#!lua name={LIBRARY}\nredis.register_function{{function_name='{FUNCTION}', "
    "flags={'no-writes', 'allow-stale'}, callback=function() return '%s' end}"
)


class Mark(NamedTuple):
    """A position in the history of a set.

    Args:
        set_id: is chosen with the first mark. Marks of different sets do not compare.
        epoch: the configuration epoch in which the Sentinels named the master.
        reign: counts the masters, also those that resumed after a restart.
        time_ms: the master's clock; it always rises within a reign.
        author: the beginning of the master's `run_id`.
        parent_reign, parent_ms, parent_tail: the position at which this reign began.
        is_sure: 1 if servers without a restart proved that it began with all confirmed writes.
        parent_author: the author of the mark at which this reign began.
        doubt_reign, doubt_ms, doubt_tail: where the first reign without that proof began, of
            those since all replicas were linked. Zeros if there is none.
    """

    set_id: str
    epoch: int
    reign: int
    time_ms: int
    author: str
    parent_reign: int = 0
    parent_ms: int = 0
    parent_tail: int = 0
    is_sure: int = 1
    parent_author: str = ""
    doubt_reign: int = 0
    doubt_ms: int = 0
    doubt_tail: int = 0

    @classmethod
    def parse(cls, text: str | None) -> Mark | None:
        """Return the mark of a text, None if it is none."""
        words = (text or "").strip().split(".")
        try:
            values: list[Any] = [
                word if name in ("set_id", "author", "parent_author") else int(word)
                for name, word in zip(cls._fields, words)
            ]
            return cls(*values)
        except (TypeError, ValueError):
            return None

    def __str__(self) -> str:
        return ".".join(map(str, self))

    @property
    def order(self) -> tuple[int, int, int]:
        """Return the key by which marks of one set compare."""
        return self.epoch, self.reign, self.time_ms

    @property
    def is_first(self) -> bool:
        """Say whether it begins a reign. Each replica that joins may write that mark, also late."""
        return self.time_ms == self.parent_ms + 1

    @property
    def doubt(self) -> tuple[int, int, int]:
        """Return the position after which an absent server may have confirmed writes."""
        return self.doubt_reign, self.doubt_ms, self.doubt_tail

    def with_doubt(self, position: tuple[int, int, int]) -> Mark:
        """Return it with another `doubt`."""
        return self._replace(doubt_reign=position[0], doubt_ms=position[1], doubt_tail=position[2])

    @property
    def command(self) -> tuple[str, ...]:
        """Return the command that writes it."""
        return "FUNCTION", "LOAD", "REPLACE", CODE % str(self)


def reaches(mark: Mark | None, other: Mark) -> bool:
    """Say whether a mark is of the same set as another one, and not older."""
    return mark is not None and mark.set_id == other.set_id and mark.order >= other.order


class Tail(NamedTuple):
    """The writes after a mark in an append-only file.

    Args:
        size: their bytes, -1 if unknown.
        is_exact: a rewrite has moved none of them to the base file.
        mark: the mark that they follow, if the file has it.
    """

    size: int = -1
    is_exact: bool = False
    mark: Mark | None = None


def tail_after(mark: Mark, marks: Iterable[tuple[Mark | None, int]]) -> Tail:
    """Return the tail of a mark. If it is a first mark that came late, an earlier one counts.

    Args:
        marks: those in the file with the bytes of writes after each, the last one first. The
            beginning of the file follows as None.
    """
    tail, size = None, 0
    for found, size in marks:
        if found is None:
            break
        if tail and (found.author != mark.author or found.reign < mark.reign):
            return tail._replace(is_exact=True)
        if tail or found == mark:
            tail = Tail(size, not found.is_first, found)
            if tail.is_exact:
                break
    return tail or Tail(size)
