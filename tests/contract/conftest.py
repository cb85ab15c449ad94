"""One running environment for all tests that need one, on its own addresses."""

import os
import threading
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest

from redis_ha.inventory import INVENTORIES
from redis_ha.nodes.environment import opened
from redis_ha.wait import ticks
from tests import periods
from tests.contract.inv import Inv, Result
from tests.node_logs import pytest_exception_interact  # noqa: F401 - a hook

DEFAULT = (INVENTORIES / "default.toml").read_text()
NETWORK = "127.0.0.0/24"
SUBNET = os.getpid() % 250
"""The third byte of addresses: tests of several checkouts may run at the same time."""


def one_node(network: str) -> str:
    """Return an inventory with one Redis and one Sentinel."""
    return f"""
[local]
network = "{network}"
[sentinel]
quorum = 1
[redis]
min_replicas_to_write = 0
[[nodes]]
name = "redis1"
host = 11
roles = ["redis"]
sentinels = [26379]
"""


def write_inventory(folder: Path, name: str, network: str) -> Inv:
    """Write the default inventory with another name and network."""
    assert NETWORK in DEFAULT
    path = folder / f"{name}.toml"
    path.write_text(DEFAULT.replace(NETWORK, network))
    return Inv(path)


@dataclass(frozen=True)
class RunningEnvironment:
    """A running environment.

    Args:
        up: the result of `up`.
        command_lines: the command lines of all processes during `up` and `provision`.
    """

    inv: Inv
    up: Result
    command_lines: frozenset[bytes]


@pytest.fixture(scope="session")
def running_environment(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RunningEnvironment]:
    inv = write_inventory(tmp_path_factory.mktemp("inventory"), "contract", f"127.8.{SUBNET}.0/24")
    command_lines: set[bytes] = set()
    ended = threading.Event()
    sampler = threading.Thread(target=sample, args=(command_lines, ended))
    sampler.start()
    try:
        try:
            up = inv("up")
            inv("provision")
            with opened(str(inv.inventory), "local") as environment:
                periods.apply(environment, periods.QUICK)
        finally:
            ended.set()
            sampler.join()
        yield RunningEnvironment(inv, up, frozenset(command_lines))
    finally:
        inv("down", "--purge")


@pytest.fixture
def inv(running_environment: RunningEnvironment) -> Inv:
    """Return `./inv` for a running, healthy environment."""
    assert running_environment.up.status == 0, running_environment.up.err
    return running_environment.inv


@pytest.fixture
def bare(tmp_path: Path) -> Iterator[Inv]:
    """Return `./inv` for an environment that was never up; it is purged afterwards."""
    inv = write_inventory(tmp_path, "contract-bare", f"127.6.{SUBNET}.0/24")
    try:
        yield inv
    finally:
        if inv.folder.exists():
            inv("down", "--purge")
        inv.inventory.unlink()  # the next test reuses the name


def sample(command_lines: set[bytes], ended: threading.Event) -> None:
    """Collect the command lines of all processes until an event."""
    for _ in ticks(0.01):
        if ended.is_set():
            return
        for process in Path("/proc").glob("[0-9]*"):
            try:
                command_lines.add((process / "cmdline").read_bytes())
            except OSError:  # the process has ended
                continue
