"""Applications that use the Redis on their own machine, whether or not it is the master."""

from collections.abc import Iterator, Mapping

from redis_ha.cluster.reading.client import is_client, redis_client
from redis_ha.cluster.state import Snapshot
from redis_ha.concurrency import run_each
from redis_ha.finding import Finding, Severity
from redis_ha.nodes import LOOPBACK, Node
from redis_ha.nodes.environment import Environment
from redis_ha.places import CMD

LOCAL_ADDRESSES = (f"{LOOPBACK}:", "[::1]:", "/")
"""The prefixes of loopback addresses and Unix sockets. Sentinels and proxies never lead there."""


def findings(environment: Environment, snapshot: Snapshot) -> Iterator[Finding]:
    """Yield a note for each Redis that has such connections now."""

    def count(node: Node) -> int:
        with redis_client(environment, node) as client:
            return sum(map(_is_local_application, client.client_list()))

    answering = {server.name for server in snapshot.nodes if not server.is_down}
    nodes = [node for node in environment.redis_nodes if node.name in answering]
    for name, number in run_each(nodes, count).items():
        if isinstance(number, int) and number:
            yield Finding(
                "local clients",
                Severity.NOTE,
                f"{number} on {name}",
                f"connect through the Sentinels or a proxy; see `{CMD} connect env --site NAME`",
                f"they use {LOOPBACK} or a socket, and get READONLY while {name} is a replica",
                node=name,
            )


def _is_local_application(entry: Mapping[str, str]) -> bool:
    return is_client(entry) and entry.get("laddr", "").startswith(LOCAL_ADDRESSES)
