"""Who can reach Redis, Sentinel and the console, by the firewall rules and by connecting."""

import re
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence

from redis_ha import ports
from redis_ha.concurrency import for_each
from redis_ha.errors import RedisHaError
from redis_ha.finding import Requirement
from redis_ha.inventory.access import Access
from redis_ha.nodes import LOOPBACK, Node
from redis_ha.nodes.environment import Environment
from redis_ha.places import CMD
from redis_ha.ports import Reachability, Route
from redis_ha.providers import ExistingMachines
from redis_ha.roles.connection import Outside

SET = re.compile(r"set (\w+) \{.*?elements = \{([^}]*)\}", re.DOTALL)
ALLOWED = re.compile(r'family="ipv(\d)" source address="(.+?)" port port="(\d+)" .* accept')
EVERYBODY = "everybody"


def firewall_checks(environment: Environment) -> Iterator[Requirement]:
    """Yield a check for each port that `access.allow_from` can close; none for local nodes."""
    machines = [node for node in environment.nodes.values() if node.is_machine]
    closed = {node.name: ports.closed_ports(environment, node) for node in machines}
    nodes = [node for node in machines if closed[node.name]]
    if not nodes:
        return
    is_existing = isinstance(environment.provider, ExistingMachines)
    try:
        allowed = for_each(nodes, _read_sets)
        routes = [
            route
            for route in ports.routes(environment)
            if route.port in closed.get(route.target, ())
            # This machine manages existing ones through SSH.
            and not (is_existing and route.source == Outside.OPERATOR)
        ]
        routes = ports.try_routes(environment, routes)
    except RedisHaError as error:
        yield Requirement("firewall", False, f"not checked: {error}", False, "")
        return
    for port in sorted({port for numbers in closed.values() for port in numbers}):
        names = [node.name for node in nodes if port in closed[node.name]]
        yield _port_check(
            environment,
            port,
            {name: _who(environment, allowed[name], port) for name in names},
            [route for route in routes if route.port == port and route.result],
        )


def _read_sets(node: Node) -> dict[str, list[str]]:
    """Return the ports and the allowed networks in the node's rules; empty without a firewall."""
    command = ("nft", "list", "table", "inet", f"{node.layout.firewall}_firewall")
    output = node.run(*command, sudo=True, check=False).stdout
    sets = {name: re.split(r",\s*", elements.strip()) for name, elements in SET.findall(output)}
    return sets or _read_policy(node)


def _read_policy(node: Node) -> dict[str, list[str]]:
    """Return the ports and the allowed networks in firewalld; empty if it does not run."""
    sets: dict[str, list[str]] = defaultdict(list)
    command = ("firewall-cmd", f"--policy={node.layout.firewall}", "--list-rich-rules")
    output = node.run(*command, sudo=True, check=False).stdout
    for version, network, port in ALLOWED.findall(output):
        for name, element in (("ports", port), (f"allowed{version}", network)):
            if element not in sets[name]:
                sets[name].append(element)
    return sets


def _who(environment: Environment, sets: Mapping[str, Sequence[str]], port: int) -> str:
    """Return who may reach a port by the rules of its node."""
    if str(port) not in sets.get("ports", ()):
        return EVERYBODY
    addresses = {node.address for node in environment.whole.nodes.values()} | {LOOPBACK}
    networks = [*sets.get("allowed4", ()), *sets.get("allowed6", ())]
    return ", ".join(["the nodes", *(item for item in networks if item not in addresses)])


def _port_check(
    environment: Environment, port: int, rules: Mapping[str, str], routes: Sequence[Route]
) -> Requirement:
    is_limited = bool(environment.topology.table(Access).allow_from)
    names = defaultdict(list)
    for node, who in rules.items():
        names[who].append(node)
    by_rules = "; ".join(f"{who} (rules of {', '.join(nodes)})" for who, nodes in names.items())
    closed = [route for route in routes if route.result is not Reachability.OPEN]
    attempts = [f"{route.result} from {route.source} to {route.target}" for route in closed]
    sources = ", ".join(dict.fromkeys(route.source for route in routes))
    tried = ", ".join(attempts) or f"open from {sources}"
    is_right = not closed and (EVERYBODY in names) is not is_limited
    detail = f"{by_rules}; {tried}"
    return Requirement(f"access to port {port}", is_right, detail, is_limited, f"{CMD} provision")
