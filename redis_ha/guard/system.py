"""The guard's interface to its machine: clock, network, threads, lock, log and disk.

The other modules receive it as a parameter, so the simulation and the fake set can run the real
guard.
"""

from __future__ import annotations

import fcntl
import os
import sys
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress

from .config import Config
from .disk import Disk
from .history import History
from .replaced import Replaced
from .storage import Storage
from .stream import Stream


class System:
    """The real machine.

    Args:
        beat: sends the watchdog a heartbeat.
    """

    monotonic = staticmethod(time.monotonic)
    sleep = staticmethod(time.sleep)
    time = staticmethod(time.time)
    connect = Stream

    def __init__(self, config: Config, beat: Callable[[], None] = lambda: None) -> None:
        self.disk, self.replaced = Disk(config.state, beat), Replaced(config.state)
        self.history, self.storage = History(config.history_hours), Storage()
        self.beat = beat
        self._lock_path = config.path

    def start_thread(self, work: Callable[[], None]) -> threading.Thread:
        """Run a function in a new daemon thread, and return the thread."""
        thread = threading.Thread(target=work, daemon=True)
        thread.start()
        return thread

    def random_id(self) -> str:
        """Return a unique random ID."""
        return os.urandom(8).hex()

    @contextmanager
    def lock(self) -> Iterator[None]:
        """Take the node's lock, so that the guard cannot resume a master during a hand-over.

        The lock is on the configuration file, which other accounts cannot open.
        """
        with ExitStack() as stack:
            with suppress(FileNotFoundError):  # without the file, no other process can start
                fcntl.flock(stack.enter_context(self._lock_path.open()), fcntl.LOCK_EX)
            yield

    def log(self, message: str, event: str = "") -> None:
        """Write a line in Redis's log format, so that logs can be merged by time.

        Args:
            event: the line's name in `events`. Never change one: `events --json` prints them.
        """
        seconds, milliseconds = divmod(int(time.time() * 1000), 1000)
        stamp = time.strftime(f"%d %b %Y %H:%M:%S.{milliseconds:03}", time.localtime(seconds))
        text = f"[{event}] {message}" if event else message
        sys.stdout.write(f"{os.getpid()}:G {stamp} * {text}\n")
        sys.stdout.flush()
