import configparser
import os
import re
import shutil
import signal
import socket
import stat
import subprocess
import sys
from pathlib import Path

import pytest

from redis_ha import inventory, proc, tool
from redis_ha.errors import ProviderError
from redis_ha.providers import LocalHost, local
from redis_ha.providers.local import LocalProvider
from redis_ha.providers.supervisor import GroupChanges, Supervisor
from redis_ha.version import Version
from tests.unit.builders import program

OURS = f"127.7.{os.getpid() % 250}"
"""Differs from that of other checkouts, whose tests may run at the same time."""


@pytest.fixture
def server(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Put a redis-server of version 8.0.2 first on PATH."""
    monkeypatch.setenv("PATH", f"{tmp_path / 'bin'}:{os.defpath}")
    return program(tmp_path / "bin", "redis-server", "echo 'Redis server v=8.0.2 sha=0:0 bits=64'")


def without_supervisord(monkeypatch: pytest.MonkeyPatch, provider: LocalProvider) -> list[str]:
    """Record calls of supervisord instead of running it; it answers after the first one."""
    calls: list[str] = []
    monkeypatch.setattr(proc, "run", lambda *argv, **_: calls.append(" ".join(argv)))
    found = Path("/usr/bin/redis-server"), Version("Redis", "8.0.2")
    monkeypatch.setattr(local, "find_server", lambda: found)
    monkeypatch.setattr(Supervisor, "answers", lambda self: bool(calls))
    monkeypatch.setattr(local, "locate_server", lambda: found[0])
    monkeypatch.setattr(Supervisor, "processes", lambda self: {})
    monkeypatch.setattr(Supervisor, "reload_config", lambda self: GroupChanges([], [], []))
    monkeypatch.setattr(provider, "_check_ports", lambda *_: None)  # others may run here
    return calls


def test_nodes_are_folders_with_loopback_addresses(server: Path, own_state: Path) -> None:
    hosts = {host.spec.name: host for host in LocalProvider(inventory.load("default")).hosts()}
    assert [host.address for host in hosts.values()] == [
        "127.0.0.11",
        "127.0.0.12",
        "127.0.0.13",
        "127.0.0.21",
    ]
    access = hosts["redis2"].access
    assert isinstance(access, LocalHost)
    assert access.root == own_state / "default/local/redis2"
    assert access.binaries == server.parent


def test_socket_path_is_short_and_unique(server: Path) -> None:
    sockets = {LocalProvider(inventory.load(name))._socket for name in ("default", "two-nodes")}
    assert len(sockets) == 2
    assert {len(path.name) for path in sockets} == {len("01234567.sock")}


def test_console_needs_nodejs(
    own_state: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    provider = LocalProvider(inventory.load("default"))
    without_supervisord(monkeypatch, provider)
    node = program(tmp_path / "bin", "node", "exit 0")
    monkeypatch.setenv("PATH", str(tmp_path / "bin"))
    provider.up(lambda line: None)
    config = configparser.RawConfigParser()
    config.read(own_state / "default/local/supervisord.conf")
    process = config["program:redis1-commander"]
    console = own_state / "default/local/redis1/opt/redis-commander"
    name, *variables, program_, _, preload, script = process["command"].split()
    assert (name, program_) == ("env", str(node))
    assert (preload, script) == (f"{console}/preload.js", f"{console}/bin/redis-commander.js")
    settings = f"{own_state}/default/local/redis1/etc/redis-commander"
    assert f"NODE_CONFIG_DIR={console}/config:{settings}" in variables
    assert "program:redis2-commander" not in config


def test_supervisord_conf_has_every_process(
    own_state: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    provider = LocalProvider(inventory.load("two-nodes"))
    calls = without_supervisord(monkeypatch, provider)
    monkeypatch.setenv("PATH", "/nowhere")  # no Node.js
    monkeypatch.setattr(tool, "SYSTEM_FOLDERS", ())
    provider.up(lambda line: None)
    file = own_state / "two-nodes/local/supervisord.conf"
    assert calls == [f"{sys.executable} -P -m supervisor.supervisord -c {file}"]
    assert stat.S_IMODE(file.stat().st_mode) == 0o600
    config = configparser.RawConfigParser()
    config.read(file)
    assert config["unix_http_server"]["file"] == str(provider._socket)
    assert config["group:redis1"]["programs"] == (
        "redis1-redis,redis1-sentinel,redis1-sentinel-26380,redis1-guard"
    )
    assert config["group:web1"]["programs"] == "web1-proxy"
    root = own_state / "two-nodes/local/redis2"
    started = f"/usr/bin/redis-server {root}/etc/redis/redis.conf --replica-priority 0"
    started += " --masteruser held --replicaof 127.0.0.1 0"
    assert config["program:redis2-redis"]["command"].endswith(started)
    sentinel = config["program:redis2-sentinel-26380"]
    assert sentinel["command"] == (
        f"/usr/bin/redis-server {root}/etc/redis/sentinel-26380.conf --sentinel"
    )
    assert (sentinel["process_name"], sentinel["stopsignal"]) == ("sentinel-26380", "KILL")
    for part in ("etc/redis", "var/lib/redis", "var/log", "tmp"):
        assert (root / part).is_dir()


@pytest.fixture
def started(own_state: Path, monkeypatch: pytest.MonkeyPatch) -> tuple[LocalProvider, list[str]]:
    """Return a provider with running nodes, and its calls of supervisord."""
    provider = LocalProvider(inventory.load("default"))
    calls = without_supervisord(monkeypatch, provider)
    provider.up(lambda line: None)
    return provider, calls


def test_up_does_not_restart_a_current_supervisord(
    started: tuple[LocalProvider, list[str]],
) -> None:
    provider, calls = started
    provider.up(pytest.fail)  # no message
    assert len(calls) == 1


def test_files_are_rendered_for_the_server_that_the_nodes_start(
    started: tuple[LocalProvider, list[str]], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(local, "find_server", lambda: (Path("/opt"), Version("Valkey", "9.1.0")))
    assert local.started_version(started[0]._folder) == Version("Redis", "8.0.2")


def test_server_that_cannot_load_the_data_is_not_started(
    own_state: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    provider = LocalProvider(inventory.load("default"))
    calls = without_supervisord(monkeypatch, provider)
    provider.up(lambda line: None)
    older = Path("/opt/redis-server"), Version("Redis", "7.0.15")
    monkeypatch.setattr(local, "find_server", lambda: older)
    monkeypatch.setattr(provider, "_shutdown", pytest.fail)
    message = r"^Redis 7\.0\.15 cannot load .* Redis 8\.0\.2 wrote"
    with pytest.raises(ProviderError, match=message):
        provider.up(pytest.fail)
    assert len(calls) == 1


@pytest.mark.parametrize("purge", [True, False])
def test_only_purge_removes_the_data(
    purge: bool, own_state: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    provider = LocalProvider(inventory.load("default"))
    monkeypatch.setattr(Supervisor, "answers", lambda self: False)
    provider.down(purge=purge)
    assert (own_state / "default/local").exists() is not purge


def test_runtime_folder_is_private(tmp_path: Path) -> None:
    folder = local._runtime_folder()
    assert folder == tmp_path / "run" / f"redis-ha-{os.getuid()}"
    assert stat.S_IMODE(folder.stat().st_mode) == 0o700
    assert local._runtime_folder() == folder


def test_runtime_folder_open_to_others_is_refused() -> None:
    folder = local._runtime_folder()
    folder.chmod(0o755)
    with pytest.raises(ProviderError, match=f"^{folder} .*remove it$"):
        local._runtime_folder()


def test_runtime_folder_of_another_user_is_refused(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    uid = os.getuid() + 1
    (tmp_path / "run" / f"redis-ha-{uid}").mkdir(mode=0o700)
    monkeypatch.setattr(os, "getuid", lambda: uid)
    with pytest.raises(ProviderError, match=f"redis-ha-{uid} belongs to another user"):
        local._runtime_folder()


def test_link_as_runtime_folder_is_refused(tmp_path: Path) -> None:
    (tmp_path / "elsewhere").mkdir(mode=0o700)
    (tmp_path / "run" / f"redis-ha-{os.getuid()}").symlink_to(tmp_path / "elsewhere")
    with pytest.raises(ProviderError, match=r"remove it$"):
        local._runtime_folder()


def test_socket_is_not_in_the_folder_that_a_logout_deletes(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("XDG_RUNTIME_DIR", "/run")
    monkeypatch.setattr(local, "SHARED", tmp_path)
    assert local._runtime_folder().parent == tmp_path


@pytest.mark.parametrize("name", ["redis-server", "valkey-server"])
def test_orphaned_servers_are_stopped(
    name: str, own_state: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A killed supervisord leaves them behind; they hold the ports and write into the folder."""
    provider = LocalProvider(inventory.load("default"))
    monkeypatch.setattr(Supervisor, "answers", lambda self: False)
    folder = own_state / "default/local/redis1/var/lib/redis"
    folder.mkdir(parents=True)
    server = shutil.copy("/bin/sleep", own_state / name)
    monkeypatch.setattr(local, "locate_server", lambda: Path(server))
    with subprocess.Popen([server, "60"], cwd=folder) as stray:
        other = subprocess.Popen([server, "60"], cwd=own_state)
        try:
            provider.down(purge=True)
            assert stray.wait(timeout=5) == -signal.SIGTERM
            assert other.poll() is None
        finally:
            stray.kill()
            other.kill()
            other.wait()


def test_process_that_does_not_stop_is_killed_and_logged(
    own_state: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    provider = LocalProvider(inventory.load("default"))
    done: list[str] = []
    states = {"redis1:redis": "RUNNING", "redis2:redis": "EXITED", "redis1:guard": "EXITED"}
    monkeypatch.setattr(Supervisor, "answers", lambda _: True)
    monkeypatch.setattr(Supervisor, "processes", lambda _: states)
    monkeypatch.setattr(Supervisor, "_pids", lambda _: {"redis1:redis": 4711})
    monkeypatch.setattr(Supervisor, "signal", lambda *_: done.append("terminate"))
    monkeypatch.setattr(Supervisor, "shutdown", lambda _: done.append("shutdown"))
    monkeypatch.setattr("redis_ha.providers.supervisor.STOPS_S", 0)
    provider.down(purge=False, log=done.append)
    message = "redis1:redis did not stop within 30 s: killed"
    assert done == ["terminate", message, "shutdown"]


def test_orphaned_server_that_does_not_stop_is_killed(
    own_state: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    provider = LocalProvider(inventory.load("default"))
    monkeypatch.setattr(Supervisor, "answers", lambda self: False)
    monkeypatch.setattr(local, "STOPS_S", 0)
    folder = own_state / "default/local/redis1/var/lib/redis"
    folder.mkdir(parents=True)
    server = shutil.copy("/bin/sleep", own_state / "redis-server")
    monkeypatch.setattr(local, "locate_server", lambda: Path(server))
    lines: list[str] = []
    handler = signal.signal(signal.SIGTERM, signal.SIG_IGN)  # a child inherits this
    with subprocess.Popen([server, "60"], cwd=folder) as stray:
        signal.signal(signal.SIGTERM, handler)
        provider.down(purge=False, log=lines.append)
        assert stray.wait(timeout=5) == -signal.SIGKILL
    assert lines == [f"orphaned process {stray.pid} did not stop within 30 s: killed"]


def test_kernel_process_is_no_orphan(own_state: Path) -> None:
    """An exiting process and a kernel thread look like this."""
    process = own_state / "4711"
    process.mkdir(parents=True)
    (process / "exe").symlink_to("/")
    (process / "cwd").symlink_to(own_state)
    assert not LocalProvider(inventory.load("default"))._is_ours(process)


def test_port_in_use_is_refused_before_any_change(
    server: Path, own_state: Path, tmp_path: Path
) -> None:
    provider = LocalProvider(inventory.load(str(own_network(tmp_path))))
    message = rf"^{re.escape(OURS)}\.12:26379 cannot be used: .* in use;"
    with socket.create_server((f"{OURS}.12", 26379)), pytest.raises(ProviderError, match=message):
        provider.up(pytest.fail)
    assert not (own_state / "mine/local/supervisord.conf").exists()


def test_ports_of_running_nodes_are_allowed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    provider = LocalProvider(inventory.load(str(own_network(tmp_path))))
    server = local.locate_server()
    nodes = [provider._processes(spec, server) for spec in provider._topology.nodes]
    states = {"redis2:sentinel": "RUNNING", "redis3:redis": "BACKOFF"}
    monkeypatch.setattr(Supervisor, "answers", lambda self: True)
    monkeypatch.setattr(Supervisor, "processes", lambda self: states)
    with socket.create_server((f"{OURS}.12", 26379)):
        provider._check_ports(nodes, {})
    with socket.create_server((f"{OURS}.13", 6379)), pytest.raises(ProviderError, match=":6379"):
        provider._check_ports(nodes, {})


def own_network(folder: Path) -> Path:
    """Return the default inventory on addresses that no environment has."""
    text = (inventory.INVENTORIES / "default.toml").read_text()
    path = folder / "mine.toml"
    path.write_text(text.replace("127.0.0.0/24", f"{OURS}.0/24"))
    return path


def test_changed_address_of_a_node_is_refused(
    own_state: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The Sentinels would remember the old addresses as replicas that are down."""
    path = own_network(tmp_path)
    provider = LocalProvider(inventory.load(str(path)))
    without_supervisord(monkeypatch, provider)
    provider.up(lambda line: None)
    path.write_text(path.read_text().replace("host = 12", "host = 42"))
    message = r"^redis2 was created with the address \S+\.12, the inventory says \S+\.42; .*--purge"
    with pytest.raises(ProviderError, match=message):
        LocalProvider(inventory.load(str(path))).up(pytest.fail)


def test_each_changed_address_has_a_line(
    own_state: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    path = own_network(tmp_path)
    provider = LocalProvider(inventory.load(str(path)))
    without_supervisord(monkeypatch, provider)
    provider.up(lambda line: None)
    path.write_text(path.read_text().replace("= 12", "= 42").replace("= 13", "= 43"))
    lines = r"^the inventory does not fit .*\n  redis2 was created .*\n  redis3 was created .*$"
    with pytest.raises(ProviderError, match=lines):
        LocalProvider(inventory.load(str(path))).up(pytest.fail)


def test_swapped_addresses_of_running_nodes_rename_their_folders(
    own_state: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The configuration of supervisord is the same as before: it has no addresses."""
    path = own_network(tmp_path)
    provider = LocalProvider(inventory.load(str(path)))
    without_supervisord(monkeypatch, provider)
    provider.up(lambda line: None)
    folder = own_state / path.stem / "local"
    for name in ("redis1", "redis2"):
        (folder / name / "data").write_text(name)
    path.write_text(
        path.read_text()
        .replace("host = 11", "host = 0")
        .replace("host = 12", "host = 11")
        .replace("host = 0", "host = 12")
    )
    provider = LocalProvider(inventory.load(str(path)))
    without_supervisord(monkeypatch, provider).append("it runs")
    monkeypatch.setattr(provider, "_shutdown", lambda _: None)
    provider.up(lambda line: None)
    assert [(folder / name / "data").read_text() for name in ("redis1", "redis2")] == [
        "redis2",
        "redis1",
    ]
