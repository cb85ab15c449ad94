"""Network faults: the nodes drop packets from and to each other.

Only packets between the target and the other nodes of the environment are dropped: this machine and
all clients still reach every node. A timer on the node ends the fault if this machine does not.
"""

from collections.abc import Iterator, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager
from functools import partial

from redis_ha.concurrency import for_each
from redis_ha.faults.target import WHOLE_NODE, Target, TargetNode
from redis_ha.nodes import Node, facts, uploaded
from redis_ha.nodes.environment import Environment
from redis_ha.roles import WEB

SCRIPT = "provision/faults/network.sh"
LOST_PERCENT = 10
TABLE = ("inet", "redis_ha_drill")
"""The nftables table of the script: family and name."""


def obstacle(target: Target) -> str | None:
    """Return why the target cannot be separated from the other nodes."""
    if not all(item.node.is_machine for item in target.nodes):
        return "local nodes share the network of this machine; use containers (`--provider docker`)"
    if not all(item.is_whole for item in target.nodes):
        return WHOLE_NODE
    if not target.others:
        return "the target includes all nodes, so there is nothing to cut it off from"
    return None


def sentinels(target: Target) -> AbstractContextManager[float]:
    """Drop the packets between the Sentinels of both sides."""
    nodes = target.environment.sentinel_nodes
    ports = sorted({port for node in nodes for port in node.spec.sentinels})
    return cut(target, ("--ports", ",".join(map(str, ports))))


def web_obstacle(target: Target) -> str | None:
    """Return why the web nodes cannot be separated together with the target."""
    if not web_nodes(target.environment):
        return "it needs a node with the role `web` that runs neither Redis nor Sentinel"
    return obstacle(target)


def with_web(target: Target) -> AbstractContextManager[float]:
    """Separate the target and the web nodes from the other nodes.

    The smaller side drops the packets: a single node starts to do so all at once. If replicas lost
    their master in turn, it would be a different fault: writes that only the later one
    confirmed would be lost if Sentinel prefers the earlier one.
    """
    near = [*target.nodes, *(TargetNode(node, ()) for node in web_nodes(target.environment))]
    far = [TargetNode(node, ()) for node in target.others]
    return cut(target, (), *sorted((near, far), key=len))


def web_nodes(environment: Environment) -> list[Node]:
    """Return the web nodes without Redis and Sentinel."""
    return [node for node in environment.nodes_with(WEB) if not node.servers]


@contextmanager
def cut(
    target: Target,
    flags: tuple[str, ...] = (),
    near: Sequence[TargetNode] = (),
    far: Sequence[TargetNode] = (),
) -> Iterator[float]:
    """Drop packets between two groups of nodes.

    Args:
        flags: which packets network.sh drops.
        near: the nodes that drop the packets, by default the target.
        far: the other group, by default the other nodes.
    """
    near = near or target.nodes
    others = ",".join(node.address for node in ([item.node for item in far] or target.others))
    with ExitStack() as cleanup:
        scripts = for_each(near, lambda item: cleanup.enter_context(uploaded(item.node, SCRIPT)))

        def run(command: str) -> None:
            for_each(near, lambda item: scripts[item.name].run(command))

        places = ((item.name, others) for item in near)
        command = ("cut", "--others", others, *flags)
        with target.environment.journal.reverting(partial(run, "heal"), "cut", *places):
            run("arm")
            yield target.apply(lambda item: scripts[item.name].cause_fault(*command), near)


def is_cut(node: Node) -> bool:
    """Return True if a node drops packets."""
    if not node.is_machine:
        return False
    return facts.describe(node, "nft", "list", "table", *TABLE, sudo=True) is not None


def heal(node: Node) -> bool:
    """Stop dropping packets on a node; return True if it was dropping any."""
    with uploaded(node, SCRIPT) as script:
        return ":: network changed" in script.run("heal").stdout
