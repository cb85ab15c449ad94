"""Collect lines into messages, and pass them to the command in `monitor.notify`."""

import os
import re
import time
from itertools import accumulate
from threading import Lock

from redis_ha import proc
from redis_ha.cluster.judging.guards import utc
from redis_ha.errors import CommandFailed, ProviderError
from redis_ha.providers import Log
from redis_ha.secrets import MASK
from redis_ha.text import last_line, printable
from redis_ha.wait import now_s

GROUP_S = 12
"""A line waits this long for others, so that one failure gives one message."""
TIMEOUT_S, FIRST_RETRY_S, LAST_RETRY_S = 30, 10, 300
LONGEST_SUBJECT, LONGEST_LINE, LONGEST_BODY = 120, 500, 1300
"""Some chats refuse more than 2,000 characters, and such a message would block all later ones."""
MOST_LINES = 50
"""If the command keeps failing, older lines are dropped."""
SHELL = ("sh", "-c", 'eval "$NOTIFY_COMMAND" >&2', "sh")
"""Other users could read the command in an argument. Its children could keep a pipe open."""
WORD = re.compile(r"\w{3,}")


class Outbox:
    """One thread adds lines, and another one sends them.

    Attributes:
        command: the shell command; empty without one.
        state: the last line of each message.
    """

    def __init__(self, name: str, log: Log) -> None:
        self._name, self._log = name, log
        self.command = self.state = ""
        self._lock = Lock()
        self._lines: list[str] = []
        self._due_s, self._retry_s = 0.0, FIRST_RETRY_S

    def add(self, text: str, *, at_once: bool = False) -> None:
        """Queue a line, with the time: it may be delivered much later."""
        with self._lock:
            if at_once or not self._lines:
                self._due_s = now_s() + (0 if at_once else GROUP_S)
            self._lines.append(f"{_cut(text, LONGEST_LINE)} ({utc(time.time())})")
            del self._lines[:-MOST_LINES]

    def send_due(self) -> None:
        """Send the next message if it is due. After a failure, its lines stay in the queue."""
        with self._lock:
            count = sum(size <= LONGEST_BODY for size in accumulate(map(len, self._lines)))
            lines = self._lines[:count]
        if not (lines and self.command and now_s() >= self._due_s):
            return
        error = self._run(self.command, lines)
        with self._lock:
            if error:
                self._log(f"`monitor.notify` {error}; trying again in {self._retry_s} s")
                self._due_s = now_s() + self._retry_s
                self._retry_s = min(2 * self._retry_s, LAST_RETRY_S)
            else:
                self._lines = [line for line in self._lines if line not in lines]
                self._retry_s = FIRST_RETRY_S

    def _run(self, command: str, lines: list[str]) -> str:
        """Run the command; return how it failed, or ""."""
        first, *others = lines
        first = f"[redis-ha {self._name}] {first}"
        message = "\n".join([first, *others, _cut(self.state, LONGEST_LINE)])
        subject = _cut(first.partition("; ")[0], LONGEST_SUBJECT)
        variables = {**os.environ, "NOTIFY_COMMAND": command}
        try:
            proc.run(
                *SHELL,
                message,
                subject,
                env=variables,
                input_text=f"{message}\n",
                timeout_s=TIMEOUT_S,
            )
        except CommandFailed as error:
            return f"ended with status {error.status}: {_masked(last_line(error.output), command)}"
        except (ProviderError, OSError) as error:
            return f"did not start: {error}"
        self._log(f"sent: {subject}")
        return ""


def _masked(output: str, command: str) -> str:
    """Mask the words of a command in its output. Any of them may be a password or a token."""
    words = {*WORD.findall(command)}
    return _cut(WORD.sub(lambda word: MASK if word[0] in words else word[0], output), LONGEST_LINE)


def _cut(text: str, length: int) -> str:
    """Return one line. A long one loses its middle, because the fix comes last."""
    line, half = printable(text), length // 2 - 3
    return line if len(line) <= length else f"{line[:half]} ... {line[-half:]}"
