"""Connections to servers that this machine reaches through SSH or a published port."""

import socket
from collections.abc import Callable

Route = Callable[[int], socket.socket | None]
"""Connects to a port of a machine; returns None if its sshd forbids forwarding."""
_routes: dict[str, Route] = {}
published: dict[str, dict[int, int]] = {}
"""The ports on this machine that lead to containers, by address and port of the container."""
_direct: dict[str, bool] = {}
"""The addresses whose sshd forbids forwarding, and whether a direct connection has worked."""
NO_FORWARDING = "sshd forbids forwarding (`AllowTcpForwarding`, `PermitOpen`)"


def add(address: str, route: Route) -> None:
    """Use a route for all later connections to an address."""
    _routes[address] = route


def connect(address: str, port: int, timeout_s: float | None) -> socket.socket | None:
    """Connect to a server; return None for an address that needs a direct connection.

    Args:
        timeout_s: the timeout of the connected socket.

    Raises:
        Unreachable: the machine does not accept the login.
        OSError: nothing listens on the port.
    """
    if local_port := published.get(address, {}).get(port):
        return socket.create_connection(("127.0.0.1", local_port), timeout_s)
    route = _routes.get(address)
    connection = route(port) if route else None
    if connection:
        connection.settimeout(timeout_s)
    elif route:
        _direct.setdefault(address, False)
    return connection


def record_direct(address: str) -> None:
    """Record that a direct connection to an address has worked."""
    _direct[address] = True


def obstacle() -> str:
    """Describe the machines that neither SSH nor a direct connection led to; empty for none."""
    if addresses := ", ".join(sorted(address for address in _direct if not _direct[address])):
        fix = "if their servers run, allow either"
        return f"{addresses}: {NO_FORWARDING}, and no direct connection has worked; {fix}"
    return ""
