"""Operators who share existing machines, each with a copy of the inventory that may be old.

A command compares its inventory with the records of the nodes, and shows what it changes in the
work of another operator. It needs a confirmation if that takes protection away.
"""

import json
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from redis_ha.errors import ConfirmationNeeded
from redis_ha.inventory import Inventory
from redis_ha.nodes.environment import Environment
from redis_ha.places import CMD
from redis_ha.providers import ExistingMachines, Log
from redis_ha.provision import records
from redis_ha.provision.plan import Confirm, never_confirm
from redis_ha.provision.records import Record, Records, Table
from redis_ha.text import printable

NODES = "the nodes"
PROTECTION: Mapping[str, Callable[[Inventory], int]] = {
    "quorum": lambda inventory: inventory.sentinel.quorum,
    "min_replicas_to_write": lambda inventory: inventory.redis.min_replicas_to_write,
    "min_replicas_max_lag": lambda inventory: -inventory.redis.min_replicas_max_lag,
    "appendfsync": lambda inventory: inventory.redis.syncs_always,
    "directives": lambda inventory: inventory.redis.is_append_only + inventory.redis.syncs_always,
}
"""The keys that protect writes, each with a number that must not fall."""


@dataclass(frozen=True)
class Change:
    """A difference between the inventory and a record.

    Args:
        author: the operator of the record.
        part: the nodes, or a table.
    """

    author: str
    part: str
    text: str
    needs_confirmation: bool


def require_agreement(environment: Environment, log: Log, confirm: Confirm = never_confirm) -> None:
    """Show what the inventory changes in the work of other operators, or have it confirmed.

    Raises:
        ConfirmationNeeded: it takes protection away, and was not confirmed; nothing was changed.
    """
    if not isinstance(environment.provider, ExistingMachines):
        return
    changes = _changes_of_others(environment, records.read(environment))
    if not changes:
        return
    impact = _impact(changes)
    if not any(change.needs_confirmation for change in changes):
        log(impact)
    elif not confirm(impact):
        task = "up" if any(change.part == NODES for change in changes) else "provision"
        raise ConfirmationNeeded(
            f"{impact}; nothing was changed",
            fix=f"update your inventory, or apply it with `{CMD} {task} --yes`",
        )


def _changes_of_others(environment: Environment, recorded: Records) -> list[Change]:
    operator = records.operator(environment)
    last = recorded.pending[-1] if recorded.pending else Record()
    is_whole = last.inventory and last.access.keys() == records.wanted(environment).access.keys()
    if is_whole and last.operator == operator and not any(_changes(environment, last)):
        return []  # this operator has begun to apply the same inventory
    found = [
        change
        for record in (recorded.applied, recorded.access, *recorded.pending)
        for change in _changes(environment, record)
        if change.author != operator
    ]
    # A server stays in the care of the operator who has added it.
    if applied := recorded.applied.restored(environment.topology):
        for server, text in _removed(applied, environment.topology).items():
            if (author := recorded.added_by.get(server, operator)) != operator:
                found.append(Change(author, NODES, text, True))
    return list({(change.part, change.text): change for change in found}.values())


def _changes(environment: Environment, record: Record) -> Iterator[Change]:
    """Yield all differences between a record and the inventory."""
    new, author = environment.topology, record.operator
    wanted = records.wanted(environment)
    if old := record.restored(new):
        yield from (Change(author, NODES, text, True) for text in _removed(old, new).values())
        for name in ("redis", "sentinel"):
            for key, text in _differences(record.inventory[name], wanted.inventory[name]):
                is_lower = key in PROTECTION and PROTECTION[key](new) < PROTECTION[key](old)
                if not (key == "handover" and environment.assumes_handover):
                    yield Change(author, f"the table [{name}]", text, is_lower)
    for _, text in _differences(record.access, wanted.access):
        yield Change(author, "the table [access]", text, True)


def _removed(old: Inventory, new: Inventory) -> dict[str, str]:
    """Describe each server that only the old inventory has."""
    kept, places = records.servers(new), {*map(records.place, new.nodes)}
    texts = {}
    for server, spec in records.servers(old).items():
        if server not in kept:
            process = f"the {server.split()[0]} of " if records.place(spec) in places else ""
            address = f" at {spec.address}" if spec.address else ""
            texts[server] = f"it removes {process}{spec.name}{address}"
    return texts


def _differences(old: Table, new: Table) -> Iterator[tuple[str, str]]:
    """Yield the keys that differ, each with a description. Another release may have more keys."""
    for key, value in new.items():
        if old.get(key, value) != value:
            yield key, _describe(key, old[key], value)


def _describe(key: str, old: Any, new: Any) -> str:
    """Describe the change of a key; of a list or a table, only the entries that differ."""
    if not (isinstance(old, list | dict) or isinstance(new, list | dict)):
        return f"`{key}` from {json.dumps(old)} to {json.dumps(new)}"
    before, after = _entries(old), _entries(new)
    kinds = {
        "loses": before.keys() - after.keys(),
        "gets": after.keys() - before.keys(),
        "changes": {name for name in before.keys() & after.keys() if before[name] != after[name]},
    }
    parts = [f"{verb} {', '.join(sorted(names))}" for verb, names in kinds.items() if names]
    return f"`{key}` {' and '.join(parts) or 'has another order'}"


def _entries(value: Any) -> dict[str, Any]:
    """Return networks, users or directives by name; `true` and `false` have none."""
    if isinstance(value, dict):
        return value
    entries = value if isinstance(value, list) else []
    return {entry["name"] if isinstance(entry, dict) else entry: entry for entry in entries}


def _impact(changes: list[Change]) -> str:
    """Return a sentence for each author."""
    by_author = defaultdict(list)
    for change in changes:
        by_author[change.author or "another operator"].append(change)
    sentences = (
        f"the inventory changes {' and '.join(dict.fromkeys(change.part for change in own))} of "
        f"{author}: {'; '.join(change.text for change in own)}"
        for author, own in by_author.items()
    )
    return printable("; ".join(sentences))
