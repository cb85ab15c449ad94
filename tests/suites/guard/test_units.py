"""What our units and drop-ins do under a real systemd."""

import os
from collections.abc import Iterator
from contextlib import contextmanager, nullcontext

import pytest

from redis_ha import state
from redis_ha.cluster.changing import data_files, wait
from redis_ha.cluster.reading.client import redis_client
from redis_ha.guard.watchdog import HANG_S
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.operations import lifecycle
from redis_ha.provision import apply
from redis_ha.provision.plan import required_roles
from redis_ha.provision.scripts import ScriptRun
from redis_ha.verdict.read import read_verdict
from redis_ha.wait import now_s, pause_until, wait_until

pytestmark = [pytest.mark.week, pytest.mark.timeout(600)]

GUARD = "redis-guard.service"


def provision(environment: Environment) -> None:
    apply.provision(environment, required_roles(), lambda _: None)


def systemctl(node: Node, *words: str) -> str:
    return node.run("systemctl", *words, sudo=True).stdout.strip()


def log(node: Node, process: str) -> str:
    return node.run(*node.units.log_command(process, 500, follow=False)).stdout


@contextmanager
def drop_in(node: Node, unit: str, *lines: str) -> Iterator[None]:
    """Add lines to a unit as its package could have them: before our drop-in."""
    path, text = f"/run/systemd/system/{unit}.d/00-test.conf", "\n".join(("[Service]", *lines, ""))
    assert node.feed(text, "install", "-D", "-m", "644", "/dev/stdin", path, sudo=True).ok
    systemctl(node, "daemon-reload")
    try:
        yield
    finally:
        node.run("rm", path, sudo=True)
        systemctl(node, "daemon-reload")


def test_master_hands_over_before_the_units_own_stop_command(environment: Environment) -> None:
    master = environment.node(str(wait.wait_settled(environment).master))
    own = ("ExecStop=+/bin/echo own command", "ExecStop=+/bin/kill -s TERM $MAINPID")
    with drop_in(master, "redis-server.service", *own):
        provision(environment)
        systemctl(master, "restart", "redis-server")
    assert wait.wait_healthy(environment).master != master.name
    lines = [line for line in log(master, "redis").splitlines() if line.startswith(("{", "own"))]
    handover, own_command = lines[-2:]
    assert ("held_s" in handover, own_command) == (True, "own command")
    provision(environment)
    assert "own command" not in systemctl(master, "show", "--property=ExecStop", "redis-server")


def test_watchdog_waits_for_a_slow_start_and_then_ends_a_hang(environment: Environment) -> None:
    node = environment.node(wait.wait_settled(environment).replicas[0].name)
    program = "/usr/local/lib/redis-ha/redis-guard /etc/redis/guard.conf"
    slow = f'ExecStart=/bin/sh -c "sleep {HANG_S + 5}; exec {program}"'

    def restarts() -> int:
        return int(systemctl(node, "show", "--property=NRestarts", "--value", GUARD))

    def has_short_limit() -> bool:
        return systemctl(node, "show", "--property=WatchdogUSec", "--value", GUARD) == f"{HANG_S}s"

    with drop_in(node, GUARD, "ExecStart=", slow):
        start_s = now_s()
        systemctl(node, "restart", GUARD)
        assert now_s() - start_s < HANG_S, "a slow start holds up no other unit and no command"
        for expected in (0, 1):  # the second start follows a kill by the watchdog
            pause_until(now_s() + HANG_S)
            wait_until(has_short_limit, what="the first beat", timeout_s=60)
            assert restarts() == expected
            if not expected:
                node.units.pause("guard")
                wait_until(restarts, what="a restart by the watchdog", timeout_s=2 * HANG_S)
    wait.wait_healthy(environment)


def test_zeros_are_removed_from_a_file_with_another_name(environment: Environment) -> None:
    node = environment.node(wait.wait_settled(environment).replicas[0].name)
    (last,) = node.run(
        "find", "/var/lib/redis/my files", "-name", "*.incr.aof", sudo=True
    ).stdout.splitlines()
    systemctl(node, "stop", "redis-server")
    node.run("truncate", "--size=+100", last, sudo=True)
    systemctl(node, "start", "redis-server")
    assert "removed 100 zeros from the end of shop 100%" in log(node, "redis")
    wait.wait_healthy(environment)


def wait_for_finding(environment: Environment, kind: str, *nodes: Node) -> None:
    wait_until(
        lambda: {one.node for one in read_verdict(environment).findings if one.kind == kind},
        accept=lambda names: names == {node.name for node in nodes},
        what=f"the finding {kind}",
        timeout_s=60,
    )


def test_deleted_files_are_rewritten_before_a_stop(environment: Environment, monkeypatch) -> None:
    """The guard sees the files from within its sandbox, and `down` finds one machine off."""
    master = environment.node(str(wait.wait_settled(environment).master))
    with redis_client(environment, master) as client:
        client.set("kept", "1")
        client.wait(2, 500)
    for node in environment.redis_nodes:
        with redis_client(environment, node) as client:
            data_files.wait_complete(client, node, print)
        node.run("rm", "-r", "/var/lib/redis/my files", sudo=True)
    wait_for_finding(environment, "damaged_files", *environment.redis_nodes)
    environment.provider.cut_power([wait.wait_healthy(environment).replicas[0].name])
    monkeypatch.setattr(state, "exclusive", nullcontext)  # the fixture has the lock already
    lifecycle.down(environment)
    for node in environment.nodes.values():
        node.close()
    lifecycle.up(ScriptRun.for_servers(environment, print, print), only_required=True)
    master = environment.node(str(wait.wait_healthy(environment).master))
    with redis_client(environment, master) as client:
        assert client.getdel("kept") == "1"
    wait_for_finding(environment, "damaged_files")


def test_small_disk_gets_a_warning(environment: Environment) -> None:
    """The guard restarts too: in a container, a later mount does not reach its sandbox."""
    snapshot = wait.wait_settled(environment)
    master, node = map(environment.node, (str(snapshot.master), snapshot.replicas[0].name))
    keys = [f"large:{number}" for number in range(340)]
    systemctl(node, "stop", "redis-server", GUARD)
    options = "size=60m,uid=redis,gid=redis"
    node.run("mount", "-t", "tmpfs", "-o", options, "tmpfs", "/var/lib/redis", sudo=True)
    try:
        systemctl(node, "start", "redis-server", GUARD)
        wait.wait_healthy(environment)
        with redis_client(environment, master) as client:
            for key in keys:
                client.set(key, os.urandom(100_000))
            wait_for_finding(environment, "low_disk", node)
            client.unlink(*keys)
    finally:
        systemctl(node, "stop", "redis-server", GUARD)
        node.run("umount", "--lazy", "/var/lib/redis", sudo=True)
        systemctl(node, "start", "redis-server", GUARD)
    wait.wait_healthy(environment)
