"""Findings about the disk that the sets of a machine share."""

from collections.abc import Iterator, Sequence

from redis_ha.cluster.judging.storage import FREE_SPACE
from redis_ha.concurrency import run_each
from redis_ha.errors import Diagnosis
from redis_ha.kinds import Kind
from redis_ha.nodes import Node, neighbours
from redis_ha.nodes.environment import Environment
from redis_ha.roles.redis import NAME as REDIS
from redis_ha.text import MIB


def diagnose(environment: Environment) -> list[Diagnosis]:
    """Return the warnings for the servers that have a neighbour."""
    results = run_each(environment.server_nodes, lambda node: [*_warnings(environment, node)])
    return [item for result in results.values() if isinstance(result, list) for item in result]


def _warnings(environment: Environment, node: Node) -> Iterator[Diagnosis]:
    others = neighbours.on_node(environment, node)
    if node.processes.of(REDIS) and (folders := [entry.data for entry in others if entry.data]):
        yield from _low_disk(node, [node.layout.data, *folders])


def _low_disk(node: Node, folders: Sequence[str]) -> Iterator[Diagnosis]:
    """Warn if the first folder's disk has no room for all its sets to sync, as after a reboot."""
    starts = (f"{folder}/" for folder in folders)
    snapshots = ("-maxdepth", "2", "-name", "*.base.*", "!", "-path", "*.replaced-*")
    output = node.run("find", *starts, *snapshots, "-printf", r"%D %s\n", sudo=True, check=False)
    files = [line.split() for line in output.stdout.splitlines()]
    needed_mib = sum(int(size) for device, size in files if device == files[0][0]) // MIB
    space = node.run("df", "-B1M", "--output=avail", folders[0], sudo=True)
    if (free_mib := int(space.stdout.split()[-1])) < needed_mib:
        problem = (
            f"the data disk is running out of space: {free_mib:,} MiB are free, and a full sync "
            f"of all its sets needs at least {needed_mib:,} MiB"
        )
        yield Diagnosis(problem, node=node.name, fix=FREE_SPACE, kind=Kind.LOW_DISK)
