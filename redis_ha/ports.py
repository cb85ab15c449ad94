"""The network connections that an environment needs, and whether firewalls let them through."""

import socket
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from dataclasses import asdict, dataclass, replace
from enum import StrEnum
from ipaddress import ip_address
from typing import Any

from redis_ha import roles
from redis_ha.concurrency import for_each
from redis_ha.errors import RedisHaError
from redis_ha.inventory.access import Access
from redis_ha.inventory.hosts import Hosts
from redis_ha.nodes import Node, unit_files, uploaded
from redis_ha.nodes.environment import Environment
from redis_ha.places import CMD
from redis_ha.providers import ExistingMachines, Ssh
from redis_ha.roles.connection import Connection, Outside
from redis_ha.roles.role import Role
from redis_ha.text import endpoint, unknown_name
from redis_ha.values import ONLY_NODES

SCRIPT = "provision/access/ports.sh"
ATTEMPT_S = 3.0
"""A connection counts as filtered after this long without an answer, as in ports.sh."""
ANY_ADDRESS = "any"
JUMP_HOST = "jump host"


class Reachability(StrEnum):
    """The result of an attempt to connect."""

    OPEN = "open"
    REFUSED = "refused"
    FILTERED = "filtered"


@dataclass(frozen=True)
class Route:
    """A connection from one address to a port of another.

    Args:
        source: the name of a node, or of a place outside the environment.
        result: None if it was not tried.
    """

    source: str
    source_address: str
    target: str
    target_address: str
    port: int
    reason: str
    result: Reachability | None = None

    @property
    def endpoint(self) -> str:
        return endpoint(self.target_address, self.port)

    def as_json(self) -> dict[str, Any]:
        """Return the record."""
        return {**asdict(self), "protocol": "tcp"}


def routes(environment: Environment) -> list[Route]:
    """Return every connection that the environment needs, each one once with all its reasons."""
    reasons: dict[Route, list[str]] = defaultdict(list)
    for route in (*_ssh_routes(environment), *role_routes(environment)):
        reasons[replace(route, reason="")].append(route.reason)
    return [
        replace(route, reason=", ".join(dict.fromkeys(texts))) for route, texts in reasons.items()
    ]


def _ssh_routes(environment: Environment) -> Iterator[Route]:
    for host in environment.provider.hosts():
        if isinstance(host.access, Ssh):
            yield from _hops(host.spec.name, host.access)


def _hops(name: str, ssh: Ssh) -> Iterator[Route]:
    """Yield the connections of a login, through all its jump hosts."""
    if ssh.jump:
        yield from _hops(JUMP_HOST, ssh.jump)
        source = JUMP_HOST, ssh.jump.address
    else:
        source = str(Outside.OPERATOR), own_address(ssh.address)
    yield Route(*source, name, ssh.address, ssh.port, "SSH")


def role_routes(environment: Environment) -> Iterator[Route]:
    """Yield the connections that the roles declare, once for each reason."""
    for role in roles.registry().values():
        for connection in role.connections(environment.topology):
            for target, port in _targets(environment, role, connection):
                for source, address in _sources(environment, role, connection, target):
                    yield Route(
                        source, address, target.name, target.address, port, connection.reason
                    )


def _targets(
    environment: Environment, role: Role, connection: Connection
) -> Iterator[tuple[Node, int]]:
    """Yield the nodes and ports that a connection leads to."""
    if connection.to not in roles.registry():
        reason = unknown_name("role", connection.to, roles.registry())
        raise RedisHaError(f"connections of the role {role.name}: {reason}")
    for node in environment.nodes_with(connection.to):
        for process in node.processes.of(connection.to):
            if process.port and connection.node in ("", node.name):
                yield node, process.port


def _sources(
    environment: Environment, role: Role, connection: Connection, target: Node
) -> list[tuple[str, str]]:
    """Return the names and addresses of the places where a connection starts."""
    match connection.source:
        case None:
            nodes = environment.nodes_with(role.name)
            return [(node.name, node.address) for node in nodes if node is not target]
        case Outside.OPERATOR if not _needs_direct_access(environment):
            return []
        case Outside.OPERATOR:
            return [(str(Outside.OPERATOR), own_address(target.address))]
        case Outside.ANYBODY:
            return [(str(Outside.ANYBODY), ANY_ADDRESS)]
        case Outside.NETWORKS:
            networks = environment.topology.table(Access).allow_from
        case network:
            networks = (network,)
    version = ip_address(target.address).version
    others = (network for network in networks if network != ONLY_NODES)
    return [(str(Outside.NETWORKS), str(net)) for net in others if net.version == version]


def _needs_direct_access(environment: Environment) -> bool:
    """Return True if this machine needs more than SSH. On existing machines only drills do."""
    allowed = environment.topology.table(Hosts).allow
    is_existing = isinstance(environment.provider, ExistingMachines)
    return not is_existing or "failover" in allowed or "drill" in allowed


def require_direct_access(environment: Environment) -> None:
    """Check that the clients of a drill reach the servers of existing machines.

    Raises:
        RedisHaError: a port is closed for this machine.
    """
    if not isinstance(environment.provider, ExistingMachines):
        return
    own = [route for route in role_routes(environment) if route.source == Outside.OPERATOR]
    for route in try_routes(environment, own):
        if route.result is not Reachability.OPEN:
            raise RedisHaError(
                f"a drill needs a direct connection to {route.endpoint}, which is {route.result}: "
                f"if `{CMD} status` is healthy, allow this machine in `access.allow_from` and "
                "any other firewall"
            )


def own_address(address: str) -> str:
    """Return the address of this machine for connections to another; no packet is sent."""
    family = socket.AF_INET6 if ":" in address else socket.AF_INET
    with socket.socket(family, socket.SOCK_DGRAM) as probe:
        try:
            probe.connect((address, 9))
        except OSError:  # there is no route yet
            return ANY_ADDRESS
        return str(probe.getsockname()[0])


def closed_ports(environment: Environment, node: Node) -> list[int]:
    """Return the ports of a node that only `access.allow_from` may reach."""
    return sorted(
        {
            port
            for role in roles.registry().values()
            for connection in role.connections(environment.topology)
            if connection.source is Outside.NETWORKS
            for target, port in _targets(environment, role, connection)
            if target is node
        }
    )


def try_routes(environment: Environment, selected: Iterable[Route]) -> list[Route]:
    """Try each connection from its source, and return all with their results.

    Connections from places outside the environment, except this machine, have no result.

    Raises:
        Unreachable: a node does not accept commands.
    """
    selected = list(selected)
    by_source: dict[str, list[Route]] = defaultdict(list)
    for route in selected:
        by_source[route.source].append(route)
    sources = [node for node in environment.nodes.values() if node.name in by_source]
    results = for_each(
        sources, lambda node: try_from(node, (route.endpoint for route in by_source[node.name]))
    )
    results[Outside.OPERATOR] = _try_from_here(by_source[Outside.OPERATOR])
    return [
        replace(route, result=results.get(route.source, {}).get(route.endpoint))
        for route in selected
    ]


def try_from(node: Node, endpoints: Iterable[str]) -> Mapping[str, Reachability]:
    """Return the results of connections from a node by their endpoint."""
    with uploaded(node, SCRIPT) as script:
        output = script.run("try", *dict.fromkeys(endpoints)).stdout
    steps = [line.split() for line in output.splitlines()]
    return {step[1]: Reachability(step[2]) for step in steps if step[:1] == ["::"]}


def _try_from_here(selected: Sequence[Route]) -> Mapping[str, Reachability]:
    with ThreadPoolExecutor(max(1, len(selected))) as pool:
        results = pool.map(lambda route: connect(route.target_address, route.port), selected)
        return dict(zip((route.endpoint for route in selected), results, strict=True))


def connect(address: str, port: int) -> Reachability:
    """Try a connection from this machine."""
    try:
        socket.create_connection((address, port), ATTEMPT_S).close()
    except ConnectionRefusedError:
        return Reachability.REFUSED
    except OSError:
        return Reachability.FILTERED
    return Reachability.OPEN


@contextmanager
def listening(environment: Environment, selected: Iterable[Route]) -> Iterator[None]:
    """Listen on the ports of services that are not installed yet.

    A refused connection then points to a firewall. Local nodes have none.
    """
    ports: dict[str, set[int]] = defaultdict(set)
    for route in selected:
        ports[route.target].add(route.port)
    targets = [node for node in environment.nodes.values() if node.is_machine]
    with ExitStack() as stack:
        for_each(targets, lambda node: stack.enter_context(_listening(node, ports[node.name])))
        yield


@contextmanager
def _listening(node: Node, ports: set[int]) -> Iterator[None]:
    processes = [process for process in node.processes if process.port in ports]
    with uploaded(node, SCRIPT) as script:
        units = (f"{process.port}={unit_files.real_name(node, process)}" for process in processes)
        script.run("listen", *units)
        try:
            yield
        finally:
            script.run("end")
