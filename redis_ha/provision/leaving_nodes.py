"""Keep the machines that have left the inventory from becoming master while they still run.

The new guards do not know them, and would not follow them. So they are put into maintenance.
"""

from collections.abc import Sequence

from redis_ha.cluster.changing import wait
from redis_ha.cluster.state import Snapshot
from redis_ha.concurrency import for_each, for_reachable
from redis_ha.guard.disk import MAINTENANCE
from redis_ha.nodes import Node, read_file, write_file
from redis_ha.nodes.environment import Environment
from redis_ha.providers import ExistingMachines
from redis_ha.roles.guard import STATE

MARKER = f"{STATE}/leaving"
"""The maintenance of this node is ours, and ends if the node returns to the inventory."""


def exclude(previous: Environment, nodes: Sequence[Node]) -> None:
    """Put nodes into maintenance, and wait until no Sentinel would promote them.

    Raises:
        TimedOut: one still would.
    """
    names = {node.name for node in nodes} & {node.name for node in previous.redis_nodes}

    def are_excluded(snapshot: Snapshot) -> bool:
        linked = names & {replica.name for replica in snapshot.replicas if replica.link == "up"}
        known = (entry for sentinel in snapshot.sentinels for entry in sentinel.replicas)
        return not any(priority for name, priority in known if name in linked)

    if names:
        for_each(map(previous.node, sorted(names)), _begin_maintenance)
        what = f"the Sentinels no longer promote {', '.join(sorted(names))}"
        wait.require(previous.accepting_expired(), are_excluded, what, requires_password=False)


def readmit(environment: Environment) -> None:
    """End that maintenance on the machines that are in the inventory again."""

    def end(node: Node) -> None:
        if read_file(node, MARKER) is not None:
            node.run("rm", "-f", node.path(_entry(node)), node.path(MARKER), sudo=True)

    if isinstance(environment.provider, ExistingMachines):
        for_reachable(environment.redis_nodes, end)


def _begin_maintenance(node: Node) -> None:
    if read_file(node, _entry(node)) is None:
        for path in (MARKER, _entry(node)):
            write_file(node, path, "", mode="644")


def _entry(node: Node) -> str:
    return f"{STATE}/{MAINTENANCE}/{node.address}"
