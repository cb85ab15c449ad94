"""Find the transactions of an append-only file that a power cut has interrupted.

This program runs on nodes before each start of Redis: Python 3.9, and few imports.

    transactions.py mend FILE       prepare the last file of a stopped Redis
    transactions.py gaps FILE...    print the files that have a gap

If a file ends inside a command, most servers remove only that command, and append to the open
transaction. The half transaction before these later writes is a gap. The next start applies it if
another EXEC has followed, and otherwise drops all later writes.
"""
# ruff: noqa: PTH123 - importing pathlib would take as long as all the rest

from __future__ import annotations

import mmap
import os
import re
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress

MULTI, EXEC = b"*1\r\n$5\r\nMULTI\r\n", b"*1\r\n$4\r\nEXEC\r\n"
SELECT = b"*2\r\n$6\r\nSELECT\r\n"
MARK = rb"\*4\r\n\$8\r\nFUNCTION\r\n\$4\r\nLOAD\r\n\$7\r\nREPLACE\r\n\$\d+\r\n#!lua name=redis_ha\n"
"""The guard's mark, which is never part of a client's transaction."""
COUNT, LENGTH = re.compile(rb"\*(\d+)\r\n"), re.compile(rb"\$(\d+)\r\n")
WINDOW = 1 << 15
"""A search for a command begins this many bytes early, because a value may look like commands."""
HEAD = 40
"""This many bytes hold a whole SELECT."""
LINE = 500
"""Redis reads annotations of up to 1,024 bytes."""
WHOLE, TORN, GAP = "whole", "torn", "gap"
CERTAIN, LIKELY, POSSIBLE, UNLIKELY = range(4)
"""Whether the writes of a later start begin at a position. Of equals, the first one counts."""


class Transaction:
    """A transaction in a file.

    Attributes:
        state: `TORN` if the file ends in it, `GAP` if the writes of a later start follow it.
    """

    def __init__(self, start: int, end: int) -> None:
        self.start, self.end, self.state = start, end, TORN
        self._starts: list[tuple[int, int]] = []

    def select(self, position: int, *, is_needless: bool) -> None:
        """Note a SELECT. A server begins with one after each start, also if it is needless."""
        if position == self.start + len(MULTI):  # most servers put their first one there
            self._starts.append((LIKELY if is_needless else UNLIKELY, position))
        elif is_needless:
            self.interrupt(position, is_start=True)
        else:
            self._starts.append((POSSIBLE, position))

    def interrupt(self, position: int, *, is_start: bool = False) -> None:
        """Note a command of a later start. That start may be at a SELECT before it."""
        if self.state != GAP:
            starts = [*self._starts, (CERTAIN if is_start else UNLIKELY, position)]
            self.state, self.end = GAP, min(starts)[1]


@contextmanager
def mapped(path: str | os.PathLike[str]) -> Iterator[bytes | mmap.mmap]:
    """Yield the content of a file."""
    with open(path, "rb") as file:
        if not os.fstat(file.fileno()).st_size:
            yield b""
            return
        with mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ) as data:
            yield data


def _commands(data: bytes | mmap.mmap, position: int) -> Iterator[tuple[int, int]]:
    """Yield the start and the end of each complete command or annotation.

    Raises:
        ValueError: there is something else before the end.
    """
    while line_end := data.find(b"\n", position) + 1:
        start, position = position, line_end
        for _ in range(0 if data[start] == ord("#") else _number(COUNT, data, start)):
            if not (line_end := data.find(b"\n", position) + 1):
                return
            position = line_end + _number(LENGTH, data, position) + 2
        if position > len(data):
            return
        yield start, position


def _number(pattern: re.Pattern[bytes], data: bytes | mmap.mmap, position: int) -> int:
    if not (match := pattern.match(data, position)):
        raise ValueError(f"no command at byte {position}")
    return int(match[1])


def _transactions(data: bytes | mmap.mmap, position: int = 0) -> Iterator[Transaction]:
    """Yield the transactions from a command on, up to a damage."""
    selected, mark = _last_select(data, position), re.compile(MARK)
    current, follows_select = None, False
    with suppress(ValueError):
        for start, end in _commands(data, position):
            head = data[start : min(end, start + HEAD)]
            is_select = head.startswith(SELECT)
            if current and head == EXEC:
                current.state, current.end = WHOLE, end
            elif current and is_select:
                current.select(start, is_needless=head == selected or follows_select)
            elif current and (head == MULTI or mark.match(data, start)):
                needless = (
                    head == MULTI and selected and data[end : end + len(selected)] == selected
                )
                current.interrupt(start, is_start=bool(needless))
            if head in (MULTI, EXEC):
                yield from filter(None, [current])
                current = Transaction(start, len(data)) if head == MULTI else None
            selected, follows_select = head if is_select else selected, is_select
        yield from filter(None, [current])


def _last_select(data: bytes | mmap.mmap, position: int) -> bytes:
    start = data.rfind(SELECT, 0, position)
    return b"" if start < 0 else data[start : data.find(b"*", start + 1)]


def _command_before(data: bytes | mmap.mmap, position: int) -> int:
    """Return the likely start of a command that is a `WINDOW` before a position."""
    position = max(0, position - WINDOW)
    while (position := data.rfind(b"\r\n*", 0, position)) >= 0:
        if (count := COUNT.match(data, position + 2)) and LENGTH.match(data, count.end()):
            return position + 2
    return 0


def _ends_well(data: bytes | mmap.mmap) -> bool:
    """Say whether the last commands are complete, and leave no transaction open."""
    end, is_open = 0, False
    with suppress(ValueError):
        for start, end in _commands(data, _command_before(data, len(data))):
            if end - start <= len(MULTI):
                is_open = {MULTI: True, EXEC: False}.get(data[start:end], is_open)
    return end == len(data) and not is_open


def _last_transaction(data: bytes | mmap.mmap) -> Transaction | None:
    if (start := data.rfind(MULTI)) < 0:
        return None
    near = (
        transaction
        for transaction in _transactions(data, _command_before(data, start))
        if transaction.start == start
    )
    return next(near, None) or max(_transactions(data), key=lambda found: found.start, default=None)


def unfinished(path: str | os.PathLike[str]) -> list[Transaction]:
    """Return the transactions of a file that have no EXEC of their own."""
    with mapped(path) as data:
        borders = bytes(map(len, re.findall(rb"\*1\r\n\$[45]\r\n(MULTI|EXEC)\r\n", data)))
        pairs = bytes([len("MULTI"), len("EXEC")]) * (len(borders) // 2)
        if borders == pairs:
            return []
        found = [_last_transaction(data)] if borders.startswith(pairs) else _transactions(data)
        return [transaction for transaction in found if transaction and transaction.state != WHOLE]


def _comments(size: int) -> bytes:
    """Return annotations of this size, which Redis skips."""
    count = max(0, size // LINE - 1)
    return b"".join(b"#" * (line - 2) + b"\r\n" for line in (*[LINE] * count, size - count * LINE))


def _keep(path: str, start: int, content: bytes) -> str:
    """Save a part of a file beside it; return the result in words."""
    copy = f"{path}.{time.strftime('%Y-%m-%d-%H%M%S')}-{start}.cut"
    try:
        with open(os.open(copy, os.O_WRONLY | os.O_CREAT, 0o600), "wb") as file:
            file.write(content)
            file.flush()
            os.fsync(file.fileno())
    except OSError as error:
        return f"they could not be saved: {error.strerror}"
    return f"they are saved in {copy}"


def mend(path: str) -> Iterator[str]:
    """Remove the unfinished transactions at the end of a file, and yield a line for each.

    Redis would cut the file at a gap that no EXEC follows, so annotations overwrite that gap.
    """
    with mapped(path) as data:
        if _ends_well(data):
            return
    while True:
        with mapped(path) as data:
            if not (last := _last_transaction(data)) or last.state == WHOLE:
                return
            size, result = (
                last.end - last.start,
                _keep(path, last.start, data[last.start : last.end]),
            )
        with open(path, "r+b") as file:
            file.seek(last.start)
            if last.state == TORN:
                file.truncate()
            else:
                file.write(_comments(size))
                file.flush()
            os.fsync(file.fileno())
        yield f"removed {size} bytes of a transaction that a power loss had interrupted; {result}"


def with_gaps(*paths: str) -> Iterator[str]:
    """Yield the files that have a gap."""
    for path in paths:
        with suppress(FileNotFoundError):  # a rewrite has replaced it
            if any(transaction.state == GAP for transaction in unfinished(path)):
                yield path


if __name__ == "__main__":
    for text in mend(sys.argv[2]) if sys.argv[1] == "mend" else with_gaps(*sys.argv[2:]):
        sys.stdout.write(f"{text}\n")
