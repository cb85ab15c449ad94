"""A power cut of all machines loses no confirmed write, unless `appendfsync` is `everysec`.

A killed container keeps its unsynced writes in the cache of the host. So each local node here has
a file system in an image file, and after the cut it gets only what has reached that image.
"""

import os
import subprocess
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager
from dataclasses import dataclass
from itertools import pairwise
from pathlib import Path

import pytest

from redis_ha.wait import now_s, pause_until, wait_until
from tests.soak.nodes import MACHINE, Nodes, Setup, started
from tests.soak.writer import RETURNS_S, Writer, in_memory, numbers_in

pytestmark = [pytest.mark.night, pytest.mark.timeout(600), pytest.mark.needs("root")]

CUTS, FAULT_S = 10, 3
DEFAULT = "default"
AS_ROOT = () if os.geteuid() == 0 else ("sudo", "-n")
OPTIONS = "loop,commit=600"
"""Without a sync, the file system writes nothing while its image is copied."""


@dataclass(frozen=True)
class WithSync(Setup):
    appendfsync: str = "everysec"

    def inventory(self, network: str) -> str:
        table = f'[redis]\nappendfsync = "{self.appendfsync}"\n'
        text = super().inventory(network)
        return text if self.appendfsync == DEFAULT else text.replace("[redis]\n", table)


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


Fault = Callable[[list[Disk]], AbstractContextManager[None]]


def run(*command: str | Path) -> None:
    subprocess.run([*AS_ROOT, *command], check=True, capture_output=True)


@contextmanager
def on_disks(appendfsync: str, images: Path) -> Iterator[tuple[Nodes, list[Disk]]]:
    """Yield stopped nodes, each with a disk of its own."""
    with started(WithSync(handover=True, down_after_s=2, appendfsync=appendfsync)) as nodes:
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


def boot(writer: Writer) -> str:
    """Start what has exited, as systemd would. Return the master once all have their setting."""
    nodes = writer.nodes

    def values() -> list[str]:
        nodes.start(nodes.names, *MACHINE)
        names = [name for name in nodes.names if nodes.is_linked(name) or name == nodes.master()]
        replies = (nodes.ask(name, "CONFIG", "GET", "appendfsync") or ["", ""] for name in names)
        return sorted(value for _, value in replies)

    value = nodes.setup.appendfsync
    wanted = [value] * 3 if value != DEFAULT else ["always", "always", "everysec"]
    wait_until(values, accept=wanted.__eq__, what="the set is whole", timeout_s=RETURNS_S)
    assert writer.write(keys=1)
    return str(nodes.master())


def write_until_cut(writer: Writer, disks: list[Disk]) -> set[int]:
    """Boot, write, and cut the power of all nodes; return the confirmed writes on no disk."""
    nodes = writer.nodes
    boot(writer)
    with writer.running():
        assert all(writer.write(keys=10) for _ in range(20))
        nodes.kill(nodes.names, *MACHINE)
    for disk in disks:
        disk.lose_cache()
    return writer.confirmed.difference(*(disk.numbers() for disk in disks))


@pytest.mark.parametrize("appendfsync", [DEFAULT, "always"])
def test_power_cuts_lose_no_confirmed_write(tmp_path: Path, appendfsync: str) -> None:
    with on_disks(appendfsync, tmp_path) as (nodes, disks):
        writer = Writer(nodes)
        for _ in range(CUTS):
            assert write_until_cut(writer, disks) == set()
        assert writer.confirmed <= in_memory(nodes, boot(writer))


@contextmanager
def stalled(disks: list[Disk]) -> Iterator[None]:
    with ExitStack() as stack:
        for disk in disks:
            run("fsfreeze", "--freeze", disk.folder)
            stack.callback(run, "fsfreeze", "--unfreeze", disk.folder)
        yield


@contextmanager
def full(disks: list[Disk]) -> Iterator[None]:
    with ExitStack() as stack:
        for disk in disks:
            stack.callback(run, "rm", disk.folder / "ballast")
            with pytest.raises(subprocess.CalledProcessError):
                run("dd", "if=/dev/zero", f"of={disk.folder}/ballast", "bs=64k")
        yield


@pytest.mark.parametrize("fault", [stalled, full])
def test_set_recovers_from_its_disks_without_an_operator(tmp_path: Path, fault: Fault) -> None:
    with on_disks(DEFAULT, tmp_path) as (nodes, disks):
        writer, by_name = Writer(nodes), dict(zip(nodes.names, disks, strict=True))
        for scope in ("master", "replica", "all"):
            master = boot(writer)
            replicas = [name for name in nodes.names if name != master]
            names = {"master": [master], "replica": replicas[:1], "all": nodes.names}[scope]
            with writer.running(), fault([by_name[name] for name in names]):
                end_s = now_s() + FAULT_S
                while now_s() < end_s:  # more than the last block of a file takes
                    writer.write_to(master, keys=1000)
                    pause_until(now_s() + 0.3)
            master = boot(writer)
            assert writer.confirmed <= in_memory(nodes, master), scope


def test_the_same_power_cuts_lose_some_with_everysec(tmp_path: Path) -> None:
    with on_disks("everysec", tmp_path) as (nodes, disks):
        writer = Writer(nodes)
        lost = [set(), *(write_until_cut(writer, disks) for _ in range(CUTS))]
    assert sum(bool(after - before) for before, after in pairwise(lost)) > CUTS // 2
