"""Keep the guards from undoing what a test does to their servers."""

from collections.abc import Iterator
from contextlib import contextmanager

from redis_ha.nodes import Node
from redis_ha.roles.guard import NAME


@contextmanager
def without_guards(*nodes: Node) -> Iterator[None]:
    """Kill the guards of nodes. After the block they let their servers join the master again."""
    try:
        for node in nodes:
            node.units.hold(NAME)
            node.units.kill(NAME)
        yield
    finally:
        for node in nodes:
            node.units.start(NAME)
