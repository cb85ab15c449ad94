"""The guard and the other programs for nodes run on the oldest Python that they support."""

import re
from pathlib import Path

import pytest

from redis_ha import proc
from redis_ha.cluster.changing import wait
from redis_ha.concurrency import for_each
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.wait import wait_until
from tests import servers
from tests.contract.inv import Inv
from tests.suites.support.local_set import LocalSet
from tests.suites.support.machines import container
from tests.suites.support.undo import undo_a_flush

pytestmark = [pytest.mark.night, pytest.mark.timeout(900)]

VERSION = "3.9"
FOLDER, LINKS = "/opt/python", "/usr/local/lib/redis-ha/bin"
GUARD = "redis-guard.service"


def use_only(python: Path, environment: Environment, node: Node) -> None:
    """Give a node this Python as `provision` does on Enterprise Linux 8, and break its own."""
    proc.run("docker", "cp", str(python), f"{container(environment, node)}:{FOLDER}")
    node.run("install", "-d", LINKS, sudo=True)
    node.run("ln", "-s", f"{FOLDER}/bin/python{VERSION}", f"{LINKS}/python3", sudo=True)
    node.run("ln", "-sf", "false", "/usr/bin/python3", sudo=True)
    node.run("systemctl", "restart", GUARD, sudo=True)


def program_of_guard(node: Node) -> str:
    pid = node.run("systemctl", "show", "--value", "--property=MainPID", GUARD).stdout.strip()
    return node.run("readlink", f"/proc/{pid}/exe", sudo=True).stdout.strip()


def test_hand_over_undo_and_restore(inv: Inv, running: Environment, tmp_path: Path) -> None:
    python = servers.runtime("python", VERSION)
    for_each(running.redis_nodes, lambda node: use_only(python, running, node))
    wait_until(  # `systemctl restart` returns before systemd has executed the program
        lambda: {program_of_guard(node) for node in running.redis_nodes},
        accept=lambda programs: programs == {f"{FOLDER}/bin/python{VERSION}"},
        what="all guards run on that Python",
        timeout_s=30,
    )
    wait.wait_healthy(running)
    nodes = LocalSet(inv, running)
    assert re.search(r"\b0 changed", nodes.run("provision").out)
    undo_a_flush(nodes)
    nodes.switch_over()
    nodes.run("backup", "--to", str(tmp_path))
    (backup,) = tmp_path.glob("*.rdb")
    nodes.run("restore", str(backup), "--yes")
    assert nodes.status()["healthy"]
    assert "Traceback" not in nodes.run("logs.guard", "--lines", "1000").out
