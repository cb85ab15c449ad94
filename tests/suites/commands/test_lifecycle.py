"""One set from `up` to `down`, by the command line, with the server of this machine."""

import socket
from pathlib import Path

from redis_ha.cluster.changing import wait
from redis_ha.cluster.reading.client import redis_client
from redis_ha.wait import wait_until
from tests.suites.support.local_set import LocalSet, started

NETWORK = 40
SAVED = {f"shop:{number}": f"saved {number}" for number in range(100)}
LATER = {"shop:0": "changed after the backup", "shop:new": "added after the backup"}


def write(nodes: LocalSet, values: dict[str, str]) -> None:
    """Write on the master, and wait until both replicas confirm it."""
    environment = nodes.environment
    master = environment.node(str(wait.wait_healthy(environment).master))
    with redis_client(environment, master) as client:
        client.mset(values)
        wait_until(lambda: client.wait(2, 100) == 2, what="both replicas confirm", timeout_s=60)


def assert_every_node_has(nodes: LocalSet, values: dict[str, str]) -> None:
    wait.wait_healthy(nodes.environment)
    for node in nodes.environment.redis_nodes:
        with redis_client(nodes.environment, node) as client:
            keys = client.keys("shop:*")
            assert {key: client.get(key) for key in keys} == values, node.name


def accepts_connections(address: str, port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex((address, port)) == 0


def test_set_keeps_its_data_from_up_to_down(tmp_path: Path) -> None:
    with started(tmp_path / "lifecycle.toml", NETWORK) as nodes:
        status = nodes.status()
        assert (status["healthy"], status["master"]) == (True, "redis1")
        write(nodes, SAVED)

        nodes.fail_over()
        assert_every_node_has(nodes, SAVED)

        nodes.switch_over()
        assert_every_node_has(nodes, SAVED)

        backup = nodes.run("backup", "--to", str(tmp_path), "--json").record
        write(nodes, LATER)
        assert_every_node_has(nodes, SAVED | LATER)
        nodes.run("restore", backup["path"], "--yes")
        assert_every_node_has(nodes, SAVED)
        assert nodes.status()["healthy"]

        servers = [
            (node.address, process.port)
            for node in nodes.environment.redis_nodes
            for process in node.servers
            if process.port
        ]
        assert [accepts_connections(*server) for server in servers] == [True] * 6
        nodes.run("down")
        assert not any(accepts_connections(*server) for server in servers)
        nodes.run("down", "--purge")
        assert not nodes.inv.folder.exists()
