"""Read and write the guard's state files, and read Redis's append-only files."""

from __future__ import annotations

import mmap
import os
import re
import time
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path

from .mark import CODE, Mark

# Entries in the guard's state directory
NOTE = "note"
LOADED = "loaded"
"""Contains the `run_id` of Redis, and the monotonic time at which it had loaded its data."""
CHOSEN = "chosen"
"""Exists if an operator has selected this node's data."""
EXCLUDED = "never"
"""Exists if an operator has set `replica-priority` to 0."""
MAINTENANCE = "maintenance"
"""A directory with an empty file for each address in maintenance."""
STAY = "stay"
"""Contains the `run_id` of a Redis that must not hand over."""
REPLACED = "replaced"
"""A directory with an entry for each set of saved files."""
ALARM = ".alarm"
"""The suffix of the file that flags an entry in `REPLACED` until an operator acknowledges it."""
OLDER_DATA = "older-data"
"""Exists from a resumption with older data until an operator acknowledges that alarm."""
PLACES = ("dir", "appendonly", "appenddirname", "appendfilename", "dbfilename")
"""The settings that locate the data files."""
NO_WRITES = {
    b"*2\r\n$6\r\nSELECT\r\n": re.compile(rb"\$\d\r\n\d+\r\n"),
    b"#TS:": re.compile(rb"\d+\r\n"),
}
"""The beginning and the rest of entries that are not writes. Their positions differ by server."""
HOLE_BEGIN = b"\r\n\0"
HOLE = re.compile(rb"(?=(\0*))\1(?:\*\d+\r\n\$|#TS:)")
"""The zeros that a full disk leaves. The lookahead prevents backtracking in a value of zeros."""
MARK_BEGIN = b"*4\r\n$8\r\nFUNCTION\r\n$4\r\nLOAD\r\n$7\r\nREPLACE\r\n"
MARK = re.compile(
    re.escape(MARK_BEGIN) + rb"\$\d+\r\n" + re.escape(f"{CODE}\r\n".encode()) % rb"([\w.-]+)"
)
ENTRY = re.compile(
    r"""^file ("(?:[^"\\\0]|\\(?!x00).)*"|[^\s"'\0][^\s\0]*) seq ([0-9]{1,19}) type ([bih])""",
    re.MULTILINE,
)
"""A manifest line: a base file, an incremental file, or a file that Redis will delete."""
ESCAPE = re.compile(rb"\\(?:x([0-9a-fA-F]{2})|(.))")
CONTROLS = {b"n": b"\n", b"r": b"\r", b"t": b"\t", b"b": b"\b", b"a": b"\a"}
"""Redis reads any other character after a backslash as itself."""
CHUNK_BYTES = 1 << 18
"""How much of a file is searched between two heartbeats. A search also blocks all threads."""
Settings = Mapping[str, str]


class Disk:
    """Access to the guard's state directory and to Redis's data directory.

    Args:
        beat: sends the watchdog a heartbeat.
    """

    def __init__(self, state: Path, beat: Callable[[], None] = lambda: None) -> None:
        self._state, self._beat = state, beat

    def read(self, name: str) -> str | None:
        """Return the text of a state file, or None if it cannot be read."""
        return read(self._state / name)

    def write(self, name: str, text: str) -> None:
        """Replace a state file atomically."""
        write(self._state / name, text)

    def remove(self, name: str) -> None:
        """Delete a state file if it exists."""
        (self._state / name).unlink(missing_ok=True)

    def names(self, folder: str) -> list[str]:
        """List a subdirectory of the state directory."""
        return [path.name for path in (self._state / folder).glob("*")]

    def age_s(self, name: str) -> float:
        """Return the time since a state file was last written."""
        return time.time() - (self._state / name).stat().st_mtime

    def free_percent(self, settings: Settings) -> int:
        """Return the free space on the data disk in percent, or -1 if it is unknown."""
        return free_percent(settings["dir"])

    def marks(self, settings: Settings) -> Iterator[tuple[Mark | None, int]]:
        """Yield the marks in the append-only files, in the form that `mark.tail_after` expects."""
        return _marks([path for path, _, kind in manifest(settings) if kind == "i"], self._beat)


def read(path: Path) -> str | None:
    """Return the text of a file, None if it cannot be read."""
    try:
        return path.read_text(encoding="utf-8", errors="replace")
    except OSError:
        return None


def write(path: Path, text: str) -> None:
    """Replace a file atomically, so that a power cut leaves either the old text or the new."""
    path.parent.mkdir(parents=True, exist_ok=True)
    new = path.with_name(f".{path.name}")
    with new.open("w", encoding="utf-8") as file:
        file.write(text)
        file.flush()
        os.fdatasync(file.fileno())
    new.replace(path)


def free_percent(folder: str) -> int:
    """Return the percentage of a disk that Redis can still use, rounded down; -1 if unknown."""
    try:
        space = os.statvfs(folder)
    except OSError:
        return -1
    size = space.f_blocks - space.f_bfree + space.f_bavail  # like `df`: without root's reserve
    return 100 * space.f_bavail // size if size else -1


def manifest(settings: Settings) -> list[tuple[Path, int, str]]:
    """Return the append-only files that Redis would load, each with its number and type."""
    folder = Path(settings["dir"], settings["appenddirname"])
    text = read(folder / f"{settings['appendfilename']}.manifest") or ""
    return [(folder / name, number, kind) for name, number, kind in parse_manifest(text)]


def parse_manifest(text: str) -> list[tuple[str, int, str]]:
    """Return the name, number and type of each file in a manifest that Redis would load."""
    entries = ENTRY.findall(text)
    return [(_unquoted(name), int(number), kind) for name, number, kind in entries if kind != "h"]


def _unquoted(name: str) -> str:
    """Decode a file name from a manifest. Redis quotes special bytes with C-style escapes."""
    if not name.startswith('"'):
        return name
    return os.fsdecode(ESCAPE.sub(_unescaped, os.fsencode(name[1:-1])))


def _unescaped(escape: re.Match[bytes]) -> bytes:
    digits, character = escape.groups()
    return bytes([int(digits, 16)]) if digits else CONTROLS.get(character, character)


def _marks(paths: list[Path], beat: Callable[[], None]) -> Iterator[tuple[Mark | None, int]]:
    """Yield each mark with the bytes of writes after it, newest first; then None and the total."""
    size = 0
    for path in reversed(paths):
        if not (end := path.stat().st_size):
            continue
        with (
            path.open("rb") as file,
            mmap.mmap(file.fileno(), end, access=mmap.ACCESS_READ) as data,
        ):
            search = _Search(data, beat)
            for begin in search.positions(MARK_BEGIN, 0, end):
                if (found := MARK.match(data, begin)) and (mark := Mark.parse(found[1].decode())):
                    size, end = size + search.count_writes(found.end(), end), begin
                    yield mark, size
            size += search.count_writes(0, end)
    yield None, size


class _Search:
    """Searches an append-only file in chunks, so that a long one does not look like a hang."""

    def __init__(self, data: mmap.mmap, beat: Callable[[], None]) -> None:
        self._data, self._beat = data, beat

    def positions(self, text: bytes, begin: int, end: int) -> Iterator[int]:
        """Yield the positions of a text in a range, the last one first."""
        for start in reversed(range(begin, end, CHUNK_BYTES)):
            self._beat()
            position = min(start + CHUNK_BYTES + len(text) - 1, end)
            while (position := self._data.rfind(text, start, position)) >= 0:
                yield position

    def count_writes(self, begin: int, end: int) -> int:
        """Return the number of bytes in a range that belong to writes."""
        size = end - begin
        # A hole is found by the end of the previous command, and the beginning of the next one.
        for position in self.positions(HOLE_BEGIN, max(0, begin - 2), end):
            if hole := HOLE.match(self._data, position + len(HOLE_BEGIN), end + len(MARK_BEGIN)):
                size -= 1 + hole.end(1) - hole.start(1)
        for text, rest in NO_WRITES.items():
            for position in self.positions(text, begin, end):
                if entry := rest.match(self._data, position + len(text), end):
                    size -= entry.end() - position
        return size
