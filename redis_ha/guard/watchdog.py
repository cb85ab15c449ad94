"""Kill a hung guard, so that its supervisor starts a new one."""

from __future__ import annotations

import os
import re
import select
import signal
import socket
import time
from collections.abc import Callable
from contextlib import suppress
from functools import partial

START_S = 300
"""The time allowed until the first heartbeat; the same as `WatchdogSec` in the unit."""
HANG_S = 15
"""The time allowed between heartbeats."""
BEAT_S = 2


def start() -> Callable[[], None]:
    """Start the watchdog; return the heartbeat function, which the guard must call regularly."""
    address = os.environ.get("NOTIFY_SOCKET") if "WATCHDOG_USEC" in os.environ else None
    send = partial(notify_systemd, address) if address else _fork_watchdog()
    # systemd's timer includes Python's slow start, so the first heartbeat shortens the limit.
    message = f"WATCHDOG_USEC={HANG_S * 1_000_000}\nWATCHDOG=1".encode()
    last_s = float("-inf")

    def beat() -> None:
        nonlocal last_s
        if time.monotonic() - last_s >= BEAT_S:
            last_s = time.monotonic()
            with suppress(OSError):
                send(message)

    return beat


def notify_systemd(address: str, data: bytes) -> None:
    """Send a message to the socket that systemd has named."""
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as channel:
        channel.sendto(data, re.sub("^@", "\0", address))


def _fork_watchdog() -> Callable[[bytes], object]:
    """Fork a watchdog process, and return the function that sends it a heartbeat.

    This stands in for systemd's watchdog where there is none. The child exits with the guard.
    """
    guard = os.getpid()
    reading, writing = os.pipe()
    if os.fork():
        os.close(reading)
        os.set_blocking(writing, False)
        return lambda data: os.write(writing, data)
    os.close(writing)
    limit_s = START_S
    while select.select([reading], [], [], limit_s)[0]:
        if not os.read(reading, 4096):
            os._exit(0)
        limit_s = HANG_S
    os.kill(guard, signal.SIGKILL)
    os._exit(0)
