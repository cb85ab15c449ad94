"""The names of backups in their folder, and which of them are kept."""

import re
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from itertools import pairwise
from pathlib import Path

from redis_ha import encryption
from redis_ha.backup.result import BackupResult, file_name
from redis_ha.backup.trial import Counts
from redis_ha.providers import Log

STAMP = "%Y%m%d-%H%M%S"
SUFFIX = ".rdb"
NAME = re.compile(r"(?P<set>.+)-\d{8}-\d{6}\.rdb")
"""The start of a backup's name, also after it was encrypted or compressed."""
ABANDONED_S = 86_400
"""An older temporary file belongs to a killed command."""
KEY_LOSS_RATIO = 0.5
"""A database has had a sudden loss if less than this share of its keys is left."""


def new_path(folder: Path, name: str) -> Path:
    """Return the path of the next backup. It never replaces one from the same second."""
    now = datetime.now(UTC)
    while [*folder.glob(f"{(stem := f'{file_name(name)}-{now:{STAMP}}')}.*")]:
        now += timedelta(seconds=1)
    return folder / f"{stem}{SUFFIX}"


def backups(folder: Path, name: str) -> list[Path]:
    """Return the backups of an environment in a folder, the oldest first."""
    prefix = f"{file_name(name)}-"

    def stamps() -> Iterator[Path]:
        for path in folder.glob(f"{prefix}*{SUFFIX}*"):
            stem = path.name.removesuffix(encryption.SUFFIX).removesuffix(SUFFIX)
            with suppress(ValueError):
                datetime.strptime(stem.removeprefix(prefix), STAMP)
                yield path

    return sorted(stamps())


def abandoned(folder: Path, name: str) -> list[Path]:
    """Return the files of commands that were killed: they are not encrypted yet."""
    drafts = folder.glob(f"{file_name(name)}-*.part*")
    return [path for path in drafts if time.time() - path.stat().st_mtime > ABANDONED_S]


def compare(
    files: Sequence[Path], result: BackupResult, keep: int, count: Callable[[Path], Counts | None]
) -> BackupResult:
    """Record the sudden losses up to the newest file, also among files that the result lacks.

    Only the last `keep` files before the newest are known to be consecutive. An older one may have
    been kept because of a loss that no remaining file shows, so it is not compared.

    Args:
        count: returns the keys in a file, None if it cannot tell.
    """
    *older, newest = files
    unknown = [path for path in older if path.name not in result.counts]
    counted: dict[str, Counts] = {path.name: {} for path in unknown if _is_empty(path)}
    for path in reversed(older[-keep:]):
        if path in unknown and path.name not in counted:
            if (counts := count(path)) is None:
                break
            counted[path.name] = counts
    result = replace(result, counts=result.counts | counted)
    for before, after in pairwise(path.name for path in files if path.name in result.counts):
        if {before, after} & {*counted, newest.name}:
            result = with_losses(result, before, after)
    return result


def _is_empty(path: Path) -> bool:
    return path.is_file() and not path.stat().st_size


def lost_databases(had: Counts, has: Counts) -> list[int]:
    """Return the databases that have lost most of their keys."""
    return [number for number, keys in had.items() if has.get(number, 0) < keys * KEY_LOSS_RATIO]


def with_losses(result: BackupResult, before: str, after: str) -> BackupResult:
    """Record the sudden losses between two backups.

    A loss takes the place of earlier ones in its database, unless those were much larger. So a
    cache that is flushed every day keeps one file, and does not displace the sessions' backup.
    """
    had = result.counts.get(before, {})
    lost = lost_databases(had, result.counts[after])
    losses = {
        file: [
            number
            for number in numbers
            if file > before
            or number not in lost
            or had[number] < result.counts[file][number] * KEY_LOSS_RATIO
        ]
        for file, numbers in result.losses.items()
    }
    losses[before] = sorted({*losses.get(before, ()), *lost})
    return replace(result, losses={file: numbers for file, numbers in losses.items() if numbers})


def rotate(files: Sequence[Path], result: BackupResult, keep: int, log: Log) -> BackupResult:
    """Delete the old files that are known to precede no loss; forget what is gone."""
    kept = {path.name for path in files[-keep:]}
    if unknown := [path.name for path in files[:-keep] if path.name not in result.counts]:
        log(
            "warning: these backups are kept until you delete them, because the result file no "
            f"longer says whether a sudden loss followed them: {', '.join(unknown)}"
        )
    for path in (path for path in files if path.name in result.counts):
        if numbers := result.losses.get(path.name):
            kept.add(path.name)
            keys = ", ".join(f"{n} ({result.counts[path.name][n]:,} keys)" for n in numbers)
            log(f"{path.name} is kept: the last backup before a sudden loss in database {keys}")
        elif path.name not in kept:
            path.unlink(missing_ok=True)
    return replace(
        result,
        counts={file: counts for file, counts in result.counts.items() if file in kept},
        losses={file: numbers for file, numbers in result.losses.items() if file in kept},
    )
