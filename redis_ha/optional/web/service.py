"""A web node while it runs: its addresses, and the timeouts of a request."""

import re
import socket
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from math import ceil

from redis_ha.cluster.judging.processes import DETAIL
from redis_ha.doctor.hooks import FOUND_ON
from redis_ha.errors import RedisHaError
from redis_ha.inventory import Inventory
from redis_ha.nodes import Node, loopback
from redis_ha.nodes.environment import Environment
from redis_ha.nodes.pages import wait_for_page
from redis_ha.optional.proxy import service as proxy_service
from redis_ha.optional.web.role import LINKED, PHP, PHP_FPM, Web
from redis_ha.text import endpoint

PAGE = "ha/"
"""The path of the status page."""
PING = "ha/ping"
"""PHP-FPM answers this request itself, for the node only."""
USER = "operator"
"""The user of the status page, unless the request comes from the node."""
START_S = 15
CONNECT_TIMEOUT_S = 3


@DETAIL.offer
def detail(environment: Environment, node: Node) -> str:
    """Return address and port of a web node."""
    port = environment.topology.table(Web).port
    return endpoint(addresses(environment, node)[-1], port)


def addresses(environment: Environment, node: Node) -> list[str]:
    """Return the addresses on which nginx listens; the node's loopback address is always one."""
    own = loopback(node)
    all_interfaces = "0.0.0.0"  # noqa: S104 - only if the inventory sets it
    listen = {"loopback": [own], "node": [own, node.address], "all": [all_interfaces]}
    return list(dict.fromkeys(listen[environment.topology.table(Web).listen]))


@contextmanager
def tunnel(environment: Environment, node: Node) -> Iterator[str]:
    """Forward a web node to this machine and return its URL. nginx asks for no password there.

    Raises:
        Unreachable: the node does not accept connections.
    """
    with node.forwarded(loopback(node), environment.topology.table(Web).port) as (host, port):
        yield f"http://{endpoint(host, port)}/"


def direct_url(environment: Environment, node: Node) -> str | None:
    """Return the URL of the status page if this machine needs no tunnel. It asks for a password.

    None for a local node, which has only a loopback address.
    """
    table = environment.topology.table(Web)
    if table.listen == "loopback" or not node.is_machine:
        return None
    try:
        socket.create_connection((node.address, table.port), CONNECT_TIMEOUT_S).close()
    except OSError:
        return None
    return f"http://{endpoint(node.address, table.port)}/{PAGE}"


def wait_ready(environment: Environment, node: Node) -> None:
    """Wait until nginx and PHP respond.

    Raises:
        TimedOut: they do not.
    """
    with tunnel(environment, node) as url:
        what = f"{node.name}: PHP responds on {url}{PING}"
        wait_for_page(environment, f"{url}{PING}", what, START_S)


@FOUND_ON.offer
def found_on(node: Node) -> int:
    """Return the `default_socket_timeout` of a node's PHP-FPM, in seconds.

    Raises:
        RedisHaError: PHP does not print it.
    """
    program = f"{LINKED}/{PHP_FPM}"
    if not node.is_machine:
        from redis_ha.providers import supervisor  # slow

        local_program = node.processes.named(PHP).program
        program = str(local_program and supervisor.installed_program(local_program))
    output = node.run(program, "-i").stdout
    setting = re.search(r"^default_socket_timeout => (\d+)", output, re.MULTILINE)
    if not setting:
        raise RedisHaError("`php-fpm -i` does not show default_socket_timeout", node=node.name)
    return int(setting[1])


def php(node: Node) -> str:
    """Return the `php` program of a node."""
    return f"{LINKED}/php" if node.is_machine else "php"


PROXY_CONNECT_S = 1.0
"""The proxy is on the same machine and accepts connections at once."""
STEP_S = 1.5
"""Each timeout is this much longer than the one inside it."""
FASTCGI_MARGIN_S = 5
"""nginx waits this much longer, because PHP terminates a slow request itself."""


@dataclass(frozen=True)
class Timeouts:
    """The timeouts of a request in seconds, the shortest first.

    Args:
        hold_s: how long the proxy holds a connection while there is no master.
        connect_s: PHP's timeout for a connection to the proxy.
        read_s: the session handler's deadline for Redis, which includes the time in the proxy.
        lock_s: PHP's timeout for a session lock of another request, which may be held as well.
        terminate_s: PHP-FPM's timeout for the whole request, including the time for Redis.
        fastcgi_s: nginx's timeout for PHP.
    """

    hold_s: float
    connect_s: float
    read_s: float
    lock_s: float
    terminate_s: int
    fastcgi_s: int


def web_timeouts(topology: Inventory) -> Timeouts:
    """Return the timeouts that an inventory leads to."""
    hold_s = proxy_service.grace_s(topology)
    read_s = hold_s + STEP_S
    lock_s = read_s + STEP_S
    terminate_s = topology.table(Web).page_s + ceil(lock_s + read_s)
    return Timeouts(
        hold_s=hold_s,
        connect_s=PROXY_CONNECT_S,
        read_s=read_s,
        lock_s=lock_s,
        terminate_s=terminate_s,
        fastcgi_s=terminate_s + FASTCGI_MARGIN_S,
    )
