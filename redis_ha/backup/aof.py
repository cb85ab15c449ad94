"""The parser of append-only files, for the repair, the history and the undo.

A stored value may look like commands. So the parser never searches: it begins where a command is
known to begin, and skips each argument by its length.

This module runs on nodes before each start of Redis: Python 3.9, and few imports.
"""
# ruff: noqa: PTH123 - importing pathlib or typing would take as long as all the rest

from __future__ import annotations

import mmap
import os
import re
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from functools import cache, lru_cache

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import IO

MULTI, EXEC = b"*1\r\n$5\r\nMULTI\r\n", b"*1\r\n$4\r\nEXEC\r\n"
LENGTH = re.compile(rb"\$(\d+)\r\n")
HEADER = rb"(?:#[^\r\0]*\r\n)*(?:\*(\d+)\r\n)?"
RESUMPTIONS = (rb"\*\d+\r\n\$", rb"#TS:")
"""The patterns of what Redis writes after a hole."""
BEGINNING = r"1\r\n\$5\r\nMULTI"
"""The pattern of MULTI for `scan`."""
RESIDENT_BYTES = 1 << 24
"""A scan releases the pages of a file each time it has read this much."""
Words = list[bytes]
"""The name of a command and its arguments."""


class Damaged(ValueError):
    """A file contains bytes that are neither a command nor the beginning of one."""


class Entry:
    """A complete command in a file.

    Attributes:
        database: the database selected at that point.
        transaction: the start of the last MULTI before it; None if an EXEC has closed it.
    """

    def __init__(
        self, start: int, end: int, words: Words, database: int, transaction: int | None
    ) -> None:
        self.start, self.end, self.words = start, end, words
        self.database, self.transaction = database, transaction


class Hole:
    """Zeros before a command. Redis refuses to load a file that has them.

    After a short write to a full disk, Redis truncates the file but keeps its offset. The first
    hole therefore replaces nothing. But Redis does not count it, so the next truncation cuts off
    complete writes.

    Attributes:
        start: includes a command or a transaction whose end the zeros have replaced.
        has_lost_writes: True if writes are missing even if the cause was a full disk.
    """

    def __init__(self, start: int, end: int, *, has_lost_writes: bool) -> None:
        self.start, self.end, self.has_lost_writes = start, end, has_lost_writes


@contextmanager
def mapped(path: str | os.PathLike[str]) -> Iterator[bytes | mmap.mmap]:
    """Yield the content of a file."""
    with open(path, "rb") as file:
        if not os.fstat(file.fileno()).st_size:
            yield b""
            return
        with mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ) as data:
            yield data


def read_commands(file: IO[bytes] | mmap.mmap) -> Iterator[Words]:
    """Yield the complete commands from the current position of a file, which may still grow.

    The position must be the beginning of a command. Afterwards it is the end of the command just
    yielded, and finally the end of the last complete command.

    Raises:
        Damaged: something else follows.
    """
    while header := file.readline():
        if header.startswith(b"#") and header.endswith(b"\n"):  # an annotation
            continue
        words, consumed = [], len(header)
        count = None if header.startswith(b"#") else _number(b"*", header)
        for _ in range(count or 0):
            line = file.readline()
            consumed += len(line)
            if (length := _number(b"$", line)) is None:
                break
            word = file.read(length + 2)
            consumed += len(word)
            if len(word) < length + 2:
                break
            words.append(word[:-2])
        if len(words) != count:
            file.seek(-consumed, os.SEEK_CUR)
            return
        yield words


@lru_cache(maxsize=4096)  # a few lines make up most files
def _number(sign: bytes, line: bytes) -> int | None:
    """Return the number of a line such as `*3` or `$5`; None if the file ends in that line."""
    if line[:1] == sign and line[-2:] == b"\r\n" and line[1:-2].isdigit() and line != b"*0\r\n":
        return int(line[1:-2])
    digits = line[1:-1] if line.endswith(b"\r") else line[1:]
    is_cut_short = line in (b"", sign) or (line[:1] == sign and digits.isdigit())
    if is_cut_short:
        return None
    raise Damaged(f"the append-only file has {line[:20]!r} in place of a command")


def find_holes(path: str | os.PathLike[str]) -> list[Hole]:
    """Return the holes of a file, up to any other damage. Zeros inside a value are data."""
    zeros = re.compile(rb"[^\0\n]{0,20}\0+(?=%b)" % b"|".join(RESUMPTIONS))
    holes: list[Hole] = []
    position = 0
    with mapped(path) as data:
        # This search only saves the time for parsing a file that cannot have another hole.
        while any(re.compile(b"\0" + one).search(data, position) for one in RESUMPTIONS):
            committed, complete, stop = _parse_to_damage(data, position)
            if not (match := zeros.match(data, stop)):
                break
            is_lossy, position = bool(holes or data[complete]), match.end()
            holes.append(Hole(committed if is_lossy else stop, position, has_lost_writes=is_lossy))
    return holes


def _parse_to_damage(data: bytes | mmap.mmap, position: int) -> tuple[int, int, int]:
    """Return the starts of the transaction, of the command and of the line where parsing fails."""
    header, committed, is_open = re.compile(HEADER), position, False
    while (match := header.match(data, position)) and match[1]:
        start, position = position, match.end()
        for _ in range(int(match[1])):
            if not (length := LENGTH.match(data, position)):
                return committed, start, position
            position = min(length.end() + int(length[1]), len(data)) + 2
            if data[position - 2 : position] != b"\r\n":
                return committed, start, position - 2
        if match[1] == b"1":
            command = data[match.start(1) - 1 : position].upper()
            is_open = {MULTI: True, EXEC: False}.get(command, is_open)
        committed = committed if is_open else position
    stop = match.end() if match else position
    return committed, stop, stop


def scan(  # noqa: C901 - the hot loop of the history
    path: str | os.PathLike[str],
    pattern: str,
    *,
    in_transactions: tuple[str, int] = ("", 0),
    position: int = 0,
    database: int = 0,
    holes: Sequence[Hole] = (),
    on_damage: Callable[[int], object] = lambda _: None,
) -> Iterator[Entry]:
    r"""Yield the complete commands of a file that match a pattern, up to any damage.

    Args:
        pattern: matches a command from after its `*` to the end of an argument, in any letter
            case. For example, `2\r\n\$3\r\nDEL` matches each DEL of one key.
        in_transactions: such a pattern for commands that are wanted only if a transaction has a
            given number of them, or a command of `pattern`. It may also yield some others.
        position, database: the beginning of a command, and the database that is selected there.
        holes: the holes to skip.
        on_damage: receives the position if the scan ends at damage.
    """
    counted, least = in_transactions
    inner = f"{pattern}|{counted}" if counted else pattern
    # Stopping before each MULTI gives the faster pattern a chance to skip that transaction.
    rest = f"{inner}|{BEGINNING}" if counted else pattern
    inside, outside = (re.compile(rf"\*(?i:{one})\r".encode()) for one in (inner, pattern))
    released, transaction = position, None
    ahead = [hole for hole in holes if hole.end > position]
    with mapped(path) as data:
        while isinstance(data, mmap.mmap):  # an empty file has no map
            if position - released > RESIDENT_BYTES:
                data.madvise(mmap.MADV_DONTNEED)
                released = position
            span = data, position, ahead[0].start if ahead else len(data)
            if ahead and position >= ahead[0].start:
                position = ahead.pop(0).end
            elif (outside if transaction is None else inside).match(*span):
                if not (words := _read_at(data, position, on_damage)):
                    return
                start, position, name = position, data.tell(), words[0].upper()
                yield Entry(start, position, words, database, transaction)
                database = int(words[1]) if name == b"SELECT" else database
                transaction = {b"MULTI": start, b"EXEC": None}.get(name, transaction)
            elif match := (
                (transaction is None and _all_but(pattern, counted, least).match(*span))
                or _all_but(rest).match(*span)
            ):
                position, database = match.end(), int(match[1] or database)
                transaction = _transaction_at_end(match) if match[2] else transaction
            elif match := LENGTH.match(*span):
                position = min(match.end() + int(match[1]) + 2, len(data))
            elif data[position : position + len(MULTI)].upper() == MULTI:
                transaction, position = position, position + len(MULTI)
            else:
                if data.find(b"\n", position) >= 0:  # otherwise the file ends in this line
                    on_damage(position)
                return


def _read_at(data: mmap.mmap, position: int, on_damage: Callable[[int], object]) -> Words | None:
    """Return the command at a position; None if it is incomplete or damaged."""
    data.seek(position)
    try:
        return next(read_commands(data), None)
    except Damaged:
        on_damage(position)
        return None


def _transaction_at_end(match: re.Match[bytes]) -> int | None:
    return match.end(2) + len(b"\r\n") - len(MULTI) if match[2].upper() == b"MULTI" else None


@cache
def _all_but(pattern: str, counted: str = "", least: int = 0) -> re.Pattern[bytes]:
    """Return a pattern that skips other commands. A loop in Python would take ten times as long.

    It stops before a long argument. It captures the last database that the commands select, and the
    last MULTI or EXEC. With `counted`, it enters a transaction only if that has fewer than `least`
    such commands.
    """
    select = r"2\r\n\$6\r\n(?i:SELECT)\r\n\$\d+\r\n(\d+)"
    border = r"1\r\n\$[45]\r\n((?i:MULTI|EXEC))"
    allowed = rf"(?!(?i:{pattern})\r)"
    if counted:
        ending = rf"{pattern}|{counted}|{BEGINNING}|1\r\n\$4\r\nEXEC"
        others = rf"\r\n(?:(?:\${_lengths()}|\*(?!(?i:{ending})\r)\d+)\r\n){{0,1000}}\*"
        part = rf"(?:{BEGINNING}|(?=(?i:{counted})\r)\d+){others}"
        small = rf"(?:{part}){{1,{least}}}1\r\n\$4\r\nEXEC"
        allowed += rf"(?:(?!(?i:{BEGINNING})\r)|(?={small}))"
    line = rf"\${_lengths()}|\*{allowed}(?:{select}|{border}|\d+)|#[^\r]*"
    return re.compile(rf"(?:(?:{line})\r\n){{1,1000}}".encode(), re.DOTALL)


def _lengths(digits: str = "") -> str:
    r"""Return a pattern for the length and the bytes of an argument of less than 1000 bytes.

    A pattern cannot read a number, so it has a branch for each: `3\r\n.{3}|31\r\n.{31}|…`.
    """
    ends = [rf"\r\n.{{{digits}}}"] if digits else []
    more = [] if len(digits) == len("999") or digits == "0" else "0123456789"
    return f"(?:{'|'.join([*ends, *(digit + _lengths(digits + digit) for digit in more)])})"
