"""What the nodes record: the applied inventory, and the changes that have begun since.

Each record names its operator, because the operators of existing machines share them. Earlier
releases read and write both files too. They know only the inventory itself and the table `access`.
"""

import json
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, TypeVar

from pydantic import BaseModel, TypeAdapter, ValidationError

from redis_ha import state
from redis_ha.concurrency import for_each, run_each
from redis_ha.errors import RedisHaError
from redis_ha.inventory import Inventory, NodeSpec
from redis_ha.inventory.access import Access, ApplicationUser
from redis_ha.inventory.load import applied_text, restore_inventory
from redis_ha.nodes import Node, audit, write_file
from redis_ha.nodes.accounts import Phase
from redis_ha.nodes.environment import Environment
from redis_ha.nodes.identity import INVENTORY
from redis_ha.providers import ExistingMachines
from redis_ha.roles.redis import NAME as REDIS
from redis_ha.roles.sentinel import NAME as SENTINEL
from redis_ha.text import printable

ACCESS = "/var/lib/redis-ha/access.json"
TLS_KEYS = ("tls", "certificates")
CHANGING = (Phase.ADDING, Phase.REMOVING)
Table = dict[str, Any]
Model = TypeVar("Model", bound=BaseModel)


class Record(BaseModel):
    """A part of an inventory, and the operator who has applied it.

    Args:
        operator: empty if an earlier release has not recorded the name.
        inventory: as in `applied_text`, or empty.
        access: some or all keys of that table.
    """

    operator: str = ""
    inventory: Table = {}
    access: Table = {}

    def restored(self, topology: Inventory) -> Inventory | None:
        """Return an inventory with its nodes and settings, None if it has none."""
        return restore_inventory(topology, json.dumps(self.inventory))


class _InventoryFile(BaseModel, extra="allow"):
    """The file `INVENTORY`. Its other keys are those of `applied_text`.

    Args:
        number: counts the changes of the file; 0 in that of an earlier release.
        added_by: the operator who has added each server, by its key in `servers`.
    """

    number: int = 0
    operator: str = ""
    added_by: dict[str, str] = {}
    pending: list[Record] = []


@dataclass(frozen=True)
class Records:
    """The newest records of a set.

    Args:
        applied, access: the inventory and the table `access` of the last change that has ended.
        texts: both files of each node that answers, by its name.
    """

    applied: Record = field(default_factory=Record)
    access: Record = field(default_factory=Record)
    pending: list[Record] = field(default_factory=list)
    added_by: Mapping[str, str] = field(default_factory=dict)
    number: int = 0
    texts: Mapping[str, Mapping[str, str | None]] = field(default_factory=dict, compare=False)

    def inventories(self, topology: Inventory) -> Iterator[Inventory]:
        """Yield the applied inventory, and then the pending ones."""
        return filter(None, (record.restored(topology) for record in (self.applied, *self.pending)))

    def nodes(self, topology: Inventory) -> list[NodeSpec]:
        """Return the machines of all these inventories. Several may have the same name."""
        specs: dict[str, NodeSpec] = {}
        for inventory in self.inventories(topology):
            for spec in inventory.nodes:
                specs.setdefault(place(spec), spec)
        return list(specs.values())


def operator(environment: Environment) -> str:
    """Return the name of this operator and of the state folder, as `USER@HOST:FOLDER`."""
    return printable(f"{audit.operator()}:{environment.folder}")


def place(spec: NodeSpec) -> str:
    """Return what identifies the machine of a node in all inventories."""
    return str(spec.address or spec.host)


def servers(topology: Inventory) -> dict[str, NodeSpec]:
    """Return the node of each Redis and each Sentinel, by process and machine."""
    return {
        f"{process} {place(spec)}": spec
        for spec in topology.nodes
        for process in topology.processes(spec).of(REDIS, SENTINEL).names
    }


def wanted(environment: Environment) -> Record:
    """Return the record of the present inventory."""
    access = environment.topology.table(Access)
    table: Table = TypeAdapter(Access).dump_python(access, mode="json", exclude={"users"})
    applications = TypeAdapter(tuple[ApplicationUser, ...])
    users = applications.dump_python(access.applications, mode="json") or access.wants_users
    return Record(
        operator=operator(environment),
        inventory=json.loads(applied_text(environment.topology)),
        access={**table, "allow_from": sorted(table["allow_from"]), "users": users},
    )


def _begun(environment: Environment) -> Record:
    """Return that record without a change of TLS that has not begun: it may still be refused."""
    record = wanted(environment)
    if environment.next_tls is not environment.tls.phase:
        record.access = {key: value for key, value in record.access.items() if key not in TLS_KEYS}
    return record


def applied_here(environment: Environment) -> str:
    """Return the text of the inventory that this state folder has applied last, or none."""
    file = environment.folder / state.APPLIED
    return file.read_text(encoding="utf-8") if file.exists() else ""


def read(environment: Environment) -> Records:
    """Return the newest records of the nodes that answer.

    A machine that returns to the inventory has old ones. Earlier releases do not number theirs, so
    such a file counts if most nodes have it.
    """
    results = run_each(environment.server_nodes, _read_files)
    texts = {name: files for name, files in results.items() if isinstance(files, dict)}
    names = (node.name for node in environment.redis_nodes if node.name in texts)
    found = [_parse(environment, texts[name]) for name in names]
    found = [records for records in found if records != Records()]

    def rank(records: Records) -> tuple[bool, int, int, bool]:
        copies = sum(
            (other.number, other.applied.inventory) == (records.number, records.applied.inventory)
            for other in found
        )
        is_earlier = not records.number and bool(records.applied.inventory)
        is_own = records.applied.operator == operator(environment)
        return is_earlier and 2 * copies > len(found), records.number, copies, is_own

    newest = max(found, key=rank, default=Records())
    number = max((records.number for records in found), default=0)
    return replace(newest, number=number, texts=texts)


def _read_files(node: Node) -> dict[str, str | None]:
    try:
        texts = node.read(node.path(INVENTORY), node.path(ACCESS))
    except OSError as error:  # local nodes are read directly
        raise RedisHaError(f"{error.filename}: {error.strerror}", node=node.name) from None
    return {path: texts[node.path(path)] for path in (INVENTORY, ACCESS)}


def _parse(environment: Environment, texts: Mapping[str, str | None]) -> Records:
    """Return the records of one node; a damaged file counts as an empty one."""
    access, file = _validated(Record, texts[ACCESS]), _validated(_InventoryFile, texts[INVENTORY])
    applied = Record(operator=file.operator, inventory=file.model_extra or {})
    added_by = file.added_by
    if not file.number and (inventory := applied.restored(environment.topology)):
        # An import brings the colleague's copy, so only the table `access` tells who it was.
        if texts[INVENTORY] == applied_here(environment):
            applied.operator = access.operator or operator(environment)
        added_by = dict.fromkeys(servers(inventory), applied.operator)
    return Records(applied, access, file.pending, added_by, file.number)


def _validated(model: type[Model], text: str | None) -> Model:
    try:
        return model.model_validate_json(text or "{}")
    except ValidationError:
        return model()


def begin(environment: Environment, leaving: Sequence[Node] = ()) -> None:
    """Record the inventory as pending, right before the first change that it causes.

    Args:
        leaving: machines that are no longer in it. An old inventory may name only such ones.
    """
    records, record = read(environment), _begun(environment)
    if _is_shared(environment):
        access = {**records.access.access, **record.access}
        is_new = (record.inventory, access) != (records.applied.inventory, records.access.access)
    else:  # with one operator, only the machines matter
        applied = records.applied.inventory.get("nodes")
        is_new = applied not in (None, record.inventory["nodes"])
    if is_new:
        _add_pending(environment, records, record, leaving)


def begin_firewall(environment: Environment) -> None:
    """Record other networks as pending. The firewall changes before the rest has been checked."""
    if not _is_shared(environment):
        return
    records, networks = read(environment), wanted(environment).access["allow_from"]
    if networks != records.access.access.get("allow_from"):
        record = Record(operator=operator(environment), access={"allow_from": networks})
        _add_pending(environment, records, record)


def _add_pending(
    environment: Environment, records: Records, record: Record, leaving: Sequence[Node] = ()
) -> None:
    pending = [*(other for other in records.pending if other != record), record]
    answering = [node for node in environment.server_nodes if node.name in records.texts]
    _write(environment, records, replace(records, pending=pending), answering, leaving)


def finish(environment: Environment) -> None:
    """Record the inventory as applied. A change of users or TLS stays pending until its end."""
    records, record = read(environment), _begun(environment)
    added_by = dict.fromkeys(servers(environment.topology), record.operator)
    for pending in reversed(records.pending):
        if inventory := pending.restored(environment.topology):
            added_by |= dict.fromkeys(added_by.keys() & servers(inventory), pending.operator)
    added_by |= {server: name for server, name in records.added_by.items() if server in added_by}
    new = replace(records, pending=[], added_by=added_by)
    if record.inventory != records.applied.inventory:
        is_same = _without_logins(record) == _without_logins(records.applied)
        author = records.applied.operator if is_same else record.operator
        new = replace(new, applied=Record(operator=author, inventory=record.inventory))
    access = Record(operator=record.operator, access={**records.access.access, **record.access})
    if _is_shared(environment) and access.access != records.access.access:
        has_ended = not environment.tls.is_changing and environment.phase not in CHANGING
        new = replace(new, access=access) if has_ended else replace(new, pending=[record])
    _write(environment, records, new, environment.server_nodes)
    state.write_private(environment.folder / state.APPLIED, applied_text(environment.topology))


def _without_logins(record: Record) -> str:
    """Return an inventory without the keys that each operator may set differently."""
    return re.sub(r'"login": "[^"]*"', "", json.dumps(record.inventory))


def _is_shared(environment: Environment) -> bool:
    return isinstance(environment.provider, ExistingMachines)


def _write(
    environment: Environment,
    old: Records,
    new: Records,
    nodes: Sequence[Node],
    leaving: Sequence[Node] = (),
) -> None:
    """Write the files that differ."""
    file = _InventoryFile(
        **{"name": environment.topology.name, **new.applied.inventory},
        number=old.number + (new != old or not old.number),
        operator=new.applied.operator,
        added_by=dict(new.added_by),
        pending=new.pending,
    )
    texts = {ACCESS: new.access.model_dump_json(indent=2, exclude={"inventory"})}
    texts = (texts if new.access.access else {}) | {INVENTORY: file.model_dump_json(indent=2)}

    def write(node: Node) -> None:
        for path, text in texts.items():
            if old.texts.get(node.name, {}).get(path) != f"{text}\n" or node in leaving:
                write_file(node, path, f"{text}\n")

    for_each(nodes, write)
    for_each(leaving, write)  # they may have the same names
