"""The target of a fault: the nodes that a word such as `replicas` stands for."""

from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass

from redis_ha.cluster.reading import logs
from redis_ha.concurrency import for_each
from redis_ha.errors import RedisHaError
from redis_ha.inventory.node import TARGETS
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.roles import redis, sentinel
from redis_ha.wait import now_s

REDIS, SENTINEL = redis.NAME, sentinel.NAME
"""The services of a node that a fault can affect."""
WHOLE_NODE = "this fault needs a whole node: leave out the port"


@dataclass(frozen=True)
class TargetNode:
    """A node with the services that a fault affects.

    Args:
        is_whole: whether the target is the node itself, not one of its Sentinels.
    """

    node: Node
    units: tuple[str, ...]
    is_whole: bool = True

    @property
    def name(self) -> str:
        return self.node.name


@dataclass(frozen=True)
class Target:
    """The target of one fault injection.

    Args:
        nodes: the affected nodes, the master first if it is among them.
        master: name of the current master.
        number: number of the round, from 0; some faults vary with it.
    """

    environment: Environment
    nodes: tuple[TargetNode, ...]
    master: str
    number: int = 0

    @property
    def names(self) -> list[str]:
        return [node.name for node in self.nodes]

    @property
    def others(self) -> list[Node]:
        """Return the other nodes with Redis or a Sentinel."""
        return [node for node in self.environment.server_nodes if node.name not in self.names]

    def apply(
        self, action: Callable[[TargetNode], float], nodes: Sequence[TargetNode] = ()
    ) -> float:
        """Break all nodes at once; return the first time, on the clock of this machine.

        Args:
            action: breaks one node and returns the time on the clock of that node: the time to
                deliver the command is not part of the fault.
            nodes: the nodes to break instead of the target's. Nodes without Redis and Sentinel do
                not count for the returned time.
        """
        offsets_s, start_s = logs.clock_offsets_s(self.environment), now_s()
        times_s = for_each(nodes or self.nodes, action)
        first_s = min(offsets_s[name] + times_s[name] for name in times_s if name in offsets_s)
        return sorted((start_s, first_s, now_s()))[1]  # protects against a changed clock


def make_target(
    environment: Environment, spec: str, affects: Collection[str], master: str, number: int = 0
) -> Target:
    """Find the nodes and services for a target.

    Args:
        spec: `master`, `replica` (the replica with the lowest `priority`), `replicas`, `one` (a
            different node in each round), `minority` and `majority` (of the nodes, with the
            master), `all`, the name of a node, or a Sentinel (`NODE:PORT`).
        affects: services to affect there, of `redis` and `sentinel`.
        master: name of the current master.

    Raises:
        RedisHaError: there is no such node, or it has no such service.
    """
    name, _, port = spec.partition(":")
    nodes = tuple(
        TargetNode(node, _target_units(node, affects, port), is_whole=not port)
        for node in _items(environment, name, affects, master, number)
    )
    if not nodes or not all(node.units for node in nodes):
        raise RedisHaError(f"--target: `{spec}` has no {' or '.join(sorted(affects))} here")
    return Target(environment, nodes, master, number)


def _items(
    environment: Environment, word: str, affects: Collection[str], master: str, number: int
) -> list[Node]:
    if word not in TARGETS:
        return [environment.node(word)]
    candidates = [node for node in environment.nodes.values() if _target_units(node, affects, "")]
    ranked = sorted(
        candidates, key=lambda node: (node.name != master, node.spec.priority, node.name)
    )
    replicas = [node for node in ranked if node.name != master and node.processes.of(REDIS)]
    count = len(ranked) or 1
    return {
        "master": [node for node in ranked if node.name == master],
        "replica": replicas[:1],
        "replicas": replicas,
        "one": candidates[number % count :][:1],
        "minority": ranked[: (count - 1) // 2],
        "majority": ranked[: count // 2 + 1],
        "all": ranked,
    }[word]


def _target_units(node: Node, affects: Collection[str], port: str) -> tuple[str, ...]:
    """Return the affected services of a node; with a port only that Sentinel."""
    return tuple(
        process.name
        for process in node.processes.of(*affects)
        if not port or (process.role == SENTINEL and str(process.port) == port)
    )
