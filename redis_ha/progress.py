"""The progress of long steps. The library registers them, and the command line shows them."""

from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace

from redis_ha.wait import now_s

SHOWN_AFTER_S = 3.0
"""A shorter step is not shown, and its source is never called."""


@dataclass(frozen=True)
class Progress:
    """How far a node is with one phase of its work.

    Args:
        phase: follows the node's name, as in `redis2: loading its data`.
        total: in the same unit as `done`; 0 if it is unknown.
    """

    node: str
    phase: str
    done: int = 0
    total: int = 0

    def __str__(self) -> str:
        share = f", {min(1, self.done / self.total):.0%}" if self.total > 0 else ""
        return f"{self.node}: {self.phase}{share}"


Source = Callable[[], Iterable[Progress]]
"""Returns the current progress of a step. The thread of the display calls it."""
_sources: dict[object, tuple[float, Source]] = {}
_listeners: list[Callable[[str], None]] = []


@contextmanager
def showing(source: Source) -> Iterator[None]:
    """Show what a source returns while the block runs."""
    key = object()
    _sources[key] = now_s(), source
    try:
        yield
    finally:
        del _sources[key]


@contextmanager
def step(node: str, phase: str, total: int = 0) -> Iterator[Callable[[int], None]]:
    """Show one phase while the block runs; yield a function that takes the amount done so far."""
    latest = Progress(node, phase, 0, total)

    def update(done: int) -> None:
        nonlocal latest
        latest = replace(latest, done=done)

    with showing(lambda: [latest]):
        yield update


def current() -> list[Progress]:
    """Return the progress of the steps that have taken a while, each phase of a node once."""
    latest_start_s = now_s() - SHOWN_AFTER_S
    sources = [source for start_s, source in [*_sources.values()] if start_s <= latest_start_s]
    return [*{(item.node, item.phase): item for source in sources for item in source()}.values()]


@contextmanager
def announcing_to(listener: Callable[[str], None]) -> Iterator[None]:
    """Pass the announcements of all threads to a listener while the block runs."""
    _listeners.append(listener)
    try:
        yield
    finally:
        _listeners.pop()


def announce(line: str) -> None:
    """Tell the user at once why the command is waiting."""
    for listener in _listeners[-1:]:
        listener(line)
