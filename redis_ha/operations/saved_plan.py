"""Save what `provision` would do to a file, for a change request."""

import hashlib
import json
import re
from collections.abc import Iterator, Sequence
from dataclasses import asdict
from pathlib import Path
from typing import Self

from pydantic import BaseModel, TypeAdapter

from redis_ha import __version__, input_files, migrations, state
from redis_ha.cluster.reading import query
from redis_ha.concurrency import for_each
from redis_ha.errors import CheckFailed, RedisHaError
from redis_ha.inventory.hosts import Hosts
from redis_ha.nodes.environment import Environment
from redis_ha.places import CMD
from redis_ha.provision import apply, current_master, files, records, runtime_drift
from redis_ha.provision.access import users
from redis_ha.provision.request import AnnounceGap, ProvisionRequest
from redis_ha.provision.scripts import OnStep, StepResult
from redis_ha.roles.role import Role

SAVE = f"`{CMD} provision --check --save PLAN`"
STAGE = re.compile(r"\d+\. ")
"""Matches the lines that describe a stage. Other lines may describe clients, which come and go."""


class SavedPlan(BaseModel):
    """What `provision` will do. It contains no passwords.

    Args:
        steps: the output of the check.
        changes: the differences that it removes, by node and file.
        basis: everything else that it depends on, by name.
    """

    environment: str
    in_place: bool
    steps: list[str]
    changes: dict[str, list[str]]
    basis: dict[str, str]

    @classmethod
    def read(cls, path: Path) -> Self:
        """Read a plan from a file.

        Raises:
            RedisHaError: the file is not a valid plan.
        """
        try:
            text = input_files.read_text(path, input_files.PLAN)
            return cls.model_validate(migrations.PLAN.parse(text))
        except migrations.UNREADABLE:
            raise RedisHaError(f"{path} is not a complete plan; {SAVE} writes one") from None

    def write(self, path: Path) -> None:
        """Write the plan to a file."""
        path.parent.mkdir(parents=True, exist_ok=True)
        document = migrations.PLAN.numbered(self.model_dump())
        state.write_private(path, f"{json.dumps(document, indent=2, ensure_ascii=False)}\n")

    def require_same(self, present: "SavedPlan") -> None:
        """Check that a new plan equals this one.

        Raises:
            CheckFailed: it does not.
        """
        if self.environment != present.environment:
            raise CheckFailed(f"the plan is for {self.environment}, not for {present.environment}")
        old, new = self._facts(), present._facts()
        if names := [name for name in old | new if old.get(name) != new.get(name)]:
            raise CheckFailed(
                "the plan is out of date, so nothing was changed",
                fix=f"{SAVE} writes a new one",
                details=["not as in the plan:", *(f"  {name}" for name in names)],
            )

    def _facts(self) -> dict[str, object]:
        names = [*self.basis, *self.changes]
        facts = {name: (self.basis.get(name), self.changes.get(name)) for name in names}
        return {**facts, "the steps": list(filter(STAGE.match, self.steps))}


def make(
    environment: Environment,
    roles: Sequence[Role],
    on_step: OnStep,
    *,
    in_place: bool,
    announce_gap: AnnounceGap | None = None,
) -> SavedPlan:
    """Return what `provision` would do now. Nothing is changed."""
    environment = environment.with_values_of_nodes()  # state folders may assume other values
    lines: list[str] = []
    due: set[str] = set()

    def add(step: StepResult) -> None:
        on_step(step)
        if step.result == "due":
            due.add(f"{step.node}: {step.step}")

    request = ProvisionRequest(
        is_check=True, is_planned=True, in_place=in_place, announce_gap=announce_gap
    )
    apply.provision(environment, roles, add, lines.append, request)
    recorded = records.read(environment)
    plan = SavedPlan(
        environment=f"{environment.topology.name} ({environment.choice.name})",
        in_place=in_place,
        steps=list(map(environment.secrets.masked, lines)),
        changes={},
        basis={
            "the version of redis-ha": __version__,
            "the roles": ", ".join(role.name for role in roles),
            "the inventory": _digest(*_inventory_texts(environment)),
            "the table [access] on the nodes": _digest(json.dumps(recorded.applied.access)),
            "the inventory on the nodes": _digest(
                json.dumps(recorded.applied.without_access),
                *(json.dumps(asdict(record)) for record in recorded.pending),
            ),
        },
    )
    _add_nodes(plan, environment.accepting_expired(), roles)
    plan.basis["the due steps"] = ", ".join(sorted(due))
    return plan


def _add_nodes(plan: SavedPlan, environment: Environment, roles: Sequence[Role]) -> None:
    """Add the master, the files and the settings of running servers to a plan."""
    snapshot, masked = query.read_snapshot(environment), environment.secrets.masked
    wanted = users.as_wanted(environment)
    master = plan.basis["the master"] = current_master.find_master(wanted, snapshot)
    found = for_each(
        wanted.nodes.values(), lambda node: files.read_files(wanted, node, master, roles)
    )
    for node, node_files in found.items():
        for file in node_files:
            name = f"{node}:{file.path}"
            if file.differences:
                plan.changes[name] = list(map(masked, file.differences))
            if file.differs or file.unmanaged:
                plan.basis[name] = _digest(*map(masked, (file.text, *sorted(file.unmanaged))))
    for drift in runtime_drift.read_drift(wanted, snapshot):
        name = f"the running {drift.process} of {drift.node}"
        plan.changes.setdefault(name, []).append(masked(str(drift.difference)))


def _inventory_texts(environment: Environment) -> Iterator[str]:
    """Yield all nodes and tables, without the login: a colleague may apply the plan."""
    topology = environment.topology
    for part in (*topology.nodes, *topology.tables.values()):
        if not isinstance(part, Hosts):
            yield TypeAdapter(type(part)).dump_json(part).decode()


def _digest(*texts: str) -> str:
    return hashlib.sha256("\0".join(texts).encode()).hexdigest()[:16]
