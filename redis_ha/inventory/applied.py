"""The applied inventory: its nodes, Redis and Sentinel, as they are stored."""

import json
from collections.abc import Iterator
from dataclasses import replace
from functools import cache
from pathlib import Path
from typing import Any

from pydantic import TypeAdapter

from redis_ha import migrations, state
from redis_ha.errors import UnreadableRecord
from redis_ha.inventory.model import Inventory
from redis_ha.inventory.node import NodeSpec, as_list
from redis_ha.migrations import Document
from redis_ha.roles import sentinel
from redis_ha.roles.redis import Redis

PARTS: dict[str, Any] = {
    "nodes": tuple[NodeSpec, ...],
    "redis": Redis,
    "sentinel": sentinel.Sentinel,
}
CHECK_FIRST = "make sure that the inventory is up to date and lists the machines with the data"
"""Without a record, nothing compares the inventory with the set."""


@cache
def _adapter(name: str) -> TypeAdapter[Any]:
    return TypeAdapter(PARTS[name])


def as_text(topology: Inventory) -> str:
    """Return the parts of an inventory as JSON."""
    parts = {
        name: _adapter(name).dump_python(getattr(topology, name), mode="json") for name in PARTS
    }
    document = migrations.INVENTORY.numbered({"name": topology.name, **parts})
    return json.dumps(document, indent=2) + "\n"


def parse(topology: Inventory, text: str | bytes) -> Inventory:
    """Return an inventory with the parts in the result of `as_text`.

    Raises:
        migrations.UNREADABLE: the text is damaged, or of a newer release.
    """
    return restore(topology, migrations.INVENTORY.parse(text))


def restore(topology: Inventory, document: Document) -> Inventory:
    """Return an inventory with the parts of a migrated document.

    Raises:
        migrations.UNREADABLE: a part is missing or invalid.
    """
    document = {**document, "nodes": [*_with_known_roles(document["nodes"])]}
    nodes, *tables = (_adapter(name).validate_json(json.dumps(document[name])) for name in PARTS)
    return replace(topology.with_tables(*tables), nodes=nodes)


def _with_known_roles(nodes: list[Document]) -> Iterator[Document]:
    """Omit the custom roles that are not loaded here, and the nodes that have nothing else."""
    for node in nodes:
        known = [role for role in node["roles"] if role in as_list()]
        if known or node["sentinels"]:
            yield {**node, "roles": known or [sentinel.NAME]}


def read(topology: Inventory, folder: Path) -> Inventory | None:
    """Return the inventory that was last applied from a state folder, None if none was.

    Raises:
        UnreadableRecord: its file is damaged, or of a newer release.
    """
    file = folder / state.APPLIED
    try:
        return parse(topology, file.read_bytes())
    except FileNotFoundError:
        return None
    except migrations.UNREADABLE as error:
        raise UnreadableRecord(
            f"{file} {migrations.cause(error)}, so the machines of the set are unknown",
            fix=f"{CHECK_FIRST}, then delete that file and repeat the command",
        ) from None
