"""The files of a local node, and their faults. Its Redis must not run while they change."""

import os
import shutil
import subprocess
from collections.abc import Collection, Iterable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from tests.soak.nodes import Nodes
from tests.soak.writer import KEY, numbers_in

NOTES = ("replication", "guard/note")
"""The guard's note, in every version."""


class Disk:
    def __init__(self, nodes: Nodes, name: str) -> None:
        root = nodes.folder / name
        self.data = root / "var/lib/redis"
        self.configuration = root / "etc/redis"
        self._append_only = self.data / "appendonlydir"
        self._notes = [root / "var/lib/redis-ha" / note for note in NOTES]

    def numbers(self) -> set[int]:
        """Return the numbers of the keys that Redis would load."""
        files = self.read_data().items()
        return numbers_in(b" ".join(data for path, data in files if "temp-" not in path.name))

    def read_data(self) -> dict[Path, bytes]:
        return _read(self._append_only.glob("*"))

    def read_notes(self) -> dict[Path, bytes]:
        return _read(self._notes)

    def replace_data(self, files: dict[Path, bytes]) -> None:
        """Remove the data, and write others. Without files the folder is empty."""
        shutil.rmtree(self._append_only, ignore_errors=True)
        (self.data / "dump.rdb").unlink(missing_ok=True)
        _write(files)

    def replace_notes(self, files: dict[Path, bytes]) -> None:
        for path in self._notes:
            path.unlink(missing_ok=True)
        _write(files)

    def cut(self, numbers: Collection[int]) -> None:
        """End the append-only file within the first of these writes, as a power cut may."""
        files = self._append_only.glob("appendonly.*.incr.aof")
        if newest := max(files, key=lambda path: int(path.name.split(".")[2]), default=None):
            keys = KEY.finditer(newest.read_bytes())
            if first := next((key for key in keys if int(key[1]) in numbers), None):
                os.truncate(newest, first.start())


@contextmanager
def read_only_configuration(nodes: Nodes) -> Iterator[None]:
    """Make `/etc/redis` of all nodes unwritable during the block. Root ignores permissions."""
    folders = list(nodes.folder.glob("*/etc/redis"))
    lock, unlock = ("chattr +i", "chattr -i") if os.getuid() == 0 else ("chmod a-w", "chmod u+w")
    try:
        subprocess.run([*lock.split(), *folders], check=True)
        yield
    finally:
        subprocess.run([*unlock.split(), *folders], check=True)


def _read(paths: Iterable[Path]) -> dict[Path, bytes]:
    files = {}
    for path in paths:
        with suppress(FileNotFoundError):
            files[path] = path.read_bytes()
    return files


def _write(files: dict[Path, bytes]) -> None:
    for path, content in files.items():
        path.parent.mkdir(exist_ok=True)
        path.write_bytes(content)
