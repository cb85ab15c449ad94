"""A guard that hangs is ended, with systemd and without."""

import signal
import socket
import subprocess
import sys

from redis_ha.guard import watchdog

HANGS = """
import os, signal, time
from redis_ha.guard import watchdog
watchdog.HANG_S = 0.2
beat = watchdog.start()
time.sleep(0.5)
print("has started", flush=True)
beat()
os.kill(os.getpid(), signal.SIGSTOP)
"""


def test_child_waits_for_a_slow_start_and_kills_a_guard_that_hangs(monkeypatch):
    monkeypatch.delenv("WATCHDOG_USEC", raising=False)
    command = [sys.executable, "-c", HANGS]
    process = subprocess.run(command, capture_output=True, check=False, timeout=60)
    assert (process.stdout, process.returncode) == (b"has started\n", -signal.SIGKILL)


def test_systemd_hears_of_a_guard_that_works(monkeypatch):
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as systemd:
        systemd.bind("")
        systemd.settimeout(10)
        monkeypatch.setenv("NOTIFY_SOCKET", f"@{systemd.getsockname()[1:].decode()}")
        monkeypatch.setenv("WATCHDOG_USEC", "300000000")
        watchdog.start()()
        assert systemd.recv(100) == b"WATCHDOG_USEC=15000000\nWATCHDOG=1"
