"""Report the commands that run on nodes, for `--echo`."""

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager

Listener = Callable[[str, Sequence[str]], None]
"""Takes the name of a node and a command."""
_listeners: list[Listener] = []


@contextmanager
def to(listener: Listener) -> Iterator[None]:
    """Report the commands of all threads while the block runs."""
    _listeners.append(listener)
    try:
        yield
    finally:
        _listeners.pop()


def report(node: str, argv: Sequence[str], *, sudo: bool = False) -> None:
    """Pass a command to the innermost listener, before it runs."""
    if _listeners and argv:
        _listeners[-1](node, ("sudo", *argv) if sudo else argv)
