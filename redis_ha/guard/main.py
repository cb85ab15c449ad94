"""The two commands of `redis-guard`: run the guard, and hand over."""

from __future__ import annotations

import json
import os
import signal
import sys
from collections.abc import Callable
from pathlib import Path

from . import watchdog
from .config import Config
from .fence import Fence
from .handover import Handover
from .heir import Declined
from .loop import Guard
from .server import OwnServer
from .survey import Survey
from .system import System


def main(path: str) -> None:
    """Run a guard until it gets SIGTERM or SIGINT, or its supervisor exits."""
    config, parent = Config.read(Path(path)), os.getppid()
    system = System(config, watchdog.start())
    signals: list[int] = []
    for number in (signal.SIGTERM, signal.SIGINT):
        signal.signal(number, lambda number, _: signals.append(number))
    run(config, system, lambda: bool(signals) or os.getppid() != parent)


def run(config: Config, system: System, must_end: Callable[[], bool]) -> None:
    """Run the guard's loop, and also the fence if the hand-over is enabled."""
    guard = Guard(config, system)
    fence = system.start_thread(Fence(config, system).run) if config.hands_over else None
    while not must_end():
        if fence is not None and not fence.is_alive():  # the supervisor starts a new guard
            raise RuntimeError("the fence thread has failed")
        guard.tick()
        guard.pause()
    guard.end()


def hand_over(path: str, wanted: str = "") -> None:
    """Hand a running master's role over, and print the result as JSON. Also used as `ExecStop`."""
    config = Config.read(Path(path))
    sys.stdout.write(f"{json.dumps(try_handover(config, System(config), wanted))}\n")


def try_handover(config: Config, system: System, wanted: str = "") -> dict[str, object]:
    """Attempt a planned hand-over; return its result, or why the guard declined it."""
    handover = Handover(config, system, OwnServer(config, system), Survey(config, system))
    try:
        return handover.before_stop(wanted)._asdict()
    except (Declined, OSError) as reason:
        if handover.paused_at_s is None:
            return {"declined": str(reason)}
        return {"declined": str(reason), "paused_s": system.monotonic() - handover.paused_at_s}
