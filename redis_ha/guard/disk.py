"""The files of a guard, and what it reads and keeps of the files of Redis."""

from __future__ import annotations

import mmap
import os
import re
import time
from collections.abc import Iterator, Mapping
from contextlib import suppress
from pathlib import Path

from .mark import CODE, Mark, Tail, tail_after

NOTE, CHOSEN, NEVER, REPLACED = "note", "chosen", "never", "replaced"
"""The names in the guard's folder."""
ALARM = ".alarm"
"""The suffix of a record in `REPLACED` until an operator acknowledges it."""
PLACES = ("dir", "appendonly", "appenddirname", "appendfilename", "dbfilename")
"""The settings that tell where the data are."""
KEPT_COUNT, KEPT_S = 3, 7 * 24 * 3600
NO_WRITE = re.compile(rb"\*2\r\n\$6\r\nSELECT\r\n\$\d\r\n\d+\r\n|#TS:\d+\r\n")
"""Each server adds these lines to its file at other places."""
MARK_BEGIN = b"*4\r\n$8\r\nFUNCTION\r\n$4\r\nLOAD\r\n$7\r\nREPLACE\r\n"
MARK = re.compile(
    re.escape(MARK_BEGIN) + rb"\$\d+\r\n" + re.escape(f"{CODE}\r\n".encode()) % rb"([\w.-]+)"
)
Settings = Mapping[str, str]


def read(path: Path) -> str | None:
    """Return the text of a file, None if it cannot be read."""
    try:
        return path.read_text(encoding="utf-8", errors="replace")
    except OSError:
        return None


def write(path: Path, text: str) -> None:
    """Replace a file, so that a power cut leaves the old text or the new one."""
    path.parent.mkdir(parents=True, exist_ok=True)
    new = path.with_name(f".{path.name}")
    with new.open("w", encoding="utf-8") as file:
        file.write(text)
        file.flush()
        os.fdatasync(file.fileno())
    new.replace(path)


def free_percent(folder: str) -> int:
    """Return the share of a disk that Redis can still use, rounded down; -1 if it is unknown."""
    try:
        space = os.statvfs(folder)
    except OSError:
        return -1
    size = space.f_blocks - space.f_bfree + space.f_bavail  # as `df`: without the reserve of root
    return 100 * space.f_bavail // size if size else -1


def measure_tail(settings: Settings, mark: Mark | None) -> Tail:
    """Return the writes after a mark in the append-only file.

    A rewrite moves the mark to the base file. Then there are at least the bytes since the rewrite.
    """
    if mark is None or settings["appendonly"] != "yes":
        return Tail()
    folder = Path(settings["dir"], settings["appenddirname"])
    manifest = read(folder / f"{settings['appendfilename']}.manifest") or ""
    names = re.findall(r"^file (\S+) seq \d+ type i", manifest, re.MULTILINE)
    try:
        return tail_after(mark, _marks([folder / name for name in names]))
    except OSError:
        return Tail()


def _marks(paths: list[Path]) -> Iterator[tuple[Mark | None, int]]:
    """Yield the marks in these files as `tail_after` takes them."""
    size = 0
    for path in reversed(paths):
        if not (end := path.stat().st_size):
            continue
        with (
            path.open("rb") as file,
            mmap.mmap(file.fileno(), end, access=mmap.ACCESS_READ) as data,
        ):
            begin = end
            while (begin := data.rfind(MARK_BEGIN, 0, begin)) >= 0:
                if (found := MARK.match(data, begin)) and (mark := Mark.parse(found[1].decode())):
                    size, end = size + _count_writes(data, found.end(), end), begin
                    yield mark, size
            size += _count_writes(data, 0, end)
    yield None, size


def _count_writes(data: mmap.mmap, begin: int, end: int) -> int:
    return end - begin - sum(map(len, NO_WRITE.findall(data, begin, end)))


class Replaced:
    """Data that copies have replaced. Each has a record with its path."""

    def __init__(self, state: Path) -> None:
        self._folder = state / REPLACED

    def counts(self) -> tuple[int, int]:
        """Return the number of data sets, and of those with an alarm."""
        records = self._records()
        return len(records), sum(map(_has_alarm, records))

    def keep(self, settings: Settings, *, alarms: bool) -> Path | None:
        """Give the files of Redis a second name; return it, None if there are no files."""
        is_append_only = settings["appendonly"] == "yes"
        source = Path(
            settings["dir"], settings["appenddirname" if is_append_only else "dbfilename"]
        )
        if not source.exists():
            return None
        target = source.with_name(f"{source.name}.replaced-{time.strftime('%Y-%m-%d-%H%M%S')}")
        if alarms:
            write(self._folder / f"{target.name}{ALARM}", "")
        write(self._folder / target.name, str(target))
        if is_append_only:
            target.mkdir(mode=0o700, exist_ok=True)
        for file in _files(source):
            with suppress(FileExistsError):
                os.link(file, target / file.name if is_append_only else target)
        return target

    def prune(self) -> Iterator[Path]:
        """Remove data without an alarm that are too old, too many or too large; yield them."""
        size = 0
        records = [record for record in self._records() if not _has_alarm(record)]
        for number, record in enumerate(records):
            path = Path(read(record) or "")
            if path.name == record.name and path.exists():
                size += sum(file.stat().st_size for file in _files(path))
                space = os.statvfs(path)
                is_recent = time.time() - record.stat().st_mtime < KEPT_S
                if number < KEPT_COUNT and is_recent and size < space.f_bavail * space.f_frsize:
                    continue
                _remove(path)
                yield path
            record.unlink()

    def _records(self) -> list[Path]:
        """Return them, the newest first."""
        records = (path for path in self._folder.glob("[!.]*") if path.suffix != ALARM)
        return sorted(records, reverse=True)


def _has_alarm(record: Path) -> bool:
    return record.with_name(f"{record.name}{ALARM}").exists()


def _files(path: Path) -> list[Path]:
    return list(path.iterdir()) if path.is_dir() else [path]


def _remove(path: Path) -> None:
    for file in _files(path):
        file.unlink()
    if path.is_dir():
        path.rmdir()
