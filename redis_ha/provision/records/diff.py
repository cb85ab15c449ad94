"""The differences between two recorded inventories.

They are compared as JSON, because a colleague may have other keys and other roles.
"""

import json
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

from redis_ha.inventory.files import NODES
from redis_ha.provision.records.keys import Table, Tables, is_digest, rule
from redis_ha.roles.sentinel import NAME as SENTINEL


@dataclass(frozen=True)
class Difference:
    """A key whose value differs, or a service that only one of the inventories has.

    Args:
        key: empty for a service that is added or removed.
        removed: the service that is removed, as in `services`.
    """

    table: str
    text: str
    key: str = ""
    removed: str = ""

    @property
    def subject(self) -> str:
        """Return the name of what is changed, as in `protected`."""
        return self.removed or f"{self.table}.{self.key}"


def differences(old: Tables, new: Tables) -> Iterator[Difference]:
    """Yield the differences in the parts that both have. A record may omit tables and keys."""
    if NODES in old and NODES in new:
        yield from _node_differences(old, new)
    for name in new:
        if name != NODES and name in old:
            for key, text in _changed_keys(name, old[name], new[name]):
                yield Difference(name, text, key)


def protected(inventory: Tables) -> dict[str, Any]:
    """Return the services, and the values whose change may need a confirmation, by name."""
    values = {
        f"{name}.{key}": value
        for name, table in inventory.items()
        if name != NODES
        for key, value in table.items()
        if rule(name, key).asks
    }
    return dict.fromkeys(services(inventory), True) | values


def services(inventory: Tables) -> dict[str, Table]:
    """Return the node of each role and each Sentinel, by `NAME MACHINE`."""
    return {
        f"{name} {_place(node)}": node
        for node in inventory.get(NODES, ())
        for name in _service_names(node)
    }


def _service_names(node: Table) -> Iterator[str]:
    yield from (role for role in node["roles"] if role != SENTINEL)
    for number, port in enumerate(node["sentinels"]):
        yield f"{SENTINEL}-{port}" if number else SENTINEL


def _place(node: Table) -> str:
    return str(node["address"] or node["host"])


def _node_differences(old: Tables, new: Tables) -> Iterator[Difference]:
    for service, label in _missing(old, new):
        yield Difference(NODES, f"it removes {label}", removed=service)
    for _, label in _missing(new, old):
        yield Difference(NODES, f"it adds {label}")
    kept = {_place(node): node for node in new[NODES]}
    for node in old[NODES]:
        for key, text in _changed_keys(NODES, node, kept.get(_place(node), {})):
            yield Difference(NODES, f"{node['name']}: {text}", key)


def _missing(inventory: Tables, other: Tables) -> Iterator[tuple[str, str]]:
    """Yield each service that is missing from the other inventory, with a description."""
    kept, places = services(other), {*map(_place, other[NODES])}
    for service, node in services(inventory).items():
        if service not in kept:
            part = f"the {service.split()[0]} of " if _place(node) in places else ""
            address = f" at {node['address']}" if node["address"] else ""
            yield service, f"{part}{node['name']}{address}"


def _changed_keys(name: str, old: Table, new: Table) -> Iterator[tuple[str, str]]:
    for key, value in new.items():
        if old.get(key, value) != value and rule(name, key).is_compared:
            yield key, f"`{key}` {_describe(old[key], value)}"


def _describe(old: Any, new: Any) -> str:
    """Describe how a value changes. For a list or a table, list only the entries that differ."""
    if is_digest(old) or is_digest(new):
        return "has a different value"
    if not (isinstance(old, list | dict) or isinstance(new, list | dict)):
        shown = ("unset" if value is None else json.dumps(value) for value in (old, new))
        return "from {} to {}".format(*shown)
    before, after = _entries(old), _entries(new)
    kinds = {
        "loses": before.keys() - after.keys(),
        "gets": after.keys() - before.keys(),
        "changes": {name for name in before.keys() & after.keys() if before[name] != after[name]},
    }
    parts = [f"{verb} {', '.join(sorted(names))}" for verb, names in kinds.items() if names]
    return " and ".join(parts) or "has a different order"


def _entries(value: Any) -> dict[str, Any]:
    """Return the entries of a list or a table by name; `true` and `false` have none."""
    if isinstance(value, dict):
        return value
    entries = value if isinstance(value, list) else []
    return {
        str(entry.get("name", entry.get("folder")) if isinstance(entry, dict) else entry): entry
        for entry in entries
    }
