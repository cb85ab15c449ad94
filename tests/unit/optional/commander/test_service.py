"""The addresses of the console."""

from pathlib import Path
from typing import Any

import pytest

from redis_ha import inventory
from redis_ha.nodes.environment import Environment
from redis_ha.optional.commander import service as commander_service
from redis_ha.optional.commander.role import Commander
from tests.unit.builders import changed, environment, folders, ssh_host


def machines(tmp_path: Path, **changes: Any) -> Environment:
    topology = changed(inventory.load("default"), commander=changed(Commander(), **changes))
    return environment([ssh_host(spec) for spec in topology.nodes], topology, tmp_path)


@pytest.mark.parametrize(
    ("listen", "machine_address", "local_address"),
    [
        ("loopback", "127.0.0.1", "127.0.0.11"),
        ("node", "10.213.7.11", "127.0.0.11"),
        ("all", "0.0.0.0", "0.0.0.0"),
    ],
)
def test_listen_sets_the_address(
    listen: str, machine_address: str, local_address: str, tmp_path: Path
) -> None:
    running = machines(tmp_path, listen=listen)
    assert commander_service.address(running, running.node("redis1")) == machine_address
    topology = changed(inventory.load("default"), commander=changed(Commander(), listen=listen))
    local = folders(tmp_path, topology)
    assert commander_service.address(local, local.node("redis1")) == local_address


def test_console_of_a_local_node_has_its_own_url(tmp_path: Path) -> None:
    topology = changed(
        inventory.load("default"), commander=changed(Commander(), listen="all", url_prefix="/redis")
    )
    running = folders(tmp_path, topology)
    with commander_service.tunnel(running, running.node("redis1")) as url:
        assert url == "http://127.0.0.11:8081/redis/"
