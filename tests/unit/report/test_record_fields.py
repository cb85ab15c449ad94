"""docs/reference/records.md has the fields of records; `GOLDEN=write` renews them."""

import os
import re
from collections.abc import Iterator
from typing import Any

import pytest

from redis_ha.drill import clients, web_history
from redis_ha.drill.evidence import EVIDENCE
from redis_ha.drill.record import DRILL
from redis_ha.templates import PROJECT

Schema = dict[str, Any]
PAGE = PROJECT / "docs/reference/records.md"
DRILL_SCHEMA, EVIDENCE_SCHEMA = DRILL.json_schema(), EVIDENCE.json_schema()


def table(schema: Schema, documented: set[str], name: str = "") -> str:
    """Return a Markdown table with a row for each field that has a description.

    Args:
        documented: types whose fields are in another table; those of this table are added.
        name: of the type, if it is not that of the whole schema.
    """
    fields = rows(schema, schema["$defs"][name] if name else schema, "", documented)
    return "\n".join(["| field | meaning |", "|---|---|", *fields])


def rows(schema: Schema, part: Schema, prefix: str, documented: set[str]) -> Iterator[str]:
    for name, field in part.get("properties", {}).items():
        if "description" in field:
            suffix, kind = nested_type(field)
            if name == "stories":  # its keys are paths, not kinds of clients
                suffix = ".PATH"
            yield f"| `{prefix}{name}{suffix}` | {' '.join(field['description'].split())} |"
            if kind and kind not in documented:
                documented.add(kind)
                inner = schema["$defs"][kind]
                yield from rows(schema, inner, f"{prefix}{name}{suffix}.", documented)


def nested_type(field: Schema) -> tuple[str, str]:
    """Return the suffix of a field that contains other fields, and their type."""
    for option in (field, *field.get("anyOf", ())):
        values = option.get("additionalProperties")
        for suffix, part in (
            ("", option),
            ("[]", option.get("items", {})),
            (".KIND", values if isinstance(values, dict) else {}),
        ):
            if "$ref" in part:
                return suffix, str(part["$ref"]).rpartition("/")[2]
    return "", ""


def tables() -> dict[str, str]:
    documented = {"Round"}  # it has its own table
    return {
        "drill": table(DRILL_SCHEMA, documented),
        "round": table(DRILL_SCHEMA, documented, "Round"),
        "evidence": table(EVIDENCE_SCHEMA, documented),
    }


@pytest.mark.parametrize(("name", "expected"), tables().items(), ids=tables())
def test_documentation_lists_all_fields(name: str, expected: str) -> None:
    place = re.compile(rf"(?<=<!-- keys: {name} -->\n).*?(?=<!-- end of keys -->)", re.DOTALL)
    text = PAGE.read_text(encoding="utf-8")
    if os.environ.get("GOLDEN") == "write":
        text = place.sub(lambda _: f"{expected}\n", text, count=1)
        PAGE.write_text(text, encoding="utf-8")
    match = place.search(text)
    assert match
    assert match[0].splitlines() == expected.splitlines()


STATUS_TYPES = {
    "Diagnosis",
    "KnownServer",
    "MissingPermission",
    "RedisState",
    "SentinelState",
    "Snapshot",
    "UnexpectedServer",
    "Version",
}
"""They are documented with the record of `status`."""


def types() -> dict[str, Schema]:
    """Return the schema of each type that has fields."""
    definitions = {**DRILL_SCHEMA["$defs"], **EVIDENCE_SCHEMA["$defs"]}
    schemas = {**definitions, "Drill": DRILL_SCHEMA, "Evidence": EVIDENCE_SCHEMA}
    return {name: schema for name, schema in schemas.items() if "properties" in schema}


@pytest.mark.parametrize("name", sorted(types().keys() - STATUS_TYPES))
def test_every_field_has_a_description(name: str) -> None:
    fields = types()[name]["properties"].items()
    inherited = types()["Writes"]["properties"] if name == "ClientFigures" else {}
    assert [
        field for field, schema in fields if "description" not in schema and field not in inherited
    ] == []


def test_documentation_names_every_kind_of_client() -> None:
    description = types()["Round"]["properties"]["clients"]["description"]
    kinds = (*clients.KINDS, *web_history.ALL_KINDS)
    assert [kind for kind in kinds if f"`{kind}`" not in description] == []
