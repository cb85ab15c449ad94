"""The mark: a value inside the data that tells their age.

It is the result of a function in a library of Redis. So replicas, append-only files and snapshots
have it, and commands for keys do not see it.
"""

from __future__ import annotations

from typing import Any, NamedTuple

LIBRARY = "redis_ha"
FUNCTION = "redis_ha_mark"
READ = ("FCALL_RO", FUNCTION, "0")
"""The command that returns the mark."""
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

    @classmethod
    def parse(cls, text: str | None) -> Mark | None:
        """Return the mark of a text, None if it is none."""
        try:
            set_id, epoch, reign, time_ms, author, *parent = (text or "").strip().split(".")
            numbers: list[Any] = [int(number) for number in parent[:4]]
            return cls(set_id, int(epoch), int(reign), int(time_ms), author, *numbers, *parent[4:5])
        except ValueError:
            return None

    def __str__(self) -> str:
        return ".".join(map(str, self))

    @property
    def order(self) -> tuple[int, int, int]:
        """Return the key by which marks of one set compare."""
        return self.epoch, self.reign, self.time_ms

    @property
    def command(self) -> tuple[str, ...]:
        """Return the command that writes it."""
        return "FUNCTION", "LOAD", "REPLACE", CODE % str(self)


def reaches(mark: Mark | None, other: Mark) -> bool:
    """Say whether a mark is of the same set as another one, and not older."""
    return mark is not None and mark.set_id == other.set_id and mark.order >= other.order
