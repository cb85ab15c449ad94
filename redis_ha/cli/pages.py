"""Helpers for tasks that open a page of a node."""

from __future__ import annotations

import os
import sys
from contextlib import suppress
from typing import TYPE_CHECKING
from urllib.parse import urlsplit

from redis_ha import proc
from redis_ha.cli import installation
from redis_ha.cli.output import note, say
from redis_ha.cli.streams import print_secret
from redis_ha.errors import CheckFailed, RedisHaError
from redis_ha.places import CMD

if TYPE_CHECKING:
    from redis_ha.nodes import Node
    from redis_ha.nodes.environment import Environment

PUBLISHED_PORT = "REDIS_HA_PUBLISHED_PORT"
"""The variable with the only port of the development container that the laptop can reach."""
DESKTOP = ("BROWSER", "DISPLAY", "WAYLAND_DISPLAY")
"""Any of these variables indicates that a browser is available."""
PASSWORD_HELP = "print only the password"  # noqa: S105 - a help text
YEAR_S = 365 * 86400


def first_node(
    environment: Environment, role: str, service: str, name: str, processes: tuple[str, ...]
) -> Node:
    """Return the named node of a role; without a name the first one.

    Args:
        service: what the role provides, for messages.
        processes: the processes that must run.

    Raises:
        RedisHaError: no such node has the role.
        CheckFailed: a process does not run.
    """
    nodes = {node.name: node for node in environment.nodes_with(role)}
    node = nodes.get(name) if name else next(iter(nodes.values()), None)
    if not node:
        environment.require_up()
        if not nodes:
            raise RedisHaError(f"no node of `{environment.topology.name}` has the role {role}")
        names = ", ".join(nodes)
        raise RedisHaError(f"no {service} on `{name}`; nodes with the role {role}: {names}")
    environment.require_up(node.name)
    if not all(node.units.is_active(process) for process in processes):
        if advice := installation.advice(environment, [service]):
            sentence, *commands = advice
            raise CheckFailed(sentence, details=[f"`{command}`" for command in commands])
        raise CheckFailed(
            f"{node.name}: the {service} is not running; `{CMD} provision.{role}` starts it"
        )
    return node


def show_page(url: str, login: str = "", tunnel_to: Node | None = None) -> None:
    """Open a page, and print its URL and login. Wait until Ctrl-C if the URL needs this command.

    Args:
        tunnel_to: the node, if the URL may lead through an SSH tunnel.
    """
    port, page = os.environ.get(PUBLISHED_PORT), urlsplit(url)
    address = page._replace(netloc=f"localhost:{port}").geturl() if port else url
    say(address, style="bold")
    if login:
        say(login)
    _open_browser(address)
    if port:
        note(f"port {port} forwards to this page; press Ctrl-C to stop")
        source = f"TCP-LISTEN:{port},fork,reuseaddr"
        target = f"TCP:{page.netloc}" if page.port else f"TCP:{page.netloc}:80"
        with suppress(KeyboardInterrupt):
            proc.run("socat", source, target, timeout_s=YEAR_S)
    elif tunnel_to:
        hold_tunnel(tunnel_to)


def _open_browser(url: str) -> None:
    """Open a URL, except in a script or without a desktop, where a text browser would start."""
    if sys.stdout.isatty() and any(map(os.environ.get, DESKTOP)):
        import webbrowser  # slow

        webbrowser.open(url)


def print_password(environment: Environment, name: str) -> None:
    """Print a password alone, for a pipe.

    Raises:
        RedisHaError: the environment has none yet.
    """
    if name in environment.secrets.unsaved:
        raise RedisHaError("there is no password yet", fix=f"`{CMD} up` generates it")
    print_secret(f"{environment.secrets[name]}\n")


def hold_tunnel(node: Node) -> None:
    """Wait until Ctrl-C if the node is reached through an SSH tunnel."""
    from redis_ha.wait import ticks

    if node.is_machine:
        note("SSH tunnel is open; Ctrl-C closes it")
        with suppress(KeyboardInterrupt):
            for _ in ticks(3600):
                pass
