"""Checks of programs and servers, with a PATH of the test."""

from dataclasses import replace
from pathlib import Path

import pytest

from redis_ha.cluster.reading import query
from redis_ha.cluster.state import Snapshot
from redis_ha.doctor import run as doctor
from redis_ha.errors import ProviderError, WrongPassword
from redis_ha.finding import Requirement
from redis_ha.nodes.environment import Environment
from redis_ha.providers import Choice, local
from redis_ha.version import Version
from tests.unit.builders import StaticProvider, changed, folders, program, redis_view, snapshot
from tests.unit.queries import Queries


@pytest.fixture
def path(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Return the only folder in PATH. It is empty, and no Docker engine answers."""
    folder = tmp_path / "bin"
    folder.mkdir()
    monkeypatch.setenv("PATH", str(folder))
    monkeypatch.setenv("DOCKER_HOST", "unix:///nonexistent")
    server = Path("/usr/bin/redis-server"), Version("Redis", "8.0.2")
    monkeypatch.setattr(local, "find_server", lambda: server)
    return folder


def environment(folder: Path, provider: str = "local") -> Environment:
    return changed(folders(folder), choice=Choice(provider, "as asked"))


def checks(environment: Environment, snapshot: Snapshot | None = None) -> dict[str, Requirement]:
    return {check.name: check for check in doctor.doctor_report(environment, snapshot)}


@pytest.mark.usefixtures("path")
@pytest.mark.parametrize(
    ("provider", "blocking"),
    [("local", set()), ("docker", {"docker", "Docker engine", "Compose v2"})],
)
def test_missing_programs_of_the_current_provider_block_and_come_first(
    provider: str, blocking: set[str], tmp_path: Path
) -> None:
    report = doctor.doctor_report(environment(tmp_path, provider), None)
    assert {check.name for check in report if check.is_blocking} == blocking
    assert {check.name for check in report[: len(blocking)]} == blocking
    others = [check.ok for check in report[len(blocking) :]]
    assert others == sorted(others)


@pytest.mark.usefixtures("path")
def test_missing_program_has_its_purpose_and_a_command(tmp_path: Path) -> None:
    tmux = checks(environment(tmp_path))["tmux"]
    assert (tmux.ok, tmux.detail, tmux.mend) == (
        False,
        "not on PATH; for `logs --tmux`",
        "apt-get install tmux",
    )


def test_installed_program_has_its_path(tmp_path: Path, path: Path) -> None:
    installed = program(path, "tmux", "exit 0")
    tmux = checks(environment(tmp_path))["tmux"]
    assert (tmux.ok, tmux.detail, tmux.mend) == (True, str(installed), "")


def test_missing_redis_server_blocks_local_nodes(
    tmp_path: Path, path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def missing() -> None:
        raise ProviderError("no redis-server here")

    monkeypatch.setattr(local, "find_server", missing)
    server = checks(environment(tmp_path))["redis-server"]
    assert (server.is_blocking, server.detail) == (True, "no redis-server here")


@pytest.mark.usefixtures("path")
def test_report_has_all_tools(tmp_path: Path) -> None:
    report = checks(environment(tmp_path))
    assert {tool.name for tool in doctor.examine_tools()} <= report.keys()
    record = report["node"].as_json()
    expected = {
        "name": "node",
        "ok": False,
        "detail": "not on PATH; for the console on the local provider",
        "needed": False,
        "mend": "apt-get install nodejs",
        "kind": "program",
    }
    assert record | expected == record


def test_old_server_blocks_with_a_fix(tmp_path: Path) -> None:
    old = redis_view("redis2", version="6.2.14", server="Redis")
    new = redis_view("redis1", "master", version="9.1.2", server="Valkey")
    report = checks(environment(tmp_path), snapshot([new, old]))
    first, second = report["supported server on redis1"], report["supported server on redis2"]
    assert (first.ok, first.detail, first.mend) == (True, "Valkey 9.1.2", "")
    assert second.is_blocking
    assert second.detail == "Redis 6.2.14; this needs Redis 7.0 or Valkey 8 or newer"
    assert second.mend == "`./inv up` starts a newer one"


def test_wrong_password_is_an_error(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def refuse(*_: object, **__: object) -> None:
        raise WrongPassword("redis1 refuses")

    monkeypatch.setattr(query, "read_snapshot", refuse)
    with pytest.raises(WrongPassword, match="redis1 refuses"):
        doctor.examine_environment(environment(tmp_path))


def test_stopped_nodes_are_not_queried(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def no_engine(_: StaticProvider) -> frozenset[str]:
        raise ProviderError("no Docker engine answers")

    def no_node(_: StaticProvider) -> frozenset[str]:
        return frozenset()

    queries = Queries(monkeypatch, snapshot())
    for running in (no_node, no_engine):
        monkeypatch.setattr(StaticProvider, "running", running)
        assert doctor.examine_environment(environment(tmp_path)) is None
    assert queries.count == 0


@pytest.mark.parametrize(("replicas", "notes"), [(0, 1), (1, 0)])
def test_too_few_replicas_give_no_guarantee(tmp_path: Path, replicas: int, notes: int) -> None:
    built = environment(tmp_path)
    built = built.with_tables(replace(built.topology.redis, min_replicas_to_write=replicas))
    findings = doctor.examine_settings(built, None)
    assert sum("no guarantee" in finding.why for finding in findings) == notes
