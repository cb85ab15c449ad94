"""Tests remove only the nodes that they have started, also after Ctrl-C."""

import pytest

from redis_ha import secrets, state
from redis_ha.providers.local import LocalProvider
from tests.runner import environments


@pytest.fixture(autouse=True)
def _print_commands(monkeypatch):
    monkeypatch.setattr(environments, "INV", "echo")


@pytest.mark.parametrize(
    ("exists", "running", "keep", "command"),
    [
        pytest.param(False, (), False, "down --purge", id="new"),
        pytest.param(False, (), True, "", id="kept"),
        pytest.param(True, (), False, "down", id="stopped"),
        pytest.param(True, ("redis1",), False, "", id="partly running"),
    ],
)
def test_environment_returns_to_its_former_state(
    exists, running, keep, command, monkeypatch, capfd
):
    monkeypatch.setattr(LocalProvider, "running", lambda _: frozenset(running))
    if exists:
        (state.folder("default", "local") / secrets.FILE).write_text("{}")
    with pytest.raises(KeyboardInterrupt), environments.borrowed("default", "local", keep=keep):
        raise KeyboardInterrupt
    assert capfd.readouterr().out.partition(" --provider=local")[0] == command


def test_provider_of_the_users_nodes_stays_the_default():
    (state.folder("default", "docker") / secrets.FILE).write_text("{}")
    state.remember("default", "docker")
    with environments.borrowed("default", "local"):
        state.remember("default", "local")
    assert state.last_used("default") == "docker"
