"""Run commands on this machine."""

import os
import signal
import subprocess
import tempfile
import threading
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import IO

from redis_ha import debug, interrupt
from redis_ha.errors import CommandFailed, ProviderError
from redis_ha.text import last_line

HERE = "here"
LATE = 124
"""The exit status of a command that timed out, as for the program `timeout`."""

OnLine = Callable[[str], None]
"""Receives each line of a command's output as soon as it arrives."""
Input = str | Callable[[IO[bytes]], object]
"""The standard input of a command: a text, or a function that writes any amount of it."""


@dataclass(frozen=True)
class Result:
    """The result of a command on this machine or on a node."""

    argv: tuple[str, ...]
    status: int
    stdout: str
    stderr: str = ""

    @property
    def ok(self) -> bool:
        return self.status == 0

    def checked(self, where: str) -> "Result":
        """Return this result if the command succeeded.

        Raises:
            CommandFailed: the status is not 0.
        """
        if not self.ok:
            raise CommandFailed(where, self.argv, self.status, self.stderr or self.stdout)
        return self


def run(
    *argv: str,
    where: str = HERE,
    cwd: Path | None = None,
    env: Mapping[str, str] | None = None,
    check: bool = True,
    timeout_s: float = 600,
    on_line: OnLine | None = None,
    input_text: Input = "",
    shares_input: bool = False,
    may_prompt: bool = False,
) -> Result:
    """Run a command on this machine and return its output.

    Args:
        where: the name of the node for error messages.
        on_line: receives each line of standard output as soon as it arrives.
        input_text: its standard input.
        shares_input: the command reads the standard input of this process instead.
        may_prompt: the command may use the terminal, as for a passphrase. What it prints there is
            not in the result.

    Raises:
        CommandFailed: the exit status is not 0 and `check` is set, or it timed out.
        ProviderError: the program does not exist.
    """
    lines: list[str] = []
    # The kernel stops a process that reads the terminal from another process group.
    in_foreground = may_prompt and _has_terminal()
    with (
        debug.timed(where, debug.program(argv)) as call,
        tempfile.TemporaryFile("w+", errors="replace") as errors,
        _open_input(input_text) as standard_input,
    ):
        try:
            process = subprocess.Popen(
                argv,
                cwd=cwd,
                env=env,
                stdin=None if shares_input or (in_foreground and os.isatty(0)) else standard_input,
                stdout=subprocess.PIPE,
                stderr=None if in_foreground and os.isatty(2) else errors,
                text=True,
                errors="replace",
                process_group=None if in_foreground else 0,
            )
        except OSError as error:
            raise ProviderError(f"cannot run `{argv[0]}`: {error.strerror}", node=where) from error
        with (
            process,
            interrupt.ended_by(lambda: _send(signal.SIGTERM, process)),
            _kill_after(process, timeout_s) as timed_out,
        ):
            for line in process.stdout or ():
                lines.append(line)
                if on_line:
                    on_line(line.rstrip("\n"))
            status = process.wait()
        call.outcome = f"status {status}"
        errors.seek(0)
        result = Result(argv, status, "".join(lines), errors.read())
    if timed_out.is_set():
        raise CommandFailed(where, argv, LATE, f"still running after {timeout_s:g} s")
    return result.checked(where) if check else result


def _has_terminal() -> bool:
    try:
        os.close(os.open(os.ctermid(), os.O_RDONLY))
    except OSError:
        return False
    return True


def write_input(content: Input, stream: IO[bytes]) -> None:
    """Write the standard input of a command."""
    if isinstance(content, str):
        stream.write(content.encode())
    else:
        content(stream)


@contextmanager
def _open_input(content: Input) -> Iterator[IO[bytes] | int]:
    """Return input as a file. A write to a pipe would block if the command does not read it."""
    if not content:
        yield subprocess.DEVNULL
        return
    with tempfile.TemporaryFile() as file:
        write_input(content, file)
        file.seek(0)
        yield file


SHELLS = frozenset({"ash", "bash", "busybox", "dash", "fish", "ksh", "mksh", "sh", "zsh"})


def is_input_of_shell() -> bool:
    """Return True if the standard input belongs to a shell, as in `while read NAME; do … done`.

    This also detects a shell behind a wrapper such as `timeout`, which shares the input.
    """
    process = Path("/proc", str(os.getppid()))
    try:
        while os.path.samestat((process / "fd/0").stat(), os.fstat(0)):
            name, _, rest = (process / "stat").read_text().partition("(")[2].rpartition(")")
            if name in SHELLS:
                return True
            process = Path("/proc", rest.split()[1])
    except OSError:  # the process has exited or belongs to another user, or this is not Linux
        return False
    return False


class Background:
    """A command in the background."""

    def __init__(self, process: subprocess.Popen[str], errors: IO[str]) -> None:
        self._process, self._errors = process, errors

    def has_ended(self) -> bool:
        """Return True if the command has exited."""
        return self._process.poll() is not None

    def last_error_line(self) -> str:
        """Return the last line of its standard error."""
        self._errors.seek(0)
        return last_line(self._errors.read())


@contextmanager
def background(*argv: str, where: str = HERE) -> Iterator[Background]:
    """Run a command in the background until the block ends.

    Raises:
        ProviderError: the program does not exist.
    """
    with tempfile.TemporaryFile("w+", errors="replace") as errors:
        try:
            process = subprocess.Popen(
                argv,
                stdin=subprocess.DEVNULL,
                stdout=subprocess.DEVNULL,
                stderr=errors,
                text=True,
                process_group=0,
            )
        except OSError as error:
            raise ProviderError(f"cannot run `{argv[0]}`: {error.strerror}", node=where) from error
        with process:
            try:
                yield Background(process, errors)
            finally:
                _kill(process)


@contextmanager
def _kill_after(process: subprocess.Popen[str], timeout_s: float) -> Iterator[threading.Event]:
    """Kill the process after a timeout; yield the event that is set then."""
    timed_out = threading.Event()

    def kill_late() -> None:
        timed_out.set()
        _kill(process)

    timer = threading.Timer(timeout_s, kill_late)
    timer.start()
    try:
        yield timed_out
    except BaseException:
        _kill(process)
        raise
    finally:
        timer.cancel()


def _kill(process: subprocess.Popen[str]) -> None:
    """Kill a process and its children, which would otherwise keep the output open."""
    _send(signal.SIGKILL, process)


def _send(number: signal.Signals, process: subprocess.Popen[str]) -> None:
    """Send a signal to a process, and to its children if it has a process group of its own."""
    try:
        os.killpg(process.pid, number)
    except ProcessLookupError:
        process.send_signal(number)
