"""URLs of a web node."""

import socket
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from redis_ha import inventory
from redis_ha.nodes.environment import Environment
from redis_ha.optional.web import service as web_service
from redis_ha.optional.web.role import Web
from tests.unit.builders import changed, environment, folders, ssh_host


@pytest.fixture
def port() -> Iterator[int]:
    """Listen on this machine's loopback address."""
    with socket.create_server(("127.0.0.1", 0)) as server:
        yield server.getsockname()[1]


def machine(tmp_path: Path, **changes: Any) -> Environment:
    topology = inventory.load("default").with_tables(changed(Web(), **changes))
    running = environment([ssh_host(spec) for spec in topology.nodes], topology, tmp_path)
    running.node("web1").address = "127.0.0.1"
    return running


def test_reachable_machine_needs_no_tunnel(tmp_path: Path, port: int) -> None:
    running = machine(tmp_path, port=port)
    assert web_service.direct_url(running, running.node("web1")) == f"http://127.0.0.1:{port}/ha/"


@pytest.mark.parametrize("changes", [{"listen": "loopback"}, {"port": 1024}])
def test_machine_without_an_open_port_needs_a_tunnel(
    tmp_path: Path, port: int, changes: dict[str, Any]
) -> None:
    running = machine(tmp_path, **{"port": port, **changes})
    assert web_service.direct_url(running, running.node("web1")) is None


def test_local_node_has_only_its_loopback_address(tmp_path: Path) -> None:
    running = folders(tmp_path)
    assert web_service.direct_url(running, running.node("web1")) is None
    with web_service.tunnel(running, running.node("web1")) as url:
        assert url == "http://127.0.0.21:8080/"
