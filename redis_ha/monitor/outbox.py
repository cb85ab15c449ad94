"""Decide when to run `monitor.notify` with the waiting lines, and when `monitor.heartbeat`."""

import math
import time
from itertools import accumulate
from threading import Lock

from redis_ha.cluster.judging.guards import utc
from redis_ha.monitor import shell
from redis_ha.monitor.delivery import HEARTBEAT, NOTIFY, Deliveries
from redis_ha.monitor.message import LONGEST_BODY, Message, cut
from redis_ha.monitor.store import Store
from redis_ha.providers import Log
from redis_ha.wait import now_s

GROUP_S = 12
"""A line waits this long for others, so that one failure gives one message."""
TIMEOUT_S, FIRST_RETRY_S, LAST_RETRY_S = 30, 10, 300
HEARTBEAT_S, HEARTBEAT_TIMEOUT_S = 60, 10
MOST_LINES = 50
"""If the command keeps failing, older lines are dropped."""


class Outbox:
    """One thread adds lines, and another one sends them. Unsent lines outlast a restart.

    Attributes:
        command: the shell command for messages; empty without one.
        heartbeat: the command for the next heartbeat. Each good reading sets it, and it runs only
            once, so a monitor whose readings hang falls silent.
        state: the last line of each message.
    """

    def __init__(self, name: str, log: Log, store: Store, deliveries: Deliveries) -> None:
        self._deliveries = deliveries
        self._name, self._log, self._store = name, log, store
        self.command = self.heartbeat = self.state = ""
        self._lock = Lock()
        self._lines = [cut(line, LONGEST_BODY) for line in store.load()]
        self._due_s, self._retry_s = 0.0, FIRST_RETRY_S
        self._has_failed = False
        self._heartbeat_s = -math.inf

    def add(self, text: str, *, at_once: bool = False) -> None:
        """Queue a line, with the time: it may be delivered much later."""
        with self._lock:
            if at_once or not self._lines:
                self._due_s = now_s() + (0 if at_once else GROUP_S)
            self._lines.append(f"{cut(text)} ({utc(time.time())})")
            del self._lines[:-MOST_LINES]
            self._store.save(self._lines)

    def send_due(self) -> None:
        """Send the next message and the heartbeat, if they are due."""
        if self._has_message() and now_s() >= self._due_s:
            self._send_or_postpone()
        can_deliver = not (self.command and self._has_failed)
        if can_deliver and now_s() - self._heartbeat_s >= HEARTBEAT_S:
            self._send_heartbeat()

    def flush(self) -> None:
        """Send all lines now, because the monitor is stopping."""
        while self._has_message():
            if error := self._send():
                self._log("\n  ".join([f"`monitor.notify` {error}; not yet sent:", *self._lines]))
                return

    def _has_message(self) -> bool:
        return bool(self._lines and self.command)

    def _send_or_postpone(self) -> None:
        error = self._send()
        self._has_failed = bool(error)
        if error:
            self._log(f"`monitor.notify` {error}; trying again in {self._retry_s} s")
            self._due_s = now_s() + self._retry_s
        self._retry_s = min(2 * self._retry_s, LAST_RETRY_S) if error else FIRST_RETRY_S

    def _send(self) -> str:
        """Send the oldest lines; return how that failed, or "". Unsent lines stay queued."""
        with self._lock:
            count = sum(size <= LONGEST_BODY for size in accumulate(map(len, self._lines)))
            lines = self._lines[:count]
        message = Message.of(self._name, lines, self.state)
        if error := self._run(NOTIFY, self.command, TIMEOUT_S, message):
            return error
        with self._lock:
            self._lines = [line for line in self._lines if line not in lines]
            self._store.save(self._lines)
        self._log(f"sent: {message.subject}")
        return ""

    def _send_heartbeat(self) -> None:
        command, self.heartbeat = self.heartbeat, ""
        if command:
            self._heartbeat_s = now_s()
            if error := self._run(HEARTBEAT, command, HEARTBEAT_TIMEOUT_S):
                self._log(f"`monitor.heartbeat` {error}")

    def _run(self, key: str, command: str, timeout_s: float, message: Message | None = None) -> str:
        error = shell.run(command, timeout_s, message)
        self._deliveries.record(key, command, error)
        return error
