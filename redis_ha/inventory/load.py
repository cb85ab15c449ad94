"""Loads an inventory, and checks first its values, then whether they contradict each other."""

import json
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, fields, replace
from functools import cache, partial
from pathlib import Path
from types import MappingProxyType
from typing import Annotated, Any, get_args

from pydantic import Field, TypeAdapter, ValidationError
from pydantic.fields import FieldInfo
from pydantic_core import to_jsonable_python

from redis_ha.errors import InvalidValues
from redis_ha.inventory.files import (
    INHERITANCE_HEADER,
    NODE_HEADER,
    NODES,
    Document,
    InheritanceHeader,
    Merged,
    Source,
    inheritance_chain,
    nested_values,
)
from redis_ha.inventory.hosts import with_host_numbers
from redis_ha.inventory.model import Inventory, TopLevel, find_contradictions, tables
from redis_ha.inventory.node import NodeSpec
from redis_ha.roles.redis import is_auto, with_computed_backlog
from redis_ha.roles.sentinel import full_syncs_s
from redis_ha.text import (
    MAX_ERRORS,
    REQUIRED,
    Loc,
    Problem,
    unknown_key,
    validation_problems,
)
from redis_ha.values import HOUR_MS, Name


@dataclass(frozen=True)
class TableRead:
    """The result of reading one table.

    Args:
        value: an instance of its class; None if it has problems.
    """

    value: Any
    problems: tuple[Problem, ...] = ()


def read_table(data: Any, kind: Any, loc: Loc, *, is_strict: bool = False) -> TableRead:
    """Read a part of an inventory.

    Args:
        kind: its type for Pydantic.
        loc: its place in the inventory.
        is_strict: whether to refuse values of another type, such as a number in quotes.
    """
    if data is None:
        return TableRead(None, (Problem(loc, REQUIRED),))
    try:
        value = _adapter(kind).validate_json(json.dumps(data, default=str), strict=is_strict)
    except ValidationError as error:
        return TableRead(None, tuple(validation_problems(error, partial(_keys_beside, kind), loc)))
    problems = tuple(_booleans_as_numbers(data, value, loc))
    return TableRead(None if problems else value, problems)


@cache
def _adapter(kind: Any) -> TypeAdapter[Any]:
    return TypeAdapter(kind)


def _booleans_as_numbers(data: Any, value: Any, loc: Loc) -> Iterator[Problem]:
    """Yield the places where Pydantic has taken `true` for 1, or `false` for 0."""
    read = dict(nested_values(to_jsonable_python(value, serialize_unknown=True), loc))
    for place, written in nested_values(data, loc):
        if isinstance(written, bool) and type(read.get(place)) in (int, float):
            yield Problem(place, f"input should be a valid integer, not `{written}`")


def _keys_beside(kind: Any, loc: Loc) -> list[str]:
    """Return the allowed keys of the table that has an unknown key at this place."""
    keys = _fields_of(kind)
    for part in loc[1:-1]:
        if part in keys:
            keys = _fields_of(keys[part].annotation)
    return sorted(keys)


def _fields_of(kind: Any) -> dict[Any, FieldInfo]:
    """Return the fields of a table, or of the table inside a type such as a list."""
    inner = (item for argument in get_args(kind) for item in _fields_of(argument).items())
    return dict(getattr(kind, "__pydantic_fields__", inner))


NodeTables = Annotated[tuple[NodeSpec, ...], Field(min_length=1)]
TOP_LEVEL = [item.name for item in fields(TopLevel)]
FILE_NAME = "the file's name"


def load(name: str) -> Inventory:
    """Read `inventories/NAME.toml`, or the file at the path NAME when it ends in .toml.

    Raises:
        InventoryError: no such file, not TOML, or not a usable environment.
    """
    sources = inheritance_chain(name)
    merged = Merged(sources)
    top = read_table(
        {key: merged.data[key] for key in TOP_LEVEL if key in merged.data}, TopLevel, ()
    )
    results = {
        table.kind: read_table(merged.data.get(table.name, {}), table.kind, (table.name,))
        for table in tables().values()
    }
    nodes = _read_nodes(sources, merged)
    file_name = read_table(merged.path.name.split(".")[0].lower(), Name, (FILE_NAME,))
    parts = (top, *results.values(), nodes, file_name)
    problems = [*_unknown_tables(merged.data), *(item for part in parts for item in part.problems)]
    _require_none([*_file_errors(problems, sources, merged)])
    values = MappingProxyType({kind: result.value for kind, result in results.items()})
    instance = top.value.instance or ""
    inventory = Inventory(file_name.value, nodes.value, values, merged.path, instance=instance)
    _require_none([*_contradictions(inventory, merged)])
    return _with_computed_defaults(inventory, merged)


def _with_computed_defaults(inventory: Inventory, merged: Merged) -> Inventory:
    """Fill in the missing keys whose defaults follow the nodes, or other keys."""
    redis, sentinel = with_computed_backlog(inventory.redis), inventory.sentinel
    if not merged.has("redis.min_replicas_to_write"):
        redis = replace(redis, min_replicas_to_write=inventory.default_min_replicas)
    if not merged.has("sentinel.quorum"):
        sentinel = replace(sentinel, quorum=inventory.default_quorum)
    inventory = inventory.with_tables(redis, sentinel)
    if is_auto(merged.data.get("sentinel", {}).get("failover_timeout_ms")):
        inventory = _with_auto_timeout(inventory)
    return inventory if merged.has("redis.min_replicas_max_lag") else inventory.with_default_lag()


def _with_auto_timeout(inventory: Inventory) -> Inventory:
    sentinel, size = inventory.sentinel, inventory.redis.maxmemory_bytes
    needed_ms = 1000 * full_syncs_s(len(inventory.redis_nodes), sentinel.parallel_syncs, size)
    timeout_ms = min(max(sentinel.failover_timeout_ms, needed_ms), HOUR_MS)
    return inventory.with_tables(replace(sentinel, failover_timeout_ms=timeout_ms))


def _read_nodes(sources: Sequence[Source], merged: Merged) -> TableRead:
    if any(isinstance(source.data.get(NODES), dict) for source in sources):
        return TableRead(None, (Problem((NODES,), NODE_HEADER),))
    return read_table(with_host_numbers(merged.data.get(NODES)), NodeTables, (NODES,))


def _require_none(errors: Sequence[tuple[Path, object]]) -> None:
    """Raise the first errors together, grouped by their files."""
    shown = [(path, str(error)) for path, error in errors[:MAX_ERRORS]]
    if len(errors) > MAX_ERRORS:
        last_file, _ = shown[-1]
        shown.append((last_file, f"and {len(errors) - MAX_ERRORS} more"))
    by_file: dict[Path, list[str]] = {}
    for path, text in shown:
        by_file.setdefault(path, []).append(text)
    if by_file:
        raise InvalidValues(by_file)


def _file_errors(
    problems: Iterable[Problem], sources: Sequence[Source], merged: Merged
) -> Iterator[tuple[Path, object]]:
    """Yield all errors with their files."""
    for source in sources:
        yield from ((source.path, error) for error in source.errors)
        header = read_table(source.head, InheritanceHeader, (), is_strict=True)
        yield from ((source.path, problem) for problem in header.problems)
    is_complete = not sources[-1].extends  # a missing file may have the missing nodes and keys
    if is_complete:
        yield from merged.unknown_nodes
    yield from (merged.placed(item) for item in problems if is_complete or item.message != REQUIRED)


def _contradictions(inventory: Inventory, merged: Merged) -> Iterator[tuple[Path, object]]:
    for item in find_contradictions(inventory):
        file = merged.file_of(item.key)
        yield merged.path, item if file == merged.path else f"{item} (set in {file})"


def _unknown_tables(data: Document) -> list[Problem]:
    names = sorted((NODES, *INHERITANCE_HEADER, *TOP_LEVEL, *tables()))
    return [unknown_key((key,), names) for key in data if key not in names]
