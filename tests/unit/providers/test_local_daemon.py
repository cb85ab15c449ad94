"""Finding a real supervisord, whose socket is in the runtime folder of another login."""

import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from redis_ha import inventory, state
from redis_ha.errors import ProviderError
from redis_ha.providers import local_daemon
from redis_ha.providers.local import LocalProvider
from redis_ha.providers.local_daemon import Daemon
from redis_ha.providers.supervisor import Supervisor
from redis_ha.templates import render
from redis_ha.wait import wait_until

pytestmark = pytest.mark.slow


def provider(name: str = "default") -> LocalProvider:
    return LocalProvider(inventory.load(name))


@pytest.fixture
def config() -> Path:
    return state.folder("default", "local") / "supervisord.conf"


@pytest.fixture
def daemon(config: Path) -> Iterator[Daemon]:
    with tempfile.TemporaryDirectory(prefix="100% ", dir="/tmp") as runtime:
        socket = Path(runtime, "s.sock")
        template = "supervisor/supervisord.conf.j2"
        config.write_text(render(template, folder=config.parent, socket=socket, nodes=[]))
        command = (sys.executable, "-m", "supervisor.supervisord", "-n", "-c", config)
        with subprocess.Popen(command, cwd=config.parent, stdout=subprocess.DEVNULL) as process:
            try:
                wait_until(Supervisor(socket).answers, what="supervisord answers", timeout_s=60)
                yield Daemon(process.pid, os.geteuid(), os.getegid(), socket)
            finally:
                process.kill()


def test_daemon_is_found_but_not_through_a_copy_of_its_files(config: Path, daemon: Daemon) -> None:
    shutil.copytree(config.parent, state.STATE / "two-nodes/local")
    assert local_daemon.find(config) == daemon
    assert provider().is_up()
    assert not provider("two-nodes").running()


def test_only_down_stops_a_daemon_without_its_socket(config: Path, daemon: Daemon) -> None:
    daemon.socket.unlink()
    assert "redis1" in provider().running()
    with pytest.raises(ProviderError, match=r"s\.sock"):
        provider().up(print)
    assert local_daemon.find(config) == daemon
    provider().down(purge=False)
    assert not local_daemon.find(config)


def test_nodes_of_another_user_are_not_purged(
    config: Path, daemon: Daemon, monkeypatch: pytest.MonkeyPatch
) -> None:
    daemon.socket.unlink()  # that user could not open it
    monkeypatch.setattr(os, "geteuid", lambda: daemon.uid + 1)
    with pytest.raises(ProviderError, match="sudo"):
        provider().down(purge=True)
    assert local_daemon.find(config) == daemon


def test_copy_neither_starts_beside_the_original_nor_stops_it(
    config: Path, daemon: Daemon, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(state, "STATE", shutil.copytree(state.STATE, tmp_path / "copy"))
    with pytest.raises(ProviderError, match="the nodes of the original"):
        provider().up(print)
    assert provider().relocation_note().endswith("run `down` in that project first")
    provider().down(purge=True)
    assert local_daemon.find(config) == daemon


def test_daemon_belongs_to_the_moved_folder_and_not_to_a_copy_at_the_old_path(
    daemon: Daemon, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    moved = state.STATE.rename(tmp_path / "moved")
    shutil.copytree(moved, state.STATE)
    provider().down(purge=True)
    assert Supervisor(daemon.socket).answers()
    monkeypatch.setattr(state, "STATE", moved)
    assert "restarts them" in provider().relocation_note()
    provider().down(purge=False)
    assert not Supervisor(daemon.socket).answers()


def test_only_down_stops_nodes_whose_folder_was_deleted(daemon: Daemon) -> None:
    shutil.rmtree(state.STATE)
    with pytest.raises(ProviderError, match="was deleted while its nodes were running"):
        provider().up(print)
    assert Supervisor(daemon.socket).answers()
    assert provider().existing_nodes()
    provider().down(purge=True)
    assert not Supervisor(daemon.socket).answers()
