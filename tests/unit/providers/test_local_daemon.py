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
        with subprocess.Popen(command, stdout=subprocess.DEVNULL) as process:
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
