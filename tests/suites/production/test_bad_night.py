"""Each command over SSH ends after a fault, and the next one can start.

`--seed` shifts the faults and their steps, and `--every` takes a sample of the tasks.
"""

import os
import random
import signal
import socket
import time
from contextlib import ExitStack, closing, contextmanager, suppress

import pytest

from redis_ha.nodes import audit, write_file
from redis_ha.wait import now_s, poll, wait_until
from tests.suites.support.bad_night import (
    CONFIRM,
    ENDS_S,
    TASKS,
    Line,
    Night,
    intervene,
    root_commands,
)
from tests.suites.support.machines import machines, repack

__all__ = ["machines"]
pytestmark = [pytest.mark.night, pytest.mark.timeout(1200)]

FAULTS = ("close", "silence", "freeze")
AFTERWARDS = {"down": "up", "maintenance": "maintenance redis3 off"}
WITH_REAL_TIMERS = [*TASKS][:6]


def pytest_generate_tests(metafunc):
    if "task" in metafunc.fixturenames:
        seed, every = map(metafunc.config.getoption, ("--seed", "--every"))
        cases = [
            (task, FAULTS[(number + seed + shift) % len(FAULTS)], timers)
            for timers, names, shift in (("real", WITH_REAL_TIMERS, 1), ("short", TASKS, 0))
            for number, task in enumerate(names)
        ]
        metafunc.parametrize(("task", "fault", "timers"), cases[seed % every :: every])


@pytest.fixture(scope="module")
def installed(machines):
    with closing(Line(machines.jump.address)) as line, pytest.MonkeyPatch.context() as patch:
        patch.setenv("SSL_CERT_FILE", os.devnull)  # or each connection of the writer parses all CAs
        night, start_s = Night(machines, line), time.time()
        night.run("up")
        assert root_commands(night.servers, start_s)  # so this check can fail
        night.application.configure(night.inv.folder)
        with night.application:
            yield night


@pytest.fixture
def night(installed, request):
    failures = request.session.testsfailed
    yield installed
    if request.session.testsfailed > failures:  # for the next test
        installed.run("up")
    installed.application.require_all_writes()


@contextmanager
def hung(night, node, process="redis"):
    """Stop a server, and fill its listen queue."""
    place = night.machines.addresses[node.name], node.processes.named(process).port
    node.units.pause(process)
    with ExitStack() as stack:
        stack.callback(node.units.resume, process)
        with suppress(TimeoutError):
            while True:
                socket.create_connection(place, 2).close()
        yield


@pytest.mark.parametrize(
    ("process", "lines"),
    [
        ("redis", ["restart --rolling"]),
        ("sentinel", ["restart --rolling"]),
        ("redis", ["up"]),
        ("redis", [f"restart {CONFIRM}"]),
        ("redis", [f"down {CONFIRM}", "up"]),
    ],
    ids=["rolling", "rolling for a Sentinel", "up", "restart", "down"],
)
def test_way_out_beside_a_full_listen_queue(night, process, lines):
    node = night.servers[1]
    before = node.units.pid(process)
    with hung(night, node, process):
        status = night.inv("status")
        assert (status.status, "restart --rolling" in status.out + status.err) == (1, True)
        assert "no SSH" not in status.out + status.err
        for line in lines:
            night.run(*line.split())
        assert node.units.pid(process) not in (0, before)


def test_hardened_sshd(night, pytestconfig):
    def configure(text):
        for node in night.servers:
            write_file(node, "/etc/ssh/sshd_config.d/00-hardened.conf", text)
            node.run("systemctl", "reload", "sshd", sudo=True)

    with ExitStack() as stack:
        stack.callback(configure, "")
        configure("MaxSessions 2\nAllowTcpForwarding no\n")
        night.edit()
        night.run("up")
        night.run("backup", "--to", str(night.machines.folder))
        for _ in range(pytestconfig.getoption("--rounds")):
            night.run("status")


def test_one_ctrl_c_ends_a_command_on_silent_connections(night, tmp_path):
    with night.started(["provision"], tmp_path / "log", has_real_timers=True) as command:
        assert command.reaches(lambda: "provision.sh: started" in command.output)
        with night.line.silenced():
            command.process.send_signal(signal.SIGINT)
            assert command.process.wait(30) == 2
    assert "interrupted" in command.messages
    night.line.disconnect()
    night.run("up")


def test_suspended_command_stops_after_a_colleagues(night, tmp_path):
    with night.started(["restart", "--rolling"], tmp_path / "log") as command:
        assert command.reaches(lambda: "is back" in command.output)
        command.process.send_signal(signal.SIGSTOP)
        for node in night.servers:
            node.run("flock", audit.LOCK, "true", sudo=True)
        with audit.locked(night.servers):
            since_s = time.time()
        command.process.send_signal(signal.SIGCONT)
        assert command.process.wait(ENDS_S) == 2
    assert "lost its lock, and stops because" in command.messages
    assert not root_commands(night.servers, since_s)
    night.run("up")


def prepare(night, task, folder):
    """Give a task something to do; return its command line."""
    words = [task, *TASKS[task][0].format(folder=folder).split()]
    if task in ("up", "provision.all", "provision.redis"):
        night.edit("databases" if task == "provision.all" else "maxmemory")
    elif task == "upgrade":
        repack(night.servers)
    elif task == "restore":
        words.append(night.run("backup", "--to", str(folder), "--json").record["path"])
    return words


def strike(night, command, fault, draw):
    """Cause the fault, and wait for the end of the command. A colleague may try to get the lock."""
    start_s, has_colleague = now_s(), draw.choice([True, False])
    with night.fault(fault, draw.choice(night.servers)) as reachable:
        while not poll(command.has_ended, timeout_s=1):
            assert now_s() - start_s < ENDS_S, command.messages
            if has_colleague:
                intervene(command, reachable)
    print(f"ended {now_s() - start_s:.0f} s after the fault:\n{command.messages}")  # noqa: T201
    assert "Traceback" not in command.output


def test_command_ends_and_a_repeat_finishes(night, task, fault, timers, tmp_path, pytestconfig):
    draw = random.Random(f"{pytestconfig.getoption('--seed')} {task} {timers}")
    steps, backed_up = TASKS[task][1], len(night.application.confirmed)
    while True:
        words, step = prepare(night, task, tmp_path), draw.randint(1, steps)
        with night.started(words, tmp_path / "log", has_real_timers=timers == "real") as command:
            if command.reaches(lambda: command.steps >= step):  # noqa: B023
                strike(night, command, fault, draw)
                break
        assert command.process.returncode == 0, command.messages
        steps = min(step, command.steps) - 1
    if task == "failover":  # a drill needs a healthy set
        night.run("heal")
    if fault == "freeze":  # its Sentinel spends 30 s in TILT
        poll(lambda: "TILT" not in night.inv("status").err, timeout_s=60, interval_s=5)
    night.run(*words)
    if task in AFTERWARDS:
        night.run(*AFTERWARDS[task].split())
    if task == "restore":  # it discards the writes since its backup
        del night.application.confirmed[backed_up:]
    wait_until(
        lambda: night.inv("status"),
        accept=lambda result: not result.status,
        what="a healthy set",
        timeout_s=30,
    )
