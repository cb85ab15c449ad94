"""A node's history: hard links to the append-only files that a rewrite would delete.

A chain is a directory. `N.incr` contains the commands that follow file N - 1, and `N.base` the data
before those commands. A full sync starts a new chain.

An unfinished undo keeps chains in a directory of its own. The guard extends them even if the
history is turned off.
"""

from __future__ import annotations

import os
import shutil
import time
from contextlib import suppress
from pathlib import Path

from . import disk
from .view import ServerView, is_rewriting

FOLDER = "redis-ha-history"
"""The history's subdirectory in the data directory."""
FREE_PERCENT = 10
"""Below this much free space, old history files are deleted."""
SHORTENED = "shortened"
"""An empty file in `FOLDER`. It exists while the history lacks writes that did not fit on the disk,
and has the time of the last of them."""
UNDO_FOLDER = "redis-ha-undo"
"""An undo's subdirectory in the data directory."""
HELD_FREE_PERCENT = 5
"""Below this much free space, the files of an undo are deleted."""


class History:
    """Keeps a server's append-only files for a number of hours; 0 turns the history off."""

    def __init__(self, hours: int) -> None:
        self._kept_s = hours * 3600
        self._source: object = None
        self._may_have_synced = True
        self._undo_chains: list[Path] = []

    def interrupt(self) -> None:
        """Record that the next files may come from a full sync, and so may need a new chain."""
        self._may_have_synced = True

    def follow(self, server: ServerView, info: dict[str, str], settings: disk.Settings) -> None:
        """Link new append-only files into the history, and into the chains of an undo."""
        source = server.run_id, info.get("master_replid")
        appends = info["aof_enabled"] == "1"
        is_steady = appends and (server.is_master or server.is_linked) and not server.is_loading
        if not is_steady or source != self._source:
            self.interrupt()
        self._source = source
        if appends:
            self._extend_undo_chains(settings)
        if appends and self._kept_s:
            self._link(settings)
        if is_steady and not is_rewriting(info):  # a full sync ends with a rewrite
            self._may_have_synced = False

    def _link(self, settings: disk.Settings) -> None:
        """Link the current files into the latest chain, or into a new one after a gap."""
        files = _loaded_files(settings)
        folder = Path(settings["dir"], FOLDER)
        last = max(folder.glob("*/*.incr"), default=None)
        if not files:
            return
        if last is None or not self._continues(last, files):
            last = folder / f"{time.time_ns():020}" / "new"
            folder.mkdir(mode=0o700, exist_ok=True)
            last.parent.mkdir(mode=0o700)
        link(files, last.parent)

    def _extend_undo_chains(self, settings: disk.Settings) -> None:
        """Extend the chains of an undo.

        A chain that the last tick skipped is extended only if its last file is still in use,
        because a full sync may have left a gap.
        """
        followed, self._undo_chains = self._undo_chains, []
        for chain in Path(settings["dir"], UNDO_FOLDER).glob("[0-9]*"):
            files, last = _loaded_files(settings), max(chain.glob("*.incr"), default=None)
            if not (files and last and (last.name in files or chain in followed)):
                continue
            if self._continues(last, files):
                self._undo_chains.append(chain)
                link(files, chain)

    def _continues(self, last: Path, files: dict[str, Path]) -> bool:
        """Return True if the current files continue a chain's last file without a gap."""
        if last.name in files:
            return last.samefile(files[last.name])
        return not self._may_have_synced and int(min(files).partition(".")[0]) == int(last.stem) + 1

    def holds_undo_files(self, settings: disk.Settings) -> bool:
        """Return True if the node has the directory of an unfinished undo."""
        return Path(settings["dir"], UNDO_FOLDER).exists()

    def prune(self, settings: disk.Settings) -> bool:
        """Delete old files; return True if a full disk also forced out the files of an undo."""
        self._remove_oldest(settings)
        return _delete_undo_files(settings)

    def _remove_oldest(self, settings: disk.Settings) -> None:
        """Delete the oldest base file and its commands, if they are too old or too large."""
        folder = Path(settings["dir"], FOLDER)
        if not folder.exists():
            return
        if not self._kept_s or settings["appendonly"] != "yes":
            shutil.rmtree(folder)
            return
        marker = folder / SHORTENED
        if marker.exists() and time.time() - marker.stat().st_mtime > self._kept_s:
            marker.unlink()
        files = sorted(folder.glob("*/*"))
        newer = [index for index, file in enumerate(files) if index and file.suffix == ".base"]
        if not newer:
            return
        oldest = files[: newer[0]]
        until_s = max(file.stat().st_mtime for file in oldest)
        is_old = time.time() - until_s > self._kept_s
        if is_old or not _has_room(folder, files[: newer[-1]], files[newer[-1] :]):
            for file in oldest:
                file.unlink()
            with suppress(OSError):  # its chain has more files
                oldest[0].parent.rmdir()
            if not is_old:
                marker.touch()
                os.utime(marker, (until_s, until_s))


def link(files: dict[str, Path], chain: Path) -> None:
    """Hard-link files into a chain, skipping those that are already there."""
    for name, file in files.items():
        with suppress(FileExistsError):
            os.link(file, chain / name)


def _delete_undo_files(settings: disk.Settings) -> bool:
    """Delete an undo's files from a nearly full disk if that frees space; return True if so."""
    folder = Path(settings["dir"], UNDO_FOLDER)
    if not (folder.exists() and 0 <= disk.free_percent(str(folder)) < HELD_FREE_PERCENT):
        return False
    present = {file.stat().st_ino for file in _loaded_files(settings).values()}
    if all(file.stat().st_ino in present for file in folder.glob("*/*")):
        return False
    shutil.rmtree(folder)
    return True


def _loaded_files(settings: disk.Settings) -> dict[str, Path]:
    """Return the files that Redis would load, by their names in a chain."""
    entries = disk.manifest(settings)
    commands = {f"{number:010}.incr": path for path, number, kind in entries if kind == "i"}
    bases = [path for path, _, kind in entries if kind == "b"]
    if not commands or not bases:
        return {}
    return {min(commands).replace("incr", "base"): bases[0], **commands}


def _has_room(folder: Path, old: list[Path], present: list[Path]) -> bool:
    """Return True if the disk has enough free space to keep the old files.

    That takes `FREE_PERCENT`, and more than the old files plus twice the current ones.
    """
    space = os.statvfs(folder)
    needed = sum(file.stat().st_size for file in (*old, *present, *present))
    is_free = disk.free_percent(str(folder)) >= FREE_PERCENT
    return is_free and needed < space.f_bavail * space.f_frsize
