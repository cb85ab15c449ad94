"""Save the data files that a full sync is about to replace, and prune them later."""

from __future__ import annotations

import os
import time
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from .disk import ALARM, REPLACED, Settings, read, write

KEPT_COUNT, KEPT_S = 3, 7 * 24 * 3600


class Replaced:
    """The saved files of a node. Each data set has a state file that contains its path."""

    def __init__(self, state: Path) -> None:
        self._folder = state / REPLACED

    def counts(self) -> tuple[int, int]:
        """Return the number of saved data sets, and how many of them have an alarm."""
        records = self._records()
        return len(records), sum(map(_has_alarm, records))

    def keep(self, settings: Settings, *, alarms: bool) -> Path | None:
        """Hard-link Redis's data files to a new path and return it; None if there are no files."""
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
        """Delete saved data beyond the limits on age, count and size; yield each deleted path.

        Data with an alarm are never deleted.
        """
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
        """Return the state files of the saved data sets, newest first."""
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
