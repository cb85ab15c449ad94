"""Type command lines. Each one has to end with the expected status, by default 0."""

import os
import pty
import select
import shlex
import signal
import subprocess
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field

from redis_ha.cli import namespace
from redis_ha.wait import wait_until
from tests.contract.inv import COMMAND, Inv, Result, environment, run
from tests.options import checklist

TIMEOUT_S = 180


def tasks_with(option: str) -> list[str]:
    """Return the names of all tasks that have an option."""
    tasks = namespace()
    return [name for name in tasks.task_names if option in checklist.options_of(tasks, name)]


def checked(args: Sequence[str], result: Result, status: int) -> Result:
    assert result.status == status, result.out + result.err
    checklist.record(args, status)
    return result


@dataclass
class Terminal:
    """The terminal of a running command, and everything that it has shown."""

    descriptor: int
    process: subprocess.Popen[bytes]
    screen: str = ""

    def expect(self, text: str, count: int = 1) -> None:
        """Wait until the command has printed a text that often."""
        wait_until(
            self.read, accept=lambda seen: seen.count(text) >= count, what=text, timeout_s=TIMEOUT_S
        )

    def read(self) -> str:
        while select.select([self.descriptor], [], [], 0)[0]:
            self.screen += os.read(self.descriptor, 65536).decode(errors="replace")
        return self.screen

    def type(self, keys: str) -> None:
        os.write(self.descriptor, keys.encode())

    def interrupt(self) -> None:
        os.killpg(self.process.pid, signal.SIGINT)

    def has_ended(self) -> bool:
        self.read()  # a full terminal would block the command
        return self.process.poll() is not None


@dataclass(frozen=True)
class Shell:
    """Runs each line as a process of `./inv`.

    Args:
        under: a command that runs it in other namespaces.
    """

    variables: Mapping[str, str] = field(default_factory=dict)
    under: Sequence[str] = ()

    @classmethod
    def of(cls, inv: Inv) -> "Shell":
        """Return a shell whose variables select an environment."""
        selection = {"INVOKE_INVENTORY": str(inv.inventory), "INVOKE_PROVIDER": inv.provider}
        return cls({**inv.variables, **selection})

    def __call__(self, line: str, status: int = 0) -> Result:
        args = shlex.split(line)
        return checked(args, run(*args, under=self.under, **self.variables), status)

    @contextmanager
    def terminal(self, line: str) -> Iterator[Terminal]:
        """Run a line in a terminal. The block has to make it end."""
        args, (ours, theirs) = shlex.split(line), pty.openpty()
        process = subprocess.Popen(
            ["setsid", "--ctty", "env", "--default-signal=INT", *self.under, *COMMAND, *args],
            env=environment(**self.variables, TERM="xterm", COLUMNS="160"),
            **dict.fromkeys(("stdin", "stdout", "stderr"), theirs),
        )
        try:
            yield (terminal := Terminal(ours, process))
            wait_until(terminal.has_ended, what=f"the end of `{line}`", timeout_s=TIMEOUT_S)
            checked(args, Result(process.returncode, terminal.read(), ""), 0)
        finally:
            process.kill()
            process.wait()
            os.close(ours)
            os.close(theirs)


@contextmanager
def started(inv: Inv) -> Iterator[Shell]:
    """Start an environment, and delete it after the block."""
    shell = Shell.of(inv)
    try:
        shell("up")
        yield shell
    finally:
        shell("down --purge")
