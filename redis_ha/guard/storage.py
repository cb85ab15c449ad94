"""Check that Redis could load its append-only files, and measure the space for the next ones.

Redis keeps writing to a file that was deleted or truncated, and reports no error. After a short
write to a full disk, it truncates the file but keeps its offset, so the next write leaves a hole.
"""

from __future__ import annotations

import os
import time
from collections import deque
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any, NamedTuple

from . import disk

MISSING, SHORT, STALE, HOLE = "missing", "short", "stale", "hole"
"""The kinds of damage. Stale files predate a full sync, because the rewrite after it has failed."""
DISKLESS_LOAD = "repl-diskless-load"
MIB = 1 << 20
SAMPLES = 3
"""The report has the highest of this many samples: Redis deletes old files in the background."""
GROWING_S = 60
"""A temporary file that was modified this recently belongs to a running rewrite or full sync."""
Info = Mapping[str, Any]


class StorageReport(NamedTuple):
    """The fields of `view.Report` that describe the data directory."""

    damage: str = ""
    rewrites: int = -1
    free_mib: int = -1
    dump_mib: int = -1
    trimmed: int = 0


def is_appending(info: Info) -> bool:
    """Return True if INFO reports the size that the append-only files should have."""
    return "aof_current_size" in info and not int(info["loading"])


def is_stale(info: Info) -> bool:
    """Return True if the rewrite that follows a full sync has failed and waits for a retry."""
    is_writing = int(info["aof_rewrite_in_progress"]) or int(info["rdb_bgsave_in_progress"])
    has_failed = info["aof_last_bgrewrite_status"] != "ok"
    return bool(int(info["aof_rewrite_scheduled"])) and has_failed and not is_writing


def find_damage(info: Info, manifest: str, sizes: list[int], trimmed: int = 0) -> str:
    """Compare the files with what Redis has written; return "" if they are complete.

    Args:
        info: INFO from before the files were read, because they grow.
        manifest: the text of the manifest; empty if it is missing.
        sizes: the sizes of the listed files that exist.
        trimmed: as in `view.Report`.
    """
    entries = disk.parse_manifest(manifest)
    if is_stale(info):
        return STALE
    if not entries or len(sizes) < len(entries):
        return MISSING
    is_whole = manifest.endswith("\n") and entries[-1][2] == "i"
    return "" if is_whole and sum(sizes) + trimmed >= int(info["aof_current_size"]) else SHORT


class HoleDetector:
    """Finds a hole without parsing the files: INFO does not count its zeros."""

    def __init__(self) -> None:
        self._sizes: Mapping[Path, int] = {}
        self._damaged: set[Path] = set()

    def check(self, info: Info, sizes: Mapping[Path, int], trimmed: int) -> bool:
        """Return True if the files have a hole. INFO must be newer than the previous check."""
        previous, self._sizes = self._sizes, sizes
        is_steady = previous.keys() == sizes.keys() and not int(info["aof_rewrite_scheduled"])
        if is_steady and info.get("aof_last_write_status") == "ok":
            *earlier, last = sizes
            # After a first start, INFO may omit the base file.
            counted = earlier if int(info["aof_base_size"]) else earlier[1:]
            end = int(info["aof_current_size"]) - trimmed - sum(sizes[path] for path in counted)
            is_larger = min(previous[last], sizes[last]) > end
            # On a busy server, new writes hide the difference in size. Only the files that a
            # rewrite has opened get holes.
            if is_larger or (int(info["aof_rewrites"]) and not _is_boundary(last, end)):
                self._damaged = {*sizes}
        return bool(self._damaged) and self._damaged <= sizes.keys()


def _is_boundary(path: Path, offset: int) -> bool:
    """Return True if a command can begin at this offset of a file."""
    with path.open("rb", buffering=0) as file:
        around = os.pread(file.fileno(), 3, max(0, offset - 2))
    return not offset or around in (b"\r\n", b"\r\n*", b"\r\n#")


class Storage:
    """Watches the data directory of the guard's Redis."""

    def __init__(self) -> None:
        self._run_id = ""
        self._ends: dict[Path, tuple[int, bytes]] = {}
        """For each file, the offset and value of its last byte at the previous check."""
        self._trimmed: int | None = None
        self._holes = HoleDetector()
        self._suspicion = "", -1
        self._free_mib: deque[int] = deque(maxlen=SAMPLES)

    def check(self, info: Info, settings: disk.Settings) -> StorageReport:
        """Check the files and the free space. What cannot be read is reported as unknown."""
        if info["run_id"] != self._run_id:
            self._run_id, self._ends, self._trimmed = info["run_id"], {}, None
            self._holes = HoleDetector()
        damage, rewrites = "", int(info["aof_rewrites"])
        with suppress(OSError):
            damage = self._damage(info, settings)
        report = StorageReport(trimmed=self._trimmed or 0)
        # A rewrite may have replaced the files after INFO was read. The next INFO would show that.
        if damage == HOLE or (damage and (damage, rewrites) == self._suspicion):
            report = report._replace(damage=damage, rewrites=rewrites)
        self._suspicion = damage, rewrites
        with suppress(OSError):
            self._free_mib.append(_free_bytes(settings["dir"]) // MIB)
            report = report._replace(free_mib=max(self._free_mib), dump_mib=_dump_mib(settings))
        return report

    def free_mib_now(self, settings: disk.Settings) -> int:
        """Return the free space, or -1 if it is unknown. The report shows a drop seconds later."""
        with suppress(OSError):
            return _free_bytes(settings["dir"]) // MIB
        return -1

    def _damage(self, info: Info, settings: disk.Settings) -> str:
        """Return the kind of damage to the append-only files; empty if none is found."""
        if not is_appending(info) or int(info["aof_rewrite_in_progress"]):
            return ""
        if not settings["dir"]:  # Redis's reply once its working directory has been deleted
            return MISSING
        Path(settings["dir"]).stat()  # raises if the guard's sandbox hides the directory
        folder, manifest = Path(settings["dir"], settings["appenddirname"]), ""
        with suppress(FileNotFoundError):
            manifest = (folder / f"{settings['appendfilename']}.manifest").read_text(
                encoding="utf-8", errors="replace"
            )
        paths = [folder / name for name, _, _ in disk.parse_manifest(manifest)]
        sizes = {path: path.stat().st_size for path in paths if path.exists()}
        if self._ends and self._ends.keys().isdisjoint(paths):
            self._trimmed = 0  # Valkey replaces the files at a full sync, and counts no rewrite
        self._trimmed = self._measure_trimmed(info, sum(sizes.values()))
        damage = find_damage(info, manifest, [*sizes.values()], self._trimmed)
        if not damage and self._holes.check(info, sizes, self._trimmed):
            return HOLE
        return damage or self._find_truncation(sizes)

    def _measure_trimmed(self, info: Info, size: int) -> int:
        """Return the number of bytes that Redis trimmed from a torn file when it started.

        A shortfall is attributed to Redis only at the first check, before it has joined the set.
        """
        if int(info["aof_rewrites"]) and info["aof_last_bgrewrite_status"] == "ok":
            return 0
        if self._trimmed is not None:
            return self._trimmed
        has_joined = int(info["repl_backlog_active"])
        return 0 if has_joined else max(0, int(info["aof_current_size"]) - size)

    def _find_truncation(self, sizes: Mapping[Path, int]) -> str:
        """Return `SHORT` if a file was truncated and has since regained its size.

        Redis keeps writing at its old offset, which leaves a hole of zeros.
        """
        ends = {}
        for path, size in sizes.items():
            if not size:
                continue
            with path.open("rb", buffering=0) as file:
                offset, byte = self._ends.get(path, (0, b""))
                has_changed = byte and os.pread(file.fileno(), 1, offset) != byte
                if has_changed or os.pread(file.fileno(), 1, 0) == b"\0":
                    return SHORT
                ends[path] = size - 1, os.pread(file.fileno(), 1, size - 1)
        self._ends = ends
        return ""


def _free_bytes(folder: str) -> int:
    """Return the free space, including what a running rewrite or full sync has used so far."""
    space, used = os.statvfs(folder), 0
    for path in Path(folder).glob("temp-*"):
        with suppress(FileNotFoundError):
            status = path.stat()
            used += status.st_size if time.time() - status.st_mtime < GROWING_S else 0
    return space.f_bavail * space.f_frsize + used


def _dump_mib(settings: disk.Settings) -> int:
    """Return the size of the file that a full sync replaces, or -1 if it writes no such file."""
    if settings.get(DISKLESS_LOAD, "disabled") not in ("disabled", "on-empty-db"):
        return -1
    dump = Path(settings["dir"], settings["dbfilename"])
    return dump.stat().st_size // MIB if dump.exists() else 0
