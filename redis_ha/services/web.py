"""A web node while it runs: its pages, its sessions in Redis, and the timeouts of a request."""

import re
import socket
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from http import HTTPStatus
from math import ceil
from typing import TYPE_CHECKING, cast

import redis

from redis_ha.cluster.client import CHUNK, chunks, redis_client
from redis_ha.errors import RedisHaError
from redis_ha.inventory import Inventory
from redis_ha.nodes import Node, loopback
from redis_ha.nodes.environment import Environment
from redis_ha.roles.web import LINKED, PHP, PHP_FPM, Web
from redis_ha.services import proxy
from redis_ha.text import endpoint
from redis_ha.wait import wait_until

if TYPE_CHECKING:
    from http.client import HTTPResponse
    from urllib.request import Request

PAGE = "ha/"
"""The path of the status page."""
PING = "ha/ping"
"""PHP-FPM answers this request itself, for the node only."""
USER = "operator"
"""The user of the status page, unless the request comes from the node."""
START_S = 15
CONNECT_TIMEOUT_S = 3


def open_page(page: "str | Request", timeout_s: float) -> "HTTPResponse":
    """Send a request without the user's HTTP proxy, which cannot reach the nodes."""
    from urllib.request import ProxyHandler, build_opener  # slow, and `status` opens no page

    response: HTTPResponse = build_opener(ProxyHandler({})).open(page, timeout=timeout_s)
    return response


def get_text(url: str) -> str | None:
    """Return a page, None if the request fails."""
    try:
        with open_page(url, timeout_s=20) as response:
            return str(response.read().decode(errors="replace"))
    except OSError:
        return None


def responds(url: str, timeout_s: float = 2) -> bool:
    """Say whether a request is answered with status 200."""
    try:
        with open_page(url, timeout_s=timeout_s) as response:
            return bool(response.status == HTTPStatus.OK)
    except OSError:
        return False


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
        wait_until(lambda: responds(f"{url}{PING}"), what=what, timeout_s=START_S)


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
        raise RedisHaError("`php-fpm -i` prints no default_socket_timeout", node=node.name)
    return int(setting[1])


def php(node: Node) -> str:
    """Return the `php` program of a node."""
    return f"{LINKED}/php" if node.is_machine else "php"


SESSION_KEYS = "session:*"
SESSION_VALUE = r'(?:\||";)s:\d+:"([^"]*)"'
"""A text value of a session, in both of PHP's formats (`php` and `php_serialize`)."""
DRILL_VALUE = re.compile(f"drill{SESSION_VALUE}")
SEEN_VALUE = re.compile(f"seen{SESSION_VALUE}")


def session_handler(environment: Environment) -> str:
    """Return the session handler of PHP."""
    return environment.topology.table(Web).sessions


def session_database(environment: Environment) -> int:
    """Return the Redis database of the sessions."""
    return environment.topology.table(Web).session_database


def drill_sessions(environment: Environment, node: Node, drill: str) -> dict[str, frozenset[str]]:
    """Return the sessions of a drill on a node: their keys, and the requests saved in them.

    Raises:
        Unreachable: the node's Redis does not answer.
    """
    with redis_client(environment, node, database=session_database(environment)) as client:
        sessions = list(_sessions(client))
    return {
        key: session_requests(text, drill)
        for key, text in sessions
        if (value := DRILL_VALUE.search(text)) and value[1] == drill
    }


def session_requests(text: str, drill: str) -> frozenset[str]:
    """Return the requests saved in a session, with their names in the history of the drill."""
    value = SEEN_VALUE.search(text)
    return frozenset(f"{drill}:{request}" for request in (value[1].split(",") if value else ()))


def remove_sessions(environment: Environment, node: Node, drill: str) -> None:
    """Delete the sessions of a drill.

    Raises:
        Unreachable: the node's Redis does not answer.
        ServerRefused: it refuses writes.
    """
    if keys := drill_sessions(environment, node, drill):
        with redis_client(environment, node, database=session_database(environment)) as client:
            client.unlink(*keys)


def _sessions(client: redis.Redis) -> Iterator[tuple[str, str]]:
    """Yield the key and the text of all sessions that do not expire meanwhile."""
    keys = list(client.scan_iter(match=SESSION_KEYS, count=CHUNK, _type="string"))
    for chunk in chunks(keys):
        values = cast(list[str | None], client.mget(chunk))
        yield from ((key, text) for key, text in zip(chunk, values, strict=True) if text)


PROXY_CONNECT_S = 1.0
"""The proxy is on the same machine and accepts connections at once."""
STEP_S = 1.5
"""Each timeout is this much longer than the one inside it."""
FASTCGI_MARGIN_S = 5
"""nginx waits this much longer, because PHP ends a late request itself."""


@dataclass(frozen=True)
class Timeouts:
    """The timeouts of a request in seconds, the shortest first.

    Args:
        hold_s: how long the proxy holds a connection while there is no master.
        connect_s: PHP's timeout for a connection to the proxy.
        read_s: PHP's timeout for a reply of Redis; the first one may be held by the proxy.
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
    hold_s = proxy.grace_s(topology)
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
