"""Redis Commander while it runs: its address, and whether it responds."""

from collections.abc import Iterator
from contextlib import contextmanager

from redis_ha.cluster.judging.processes import DETAIL
from redis_ha.nodes import Node, loopback
from redis_ha.nodes.environment import Environment
from redis_ha.nodes.pages import wait_for_page
from redis_ha.optional.commander.role import Commander
from redis_ha.text import endpoint

START_S = 30
"""The timeout for a start: Node.js reads several hundred files."""


@DETAIL.offer
def detail(environment: Environment, node: Node) -> str:
    """Return address and port of a node's console."""
    return endpoint(address(environment, node), settings(environment).port)


def settings(environment: Environment) -> Commander:
    """Return the console's table in the inventory."""
    return environment.topology.table(Commander)


def address(environment: Environment, node: Node) -> str:
    """Return the address on which a node's console listens."""
    all_interfaces = "0.0.0.0"  # noqa: S104 - only if the inventory sets it
    addresses = {"loopback": loopback(node), "node": node.address, "all": all_interfaces}
    return addresses[settings(environment).listen]


@contextmanager
def tunnel(environment: Environment, node: Node) -> Iterator[str]:
    """Forward a node's console to this machine and return its URL.

    Raises:
        Unreachable: the node does not accept connections.
    """
    table = settings(environment)
    target = node.address if table.listen == "node" else loopback(node)
    with node.forwarded(target, table.port) as (host, port):
        yield f"http://{endpoint(host, port)}{table.url_prefix}/"


def wait_ready(environment: Environment, node: Node) -> None:
    """Wait until a console serves its page.

    Raises:
        TimedOut: it does not.
    """
    with tunnel(environment, node) as url:
        wait_for_page(environment, url, f"the console responds on {url}", START_S)
