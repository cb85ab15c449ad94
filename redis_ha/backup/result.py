"""The file that `backup` leaves beside the backups: for `monitor`, and for the next `backup`."""

import re
from dataclasses import dataclass, field
from pathlib import Path
from urllib.parse import quote
from zlib import crc32

from pydantic import TypeAdapter, ValidationError

from redis_ha import state

LONGEST_NAME = 150
LIMIT = 64 << 20
"""A larger file is not read."""


@dataclass(frozen=True)
class BackupResult:
    """The last attempt and the last good backup; times in seconds since the epoch.

    Args:
        error: why the last attempt failed.
        good_s, file, size, keys: the last good backup. `keys` is None if no server has loaded it.
        after_error: why `backup.after` failed for it.
        uncopied_s: since when backups have waited for `backup.after` to succeed.
        counts: for each file, the number of keys in each database.
        losses: for each file, the databases that lost most of their keys before the next backup.
    """

    attempt_s: float | None = None
    error: str = ""
    good_s: float | None = None
    file: str = ""
    size: int = 0
    keys: int | None = None
    after_error: str = ""
    uncopied_s: float | None = None
    counts: dict[str, dict[int, int]] = field(default_factory=dict)
    losses: dict[str, list[int]] = field(default_factory=dict)


_FORMAT = TypeAdapter(BackupResult)


def file_name(name: str) -> str:
    """Escape an environment's name for file names. A master name may contain any bytes."""
    safe = re.sub(r"^\.", "%2E", quote(name, safe="@:+=,", errors="surrogateescape"))
    if len(safe) > LONGEST_NAME:
        return f"{safe[:LONGEST_NAME]}-{crc32(safe.encode()):08x}"
    return safe


def path(folder: Path, name: str) -> Path:
    """Return the result file of an environment."""
    return folder / f"{file_name(name)}.result.json"


def read(file: Path) -> BackupResult:
    """Return the result in a file; an empty one if the file is missing or damaged."""
    try:
        with file.open("rb") as content:
            return parse(content.read(LIMIT))
    except OSError:
        return BackupResult()


def parse(content: str | bytes) -> BackupResult:
    """Return the result in the content of a file; an empty one if that is damaged."""
    try:
        return _FORMAT.validate_json(content)
    except ValidationError:
        return BackupResult()


def write(file: Path, result: BackupResult) -> None:
    """Replace a result file.

    Raises:
        Unwritable: it cannot be written.
    """
    state.write_private(file, f"{_FORMAT.dump_json(result, indent=2).decode()}\n")
