"""Waiting with a deadline. Programs that run on the nodes cannot import this module."""

import logging
import time
from collections.abc import Callable, Iterator
from typing import TypeVar

from redis_ha import interrupt
from redis_ha.errors import TimedOut

Value = TypeVar("Value")
DAY_S = 86_400
logger = logging.getLogger(__name__)


def now_s() -> float:
    """Return the monotonic clock in seconds, which all records use."""
    return time.monotonic()


def poll(
    probe: Callable[[], Value],
    *,
    timeout_s: float,
    accept: Callable[[Value], bool] = bool,
    interval_s: float = 0.1,
    what: str = "",
) -> Value:
    """Call `probe` until `accept` returns true or the time is over; return the last result.

    Ctrl-C also stops it if the work of this thread is resumable.

    Args:
        what: the condition, for the debug log. By default that names the calling function.
    """
    start_s = now_s()
    while True:
        value = probe()
        is_accepted, waited_s = accept(value), now_s() - start_s
        if is_accepted or now_s() >= start_s + timeout_s or interrupt.is_interrupted():
            outcome = "ended" if is_accepted else "gave up"
            subject = f"wait until {what}" if what else "wait"
            logger.debug("%s: %s after %.3f s", subject, outcome, waited_s, stacklevel=2)
            return value
        time.sleep(interval_s)


def wait_until(
    probe: Callable[[], Value],
    *,
    what: str,
    timeout_s: float,
    accept: Callable[[Value], bool] = bool,
    show: Callable[[Value], object] = lambda value: value,
    interval_s: float = 0.1,
) -> Value:
    """Call `probe` until `accept` returns true for its result, and return that result.

    Args:
        what: the condition, for the error message.
        show: converts the last result for the error message.

    Raises:
        TimedOut: the deadline has passed; the message includes the last result.
    """
    value = poll(probe, timeout_s=timeout_s, accept=accept, interval_s=interval_s, what=what)
    if not accept(value):
        raise timed_out(what, timeout_s, show(value))
    return value


def timed_out(what: str, timeout_s: float, last: object) -> TimedOut:
    """Return the error for a condition that was not met in time."""
    return TimedOut(f"timed out after {timeout_s:g} s; expected: {what}; last seen: {last}")


def pause_until(moment_s: float) -> None:
    """Sleep until the clock reaches `moment_s`."""
    if (remaining_s := moment_s - now_s()) > 0:
        time.sleep(remaining_s)


def ticks(interval_s: float) -> Iterator[float]:
    """Yield the time in regular intervals; a late caller misses ticks."""
    due = now_s()
    while True:
        yield now_s()
        due = max(due + interval_s, now_s() - interval_s)
        pause_until(due)
