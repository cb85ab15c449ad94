"""tests/servers.py: when a server is fetched, and what happens if that fails."""

from pathlib import Path

import pytest

from redis_ha.version import Version
from tests import servers
from tests.servers import Server, Unavailable


@pytest.fixture(autouse=True)
def cache(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))


def redis_7_0(fetched_version: str, fetched: list[str]) -> Server:
    """Return Redis 7.0 from a source that has this version."""

    def fetch(server: Server) -> None:
        fetched.append(server.name)
        program = server.folder / "bin" / "redis-server"
        program.parent.mkdir(parents=True)
        program.write_text(f"#!/bin/sh\necho Redis server v={fetched_version}\n")
        program.chmod(0o755)

    return Server(Version("Redis", "7.0"), fetch, "use Debian 12")


def test_server_is_fetched_once() -> None:
    fetched: list[str] = []
    server = redis_7_0("7.0.15", fetched)
    server.provide()
    server.provide()
    assert fetched == ["redis-7.0"]


def test_another_version_is_refused_and_removed() -> None:
    server = redis_7_0("8.0.2", [])
    with pytest.raises(Unavailable, match=r"^no Redis 7\.0: .* is Redis 8\.0\.2; use Debian 12"):
        server.provide()
    assert not server.folder.exists()


def test_folder_of_an_interrupted_fetch_is_replaced_once() -> None:
    def interrupted(folder: Path) -> None:
        (folder / "lib").mkdir(parents=True)
        raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt):
        servers.fetch_once("python-3.11", interrupted)
    folder = servers.fetch_once("python-3.11", lambda folder: (folder / "bin").mkdir(parents=True))
    assert servers.fetch_once("python-3.11", pytest.fail) == folder
    assert [path.name for path in folder.iterdir() if path.is_dir()] == ["bin"]


@pytest.mark.parametrize(("ci", "status"), [("true", 1), ("", 0)])
def test_missing_server_is_an_error_only_in_ci(
    ci: str, status: int, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setenv("CI", ci)
    monkeypatch.setenv("PATH", "/nonexistent")
    assert servers.main() == status
    assert [line.partition(":")[0] for line in capsys.readouterr().err.splitlines()] == [
        f"no {server.version}" for server in servers.SERVERS
    ]
