"""Stdout and stderr that ignore output errors, so that a command finishes its restarts."""

import errno
import io
import os
import select
import signal
import stat
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Any

CHECK_S = 0.25
"""How often a streaming command checks whether its output still has a reader."""


class _Output(io.FileIO):
    """A file that discards all output after its first error."""

    def __init__(self, descriptor: int) -> None:
        super().__init__(descriptor, "w", closefd=False)
        self._hangups = {errno.EPIPE, errno.ECONNRESET, *([errno.EIO] if self.isatty() else [])}
        self._error: OSError | None = None

    def write(self, data: Any, /) -> int:
        while not self._error:
            try:
                return os.write(self.fileno(), data)
            except BlockingIOError:  # the caller's pipe is non-blocking, and full
                select.select([], [self], [])
            except OSError as error:
                self._error = error
        return len(data)

    @property
    def failure(self) -> OSError | None:
        """Return the error, unless it only means that the pipe was closed."""
        return None if self._error and self._error.errno in self._hangups else self._error

    def is_broken(self) -> bool:
        """Return True if a write has failed, or the reader has closed the pipe."""
        poller = select.poll()
        poller.register(self, select.POLLERR | select.POLLHUP)
        return bool(self._error or poller.poll(0))


_outputs: dict[str, _Output] = {}


def prepare_streams() -> None:
    """Replace stdout and stderr. Characters that their encoding lacks become question marks."""
    for name in ("stdout", "stderr"):
        stream = getattr(sys, name)
        if stream and stream is getattr(sys, f"__{name}__"):  # tests replace the streams
            _outputs[name] = _Output(stream.fileno())
            replacement = io.TextIOWrapper(
                io.BufferedWriter(_outputs[name]),
                encoding=stream.encoding,
                errors="replace",
                line_buffering=stream.line_buffering or stream.write_through,
            )
            setattr(sys, name, replacement)


def flush_output() -> OSError | None:
    """Write buffered output; return the error if any was lost, except to a closed pipe."""
    for stream in filter(None, (sys.stdout, sys.stderr)):
        stream.flush()
    return next((output.failure for output in _outputs.values() if output.failure), None)


def show_question(question: str) -> bool:
    """Write a question to stderr; return False if it cannot be shown."""
    sys.stderr.write(question)
    sys.stderr.flush()
    if not (stderr := _outputs.get("stderr")):
        return True
    is_discarded = os.path.samestat(os.fstat(stderr.fileno()), Path(os.devnull).stat())
    return not (is_discarded or stderr.is_broken())


@contextmanager
def following() -> Iterator[None]:
    """End the block quietly at Ctrl-C, or when stdout is closed, even while nothing is printed."""

    def interrupt_if_closed(*_: object) -> None:
        if _outputs["stdout"].is_broken():
            signal.setitimer(signal.ITIMER_REAL, 0)
            raise KeyboardInterrupt

    with suppress(KeyboardInterrupt), ExitStack() as cleanup:
        if "stdout" in _outputs:
            signal.signal(signal.SIGALRM, interrupt_if_closed)
            cleanup.callback(signal.setitimer, signal.ITIMER_REAL, 0)
            signal.setitimer(signal.ITIMER_REAL, CHECK_S, CHECK_S)
        yield


def print_secret(text: str) -> None:
    """Print a text that other users must not read, even if the shell has opened a file for it."""
    if remark := _make_private():
        sys.stderr.write(f"{remark}\n")
    sys.stdout.write(text)


def _make_private() -> str | None:
    """Close the file behind stdout to other users; return a remark if they could read it.

    A file that has content, or that only its group can read, may be in use by another account.
    """
    try:
        status = os.fstat(sys.stdout.fileno())
    except OSError:  # it is no file
        return None
    if not (stat.S_ISREG(status.st_mode) and status.st_mode & stat.S_IROTH):
        return None
    if not status.st_size:
        with suppress(OSError):  # the file of another user
            os.fchmod(sys.stdout.fileno(), 0o600)
            return "only you can read the file (mode 600)"
    return "warning: all users can read the file: restrict it with `chmod`"
