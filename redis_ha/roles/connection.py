"""A network connection that a role needs, as data."""

from collections.abc import Callable, Iterable
from dataclasses import dataclass
from enum import StrEnum
from ipaddress import IPv4Network
from typing import Any


class Outside(StrEnum):
    """Places outside the environment where connections start."""

    OPERATOR = "this machine"
    NETWORKS = "clients"
    ANYBODY = "visitors"


@dataclass(frozen=True)
class Connection:
    """A connection to every port of a role.

    Args:
        to: the role that accepts it.
        reason: what it is for.
        source: where it starts; by default on the nodes of the role that declares it.
            `Outside.NETWORKS` means the networks in `access.allow_from`: the firewall closes the
            port to all others.
        node: restricts it to one target node; by default every node with the role `to`.
    """

    to: str
    reason: str
    source: Outside | IPv4Network | None = None
    node: str = ""


ConnectionFunction = Callable[[Any], Iterable[Connection]]
"""Returns the connections for an inventory."""


def no_connections(topology: Any) -> Iterable[Connection]:
    """Return no connection, for a role that needs no network."""
    del topology
    return ()
