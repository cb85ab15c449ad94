"""The records of a node, and their file format. The table `access` has a file of its own."""

import json
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from pydantic import BaseModel, TypeAdapter

from redis_ha import migrations
from redis_ha.inventory import Inventory, NodeSpec, applied
from redis_ha.inventory.files import NODES
from redis_ha.nodes.identity import INVENTORY
from redis_ha.provision.records.diff import Difference
from redis_ha.provision.records.keys import Table, Tables, redacted
from redis_ha.roles.layout import DEFAULT_LAYOUT

ACCESS = "access"
ACCESS_FILE = f"{DEFAULT_LAYOUT.state}/access.json"


@dataclass(frozen=True)
class Record:
    """An inventory, and the operator who has applied it.

    Args:
        operator: empty if an earlier release did not record the name.
        inventory: as in `tables_of`. It omits what an earlier release did not record. A pending
            record also omits what has not begun to change.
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
        """Return the inventory with the recorded nodes, Redis and Sentinel; None if missing."""
        return applied.restore(topology, self.inventory) if NODES in self.inventory else None


@dataclass(frozen=True)
class Records:
    """The newest records of a set.

    Args:
        applied: the inventory of the last completed change.
        authors: the operator who added each service and set each value of `protected`, and who
            first applied each line of an edited template.
        access_author: the operator who last changed the table `access`.
        number: incremented whenever the records change; 0 for 0.4.0 and earlier.
        unrecorded: what the release that wrote them did not store, as `migrations` names it.
        texts: both files and the servers' configurations of each node that responds, by node name.
    """

    applied: Record = field(default_factory=Record)
    pending: Sequence[Record] = field(default_factory=list)
    authors: Mapping[str, str] = field(default_factory=dict)
    access_author: str = ""
    number: int = 0
    unrecorded: Sequence[str] = field(default=(), compare=False)
    texts: Mapping[str, Mapping[str, str | None]] = field(default_factory=dict, compare=False)

    def authors_of(self, record: Record, difference: Difference) -> tuple[str, ...]:
        """Return the operators whose work is affected by a difference from a record."""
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
    """Return the key that identifies a node's machine across inventories."""
    return str(spec.address or spec.host)


class _StoredRecord(BaseModel):
    """A pending record. The file `ACCESS_FILE` has the same form, without `inventory`."""

    operator: str = ""
    inventory: Table = {}
    access: Table = {}

    def parsed(self) -> Record:
        """Return the record without what must not be recorded."""
        parts = {**self.inventory, ACCESS: self.access}
        tables: Tables = {
            name: part for name, part in parts.items() if part and isinstance(part, dict)
        }
        if NODES in parts:
            tables[NODES] = _STORED_NODES.dump_python(_STORED_NODES.validate_python(parts[NODES]))
        return Record(self.operator, redacted(tables))


class _StoredNode(BaseModel, extra="allow"):
    """A recorded node. Unlike `NodeSpec`, it may have roles that only a colleague has."""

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
    unrecorded: list[str] = []


def parse(texts: Mapping[str, str | None], topology: Inventory) -> Records:
    """Return the records in the files of a node.

    Raises:
        migrations.UNREADABLE: a file is damaged, or of a newer release.
    """
    file = _InventoryFile.model_validate(_document(migrations.RECORD, texts[INVENTORY]))
    access = _StoredRecord.model_validate(_document(migrations.ACCESS, texts[ACCESS_FILE]))
    last = _StoredRecord(
        operator=file.operator, inventory=file.model_extra or {}, access=access.access
    )
    pending = [record.parsed() for record in file.pending]
    records = Records(
        last.parsed(), pending, file.added_by, access.operator, file.number, file.unrecorded
    )
    for record in (records.applied, *pending):
        record.restored(topology)  # fails now, and not in the middle of a change
    return records


def _document(kind: migrations.Format, text: str | None) -> Table:
    return {} if text is None else kind.parse(text)


def render(name: str, records: Records) -> dict[str, str]:
    """Return the files of a node by path."""
    last = records.applied
    files: dict[str, Any] = {}
    if last.access:
        access = {"operator": records.access_author, ACCESS: last.access}
        files[ACCESS_FILE] = migrations.ACCESS.numbered(access)
    record = {
        **last.without_access,
        "name": name,
        "number": records.number,
        "operator": last.operator,
        "added_by": records.authors,
        "pending": [
            {"operator": record.operator, "inventory": record.without_access, ACCESS: record.access}
            for record in records.pending
        ],
    }
    files[INVENTORY] = migrations.RECORD.numbered(record)
    return {path: f"{json.dumps(file, indent=2, sort_keys=True)}\n" for path, file in files.items()}
