"""Find a Redis that is not on its data disk: the disk is missing, or was mounted over its files."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from redis_ha.concurrency import run_each
from redis_ha.errors import Diagnosis
from redis_ha.kinds import Kind
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.places import CMD
from redis_ha.roles.redis import DISK_SCRIPT
from redis_ha.templates import read_source

SCRIPT_S = 60
SYMPTOMS = (Kind.DAMAGED_FILES, Kind.GUARD_FILES, Kind.START)
"""These findings would give wrong advice for such a node."""


@dataclass(frozen=True)
class DiskFault:
    """What is wrong with a node's data disk.

    Args:
        is_mounted: the disk is there, but Redis had opened the directory below it.
        path: the data directory if so, otherwise the mount point.
    """

    node: str
    is_mounted: bool
    path: str

    @property
    def diagnosis(self) -> Diagnosis:
        if self.is_mounted:
            return Diagnosis(
                f"a mount hides the files of Redis in {self.path}, so a restart loads other data",
                node=self.node,
                fix=f"`{CMD} restart --rolling` moves it to the disk and keeps both copies; "
                "do not reboot before that",
                kind=Kind.HIDDEN_FILES,
            )
        return Diagnosis(
            f"the data disk is not mounted at {self.path}",
            node=self.node,
            fix=f"mount it, or remove it from /etc/fstab if it is gone; then run `{CMD} status`",
            kind=Kind.UNMOUNTED_DISK,
        )


def find_fault(node: Node) -> DiskFault | None:
    """Examine the data disk of a Redis node, whichever release has installed it."""
    if not node.is_machine:
        return None
    command = ("bash", "-s", "report", node.layout.data, *node.layout.redis_units)
    result = node.feed(read_source(DISK_SCRIPT), *command, sudo=True, timeout_s=SCRIPT_S)
    state, _, path = result.checked(node.name).stdout.strip().partition(" ")
    return DiskFault(node.name, state == "hidden", path) if state else None


def diagnose(environment: Environment) -> list[Diagnosis]:
    """Return the problems of the nodes on which commands can be run."""
    results = run_each(environment.redis_nodes, find_fault).values()
    return [result.diagnosis for result in results if isinstance(result, DiskFault)]


def in_place_of_symptoms(
    problems: Sequence[Diagnosis], findings: Iterable[Diagnosis]
) -> list[Diagnosis]:
    """Return the problems of disks, followed by the findings that they do not explain."""
    explained = {(kind, problem.node) for problem in problems for kind in SYMPTOMS}
    return [*problems, *(item for item in findings if (item.kind, item.node) not in explained)]
