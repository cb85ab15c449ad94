"""Ctrl-C in the middle of a test."""

import signal
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager

import pytest

from redis_ha.wait import now_s, wait_until

END_S = 5
ENDLESS_S = 600
"""The duration of work that Ctrl-C has to end. It exceeds the timeout of a test."""


@contextmanager
def interrupted_when(
    condition: Callable[[], object], time_limit: Callable[[float, float], None]
) -> Iterator[None]:
    """Press Ctrl-C as soon as a condition is true; the block has to end soon afterwards."""

    def interrupt() -> None:
        wait_until(condition, what="the time for Ctrl-C", timeout_s=60)
        moments.append(now_s())
        signal.pthread_kill(main, signal.SIGINT)

    main, moments = threading.get_ident(), list[float]()
    # A shell starts background jobs with SIGINT ignored.
    handler = signal.signal(signal.SIGINT, signal.default_int_handler)
    thread = threading.Thread(target=interrupt)
    thread.start()
    try:
        with pytest.raises(KeyboardInterrupt):
            yield
    finally:
        thread.join()
        signal.signal(signal.SIGINT, handler)
    time_limit(now_s() - moments[0], END_S)
