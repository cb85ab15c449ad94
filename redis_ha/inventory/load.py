"""Loads an inventory, checks it and reports its errors at once."""

import json
import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, fields
from functools import cache, partial
from pathlib import Path
from types import MappingProxyType
from typing import Annotated, Any

from pydantic import Field, TypeAdapter, ValidationError

from redis_ha.errors import InvalidValues
from redis_ha.inventory import applied
from redis_ha.inventory.access import ApplicationUser
from redis_ha.inventory.files import (
    INHERITANCE_HEADER,
    NODE_HEADER,
    NODES,
    Document,
    InheritanceHeader,
    Merged,
    Source,
    inheritance_chain,
)
from redis_ha.inventory.hosts import with_host_numbers
from redis_ha.inventory.model import Inventory, TopLevel, find_contradictions, tables
from redis_ha.inventory.node import NodeSpec
from redis_ha.inventory.site import SiteLogin
from redis_ha.roles.sentinel import SENTINEL_KEYS
from redis_ha.text import (
    MAX_ERRORS,
    REQUIRED,
    Loc,
    Problem,
    did_you_mean,
    similar_name,
    validation_problems,
)
from redis_ha.values import Name


@dataclass(frozen=True)
class TableRead:
    """The result of reading one table.

    Args:
        value: an instance of its class without the invalid values; None if that is impossible.
    """

    value: Any
    problems: tuple[Problem, ...] = ()


def read_table(
    data: Any, kind: Any, loc: Loc, table: Any = None, *, as_written: bool = False
) -> TableRead:
    """Read a part of an inventory.

    Args:
        kind: its type for Pydantic.
        loc: its place in the inventory.
        table: the class with the allowed keys, by default `kind`.
        as_written: whether to refuse values of another type, such as a number in quotes.
    """
    if data is None:
        return TableRead(None, (Problem(loc, REQUIRED),))
    plain = json.loads(json.dumps(data, default=str))
    try:
        if as_written:
            return TableRead(_adapter(kind).validate_json(json.dumps(plain)))
        return TableRead(_validate(plain, kind))
    except ValidationError as error:
        keys_beside = partial(_keys_beside, table or kind)
        problems = tuple(validation_problems(error, keys_beside, loc, _key_hint))
        return TableRead(_valid_part(plain, kind, error), problems)


def _validate(plain: Any, kind: Any) -> Any:
    """Return data as their type; convert values of another type, such as a number in quotes.

    Raises:
        ValidationError: the data are invalid.
    """
    try:
        return _adapter(kind).validate_json(json.dumps(plain))
    except ValidationError as error:
        if not _convert(plain, error):
            raise
        return _validate(plain, kind)


def _keys_beside(table: Any, loc: Loc) -> list[str]:
    """Return the allowed keys of a table, or of one in its list at this place."""
    return sorted(item.name for item in fields(LISTS.get(loc[:-2], table)))


def _key_hint(loc: Loc, allowed: list[str]) -> str:
    """Return what an unknown key may stand for: a key of this or another table, or a directive."""
    word, homes = str(loc[-1]), _tables_by_key()
    if word in TOP_LEVEL:
        return "; it belongs at the top of the file, before the first table"
    if word in PASSWORD_KEYS and loc[:-1] in ((), ("redis",), ("sentinel",), ("access",)):
        return f"; {PASSWORDS_REQUIRED}"
    if word in PASSWORD_KEYS and loc[0] == NODES:  # a line at the end of a file
        return f"; {PASSWORDS_REQUIRED} (the password for SSH belongs in `[hosts]`)"
    if loc[:-1] == ("sentinel",):
        word = SENTINEL_KEYS.get(f"sentinel {word}", word).removeprefix("sentinel.") or word
    if word in allowed or (word not in homes and similar_name(word, allowed)):
        return did_you_mean(word, allowed)
    if "directives" in allowed and word not in homes:
        return f"; a directive of the server belongs in `[{loc[0]}.directives]`"
    key = similar_name(word, homes)  # a line at the end of a file belongs to its last node
    return f" (did you mean `{key}` in {' or '.join(homes[key])}?)" if key else ""


def _tables_by_key() -> dict[str, list[str]]:
    """Return the headers of the tables that have each key."""
    homes: dict[str, list[str]] = {}
    for table in tables().values():
        for key in _keys_beside(table.kind, ()):
            homes.setdefault(key, []).append(f"`[{table.name}]`")
    return homes


PASSWORD_KEYS = {"password", "passwords", "requirepass", "masterauth", "auth", "auth_pass"}
PASSWORDS_REQUIRED = (
    "passwords are required, and are generated unless you set REDIS_HA_REDIS_PASSWORD and "
    "REDIS_HA_SENTINEL_PASSWORD"
)
LISTS: Mapping[Loc, Any] = {("access", "users"): ApplicationUser, ("site", "logins"): SiteLogin}
"""The classes of tables in lists, by the place of the list."""


@cache
def _adapter(kind: Any) -> TypeAdapter[Any]:
    return TypeAdapter(kind)


INTEGER = re.compile(r"\s*[+-]?[0-9]{1,18}\s*")


def _as_number(value: Any) -> int | None:
    """Return the integer in a text or a float, None for none."""
    if isinstance(value, str) and INTEGER.fullmatch(value):
        return int(value)
    return int(value) if isinstance(value, float) and value.is_integer() else None


def _as_text(value: Any) -> str | None:
    is_number = isinstance(value, int | float) and not isinstance(value, bool)
    return str(value) if is_number else None


def _as_bool(value: Any) -> bool | None:
    return {"true": True, "false": False}.get(value.lower()) if isinstance(value, str) else None


CONVERSIONS: Mapping[str, Callable[[Any], Any]] = {
    "int_type": _as_number,
    "bool_type": _as_bool,
    "string_type": _as_text,
    "literal_error": _as_text,
}
"""The conversion of a value by Pydantic's type of the error."""


def _convert(plain: Any, error: ValidationError) -> bool:
    """Convert values of another type in place; return True if there were any."""
    has_changed = False
    for item in error.errors():
        loc, convert = item["loc"], CONVERSIONS.get(item["type"])
        value = convert(item["input"]) if convert and loc else None
        if value is not None and _has_value(parent := _value_at(plain, loc[:-1]), loc[-1]):
            parent[loc[-1]] = value
            has_changed = True
    return has_changed


def _valid_part(plain: Any, kind: Any, error: ValidationError) -> Any:
    """Return the data without their invalid values, None if that is impossible."""
    while _remove_invalid(plain, error):
        try:
            return _validate(plain, kind)
        except ValidationError as next_error:
            error = next_error
    return None


def _remove_invalid(plain: Any, error: ValidationError) -> bool:
    """Remove invalid and incomplete values; return True if there were any."""
    places = {_existing_part(plain, item["loc"]) for item in error.errors()} - {()}
    for loc in sorted(places, reverse=True):  # from the end, so that indexes of lists stay valid
        del _value_at(plain, loc[:-1])[loc[-1]]
    return bool(places)


def _existing_part(plain: Any, loc: Loc) -> Loc:
    """Return the longest part of a place that exists."""
    while loc and not _has_value(_value_at(plain, loc[:-1]), loc[-1]):
        loc = loc[:-1]
    return loc


def _value_at(plain: Any, loc: Loc) -> Any:
    for key in loc:
        plain = plain[key] if _has_value(plain, key) else None
    return plain


def _has_value(parent: Any, key: str | int) -> bool:
    if isinstance(parent, list):
        return isinstance(key, int) and key < len(parent)
    return isinstance(parent, dict) and key in parent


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
    file_name = read_table(merged.path.name.split(".")[0].lower(), Name, (FILE_NAME,))
    tables_of_nodes = with_host_numbers(merged.data.get(NODES))
    nodes = read_table(tables_of_nodes, NodeTables, (NODES,), NodeSpec)
    if any(isinstance(source.data.get(NODES), dict) for source in sources):
        nodes = TableRead(None, (Problem((NODES,), NODE_HEADER),))
    results = {
        table.kind: read_table(merged.data.get(table.name, {}), table.kind, (table.name,))
        for table in tables().values()
    }
    values = {
        kind: kind() if result.value is None else result.value for kind, result in results.items()
    }
    top = read_table(
        {key: merged.data[key] for key in TOP_LEVEL if key in merged.data}, TopLevel, ()
    )
    inventory = Inventory(
        file_name.value,
        nodes.value or (),
        MappingProxyType(values),
        merged.path,
        instance=top.value.instance or "",
    )
    problems = [
        *_unknown_tables(merged.data),
        *(
            item
            for result in (top, *results.values(), nodes, file_name)
            for item in result.problems
        ),
    ]
    errors = [*_file_errors(problems, sources, merged)]
    # A contradiction may be a consequence of a line with a syntax error, or of a missing file.
    if not any(source.errors for source in sources):
        errors += _contradictions(inventory, problems, merged)
    by_file: dict[Path, list[str]] = {}
    for path, error in errors[:MAX_ERRORS]:
        by_file.setdefault(path, []).append(str(error))
    if len(errors) > MAX_ERRORS:
        by_file[[*by_file][-1]].append(f"and {len(errors) - MAX_ERRORS} more")
    if by_file:
        raise InvalidValues(by_file)
    return inventory if merged.has("redis.min_replicas_max_lag") else inventory.with_default_lag()


def _file_errors(
    problems: Iterable[Problem], sources: Sequence[Source], merged: Merged
) -> Iterator[tuple[Path, object]]:
    """Yield all errors with their files."""
    for source in sources:
        yield from ((source.path, error) for error in source.errors)
        header = read_table(source.head, InheritanceHeader, (), as_written=True)
        yield from ((source.path, problem) for problem in header.problems)
    if not sources[-1].extends:  # otherwise a file is missing, which may have these nodes
        yield from merged.unknown_nodes
    has_errors = any(source.errors for source in sources)
    for problem in problems:
        # A key may only be missing because its line has a syntax error, or with its file.
        if not (has_errors and problem.message == REQUIRED):
            yield merged.placed(problem)


def _contradictions(
    inventory: Inventory, problems: Sequence[Problem], merged: Merged
) -> Iterator[tuple[Path, object]]:
    """Yield the contradictions that remain when the other problems are fixed."""
    names = ([part for part in problem.loc if isinstance(part, str)] for problem in problems)
    keys = [*map(".".join, names)]
    for item in find_contradictions(inventory):
        if not problems or (merged.has(item.key) and item.is_certain(keys)):
            file = merged.file_of(item.key)
            yield merged.path, item if file == merged.path else f"{item} (set in {file})"


def _unknown_tables(data: Document) -> list[Problem]:
    names = [NODES, *INHERITANCE_HEADER, *TOP_LEVEL, *tables()]
    allowed = ", ".join(sorted(names))
    return [
        Problem((key,), f"unknown key{_key_hint((key,), names)}; valid keys are {allowed}")
        for key in data
        if key not in names
    ]


applied_text = applied.as_text


def restore_inventory(topology: Inventory, text: str) -> Inventory | None:
    """Return an inventory with the parts in the text of `applied_text`; None if it is empty."""
    return applied.parse(topology, text) if text else None
