"""The manual's way from Redis 7.0 to 8.0 with a new release of Debian, and the way back."""

from pathlib import Path

import pytest

from redis_ha.cluster.changing import wait
from redis_ha.cluster.reading.client import redis_client
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment, opened
from tests.contract.inv import Inv
from tests.suites.support import FILES
from tests.suites.support.local_set import LocalSet
from tests.suites.support.steps import restart_by_systemd
from tests.suites.support.writes_under_load import under_load

pytestmark = [pytest.mark.week, pytest.mark.timeout(1800)]

SCRIPT = FILES / "next-release.sh"


def next_release(node: Node, step: str) -> None:
    with node.upload({SCRIPT.name: SCRIPT.read_bytes()}) as folder:
        node.run("bash", f"{folder}/{SCRIPT.name}", step, sudo=True, timeout_s=600)


def upgrade_all(nodes: LocalSet) -> None:
    snapshot = wait.wait_healthy(nodes.environment)
    for name in (*(replica.name for replica in snapshot.replicas), str(snapshot.master)):
        node = nodes.environment.node(name)
        nodes.run("maintenance", name, "on")
        next_release(node, "sources")
        next_release(node, "upgrade")
        restart_by_systemd(nodes.environment, node, "reboot")
        nodes.run("maintenance", name, "off")
    nodes.run("up")


def versions(environment: Environment) -> set[tuple[int, ...]]:
    return {version.numbers[:2] for version in wait.wait_healthy(environment).versions.values()}


def number_of_keys(environment: Environment) -> int:
    master = environment.node(str(wait.wait_healthy(environment).master))
    with redis_client(environment, master) as client:
        return client.dbsize()


def backup(nodes: LocalSet, folder: Path) -> str:
    nodes.run("backup", "--to", str(folder))
    (file,) = folder.glob("*.rdb")
    return str(file)


def test_upgrade_under_load_and_the_way_back(
    inv: Inv, running: Environment, tmp_path: Path
) -> None:
    nodes, first = LocalSet(inv, running), running.redis_nodes[0]
    assert versions(running) == {(7, 0)}
    with redis_client(running, running.node(str(wait.wait_healthy(running).master))) as client:
        client.mset({f"key:{number}": number for number in range(1000)})
    old_backup = backup(nodes, tmp_path / "old")

    next_release(first, "sources")
    assert "upgrade its whole system" in inv("upgrade").error

    writes = under_load(running, lambda: upgrade_all(nodes), "major-upgrade", share=0.05)
    assert (writes.lost, writes.acknowledged > 0) == (0, True)
    assert versions(running) == {(8, 0)}
    nodes.fail_over()
    new_backup = backup(nodes, tmp_path / "new")

    nodes.run("down", "--purge")
    assert "RDB format version 12; nothing was changed" in inv("up", "--from", new_backup).error
    nodes.run("up", "--from", old_backup)
    with opened(str(inv.inventory), inv.provider) as restored:
        assert (versions(restored), number_of_keys(restored)) == ({(7, 0)}, 1000)
