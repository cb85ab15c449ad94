"""The log of `--debug`. Arguments and replies may hold passwords, keys or values, and stay out."""

import logging
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import PurePath
from traceback import extract_tb

FORMAT = "%(asctime)s.%(msecs)03d %(module)s.%(funcName)s: %(message)s"
LIBRARIES = ("docker", "fabric", "filelock", "invoke", "paramiko", "redis", "urllib3")
"""Their debug messages contain command lines and configuration, including passwords."""
FILE_TOOLS = frozenset({"cat", "df", "du", "find", "install", "ls", "rm", "stat", "tar", "test"})
"""Programs whose arguments are logged, as those of `systemctl` are."""
logger = logging.getLogger(__name__)


def enable() -> None:
    """Write the log to stderr."""
    logging.basicConfig(level=logging.DEBUG, format=FORMAT, datefmt="%H:%M:%S", force=True)
    for name in LIBRARIES:
        logging.getLogger(name).setLevel(logging.WARNING)
    logging.getLogger("paramiko").setLevel(logging.CRITICAL)  # it logs a traceback for a timeout


def is_on() -> bool:
    """Return True if the log is written. The clients of a drill skip its cost otherwise."""
    return logger.isEnabledFor(logging.DEBUG)


@dataclass
class Call:
    """A command that is running."""

    outcome: str = "ok"


@contextmanager
def timed(where: str, command: str) -> Iterator[Call]:
    """Log the start of a command, and then its duration and its outcome."""
    logger.debug("%s: %s: started", where, command, stacklevel=3)
    call, start_s = Call(), time.perf_counter()
    try:
        yield call
    except BaseException as error:
        call.outcome = describe(error)
        raise
    finally:
        duration_ms = (time.perf_counter() - start_s) * 1000
        logger.debug(
            "%s: %s: %s in %.0f ms", where, command, call.outcome, duration_ms, stacklevel=3
        )


def program(argv: Sequence[str]) -> str:
    """Return the part of a command line that is safe to log."""
    name = PurePath(argv[0]).name if argv else ""
    if name in FILE_TOOLS or name == "systemctl":
        return " ".join(argv)
    script = "".join(argv[1:2]).partition("/provision/")[2] if name == "bash" else ""
    return f"provision/{script}" if script else name


def describe(error: BaseException) -> str:
    """Return the type of an error with its code. Its message may quote a command."""
    codes = (getattr(error, field, None) for field in ("strerror", "status_code", "status"))
    code = next(filter(None, codes), None)
    return f"{type(error).__name__} ({code})" if code else type(error).__name__


def log_causes(error: BaseException) -> None:
    """Log where an error was raised, and the errors behind it."""
    chain = [error]
    while (cause := chain[-1].__cause__ or chain[-1].__context__) and cause not in chain:
        chain.append(cause)
    for link in chain:
        frames = reversed(extract_tb(link.__traceback__, limit=-3))
        places = ", ".join(f"{PurePath(frame.filename).name}:{frame.lineno}" for frame in frames)
        logger.debug(
            "%s %s at %s", "error" if link is error else "caused by", describe(link), places
        )
