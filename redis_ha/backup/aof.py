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
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from functools import cache, lru_cache

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import IO

MULTI, EXEC = b"*1\r\n$5\r\nMULTI\r\n", b"*1\r\n$4\r\nEXEC\r\n"
LENGTH = re.compile(rb"\$(\d+)\r\n")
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
    if re.fullmatch(rb"(?:\%b(?:\d+\r?)?)?" % sign, line):
        return None
    raise Damaged(f"the append-only file has {line[:20]!r} in place of a command")


def scan(
    path: str | os.PathLike[str],
    pattern: str,
    *,
    in_transactions: tuple[str, int] = ("", 0),
    position: int = 0,
    database: int = 0,
) -> Iterator[Entry]:
    r"""Yield the complete commands of a file that match a pattern, up to any damage.

    Args:
        pattern: matches a command from after its `*` to the end of an argument, in any letter
            case. For example, `2\r\n\$3\r\nDEL` matches each DEL of one key.
        in_transactions: such a pattern for commands that are wanted only if a transaction has a
            given number of them, or a command of `pattern`. It may also yield some others.
        position, database: the beginning of a command, and the database that is selected there.
    """
    counted, least = in_transactions
    inner = f"{pattern}|{counted}" if counted else pattern
    # Stopping before each MULTI gives the faster pattern a chance to skip that transaction.
    rest = f"{inner}|{BEGINNING}" if counted else pattern
    inside, outside = (re.compile(rf"\*(?i:{one})\r".encode()) for one in (inner, pattern))
    released, transaction = position, None
    with mapped(path) as data, suppress(Damaged):
        while isinstance(data, mmap.mmap):  # an empty file has no map
            if position - released > RESIDENT_BYTES:
                data.madvise(mmap.MADV_DONTNEED)
                released = position
            if (outside if transaction is None else inside).match(data, position):
                data.seek(position)
                if not (words := next(read_commands(data), None)):
                    return
                start, position, name = position, data.tell(), words[0].upper()
                yield Entry(start, position, words, database, transaction)
                database = int(words[1]) if name == b"SELECT" else database
                transaction = {b"MULTI": start, b"EXEC": None}.get(name, transaction)
            elif match := (
                (transaction is None and _all_but(pattern, counted, least).match(data, position))
                or _all_but(rest).match(data, position)
            ):
                position, database = match.end(), int(match[1] or database)
                transaction = _transaction_at_end(match) if match[2] else transaction
            elif match := LENGTH.match(data, position):
                position = min(match.end() + int(match[1]) + 2, len(data))
            elif data[position : position + len(MULTI)].upper() == MULTI:
                transaction, position = position, position + len(MULTI)
            else:
                return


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
