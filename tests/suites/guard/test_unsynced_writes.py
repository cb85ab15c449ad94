"""A power cut of all machines loses confirmed writes, unless `redis.appendfsync` is `always`.

A killed container keeps its unsynced writes in the cache of the host. So each local node here has
a file system in an image file, and after the cut it gets only what has reached that image.
"""

import os
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from itertools import pairwise
from pathlib import Path

import pytest

from tests.soak.nodes import MACHINE, Nodes, Setup, started
from tests.soak.writer import Writer, in_memory, numbers_in

pytestmark = [pytest.mark.night, pytest.mark.timeout(600), pytest.mark.needs("root")]

CUTS = 5
AS_ROOT = () if os.geteuid() == 0 else ("sudo", "-n")
OPTIONS = "loop,commit=600"
"""Without a sync, the file system writes nothing while its image is copied."""


@dataclass(frozen=True)
class WithSync(Setup):
    appendfsync: str = "everysec"

    def inventory(self, network: str) -> str:
        table = f'[redis]\nappendfsync = "{self.appendfsync}"\n'
        return super().inventory(network).replace("[redis]\n", table)


@dataclass(frozen=True)
class Disk:
    """The file system with the data of a Redis and the state of its guard."""

    image: Path
    folder: Path

    def create(self) -> None:
        owner = f"root_owner={os.getuid()}:{os.getgid()}"
        run("mkfs.ext4", "-q", "-E", owner, "-d", self.folder, self.image, "128M")
        run("mount", "-o", OPTIONS, self.image, self.folder)

    def lose_cache(self) -> None:
        copy = self.image.with_suffix(".copy")
        run("cp", "--sparse=always", self.image, copy)
        run("umount", self.folder)  # this writes the cache, but not to the copy
        copy.replace(self.image)
        run("mount", "-o", OPTIONS, self.image, self.folder)

    def numbers(self) -> set[int]:
        """Return the numbers of the keys in the files of Redis."""
        files = self.folder.glob("redis/appendonlydir/*")
        return numbers_in(b"".join(path.read_bytes() for path in files))


def run(*command: str | Path) -> None:
    subprocess.run([*AS_ROOT, *command], check=True, capture_output=True)


@contextmanager
def on_disks(appendfsync: str, images: Path) -> Iterator[tuple[Nodes, list[Disk]]]:
    """Yield stopped nodes, each with a disk of its own."""
    with started(WithSync(handover=True, appendfsync=appendfsync)) as nodes:
        disks = [Disk(images / name, nodes.folder / name / "var/lib") for name in nodes.names]
        try:
            nodes.kill(nodes.names, *MACHINE)
            for disk in disks:
                disk.create()
            yield nodes, disks
        finally:
            nodes.kill(nodes.names, *MACHINE)
            for disk in disks:
                if disk.folder.is_mount():
                    run("umount", disk.folder)


def write_until_cut(writer: Writer, disks: list[Disk]) -> set[int]:
    """Boot, write, and cut the power of all nodes; return the confirmed writes on no disk."""
    nodes = writer.nodes
    nodes.start(nodes.names, *MACHINE)
    with writer.running():
        assert all(writer.write(keys=10) for _ in range(20))
        nodes.kill(nodes.names, *MACHINE)
    for disk in disks:
        disk.lose_cache()
    return writer.confirmed.difference(*(disk.numbers() for disk in disks))


def test_power_cuts_lose_no_confirmed_write_with_always(tmp_path: Path) -> None:
    with on_disks("always", tmp_path) as (nodes, disks):
        writer = Writer(nodes)
        for _ in range(CUTS):
            assert write_until_cut(writer, disks) == set()
        nodes.start(nodes.names, *MACHINE)
        assert writer.write()
        assert writer.confirmed <= in_memory(nodes, str(nodes.master()))


def test_the_same_power_cuts_lose_some_with_everysec(tmp_path: Path) -> None:
    with on_disks("everysec", tmp_path) as (nodes, disks):
        writer = Writer(nodes)
        lost = [set(), *(write_until_cut(writer, disks) for _ in range(CUTS))]
    assert sum(bool(after - before) for before, after in pairwise(lost)) > CUTS // 2
