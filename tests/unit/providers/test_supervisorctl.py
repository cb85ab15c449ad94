"""A real supervisord: the quick supervisorctl, and the stop of a process."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from redis_ha import proc
from redis_ha.nodes.local import QUICK_PROGRAMS
from redis_ha.providers.supervisor import Supervisor
from redis_ha.wait import wait_until

pytestmark = pytest.mark.slow

CONFIG = """\
[supervisord]
[unix_http_server]
file = s
[rpcinterface:supervisor]
supervisor.rpcinterface_factory = supervisor.rpcinterface:make_main_rpcinterface
[supervisorctl]
serverurl = unix://s
[group:node]
programs = good,bad
[program:good]
command = sleep 60
autostart = false
startsecs = 0
stopsignal = KILL
[program:bad]
command = false
autostart = false
startsecs = 60
startretries = 0
"""


@pytest.fixture
def control(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)  # a socket's path may have about 100 bytes only
    Path("conf").write_text(CONFIG)
    folders = (str(QUICK_PROGRAMS), str(Path(sys.executable).parent), os.environ["PATH"])
    monkeypatch.setenv("PATH", os.pathsep.join(folders))
    words = (sys.executable, "-m", "supervisor.supervisord", "--nodaemon", "--silent", "-c", "conf")
    with subprocess.Popen(words) as daemon:
        try:
            wait_until(Supervisor(Path("s")).answers, what="supervisord answers", timeout_s=60)
            yield lambda *words: proc.run("supervisorctl", "-c", "conf", *words, check=False)
        finally:
            daemon.terminate()


def test_start_and_status(control):
    assert control("start", "node:good").stdout == "node:good: started\n"
    assert "ALREADY_STARTED" in control("start", "node:good").stderr
    assert not control("start", "node:bad").ok
    pid = control("pid", "node:good").stdout.strip()  # by the real one
    assert control("status", "node:good").stdout.startswith(f"node:good RUNNING pid {pid}, ")
    assert len(control("status", "node:*").stdout.splitlines()) == 2


def test_signal_reaches_a_running_process(control):
    assert "NOT_RUNNING" in control("signal", "KILL", "node:good").stderr
    control("start", "node:good")
    process = Path("/proc", control("pid", "node:good").stdout.strip())
    assert "BAD_SIGNAL" in control("signal", "NOPE", "node:good").stderr
    assert control("signal", "KILL", "node:good").stdout == "node:good: signalled\n"
    wait_until(lambda: not process.exists(), what="its end", timeout_s=60)


def test_process_that_ends_with_an_error_on_sigterm_stops_without_a_wait(control):
    supervisor = Supervisor(Path("s"))
    supervisor.start("node:good")
    program = Path("/proc", control("pid", "node:good").stdout.strip(), "comm")
    # Until then the process is a copy of supervisord, which catches the signal.
    wait_until(lambda: program.read_text() == "sleep\n", what="it runs its program", timeout_s=60)
    was_killed = supervisor.stop("node:good")
    assert (was_killed, supervisor.processes()["node:good"]) == (False, "STOPPED")
