"""Let Ctrl-C cancel the work of other threads, if the next run of the command can resume it."""

import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager

End = Callable[[], object]
"""Cancels a command or an upload in another thread."""
_thread = threading.local()
_ends: dict[object, End] = {}
_is_interrupted = threading.Event()
_was_requested = False


def on_signal(*_: object) -> None:
    """Handle Ctrl-C as Python does, and remember it."""
    global _was_requested  # noqa: PLW0603 - a signal handler must not take the lock of an event
    _was_requested = True
    raise KeyboardInterrupt


def was_requested() -> bool:
    """Return True once the user has pressed Ctrl-C, so that the cleanup skips silent machines."""
    return _was_requested


@contextmanager
def resumable() -> Iterator[None]:
    """Mark this thread's work in the block as safe to cancel: the next run resumes it."""
    _thread.is_resumable = True
    try:
        yield
    finally:
        _thread.is_resumable = False


def is_resumable() -> bool:
    """Return True if Ctrl-C may cancel the work of this thread."""
    return getattr(_thread, "is_resumable", False)


def is_interrupted() -> bool:
    """Return True if this thread must stop its work."""
    return is_resumable() and _is_interrupted.is_set()


def raise_if_interrupted() -> None:
    """Pass a Ctrl-C on to this thread, whose wait would otherwise delay the exit."""
    if _is_interrupted.is_set():
        raise KeyboardInterrupt


@contextmanager
def ended_by(end: End) -> Iterator[None]:
    """Register a function that cancels the work of a block, if it is resumable."""
    if not is_resumable():
        yield
        return
    key = object()
    _ends[key] = end
    try:
        yield
    finally:
        del _ends[key]


@contextmanager
def interrupted() -> Iterator[End]:
    """Tell the other threads to stop their resumable work; yield a function that cancels it."""
    _is_interrupted.set()
    try:
        yield _end_all
    finally:
        _is_interrupted.clear()


def _end_all() -> None:
    for end in list(_ends.values()):
        end()
