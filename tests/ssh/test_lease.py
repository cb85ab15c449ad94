"""The lock as a lease, with the real script behind OpenSSH."""

import os
import re
import signal
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from redis_ha.errors import RedisHaError, Unreachable
from redis_ha.nodes import audit, lease
from redis_ha.wait import poll, wait_until

SLOW_CLOCK = "2020-03-01T10:00:00.000000+00:00"


@pytest.fixture
def node(machine, lock_files, monkeypatch):
    monkeypatch.setattr(lease, "RENEW_S", 600)
    machine.start()
    return machine.node()


def colleague(lines="result\tok\n"):
    command = ("bash", lease.SCRIPT, audit.LOCK, audit.LOG, SLOW_CLOCK, "ben@desk", "upgrade")
    return subprocess.check_output(command, input=lines, text=True)


def is_free():
    return subprocess.run(("flock", "-n", audit.LOCK, "true"), check=False).returncode == 0


def eventually(condition):
    wait_until(condition, what=condition.__name__, timeout_s=30, interval_s=0.02)


def disconnect(node):
    node._session.transport().close()


def reboot():
    for path in Path(audit.LOCK).parent.glob("lock*"):
        path.unlink()


def test_lease_lasts_as_long_as_it_is_renewed(machine, node, monkeypatch):
    monkeypatch.setattr(lease, "LEASE_S", 2)
    monkeypatch.setattr(lease, "RENEW_S", 0.1)
    with audit.locked([node]):
        assert re.match(r"ends -?\d\nheld ", colleague())
        assert not poll(is_free, timeout_s=1.5)
        with machine.silenced(node):
            eventually(is_free)


def test_command_replaces_its_own_half_open_lock(machine, node):
    with audit.locked([node]), machine.silenced(node):
        disconnect(node)
        assert node.run("true", sudo=True).ok
        assert not is_free()
    assert [entry.result for entry in audit.read([node])[0]] == ["ok"]


@pytest.mark.parametrize(
    "event", [str, reboot, lambda: Path(audit.LOG).unlink()], ids=["none", "reboot", "lost log"]
)
def test_command_stops_after_an_intervening_one(machine, node, event):
    def command():
        disconnect(node)
        eventually(is_free)
        assert colleague() == "locked\n"
        event()
        node.run("touch", f"{machine.home}/changed", sudo=True)

    with pytest.raises(RedisHaError, match="stops because ben@desk"), audit.locked([node]):
        command()
    assert not (machine.home / "changed").exists()


def test_reboot_and_a_refused_colleague_do_not_stop_a_command(node):
    with audit.locked([node]):
        disconnect(node)
        eventually(is_free)
        reboot()
        colleague("refused\t\nresult\tfailed\n")
        assert node.run("true", sudo=True).ok


def test_script_keeps_the_lock_and_is_named(machine, node):
    started = machine.home / "started"
    with audit.locked([node]), ThreadPoolExecutor() as pool:
        script = pool.submit(node.run, "sh", "-c", f"touch {started}; sleep 50", sudo=True)
        eventually(started.exists)
        disconnect(node)
        with pytest.raises(Unreachable, match="the result of `sh` is unknown"):
            script.result()
    with pytest.raises(RedisHaError, match="its `sh` still runs") as refusal:
        audit.locked([node]).__enter__()
    assert not is_free()
    os.kill(int(re.findall(r"as process (\d+)", str(refusal.value))[0]), signal.SIGTERM)
    eventually(is_free)


def test_daemon_does_not_inherit_the_lock(node):
    with audit.locked([node]):
        daemon = node.run("sh", "-c", "sleep 50 >/dev/null 2>&1 & echo $!", sudo=True)
    eventually(is_free)
    os.kill(int(daemon.stdout), signal.SIGTERM)


def test_delayed_script_does_not_start(node):
    with audit.locked([node]):
        delayed = lease.held[node.address].guarded(("true",), "true", keeps_lock=True)
        assert node.run(*delayed).ok
    assert lease.EXPIRED in node.run(*delayed, check=False).stderr


def test_error_says_how_far_the_command_got(node):
    def command():
        audit.log_change(node.name, "redis.conf")
        disconnect(node)
        raise Unreachable("gone")

    report = r"redis1: redis.conf\n.*repeat the command"
    with pytest.raises(Unreachable, match=report), audit.locked([node]):
        command()
