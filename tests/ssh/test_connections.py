"""Dead connections, silent ports, and a hardened sshd."""

import socket
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import pytest

from redis_ha import interrupt
from redis_ha.errors import CheckFailed, RedisHaError, Unreachable
from redis_ha.nodes import LOOPBACK, audit
from redis_ha.providers import routes, ssh_login, ssh_transport

JUMP = "Host server\n  ProxyJump ops@hop\nHost *\n  IdentityFile {home}/right"


@pytest.fixture
def short_timers(monkeypatch):
    monkeypatch.setattr(ssh_transport, "PING_S", 0.1)
    monkeypatch.setattr(ssh_transport, "DEAD_S", 2)


def connect(node, port):
    return ssh_login.connect_through(node.name, node._ssh, LOOPBACK, port)


@pytest.mark.parametrize("has_jump_host", [False, True])
def test_dead_connection_ends_every_call(machine, short_timers, has_jump_host):
    if has_jump_host:
        machine.configure(JUMP)
    machine.start()
    node = machine.node()

    def endless(stream):
        while True:
            stream.write(bytes(1 << 16))

    with ThreadPoolExecutor() as pool:
        calls = [pool.submit(node.feed, endless, "wc"), pool.submit(node.run, "cat")]
        with machine.silenced(node):
            calls.append(pool.submit(node.run, "true"))
            assert [type(call.exception(30)) for call in calls] == [Unreachable] * 3
    assert node.run("true").ok


def test_only_a_read_is_repeated_on_a_new_connection(machine):
    machine.start()
    node, trap, file = machine.node(), machine.home / "trap", f"{machine.home}/group"
    node.run("true", sudo=True)
    machine.sudo(
        f'if [ -e {trap} ]; then pid=$(cat {trap}); rm {trap}; kill -9 $pid; fi; shift; exec "$@"'
    )
    trap.write_text(str(machine.process_of(node)))
    assert node.read(file)[file]
    assert not trap.exists()
    trap.write_text(str(machine.process_of(node)))
    with pytest.raises(Unreachable):
        node.run("true", sudo=True)


def test_connection_that_breaks_during_an_upload_is_unreachable(machine):
    machine.start()
    node = machine.node()

    def upload(stream):
        with machine.silenced(node):  # so that the writer notices it before the reader
            node._session.transport().sock.shutdown(socket.SHUT_WR)
            stream.write(b"data")

    with pytest.raises(Unreachable, match="lost during an upload"):
        node.feed(upload, "cat")


def test_quiet_command_is_not_dead(machine, short_timers):
    machine.start()
    assert machine.node().run("sleep", "3").ok


def test_ctrl_c_shortens_the_wait(machine, monkeypatch):
    monkeypatch.setattr(ssh_transport, "PING_S", 0.1)
    monkeypatch.setattr(ssh_transport, "INTERRUPTED_S", 0.3)
    machine.start()
    node = machine.node()
    with ThreadPoolExecutor() as pool, machine.silenced(node):
        monkeypatch.setattr(interrupt, "_was_requested", True)
        assert isinstance(pool.submit(node.run, "true").exception(30), Unreachable)
    with pytest.raises(Unreachable, match="stopped answering"):
        node.run("true")


def test_full_listen_queue_is_no_failure_of_ssh(machine, monkeypatch):
    machine.start()
    node = machine.node()
    node.run("true")
    monkeypatch.setattr(ssh_login, "CONNECT_TIMEOUT_S", 0.3)
    with ExitStack() as stack:
        place = stack.enter_context(socket.create_server((LOOPBACK, 0), backlog=0)).getsockname()
        stack.enter_context(socket.create_connection(place))
        with pytest.raises(TimeoutError):
            connect(node, place[1])
        assert node.run("true").ok


def test_each_refusal_reaches_its_own_call(machine, lock_files):
    machine.start("MaxSessions 2\nAllowTcpForwarding no")
    node = machine.node()

    def work(number):
        return connect(node, machine.port), int(node.run("echo", str(number), sudo=True).stdout)

    with audit.locked([node]), ThreadPoolExecutor(12) as pool:
        assert [*pool.map(work, range(24))] == [(None, number) for number in range(24)]


def test_single_session_is_named(machine, lock_files):
    machine.start("MaxSessions 1")
    node = machine.node()
    with audit.locked([node]), pytest.raises(RedisHaError, match="`MaxSessions` to 2 or more"):
        node.run("true")


def test_forbidden_forwarding_is_named(machine, monkeypatch):
    monkeypatch.setattr(routes, "_direct", {})
    monkeypatch.setattr(routes, "_routes", {})
    machine.start("AllowTcpForwarding no")
    node = machine.node()
    with pytest.raises(Unreachable, match="AllowTcpForwarding"):
        node.forwarded(LOOPBACK, machine.port).__enter__()
    routes.add(LOOPBACK, lambda port: connect(node, port))
    assert routes.connect(LOOPBACK, machine.port, 1) is None
    assert "AllowTcpForwarding" in routes.obstacle()
    routes.record_direct(LOOPBACK)
    assert not routes.obstacle()
    machine.configure(JUMP)
    with pytest.raises(CheckFailed, match=r"cannot reach it: .*AllowTcpForwarding"):
        machine.provider().require_logins()
