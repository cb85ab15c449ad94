"""Dumps of a TYPO3 database: find out what a file is, and convert it for MariaDB.

Only definitions change. Rows stay as they are, whatever their text looks like. The import has the
rights of the site's account, so a dump cannot reach another database.
"""

import re
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from enum import Enum, auto
from gzip import GzipFile
from pathlib import Path
from typing import Any, BinaryIO
from zipfile import BadZipFile, ZipFile

from redis_ha.archive import DAMAGE
from redis_ha.errors import RedisHaError
from redis_ha.input_files import decompressor
from redis_ha.text import shorten

REVISION = 2
"""Raise this when the conversion changes, so that saved results are not reused."""
BOM = b"\xef\xbb\xbf"
HEAD_SIZE = 4096
ZIP = b"PK\x03\x04"
FOREIGN = re.compile(rb"\A[^\n]{0,300}\0|PostgreSQL database|\APRAGMA foreign_keys")
"""The start of a binary file, or of a dump whose tables would pass for those of MySQL."""
WANTED = "expected a MySQL or MariaDB dump, as written by `mysqldump --result-file=dump.sql`"
TABLE = re.compile(
    rb"CREATE\s+TABLE\s+(?:IF\s+NOT\s+EXISTS\s+)?(?:`?\w+`?\.)?`?(\w+)", re.IGNORECASE
)
FIRST_TABLE = b"pages"
"""Every TYPO3 database has this table."""


class StatementKind(Enum):
    """What a statement does."""

    DATA = auto()
    """It inserts rows. Their strings may look like anything, and are not changed."""
    DEFINITION = auto()
    SKIPPED = auto()
    """It selects a database or changes the server."""


START = r"(?:/\*!\d*\s*)?"
"""MySQL hides statements in comments from other servers."""
KINDS = {
    re.compile(pattern.encode(), re.IGNORECASE): kind
    for pattern, kind in (
        (r"(?:INSERT|REPLACE)\b", StatementKind.DATA),
        (rf"{START}(?:CREATE|DROP|ALTER)\s+(?:DATABASE|SCHEMA)\b", StatementKind.SKIPPED),
        (r"USE\b", StatementKind.SKIPPED),
        (r"SET\s+(?:@@)?(?:GLOBAL\b|SESSION\.SQL_LOG_BIN)", StatementKind.SKIPPED),
    )
}
NOISE = (b"/*M!999999", b"mysqldump: ")
"""Lines that are not statements, and that MariaDB refuses."""
COMMENT_START = b"/*"
NOT_CODE = re.compile(
    rb"""(?=['"`/\#-])(?:
        '[^'\\]*(?:\\.[^'\\]*)*' | "[^"\\]*(?:\\.[^"\\]*)*" | `[^`]*`
        | /\*(?!M?!).*?\*/ | (?:\#|--\s).*
        | (['"`]|/\*(?!M?!)).*
    )""",
    re.VERBOSE | re.DOTALL,
)
"""A string, quoted name or comment. The group is its delimiter if it continues in the next line."""
DATABASE = re.compile(rb"USE\s+`?([^`;\s]+)", re.IGNORECASE)
DEFINER = re.compile(
    rb"\bDEFINER\s*=\s*(?:`[^`]*`|'[^']*'|[\w.%-]+)(?:@(?:`[^`]*`|'[^']*'|[\w.%-]+))?",
    re.IGNORECASE,
)
"""The account that owns a view or a trigger. It does not exist on the copy."""
COLLATION = re.compile(rb"\butf8mb4_\w*0900\w*")
"""The collations of MySQL 8, which other servers do not support."""
SENSITIVE, INSENSITIVE = b"utf8mb4_nopad_bin", b"utf8mb4_unicode_520_nopad_ci"
"""The most similar collations of MariaDB. They too compare spaces at the end."""
TOOL_HEADS = (b"-- MySQL dump", b"-- MariaDB dump")
LAST_LINE = b"-- Dump completed"
"""The tools with these first lines also write this last one."""


@dataclass
class Conversion:
    """The conversion of one dump, line by line, so that line numbers are preserved.

    Args:
        collations: the collations that were replaced.
        databases: the databases that the dump selects.
    """

    collations: set[str] = field(default_factory=set)
    databases: set[str] = field(default_factory=set)
    has_pages: bool = False
    is_complete: bool = True
    _kind: StatementKind | None = None
    """The kind of the present statement; None between two."""
    _unclosed: bytes = b""
    """The delimiter of a string, quoted name or comment that an earlier line has opened."""

    def convert(self, lines: Iterable[bytes]) -> Iterator[bytes]:
        """Yield the lines for MariaDB.

        Raises:
            RedisHaError: statements would be lost.
        """
        for number, line in enumerate(lines, 1):
            is_between_statements = self._kind is None and not self._unclosed
            if is_between_statements and line.lstrip().startswith(NOISE):
                yield b"\n"
            elif is_between_statements and line.lstrip().startswith(b"--"):
                self._read_comment(line.lstrip())
                yield line
            else:
                yield self._converted(line, number)
        if self._unclosed:
            raise RedisHaError(f"incomplete: a {self._unclosed.decode()} is never closed")

    def _converted(self, line: bytes, number: int) -> bytes:
        was_unclosed = self._unclosed
        code = self._code(line)
        kind = self._kind or _kind_of(code)
        is_use = self._kind is None and code.upper().split()[:1] == [b"USE"]
        if is_use and (database := DATABASE.search(line)):
            self.databases.add(database[1].decode(errors="replace"))
        # The client accepts USE without a semicolon.
        self._kind = None if code.endswith(b";") or (is_use and b";" not in code) else kind
        if kind is not StatementKind.SKIPPED:
            return self._definition(line) if kind is StatementKind.DEFINITION else line
        others = {_kind_of(statement.strip()) for statement in code.split(b";")[1:]}
        if others - {kind, None} or COMMENT_START in (was_unclosed, self._unclosed):
            raise RedisHaError(
                f"line {number} selects a database or changes the server, and has other content "
                "too: give that statement a line of its own"
            )
        return b"\n"

    def _code(self, line: bytes) -> bytes:
        """Return a line without its strings, quoted names and comments."""
        parts = NOT_CODE.split(self._unclosed + b" " + line)
        self._unclosed = (parts[-2] or b"") if len(parts) > 1 else b""
        return b" ".join(parts[::2]).strip()

    def _read_comment(self, line: bytes) -> None:
        if line.startswith(TOOL_HEADS):
            self.is_complete = False
        elif line.startswith(LAST_LINE):
            self.is_complete = True

    def _definition(self, line: bytes) -> bytes:
        if table := TABLE.search(line):
            self.has_pages |= table[1] == FIRST_TABLE
        return COLLATION.sub(self._known_collation, DEFINER.sub(b"", line))

    def _known_collation(self, name: re.Match[bytes]) -> bytes:
        self.collations.add(name[0].decode())
        return INSENSITIVE if name[0].endswith(b"_ci") else SENSITIVE


def _kind_of(code: bytes) -> StatementKind | None:
    """Return the kind of the statement that begins with this code; None if there is no code."""
    kinds = (kind for start, kind in KINDS.items() if start.match(code))
    return next(kinds, StatementKind.DEFINITION) if code else None


def convert_dump(path: Path, target: BinaryIO | GzipFile) -> tuple[str, ...]:
    """Write a dump as MariaDB loads it into any database; return the collations that it replaced.

    Raises:
        RedisHaError: it is not a complete dump of one TYPO3 database on MySQL or MariaDB.
    """
    conversion = Conversion()
    try:
        with _opened(path) as source:
            _require_mysql(source)
            for line in conversion.convert(source):
                target.write(line)
    except (*DAMAGE, BadZipFile) as error:
        raise RedisHaError(f"damaged or not readable: {error}") from None
    if not conversion.is_complete:
        raise RedisHaError(f"incomplete: its last line `{LAST_LINE.decode()}` is missing")
    if len(conversion.databases) > 1:
        names = shorten(", ".join(sorted(conversion.databases)))
        raise RedisHaError(f"has several databases ({names}): dump only the site's database")
    if not conversion.has_pages:
        raise RedisHaError(f"has no table `{FIRST_TABLE.decode()}`; {WANTED}")
    return tuple(sorted(conversion.collations))


def _require_mysql(source: Any) -> None:
    """Skip a byte-order mark.

    Raises:
        RedisHaError: the file is not a MySQL dump.
    """
    head = source.peek(HEAD_SIZE)[:HEAD_SIZE]
    if FOREIGN.search(head):
        raise RedisHaError(f"{WANTED}, plain or compressed with gzip, xz, bzip2 or zip")
    if head.startswith(BOM):
        source.read(len(BOM))


@contextmanager
def _opened(path: Path) -> Iterator[Any]:
    """Open a dump, compressed or not."""
    with path.open("rb") as file:
        start = file.read(HEAD_SIZE)
    if start.startswith(ZIP):
        with ZipFile(path) as archive, archive.open(_dump_in(archive)) as file:
            yield file
        return
    unpack = decompressor(start)
    with unpack(path) if unpack else path.open("rb") as file:
        yield file


def _dump_in(archive: ZipFile) -> str:
    """Return the name of the only file in an archive; macOS adds others to it."""
    files = [info for info in archive.infolist() if not info.is_dir()]
    names = [info.filename for info in files if not info.filename.startswith("__MACOSX/")]
    if len(names) != 1:
        raise RedisHaError(f"has {len(names)} files: zip only the dump")
    if files[0].flag_bits & 1:
        raise RedisHaError("needs a password: unpack it")
    return names[0]
