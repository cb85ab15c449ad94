"""The web node in a drill: its visitors, and their sessions in Redis."""

import re
from collections.abc import Collection, Iterable, Iterator
from typing import cast

import redis

from redis_ha.cluster.reading.client import CHUNK, chunks, redis_client
from redis_ha.drill import hooks
from redis_ha.drill.web_history import LOCK, OF_PAGE, SESSION
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.optional.web import clients, service
from redis_ha.optional.web.clients import WebLoad
from redis_ha.optional.web.role import PROGRAM, Web
from redis_ha.roles import TYPO3

SESSION_KEYS = "session:*"
SESSION_VALUE = r'(?:\||";)s:\d+:"([^"]*)"'
"""A text value of a session, in both of PHP's formats (`php` and `php_serialize`)."""
DRILL_VALUE = re.compile(f"drill{SESSION_VALUE}")
SEEN_VALUE = re.compile(f"seen{SESSION_VALUE}")


@hooks.PHP_COMMAND.offer
def php_command(node: Node, script: str, flags: Iterable[str]) -> tuple[str, ...]:
    """Return the command that runs a script of `php/bin` on a node, from this machine."""
    return node.piped(service.php(node), node.path(f"{PROGRAM}/bin/{script}"), *flags)


@hooks.WEB_LOAD.offer
def web_load(
    environment: Environment, node: Node, kinds: Collection[str], requests_per_s: float | None
) -> WebLoad:
    """Return the load of a web node, including the users of its TYPO3 site."""
    site_load = clients.SITE_LOAD.required_of(TYPO3)
    return WebLoad(
        node=node.name,
        command=php_command(node, "visitors.php", ()),
        address=service.addresses(environment, node)[0],
        port=environment.topology.table(Web).port,
        servers={redis_node.address: redis_node.name for redis_node in environment.redis_nodes},
        visitors=clients.VISITORS if SESSION in kinds else 0,
        requests_per_s=requests_per_s or clients.REQUESTS_PER_S,
        locks=clients.LOCKS if LOCK in kinds else 0,
        typo3=site_load(environment, node, kinds, requests_per_s or clients.SITE_REQUESTS_PER_S),
    )


@hooks.SESSION_HANDLER.offer
def session_handler(environment: Environment) -> str:
    """Return the session handler of PHP."""
    return environment.topology.table(Web).sessions


@hooks.DEADLINES.offer
def deadlines(environment: Environment) -> dict[str, float]:
    """Return how long pages wait for the set. The handler of php-redis does not wait."""
    if session_handler(environment) == "php-redis":
        return {}
    return dict.fromkeys(OF_PAGE, service.web_timeouts(environment.topology).hold_s)


def session_database(environment: Environment) -> int:
    """Return the Redis database of the sessions."""
    return environment.topology.table(Web).session_database


@hooks.SESSIONS.offer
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


@hooks.REMOVE_SESSIONS.offer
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
