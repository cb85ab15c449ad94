"""Nodes that another tool runs. They refuse everything that a subclass does not implement."""

from typing import Any, NoReturn

from redis_ha.errors import Unreachable
from redis_ha.nodes import Node, Units


def _refuse(owner: object, *_: object, **__: object) -> NoReturn:
    name = getattr(owner, "name", "this")
    raise Unreachable("is an existing server and does not accept shell commands", server=name)


_REFUSED: Any = _refuse
"""Stands for a method with any signature."""


class LimitedUnits(Units):
    """The services of such a node."""

    start = restart = hold = kill = crash = pause = resume = _REFUSED
    is_active = active = obstacle = pid = is_paused = log_command = _REFUSED


class LimitedNode(Node):
    """A node whose servers answer only through the Redis protocol."""

    is_machine = False
    bind: tuple[str, ...] = ()

    execute = path = manual_command = read = upload = mark = unmark = read_marks = _REFUSED
    command_line = piped = forwarded = provision_flags = service_flags = _REFUSED

    def close(self) -> None:
        """Do nothing: there is no connection."""
