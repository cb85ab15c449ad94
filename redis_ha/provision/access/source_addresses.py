"""The addresses from which the nodes connect to each other.

On a machine with several addresses, the routing table may select another one than the inventory's.
"""

import re
from collections.abc import Mapping
from ipaddress import ip_address

from redis_ha.concurrency import run_each
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment

IP_BATCH = ("env", "PATH=/usr/sbin:/usr/bin:/sbin:/bin", "ip", "-force", "-oneline", "-batch", "-")
ROUTE = re.compile(r"^([\da-f.:]+) .*\bsrc ([\da-f.:]+)", re.MULTILINE)
TIMEOUT_S = 60
Sources = Mapping[str, str]
"""For one target, each peer's source address by its address in the inventory."""


def read_sources(environment: Environment) -> dict[str, Sources]:
    """Return the sources by the name of their target. Peers that cannot tell are left out."""
    machines = [node for node in environment.nodes.values() if node.is_machine]
    results = run_each(machines, lambda node: _read_routes(node, machines))
    return {
        target.name: {
            peer.address: source
            for peer in machines
            if isinstance(routes := results[peer.name], dict)
            if (source := routes.get(str(ip_address(target.address))))
        }
        for target in machines
    }


def _read_routes(node: Node, targets: list[Node]) -> dict[str, str]:
    """Return a node's source address for each target that it has a route to."""
    commands = "".join(f"route get {target.address}\n" for target in targets if target is not node)
    return dict(ROUTE.findall(node.feed(commands, *IP_BATCH, timeout_s=TIMEOUT_S).stdout))
