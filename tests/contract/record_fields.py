"""Compares the fields of a JSON record with the tables in docs/reference/records.md."""

import re
from collections.abc import Iterator
from typing import Any

from redis_ha.templates import PROJECT

PAGE = PROJECT / "docs/reference/records.md"


def documented_fields(section: str, text: str | None = None) -> set[str]:
    """Return the fields in the first table of a section, such as `nodes[].name`."""
    page = PAGE.read_text(encoding="utf-8") if text is None else text
    table = page.partition(f"\n## {section}\n")[2].partition("\n## ")[0]
    fields = set()
    for row in re.findall(r"^\| (`[^|]+) \|", table, re.MULTILINE):
        first, *others = re.findall(r"`([^`]+)`", row)
        parent = first.rpartition(".")[0]
        fields |= {first, *(f"{parent}.{name}".lstrip(".") for name in others)}
    return fields


def fields_of(record: Any, parent: str = "") -> Iterator[str]:
    """Yield the fields of a record in the same notation."""
    if isinstance(record, list):
        for entry in record:
            yield from fields_of(entry, parent and f"{parent}[]")
    elif isinstance(record, dict):
        for name, value in record.items():
            path = f"{parent}.{name}".lstrip(".")
            yield f"{path}[]" if isinstance(value, list) else path
            yield from fields_of(value, path)


def differences(documented: set[str], record: Any) -> set[str]:
    """Return the fields that only the documentation or only the record has.

    Fields below an empty list are not compared.
    """
    actual = {*fields_of(record)}
    empty_lists = [
        name
        for name in actual
        if name.endswith("[]") and not any(field.startswith(f"{name}.") for field in actual)
    ]
    expected = {
        name
        for name in documented
        if not any(name.startswith(f"{parent}.") for parent in empty_lists)
    }
    parents = {name.rpartition(".")[0] for name in documented}
    missing = {name for name in expected if _plain(name) not in map(_plain, actual)}
    return missing | ({*map(_plain, actual)} - {*map(_plain, documented | parents)})


def _plain(name: str) -> str:
    return name.removesuffix("[]")
