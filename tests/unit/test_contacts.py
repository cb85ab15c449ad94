"""Where no node runs no address gets a connection: it may be somebody else's."""

import socket
from contextlib import suppress
from pathlib import Path
from typing import Any

import pytest
from invoke.exceptions import Exit

from redis_ha.cli import doctor, logs, memory, provision, status
from redis_ha.cli import environment as cli_environment
from redis_ha.cluster.reading import query
from redis_ha.nodes.environment import Environment
from tests.unit import builders, queries

COMMANDS: dict[str, tuple[Any, dict[str, object]]] = {
    "status": (status.status, {}),
    "status --json": (status.status, {"json": True}),
    "doctor": (doctor.doctor, {}),
    "diff": (provision.diff, {}),
    "render": (provision.render, {}),
    "events": (logs.events, {}),
    "memory": (memory.memory, {}),
    "heal": (cli_environment.heal, {}),
    "reset-master": (cli_environment.reset_master, {}),
    "restart": (cli_environment.restart, {}),
    "switchover": (cli_environment.switchover, {}),
}


@pytest.fixture
def contacts(monkeypatch: pytest.MonkeyPatch) -> list[object]:
    """Return the addresses that something tries to reach from now on; none answers."""
    tried: list[object] = []

    def connect(connection: socket.socket, address: object) -> None:
        if connection.family == socket.AF_INET:
            tried.append(address)
        raise ConnectionRefusedError

    monkeypatch.setattr(socket.socket, "connect", connect)
    return tried


@pytest.fixture
def environment(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Environment:
    monkeypatch.setenv("DOCKER_HOST", "unix:///nonexistent")
    return builders.folders(tmp_path)


@pytest.mark.parametrize(("task", "options"), COMMANDS.values(), ids=COMMANDS)
def test_a_command_contacts_nobody_where_no_node_runs(
    task: Any,
    options: dict[str, object],
    environment: Environment,
    contacts: list[object],
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(environment.provider, "running", frozenset)
    monkeypatch.setattr(environment.provider, "is_up", lambda: False)
    with suppress(Exit):
        queries.run(task, environment, monkeypatch, **options)
    assert contacts == []


def test_a_look_contacts_the_nodes_that_run(
    environment: Environment, contacts: list[object]
) -> None:
    result = query.read_snapshot(environment, {"redis2"})
    assert set(contacts) == {("127.0.0.12", 6379), ("127.0.0.12", 26379)}
    assert result.stopped == environment.nodes.keys() - {"redis2"}
    assert {view.role for view in result.nodes} == {"down"}
    errors = [str(view.error) for view in result.sentinels if view.node != "redis2"]
    assert errors[0] == "Sentinel redis1:26379 does not answer: redis1 is not running"
