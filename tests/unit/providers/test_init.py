"""The choice of the provider, and its reason."""

from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

import pytest

from redis_ha import inventory, state
from redis_ha.errors import ProviderError
from redis_ha.providers import AUTO, HOSTS, PROVIDERS, Choice, choose, docker_engine, make_provider
from redis_ha.providers.docker_engine import Engine
from tests.unit.providers.sockets import answering

NONE = "no Docker engine answers: sudo ./inv engine.install"


def test_requested_provider_is_selected(socket_path: Path) -> None:
    state.remember("default", "docker")
    assert choose("local", "default") == Choice("local", "as asked")


def test_unknown_provider_is_an_error_with_all_names() -> None:
    names = ", ".join([AUTO, *PROVIDERS])
    with pytest.raises(ProviderError, match=f"^unknown provider `cloud`; choose from {names}$"):
        choose("cloud", "default")


@pytest.mark.usefixtures("compose")
def test_provider_of_the_existing_nodes_is_selected(socket_path: Path) -> None:
    state.remember("default", "local")
    with answering(socket_path):
        assert choose(AUTO, "default") == Choice("local", "last used for this inventory")
        assert choose(AUTO, "two-nodes").name == "docker"


def test_saved_unknown_provider_is_ignored(socket_path: Path) -> None:
    state.remember("default", "gone")
    assert choose(AUTO, "default") == Choice("local", NONE)


@pytest.mark.usefixtures("compose")
def test_docker_is_selected_if_the_engine_answers(socket_path: Path) -> None:
    with answering(socket_path):
        choice = choose(AUTO, "default")
    assert choice == Choice("docker", "a Docker engine answers on engine.sock")


def test_docker_with_unreachable_containers_is_not_selected(socket_path: Path) -> None:
    with answering(socket_path, info={"OperatingSystem": "Docker Desktop"}):
        choice = choose(AUTO, "default")
    assert choice.name == "local"
    assert choice.why.startswith("Docker Desktop runs containers in a virtual machine")


def test_docker_with_an_old_compose_is_not_selected(
    socket_path: Path, compose: Callable[[str], None]
) -> None:
    compose("2.10.2")
    with answering(socket_path):
        choice = choose(AUTO, "default")
    why = "Docker Compose 2.10.2 is too old, 2.15 or newer is needed: sudo ./inv engine.install"
    assert choice == Choice("local", why)


def test_local_is_selected_without_an_engine(socket_path: Path) -> None:
    assert choose(AUTO, "default") == Choice("local", NONE)


def test_addresses_in_the_inventory_select_existing_machines() -> None:
    topology = inventory.load("default")
    assert choose(AUTO, "default", topology).name != HOSTS
    nodes = tuple(replace(node, address=f"192.0.2.{node.host}") for node in topology.nodes)
    assert choose(AUTO, "default", replace(topology, nodes=nodes)).name == HOSTS


def test_closed_socket_is_a_reason_with_a_fix(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(
        docker_engine, "find_engine", lambda: Engine(Path("s"), "ops may not open it", "add ops")
    )
    assert choose(AUTO, "default") == Choice("local", "ops may not open it: add ops")


@pytest.mark.parametrize("name", PROVIDERS)
def test_every_provider_can_be_created(name: str) -> None:
    assert make_provider(name, inventory.load("default")).name == name
