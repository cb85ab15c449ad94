"""Compare the files on the nodes and the settings of running servers with the rendered files."""

import difflib
import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from redis_ha.cluster.judging import processes
from redis_ha.cluster.reading import query
from redis_ha.cluster.state import Snapshot
from redis_ha.concurrency import for_each
from redis_ha.errors import RedisHaError
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.places import CMD
from redis_ha.provision import apply, guard, plan, runtime_drift
from redis_ha.provision import files as provision_files
from redis_ha.provision import unmanaged as provision_unmanaged
from redis_ha.provision.access import users
from redis_ha.provision.current_master import find_master
from redis_ha.provision.files import NodeFile
from redis_ha.provision.request import ProvisionRequest
from redis_ha.provision.runtime_drift import RuntimeDrift
from redis_ha.provision.scripts import StepResult
from redis_ha.provision.unmanaged import UserSource
from redis_ha.roles.guard import PROGRAM

STYLES = {"+": "green", "-": "red", "@": "cyan"}
PLANNED_NODE = re.compile(r"^(?:\d+\. )?(\S+?)(?: \(master\))?: .*")
"""A line of the plan that is about one node."""


@dataclass(frozen=True)
class FileDrift:
    """The differences of one file.

    Args:
        differences: between the file and the rendered one.
        running: between the settings of its running server and the rendered file.
        vendor: a unified diff against the distribution's file, or None if there is none.
        unmanaged: settings that are not rendered; they are kept.
    """

    node: str
    path: str
    differences: tuple[str, ...]
    running: tuple[str, ...]
    vendor: str | None
    unmanaged: tuple[str, ...] = ()


@dataclass(frozen=True)
class Drift:
    """The differences in all files on all nodes, with passwords masked.

    Args:
        due: the steps that `provision --check` reports, by node.
        plan: the rest of its output, which says what would restart.
    """

    files: tuple[FileDrift, ...]
    due: Mapping[str, list[str]]
    plan: Sequence[str]

    @property
    def drifted(self) -> list[str]:
        """Return the nodes with a due step, or a file or a server that differs."""
        return sorted(
            {*self.due, *(file.node for file in self.files if file.differences or file.running)}
        )

    def without(self, nodes: Collection[str]) -> "Drift":
        """Return the report without the files, steps and lines of the plan for these nodes."""
        return Drift(
            tuple(file for file in self.files if file.node not in nodes),
            {node: steps for node, steps in self.due.items() if node not in nodes},
            [line for line in self.plan if PLANNED_NODE.sub(r"\1", line) not in nodes],
        )

    def as_json(self) -> dict[str, Any]:
        """Return the record."""
        due = [{"node": node, "step": step} for node, steps in self.due.items() for step in steps]
        files = [vars(file) for file in self.files]
        return {"drift": bool(self.drifted), "files": files, "due": due, "plan": list(self.plan)}

    def lines(self) -> Iterator[tuple[str, str]]:
        """Yield the lines of the report, each with its style."""
        for file in self.files:
            yield f"{file.node}: {file.path}", "bold"
            for line in (file.vendor or "").splitlines():
                yield line, STYLES.get(line[:1], "")
            for difference in file.differences:
                yield f"drift: {difference}", "red"
            for difference in file.running:
                yield f"running: {difference}", "red"
            if not file.differences and not file.running:
                yield "as rendered", "green"
            for setting in file.unmanaged:
                yield f"kept, not managed: {setting}", "cyan"
        yield from ((f"{node}: due: {', '.join(steps)}", "red") for node, steps in self.due.items())
        yield from ((line, "") for line in self.plan)


def examine(environment: Environment) -> Drift:
    """Read and compare every file of every role on every node."""
    snapshot = query.read_snapshot(environment, requires_password=False)
    due, lines = _check(environment, snapshot)
    environment = users.as_wanted(environment)
    master, roles = find_master(environment, snapshot), plan.available_roles(environment)
    runtime = runtime_drift.read_drift(environment, snapshot)

    def compare(node: Node) -> list[FileDrift]:
        files = provision_files.read_files(environment, node, master, roles)
        running = provision_unmanaged.unmanaged_users(snapshot, node)
        return _compare_files(environment, node, files, runtime, running)

    results = for_each(environment.nodes.values(), compare)
    return Drift(tuple(file for files in results.values() for file in files), due, lines)


def _check(environment: Environment, snapshot: Snapshot) -> tuple[dict[str, list[str]], list[str]]:
    """Return the due steps and the output of `provision --check`, which covers more than files."""
    steps: list[StepResult] = []
    lines: list[str] = []
    roles = plan.available_roles(environment)
    request = ProvisionRequest(is_check=True)
    try:
        apply.provision(environment, roles, steps.append, lines.append, request, snapshot=snapshot)
    except RedisHaError as error:  # the files may show the reason
        lines.append(f"`{CMD} provision` would stop: {error}")
    due: dict[str, list[str]] = {}
    for step in sorted(steps, key=lambda step: step.node):
        if step.result == "due":
            due.setdefault(step.node, []).append(step.step)
    return due, [*map(environment.secrets.masked, lines)]


def _compare_files(
    environment: Environment,
    node: Node,
    files: Sequence[NodeFile],
    runtime: Sequence[RuntimeDrift],
    users: UserSource,
) -> list[FileDrift]:
    masked = environment.secrets.masked
    unwritable = processes.unwritable_on(node) if node.servers else ()
    vendor_paths = {
        file.path: node.path(f"{file.path}.vendor")
        for file in files
        if file.target.file.is_rewritten
    }
    vendor_texts = node.read(*vendor_paths.values()) if vendor_paths else {}
    drifts = []
    for file in files:
        process = file.target.process
        owner = process.name if process and file.path == process.config else None
        vendor = vendor_texts.get(vendor_paths.get(file.path, ""))
        differences = [*file.differences, *_unwritable_paths(file, unwritable)]
        if file.path == PROGRAM and node.servers.adopted:
            differences += guard.requirements(environment) if file.current is None else ()
            differences += guard.missing_rights(environment, node)
        drifts.append(
            FileDrift(
                node=node.name,
                path=file.path,
                differences=tuple(map(masked, differences)),
                running=tuple(
                    masked(str(drift.difference))
                    for drift in runtime
                    if (drift.node, drift.process) == (node.name, owner)
                ),
                vendor=None if vendor is None else masked(_vendor_diff(vendor, file)),
                unmanaged=tuple(map(masked, provision_unmanaged.unmanaged_names(file, users))),
            )
        )
    return drifts


def _unwritable_paths(file: NodeFile, unwritable: Collection[str]) -> Iterator[str]:
    """Yield an error if the file or its directory is not writable: a rewrite needs both."""
    if file.target.file.is_rewritten:
        for path in {file.path, file.path.rpartition("/")[0]} & {*unwritable}:
            yield f"its server cannot write {path}"


def _vendor_diff(vendor: str, file: NodeFile) -> str:
    old, new = (
        [line for line in text.splitlines() if line.strip() and line[0] != "#"]
        for text in (vendor, file.current or "")
    )
    diff = difflib.unified_diff(old, new, f"{file.path}.vendor", file.path, lineterm="", n=0)
    return "\n".join(diff)
