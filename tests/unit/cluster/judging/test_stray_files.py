"""A real `find` names cut files, and the temporary files of processes that have ended."""

import os
import re
from pathlib import Path
from types import SimpleNamespace

import pytest

from redis_ha import inventory, proc
from redis_ha.cluster.judging import stray_files
from redis_ha.nodes.local import LocalNode
from redis_ha.providers import Host, LocalHost

ENDED = 1 << 23
"""Above the highest process id of Linux."""


@pytest.fixture
def data(tmp_path: Path) -> Path:
    (folder := tmp_path / "a node/var/lib/redis/appendonlydir").mkdir(parents=True)
    return folder.parent


def warnings(data: Path, *old_files: str):
    for name in old_files:
        (data / name).touch()
        os.utime(data / name, (0, 0))
    topology, root = inventory.load("default"), data.parents[2]
    spec, host = topology.node("redis1"), LocalHost(root, root, root, root)
    node = LocalNode(Host(spec, "127.0.0.11", host), host, topology.processes(spec))
    return stray_files.diagnose(SimpleNamespace(redis_nodes=[node]))


def test_cut_file_is_named(data: Path) -> None:
    name = "appendonlydir/appendonly.aof.1.incr.aof.2026-01-01-120000-23.cut"
    (warning,) = warnings(data, name, "appendonlydir/appendonly.aof.1.incr.aof")
    assert (warning.kind, warning.node) == ("cut_files", "redis1")
    assert f" {data / name}; " in warning.problem


def test_advice_removes_only_the_files_of_ended_processes(data: Path) -> None:
    forms = ("temp-rewriteaof-{}.aof", "temp-rewriteaof-bg-{}.aof", "temp-{}.rdb", "temp-17.{}.rdb")
    kept = {"dump.rdb", "temp-notes.rdb", *(form.format(os.getpid()) for form in forms)}
    (finished := data / f"temp-rewriteaof-bg-{ENDED + 1}.aof").touch()
    os.utime(finished, (2**32, 2**32))  # however slow this test is, Redis is about to rename it
    (warning,) = warnings(data, *kept, *(form.format(ENDED) for form in forms))
    assert warning.kind == "temporary_files"
    proc.run("bash", "-c", re.findall("`(.+)`", warning.fix)[0])
    assert {path.name for path in data.glob("*.*")} == {*kept, finished.name}
    assert warnings(data) == []
