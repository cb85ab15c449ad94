"""Hard-link the files that an undo needs, so that no rewrite removes them.

This module runs on nodes: Python 3.9, standard library only. The held chains have a folder of their
own. The guard extends them, even between two runs of the undo.
"""

from __future__ import annotations

import os
import shutil
import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from pathlib import Path

from redis_ha.backup import history_files
from redis_ha.backup.history_reader import Files
from redis_ha.guard import disk
from redis_ha.guard.history import UNDO_FOLDER, link

IDS = "deletions"
"""The file in that folder with the comma-separated ids of unfinished undos."""
ATTEMPTS = 3
"""A rewrite may remove a file before it is linked."""


class Source:
    """The chain of a running undo.

    Args:
        is_unbroken: returns True if the server has had no full sync since the undo began.
    """

    def __init__(
        self, history: Path, manifest: Path, chain: str, is_unbroken: Callable[[], bool]
    ) -> None:
        self._paths, self._chain, self._is_unbroken = (history, manifest), chain, is_unbroken
        self._folder = history.with_name(UNDO_FOLDER) / chain
        files = history_files.files_of(history, manifest, chain)
        self._last = max(files) if history_files.is_current(files, manifest) else ""

    def files(self) -> Files:
        """Return its files, and hold the new ones. A guard does the same, but may be slow.

        Raises:
            OSError: a full sync may have left a gap in the current files.
        """
        files = history_files.files_of(*self._paths, self._chain)
        is_present = self._chain == history_files.PRESENT
        if not is_present and history_files.is_current(files, self._paths[1]):
            self._last = max(files)
            return files
        present = history_files.present_files(self._paths[1])
        if self._continues(present):
            self._last = max(present)
            with suppress(FileNotFoundError):  # the folder is released, or a rewrite has ended
                link(present, self._folder)
            return {**present, **history_files.files_of(*self._paths, self._chain)}
        if is_present:
            raise OSError("the current files are missing writes, possibly after a full sync")
        return files

    def _continues(self, present: Files) -> bool:
        if not (self._last and present):
            return False
        follows = min(present) <= history_files.following(self._last)
        return max(present) == self._last or (follows and self._is_unbroken())


def hold(history: Path, manifest: Path) -> None:
    """Hold the newest chain of the history, or else the current files."""
    folder = history.with_name(UNDO_FOLDER)
    for chain in sorted(history.glob("*"))[-1:]:
        link(history_files.files_of(history, manifest, chain.name), _made(folder / chain.name))
    if not has_current_chain(history, manifest):
        link(history_files.present_files(manifest), _made(folder / f"{time.time_ns():020}"))


def has_current_chain(history: Path, manifest: Path) -> bool:
    """Return True if Redis still appends to a held chain."""
    names = (chain.name for chain in history.with_name(UNDO_FOLDER).glob("[0-9]*"))
    chains = (history_files.files_of(history, manifest, name) for name in names)
    return any(history_files.is_current(files, manifest) for files in chains)


def _made(folder: Path) -> Path:
    """Create a folder for the guard's user, who owns the data folder."""
    folder.mkdir(mode=0o700, exist_ok=True)
    parent = folder.parent.stat()
    if folder.stat().st_uid != parent.st_uid:
        os.chown(folder, parent.st_uid, parent.st_gid)
    return folder


def main(
    history: str, manifest: str, *, begins: Sequence[str] = (), ends: Sequence[str] = ()
) -> bool:
    """Hold files for the undo of some deletions, or release them; return `has_current_chain`.

    A repeated undo holds no further chain: one that began after a full sync is of no use to it.
    """
    folder, paths = Path(history).with_name(UNDO_FOLDER), (Path(history), Path(manifest))
    before = {*filter(None, (disk.read(folder / IDS) or "").split(","))}
    ids = {*before, *begins} - {*ends}
    if ends and not ids:
        shutil.rmtree(folder, ignore_errors=True)
    elif ids != before:
        disk.write(_made(folder) / IDS, ",".join(sorted(ids)))
    for _ in range(ATTEMPTS if ids - before else 0):
        with suppress(FileNotFoundError):
            hold(*paths)
            break
    return has_current_chain(*paths)
