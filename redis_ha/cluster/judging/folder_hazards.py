"""Find folders that were moved, or that a guard cannot write."""

import os
import shlex
from collections.abc import Iterator

from redis_ha.concurrency import run_each
from redis_ha.errors import Diagnosis
from redis_ha.guard import history
from redis_ha.kinds import Kind
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.places import CMD, PROJECT
from redis_ha.roles import guard, redis

SCRIPT = "provision/redis/hazards.sh"
SCRIPT_S = 60


def diagnose(environment: Environment) -> list[Diagnosis]:
    """Return the findings for the nodes on which commands can be run."""
    results = run_each(environment.server_nodes, lambda node: [*_findings(node)]).values()
    return [finding for result in results if isinstance(result, list) for finding in result]


def _findings(node: Node) -> Iterator[Diagnosis]:
    for line in _examine(node):
        match line.split(" ", 1):
            case ["moved", folder] if node.processes.of(redis.NAME):
                link = shlex.join(["sudo", "ln", "-sT", folder, node.layout.data])
                yield Diagnosis(
                    f"{node.layout.data} is gone, so a restart would miss the data in {folder}",
                    node=node.name,
                    fix=f"run `{link}` on that node, and then `{CMD} up`",
                    kind=Kind.MOVED_FOLDER,
                )
            case ["denied", folder]:
                yield _unwritable(node, folder, _permission_fix(node, folder))
            case ["sandbox", folder]:
                restart = f"{node.manual_command('systemctl')} restart {node.layout.unit('guard')}"
                fix = (
                    f"`{CMD} up` adds a linked folder to its sandbox; for another, run `{restart}`"
                )
                yield _unwritable(node, folder, f"{fix} on that node")


def _examine(node: Node) -> list[str]:
    """Return the lines of `SCRIPT`. A local node has neither packages nor a sandbox."""
    layout, data = node.layout, node.path(node.layout.data)
    folders = [data, f"{data}/{history.FOLDER}", node.path(guard.STATE)]
    if not node.is_machine:
        existing = filter(os.path.isdir, folders)
        return [f"denied {folder}" for folder in existing if not os.access(folder, os.W_OK)]
    units = layout.redis_units[0], layout.unit("guard")
    command = ("bash", "-s", "--", *units, layout.owner, *folders)
    script = (PROJECT / SCRIPT).read_text(encoding="utf-8")
    result = node.feed(script, *command, sudo=True, timeout_s=SCRIPT_S)
    return result.checked(node.name).stdout.splitlines()


def _permission_fix(node: Node, folder: str) -> str:
    path = shlex.quote(f"{folder}/")
    command = f"chmod u+rwx {path}"
    if node.is_machine:
        command = f"sudo chown -R {node.layout.owner} {path} && sudo {command}"
    return f"unless its disk is read-only, run `{command}` on that node"


def _unwritable(node: Node, folder: str, fix: str) -> Diagnosis:
    problem = f"the guard cannot write {folder}, so it cannot protect the data"
    return Diagnosis(problem, node=node.name, fix=fix, kind=Kind.GUARD_FILES)
