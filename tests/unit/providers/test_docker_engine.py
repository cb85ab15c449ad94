"""The Docker engine of this user."""

import grp
import json
import os
import pwd
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from hashlib import sha256
from pathlib import Path

import pytest

from redis_ha.errors import ProviderError
from redis_ha.providers import docker_engine
from redis_ha.providers.docker_engine import USUAL_SOCKET, Engine
from tests.unit.providers.sockets import answering

THEIRS = "unix:///home/ops/.docker/desktop/docker.sock"


@pytest.fixture(autouse=True)
def folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Return the user's folder of Docker, with a context `desktop` that is not chosen."""
    for name in ("DOCKER_HOST", "DOCKER_CONTEXT"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setenv("DOCKER_CONFIG", str(tmp_path))
    context = tmp_path / "contexts" / "meta" / sha256(b"desktop").hexdigest()
    context.mkdir(parents=True)
    meta = {"Name": "desktop", "Endpoints": {"docker": {"Host": THEIRS}}}
    (context / "meta.json").write_text(json.dumps(meta))
    return tmp_path


def choose(folder: Path, name: str) -> None:
    (folder / "config.json").write_text(json.dumps({"currentContext": name}))


def test_default_socket_without_a_context(folder: Path) -> None:
    assert docker_engine.context_address() == USUAL_SOCKET
    choose(folder, "default")
    assert docker_engine.context_address() == USUAL_SOCKET


def test_address_of_the_current_context_is_used(folder: Path) -> None:
    choose(folder, "desktop")
    assert docker_engine.context_address() == THEIRS


def test_variables_take_precedence_over_the_context(
    folder: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("DOCKER_CONTEXT", "desktop")
    assert docker_engine.context_address() == THEIRS
    monkeypatch.setenv("DOCKER_HOST", "unix:///run/other.sock")
    assert docker_engine.context_address() == "unix:///run/other.sock"


def test_missing_context_is_named(folder: Path) -> None:
    choose(folder, "gone")
    assert docker_engine.context_address() == "context gone"


def test_damaged_configuration_is_ignored(folder: Path) -> None:
    (folder / "config.json").write_text("{")
    assert docker_engine.context_address() == USUAL_SOCKET


NOBODY = 65534


@contextmanager
def somebody_else() -> Iterator[str]:
    """Drop the rights of root if it runs the tests; yield the user's name."""
    before = os.geteuid()
    if before == 0:
        os.seteuid(NOBODY)
    try:
        yield pwd.getpwuid(os.geteuid()).pw_name
    finally:
        os.seteuid(before)


def test_engine_that_answers_has_no_problem(socket_path: Path) -> None:
    with answering(socket_path):
        engine = docker_engine.find_engine()
    assert (engine, engine.answers) == (Engine(socket_path), True)


def test_missing_engine_is_a_problem_with_a_fix(socket_path: Path) -> None:
    engine = docker_engine.find_engine()
    assert not engine.answers
    assert engine.refusal == "no Docker engine answers: sudo ./inv engine.install"


def test_other_program_on_the_socket_is_no_engine(socket_path: Path) -> None:
    with answering(socket_path, b"HTTP/1.0 503 Service Unavailable\r\n\r\n"):
        assert docker_engine.find_engine().problem == "no Docker engine answers"


def test_fix_undoes_what_has_selected_the_engine(
    folder: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    choose(folder, "gone")
    assert "`docker context use default` selects it" in docker_engine.find_engine().fix
    monkeypatch.setenv("DOCKER_HOST", "tcp://192.0.2.1:2375")
    assert "`unset DOCKER_HOST` selects it" in docker_engine.find_engine().fix


def test_remote_engine_is_refused(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("DOCKER_HOST", "tcp://192.0.2.1:2375")
    assert docker_engine.find_engine().problem == (
        "the Docker engine of this user is not on this machine (tcp://192.0.2.1:2375)"
    )


@pytest.mark.parametrize(
    ("info", "problem"),
    [
        ({"OperatingSystem": "Debian GNU/Linux 13", "SecurityOptions": ["name=seccomp"]}, None),
        (
            {"OperatingSystem": "Docker Desktop"},
            "Docker Desktop runs containers in a virtual machine, their addresses are unreachable",
        ),
        (
            {"OperatingSystem": "Debian", "SecurityOptions": ["name=seccomp", "name=rootless"]},
            "the Docker engine is rootless: the addresses of its containers are unreachable",
        ),
    ],
    ids=["of root", "Docker Desktop", "rootless"],
)
def test_engine_with_unreachable_containers_is_refused(
    info: dict[str, object], problem: str | None, socket_path: Path
) -> None:
    with answering(socket_path, info=info):
        engine = docker_engine.find_engine()
    assert (engine.problem, engine.answers) == (problem, problem is None)
    assert bool(engine.fix) == bool(problem)


@pytest.mark.parametrize(
    ("version", "problem"),
    [
        ("2.15.0", None),
        ("v2.26.1-4", None),
        ("5.0.1", None),
        ("2.14.2", "Docker Compose 2.14.2 is too old, 2.15 or newer is needed"),
        ("1.29.2", "Docker Compose 1.29.2 is too old, 2.15 or newer is needed"),
        ("", "Docker Compose is missing"),
    ],
)
def test_old_compose_is_refused(
    version: str, problem: str | None, compose: Callable[[str], None]
) -> None:
    compose(version)
    assert docker_engine.compose_problem() == problem


GROUP = grp.getgrgid(os.getgid()).gr_name if os.getgid() else docker_engine.GROUP


@pytest.mark.parametrize(("mode", "group"), [(0o755, GROUP), (0o000, docker_engine.GROUP)])
def test_error_for_a_closed_socket_names_its_group(
    mode: int, group: str, socket_path: Path, tmp_path: Path
) -> None:
    with answering(socket_path):
        socket_path.chmod(0)
        tmp_path.chmod(mode)
        try:
            with somebody_else() as user:
                engine = docker_engine.find_engine()
        finally:
            tmp_path.chmod(0o700)
    assert engine == Engine(
        socket_path,
        f"{user} may not open the Docker socket engine.sock",
        f"sudo usermod -aG {group} {user}, then log in again, or use sudo",
    )


def test_user_without_a_name_has_its_number(
    socket_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def refuse(*_: object) -> None:
        raise PermissionError

    def unknown(_: int) -> None:
        raise KeyError

    monkeypatch.setattr(docker_engine, "_get", refuse)
    monkeypatch.setattr(pwd, "getpwuid", unknown)
    assert f"usermod -aG docker {os.geteuid()}," in docker_engine.find_engine().fix


def test_containers_are_listed_without_the_sdk(socket_path: Path) -> None:
    entries = [{"Labels": {"a": "b"}, "State": "running"}]
    reply = b"HTTP/1.0 200 OK\r\nServer: Docker\r\n\r\n" + json.dumps(entries).encode()
    with answering(socket_path, containers=reply):
        assert docker_engine.list_containers("a=b") == entries


def test_refused_list_is_an_error_with_the_reason(socket_path: Path) -> None:
    reply = b'HTTP/1.0 500 Internal Server Error\r\n\r\n{"message": "no database"}'
    words = "^the Docker engine on .*engine.sock: no database; `--provider local`"
    with answering(socket_path, containers=reply), pytest.raises(ProviderError, match=words):
        docker_engine.list_containers("a=b")
