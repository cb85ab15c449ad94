"""The records of a node, and their form in its files.

Earlier releases read and write the same files, which fixes their layout: the table `access` has a
file of its own, and the nodes and the tables `redis` and `sentinel` must not get new keys.
"""

import json
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any, TypeVar

from pydantic import BaseModel, TypeAdapter, ValidationError

from redis_ha.inventory import Inventory, NodeSpec
from redis_ha.inventory.files import NODES
from redis_ha.inventory.load import restore_inventory
from redis_ha.nodes.identity import INVENTORY
from redis_ha.provision.records.diff import Difference
from redis_ha.provision.records.keys import Table, Tables, redacted

ACCESS = "access"
ACCESS_FILE = "/var/lib/redis-ha/access.json"
Model = TypeVar("Model", bound=BaseModel)


@dataclass(frozen=True)
class Record:
    """An inventory, and the operator who has applied it.

    Args:
        operator: empty if an earlier release has not recorded the name.
        inventory: as in `tables_of`. It lacks what an earlier release has not recorded, and a
            pending one lacks what has not begun to change.
    """

    operator: str = ""
    inventory: Tables = field(default_factory=dict)

    @property
    def access(self) -> Table:
        table: Table = self.inventory.get(ACCESS, {})
        return table

    @property
    def without_access(self) -> Tables:
        return {name: table for name, table in self.inventory.items() if name != ACCESS}

    def restored(self, topology: Inventory) -> Inventory | None:
        """Return an inventory with its nodes, Redis and Sentinel, None if it lacks them."""
        return restore_inventory(topology, json.dumps(self.inventory))


@dataclass(frozen=True)
class Records:
    """The newest records of a set.

    Args:
        applied: the inventory of the last change that has ended.
        authors: the operator who has added each service and set each value of `protected`.
        access_author: the operator who has changed the table `access` last.
        number: counts the changes of the records; 0 for those of 0.4.0 and earlier.
        texts: both files of each node that answers, by its name.
    """

    applied: Record = field(default_factory=Record)
    pending: Sequence[Record] = field(default_factory=list)
    authors: Mapping[str, str] = field(default_factory=dict)
    access_author: str = ""
    number: int = 0
    texts: Mapping[str, Mapping[str, str | None]] = field(default_factory=dict, compare=False)

    def authors_of(self, record: Record, difference: Difference) -> tuple[str, ...]:
        """Return the operators whose work a difference from one of the records changes."""
        if record is not self.applied:
            return (record.operator,)
        if difference.table == ACCESS:
            return (self.access_author,)
        return record.operator, self.authors.get(difference.subject, record.operator)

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


def place(spec: NodeSpec) -> str:
    """Return what identifies the machine of a node in all inventories."""
    return str(spec.address or spec.host)


class _StoredRecord(BaseModel):
    """A pending record. The file `ACCESS_FILE` has the same form, without `inventory`."""

    operator: str = ""
    inventory: Table = {}
    access: Table = {}

    def parsed(self) -> Record:
        """Return the record without its damaged parts, and without what must not be recorded."""
        parts = {**self.inventory, ACCESS: self.access}
        tables: Tables = {
            name: part for name, part in parts.items() if part and isinstance(part, dict)
        }
        tables.pop(NODES, None)
        with suppress(ValidationError):
            nodes = _STORED_NODES.validate_python(parts.get(NODES))
            tables[NODES] = _STORED_NODES.dump_python(nodes)
        return Record(self.operator, redacted(tables))


class _StoredNode(BaseModel, extra="allow"):
    """Unlike `NodeSpec`, it may have roles that only a colleague has."""

    name: str
    host: int
    roles: list[str]
    sentinels: list[int] = []
    address: str | None = None


_STORED_NODES = TypeAdapter(list[_StoredNode])


class _InventoryFile(BaseModel, extra="allow"):
    """The file `INVENTORY`. Its other keys are the nodes and the tables that were applied."""

    name: str = ""
    number: int = 0
    operator: str = ""
    added_by: dict[str, str] = {}
    pending: list[_StoredRecord] = []


def parse(texts: Mapping[str, str | None]) -> Records:
    """Return the records in the files of a node; a damaged file counts as an empty one."""
    file = _validated(_InventoryFile, texts[INVENTORY])
    access = _validated(_StoredRecord, texts[ACCESS_FILE])
    applied = _StoredRecord(
        operator=file.operator, inventory=file.model_extra or {}, access=access.access
    )
    pending = [record.parsed() for record in file.pending]
    return Records(applied.parsed(), pending, file.added_by, access.operator, file.number)


def _validated(model: type[Model], text: str | None) -> Model:
    try:
        return model.model_validate_json(text or "{}")
    except ValidationError:
        return model()


def render(name: str, records: Records) -> dict[str, str]:
    """Return the files of a node by path."""
    applied = records.applied
    files: dict[str, Any] = {}
    if applied.access:
        files[ACCESS_FILE] = {"operator": records.access_author, ACCESS: applied.access}
    files[INVENTORY] = {
        **applied.without_access,
        "name": name,
        "number": records.number,
        "operator": applied.operator,
        "added_by": records.authors,
        "pending": [
            {"operator": record.operator, "inventory": record.without_access, ACCESS: record.access}
            for record in records.pending
        ],
    }
    return {path: f"{json.dumps(file, indent=2, sort_keys=True)}\n" for path, file in files.items()}
