"""redis_ha/provision/upgrade.py: pending upgrades, and their order."""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest

from redis_ha import inventory
from redis_ha.cluster import persist, query
from redis_ha.errors import CheckFailed, CommandFailed, RedisHaError
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.nodes.ssh import SshNode
from redis_ha.proc import Result
from redis_ha.providers import Log
from redis_ha.provision import upgrade
from redis_ha.provision.upgrade import NewerPackage, Pending
from tests.unit.builders import (
    environment,
    folders,
    redis_view,
    snapshot,
    ssh_host,
)

NEWER = "package redis-server 1.0 1.1\npackage redis-tools 1.0 1.1\n"
ONE = Pending((NewerPackage("redis-server", "1.0", "1.1"),), ())


@pytest.fixture
def machines(tmp_path: Path) -> Environment:
    topology = inventory.load("default")
    return environment([ssh_host(spec) for spec in topology.nodes], topology, tmp_path)


class Nodes:
    """Fake nodes: their calls and their output."""

    def __init__(self) -> None:
        self.output: dict[str, str] = {}
        self.fails: str = ""
        self.calls: list[tuple[str, str, str]] = []

    def run(self, node: SshNode, *argv: str, **how: Any) -> Result:
        assert how["sudo"]
        bash, script, *flags = argv
        assert (bash, script) == ("bash", "/folder/provision/redis/upgrade.sh")
        names = [flag.partition("=")[0] for flag in flags if "=" in flag]
        work = "--check" if "--check" in flags else "--apply"
        self.calls.append((node.name, work, ",".join(names)))
        if node.name == self.fails:
            raise CommandFailed(node.name, argv, 2, "no space left")
        return Result(argv, 0, self.output.get(node.name, ""))

    @property
    def upgraded(self) -> list[str]:
        return [name for name, work, _ in self.calls if work == "--apply"]


@pytest.fixture
def nodes(monkeypatch: pytest.MonkeyPatch) -> Nodes:
    fake = Nodes()

    @contextmanager
    def upload(_: SshNode, files: Mapping[str, bytes]) -> Iterator[str]:
        assert "provision/common/packages.sh" in files
        yield "/folder"

    def run(node: SshNode, *argv: str, **how: Any) -> Result:
        return fake.run(node, *argv, **how)

    def keep(_: Environment, node: Node, __: Log) -> list[str]:
        fake.calls.append((node.name, "keep", ""))
        return []

    monkeypatch.setattr(SshNode, "run", run)
    monkeypatch.setattr(SshNode, "upload", upload)
    monkeypatch.setattr(persist, "persist", keep)
    return fake


def test_pending_lists_only_nodes_with_changes(machines: Environment, nodes: Nodes) -> None:
    nodes.output = {"redis2": NEWER, "redis3": "restart redis\n"}
    pending = upgrade.pending(machines)
    assert {name: str(change) for name, change in pending.items()} == {
        "redis2": "redis-server 1.0 -> 1.1, redis-tools 1.0 -> 1.1",
        "redis3": "redis still runs the old version",
    }
    assert sorted(nodes.calls) == [
        (name, "--check", "redis,sentinel") for name in ("redis1", "redis2", "redis3")
    ]


def test_local_nodes_cannot_be_upgraded(tmp_path: Path, machines: Environment) -> None:
    with pytest.raises(RedisHaError, match="without packages of their own; upgrade the redis-ser"):
        upgrade.require_packages(folders(tmp_path))
    upgrade.require_packages(machines)


def test_upgrade_without_changes_does_nothing(
    machines: Environment, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(query, "read_snapshot", pytest.fail)
    upgrade.run(machines, {}, print, print)


def test_upgrade_stops_at_a_node_that_stays_down(
    machines: Environment, nodes: Nodes, monkeypatch: pytest.MonkeyPatch
) -> None:
    down = redis_view("redis3", "down", link=None, follows=None)
    monkeypatch.setattr(query, "read_snapshot", lambda _: snapshot([*snapshot().nodes[:2], down]))
    nodes.fails = "redis3"
    with pytest.raises(CheckFailed, match=r"^stopped at redis3: .*left; left alone: redis1$"):
        upgrade.run(machines, {"redis1": ONE, "redis3": ONE}, lambda _: None, print)
    assert nodes.upgraded == ["redis3"]
