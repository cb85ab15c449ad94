"""End a guard that hangs, so that its supervisor starts a new one."""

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

HANG_S = 15
"""The same as `WatchdogSec` in the unit."""
BEAT_S = 2


def start() -> Callable[[], None]:
    """Return the function that the guard calls while it works."""
    address = os.environ.get("NOTIFY_SOCKET") if "WATCHDOG_USEC" in os.environ else None
    send = partial(_notify_systemd, address) if address else _for_child()
    last_s = 0.0

    def beat() -> None:
        nonlocal last_s
        if time.monotonic() - last_s >= BEAT_S:
            last_s = time.monotonic()
            with suppress(OSError):
                send(b"WATCHDOG=1")

    return beat


def _notify_systemd(address: str, data: bytes) -> None:
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as channel:
        channel.sendto(data, re.sub("^@", "\0", address))


def _for_child() -> Callable[[bytes], object]:
    """Without systemd, a child process watches. It ends with the guard."""
    guard = os.getpid()
    reading, writing = os.pipe()
    if os.fork():
        os.close(reading)
        os.set_blocking(writing, False)
        return lambda data: os.write(writing, data)
    os.close(writing)
    while select.select([reading], [], [], HANG_S)[0]:
        if not os.read(reading, 4096):
            os._exit(0)
    os.kill(guard, signal.SIGKILL)
    os._exit(0)
