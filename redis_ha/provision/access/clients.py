"""Find the clients that redis-ha does not configure, which a change of TLS could lock out."""

import re
from collections.abc import Mapping

from redis_ha import roles
from redis_ha.cluster.reading.client import client_address, is_client, redis_client
from redis_ha.cluster.state import Snapshot
from redis_ha.concurrency import for_each
from redis_ha.errors import CommandFailed, Unreachable
from redis_ha.nodes import LOOPBACK, Node
from redis_ha.nodes.environment import Environment
from redis_ha.roles import users

INTERNAL_USERS = (users.GUARD, users.SENTINEL, users.REPLICA)
PROXY_PROCESS = re.compile(r'\(\("(redis-proxy|haproxy)",')
"""The proxy in the output of `ss`. `up` asks before it replaces an earlier release's HAProxy."""
Clients = dict[str, Mapping[str, str]]
"""Entries of CLIENT LIST, by the client's address and port."""


def other_clients(environment: Environment, snapshot: Snapshot) -> list[str]:
    """Return the addresses of clients that this tool does not configure, also on its nodes."""
    nodes, clients = environment.nodes.values(), _read_clients(environment, snapshot)
    own = {node.address for node in nodes}
    if not all(node.is_machine for node in nodes):
        own.add(LOOPBACK)
    addresses = {*map(client_address, clients.values())} - own
    machines = (node for node in nodes if node.is_machine)
    if direct := {source for node in machines for source in _direct(environment, node, clients)}:
        # A connection that has ended meanwhile may have been the proxy's.
        remaining = _read_clients(environment, snapshot)
        addresses |= {client_address(remaining[source]) for source in direct & remaining.keys()}
    return sorted(addresses)


def _read_clients(environment: Environment, snapshot: Snapshot) -> Clients:
    def read(node: Node) -> list[Mapping[str, str]]:
        with redis_client(environment, node) as client:
            return [entry for entry in client.client_list() if is_client(entry)]

    nodes = [environment.nodes[state.name] for state in snapshot.nodes if not state.has_error]
    return {entry["addr"]: entry for entries in for_each(nodes, read).values() for entry in entries}


def _direct(environment: Environment, node: Node, clients: Clients) -> set[str]:
    """Return the connections from a node that belong to none of its roles."""
    sources = {
        source
        for source, entry in clients.items()
        if client_address(entry) == node.address
        if not _is_service(environment, node, entry["user"])
    }
    if sources and roles.PROXY in node.spec.roles:
        return sources - proxy_sockets(node)
    return sources


def _is_service(environment: Environment, node: Node, user: str) -> bool:
    """Return True if one of a node's roles, other than the proxy, may connect as this user.

    A site does not count: its connections look like those of any other client on its server.
    """
    return user in INTERNAL_USERS or any(
        not environment.accounts.has_users or role.may_log_in_as(user)
        for role in roles.of(node.spec)
        if role.name not in roles.CORE
        if not (role.is_proxy or role.serves_applications or role.names_connections)
        if any(connection.to == "redis" for connection in role.connections(environment.topology))
    )


def proxy_sockets(node: Node) -> set[str]:
    """Return the local address and port of the proxy's connections; none if they are unknown."""
    try:
        lines = node.run("ss", "--tcp", "--numeric", "--processes", sudo=True).stdout.splitlines()
    except (CommandFailed, Unreachable):
        return set()
    return {line.split()[3] for line in lines if PROXY_PROCESS.search(line)}
