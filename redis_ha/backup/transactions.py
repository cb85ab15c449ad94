"""Find the transactions of an append-only file that a power loss has interrupted.

If a file ends inside a command, most servers remove only that command, and append to the open
transaction. The half transaction before these later writes is a gap. The next start applies it if
another EXEC has followed, and otherwise drops all later writes.

This module runs on nodes before each start of Redis: Python 3.9, and few imports.
"""

from __future__ import annotations

import mmap
import os
from collections.abc import Iterator, Sequence
from contextlib import suppress

from .aof import MULTI, Damaged, Entry, Hole, Words, mapped, read_commands, scan

TORN, GAP = "torn", "gap"
MARK, MARK_CODE = [b"FUNCTION", b"LOAD", b"REPLACE"], b"#!lua name=redis_ha\n"
"""The guard's mark, which is never part of a client's transaction."""


class Transaction:
    """A transaction without an EXEC of its own.

    Attributes:
        state: `TORN` if the file ends in it, `GAP` if the writes of a later start follow it.
        is_certain: it cannot end anywhere else. Otherwise `end` is the most likely position.
    """

    def __init__(self, start: int, end: int, state: str, *, is_certain: bool = True) -> None:
        self.start, self.end, self.state, self.is_certain = start, end, state, is_certain


def unfinished(path: str | os.PathLike[str], holes: Sequence[Hole] = ()) -> list[Transaction]:
    """Return the unfinished transactions of a file that may grow, up to damage besides `holes`."""
    transactions = []
    with mapped(path) as data, suppress(Damaged):
        if isinstance(data, mmap.mmap) and data.find(MULTI) >= 0:
            for multi in _suspects(path, holes):
                if multi.end <= len(data) and not _is_whole(data, multi):
                    transactions.append(_examine(data, multi))
    return transactions


def _suspects(path: str | os.PathLike[str], holes: Sequence[Hole]) -> Iterator[Entry]:
    """Yield each MULTI that is still open at the next one, and the last one."""
    previous = None
    for multi in scan(path, r"1\r\n\$5\r\nMULTI", holes=holes):
        if previous and multi.transaction is not None:
            yield previous
        previous = multi
    if previous:
        yield previous


def _is_whole(data: mmap.mmap, multi: Entry) -> bool:
    data.seek(multi.end)
    names = (words[0].upper() for words in read_commands(data))
    return next((name for name in names if name in (b"MULTI", b"EXEC")), None) == b"EXEC"


def _examine(data: mmap.mmap, multi: Entry) -> Transaction:
    """Find the end of a transaction that has no EXEC.

    After a start, the first write of a server begins with SELECT, or with MULTI and SELECT. So a
    gap ends at one of these, and not after a mark or another MULTI. Only a start causes a SELECT
    that has no effect, except directly after MULTI.
    """
    data.seek(start := multi.end)
    commands = read_commands(data)
    database, follows_select = multi.database, False
    ends: list[tuple[bool, int]] = []  # whether an end is unlikely, and its position
    for words in commands:
        name = words[0].upper()
        if name == b"SELECT":
            is_first, is_needless = start == multi.end, follows_select or int(words[1]) == database
            if is_needless and not is_first:
                return Transaction(multi.start, start, GAP)
            ends.append((is_first and not is_needless, start))
            database = int(words[1])
        elif name == b"MULTI" or _is_mark(words):
            following = next(commands, [b"SELECT"]) if name == b"MULTI" else words
            if following == [b"SELECT", b"%d" % database]:
                return Transaction(multi.start, start, GAP)
            ends += [(False, start)] if following[0] == b"SELECT" else []
            _, end = min(ends, default=(False, start))
            return Transaction(multi.start, end, GAP, is_certain=len(ends) == 1)
        start, follows_select = data.tell(), name == b"SELECT"
    return Transaction(multi.start, len(data), TORN)


def _is_mark(words: Words) -> bool:
    return words[:-1] == MARK and words[-1].startswith(MARK_CODE)
