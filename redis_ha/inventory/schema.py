"""The JSON Schema of inventories and the tables of keys in the documentation.

The description of a key is the docstring below its field. Only this module parses the source code
for it, because that takes time.
"""

import ast
import inspect
import json
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from itertools import groupby, pairwise
from textwrap import dedent
from typing import Any, Final

from pydantic import TypeAdapter
from pydantic.json_schema import GenerateJsonSchema

from redis_ha.inventory.files import NODES, InheritanceHeader
from redis_ha.inventory.model import TopLevel, tables
from redis_ha.inventory.node import NodeSpec

Schema = dict[str, Any]
DRAFT = "https://json-schema.org/draft/2020-12/schema"
MODE: Final = "validation"
HEADS = {"inheritance": InheritanceHeader, "top level": TopLevel}
"""The classes with the keys at the top of the file."""
NUMBER_OR_ADDRESS = ("host", "address")
"""A node needs one of these keys."""
UNLISTED = ("access.users.database",)
"""Keys that the manual omits: they are refused with an explanation."""


def schema() -> Schema:
    """Return the JSON Schema of inventories with the tables of all roles and providers."""
    kinds = {
        **{table.name: table.kind for table in tables().values()},
        NODES: NodeSpec,
        **HEADS,
    }
    schemas, shared = TypeAdapter.json_schemas(
        [(name, MODE, TypeAdapter(kind)) for name, kind in kinds.items()],
        schema_generator=_DescribedField,
    )
    classes = shared["$defs"]
    class_names = {name: str(schemas[name, MODE]["$ref"]).rpartition("/")[2] for name in kinds}
    required = {
        name: keys for name in kinds if (keys := classes[class_names[name]].pop("required", []))
    }
    head: Schema = {}
    for name in HEADS:
        head |= classes.pop(class_names[name])["properties"]
    properties = {name: schemas[name, MODE] for name in kinds if name not in HEADS}
    properties[NODES] = {
        "description": classes[class_names[NODES]]["description"],
        "type": "array",
        "items": {**properties[NODES], "required": ["name"]},
    }
    return {
        "$schema": DRAFT,
        "title": "An inventory of redis-ha",
        "type": "object",
        "additionalProperties": False,
        "properties": {**head, **properties},
        **_required_unless_extending(required),
        "$defs": classes,
    }


def _required_unless_extending(required: dict[str, list[str]]) -> Schema:
    """Return the condition that keys are required in an inventory without `extends`."""
    properties: Schema = {name: {"required": keys} for name, keys in required.items()}
    node_keys = [key for key in required[NODES] if key not in NUMBER_OR_ADDRESS]
    properties[NODES] = {
        "minItems": 1,
        "items": {
            "required": node_keys,
            "anyOf": [{"required": [key]} for key in NUMBER_OR_ADDRESS],
        },
    }
    return {
        "if": {"not": {"required": ["extends"]}},
        "then": {
            "required": list(required),
            "properties": {**properties, "without": {"maxItems": 0}},
        },
    }


class _DescribedField(GenerateJsonSchema):
    """Adds the descriptions of keys and omits titles that repeat their names."""

    def dataclass_schema(self, schema: Any) -> Schema:
        """Add the docstrings of a class and its fields."""
        table = super().dataclass_schema(schema)
        table["description"] = " ".join(table.get("description", schema["cls"].__name__).split())
        table["title"] = self.normalize_name(table["title"])
        for name, meaning in field_meanings(schema["cls"]).items():
            table["properties"][name]["description"] = meaning
        return table

    def nullable_schema(self, schema: Any) -> Schema:
        """Omit null, which TOML does not have."""
        return self.generate_inner(schema["schema"])

    def default_schema(self, schema: Any) -> Schema:
        field = super().default_schema(schema)
        return {key: value for key, value in field.items() if (key, value) != ("default", None)}

    def normalize_name(self, name: str) -> str:
        """Return the name of a class without the suffix `Spec`."""
        return super().normalize_name(name).removesuffix("Spec")

    def field_title_should_be_set(self, schema: Any) -> bool:
        del schema
        return False


def field_meanings(kind: type[Any]) -> dict[str, str]:
    """Return the docstring below each field of a class."""
    (definition,) = ast.parse(dedent(inspect.getsource(kind))).body
    meanings = {}
    for pair in pairwise(definition.body if isinstance(definition, ast.ClassDef) else ()):
        match pair:
            case ast.AnnAssign(target=ast.Name(id=name)), ast.Expr(ast.Constant(str(text))):
                meanings[name] = " ".join(text.split())
    return meanings


@dataclass(frozen=True)
class InventoryKey:
    """A key in the table of the documentation.

    Args:
        name: the key with its table, such as `redis.port`.
        default: its default value, "required" or "none".
        allowed: a description of the allowed values.
    """

    name: str
    default: str
    allowed: str
    meaning: str


def inventory_keys() -> Iterator[InventoryKey]:
    """Yield all keys in the order of the schema."""
    root = schema()
    for name, definition in root["properties"].items():
        yield from _key_rows(root, name, definition, is_required=False)


def keys_as_markdown() -> str:
    """Return the keys as Markdown, with a section for each table of the inventory."""
    listed = (key for key in inventory_keys() if key.name not in UNLISTED)
    sections = []
    for heading, keys in groupby(listed, _heading):
        rows = ((f"`{key.name}`", key.default, key.allowed, key.meaning) for key in keys)
        table = markdown_table(("key", "default", "allowed", "meaning"), rows)
        sections.append(f"## {heading}\n\n{table}\n")
    return "\n".join(sections)


def _heading(key: InventoryKey) -> str:
    table, dot, _ = key.name.partition(".")
    if not dot:
        return "Top level"
    return f"`[[{table}]]`" if table == NODES else f"`[{table}]`"


def markdown_table(headings: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    """Return a table in Markdown."""
    return "\n".join([_row(*headings), "|---" * len(headings) + "|", *(_row(*row) for row in rows)])


def _row(*cells: str) -> str:
    """Return a row of a table. A bar ends a cell, also between backticks."""
    return "| " + " | ".join(cell.replace("|", r"\|") for cell in cells) + " |"


def _key_rows(
    root: Schema, name: str, definition: Schema, *, is_required: bool
) -> Iterator[InventoryKey]:
    """Yield a key, or all keys of a table or a list of tables."""
    table = definition.get("items", definition)
    table = root["$defs"].get(table.get("$ref", "").removeprefix("#/$defs/"), table)
    is_switch = isinstance(definition.get("type"), list)  # `true`, `false` or a list of tables
    if "properties" not in table or is_switch:
        value = definition.get("default")
        default = f"`{json.dumps(value)}`" if value not in (None, "", [], {}) else "none"
        yield InventoryKey(
            name,
            "required" if is_required else default,
            allowed_values(definition),
            definition.get("description", ""),
        )
    if "properties" not in table:
        return
    complete = root["then"]["properties"].get(name, table)
    complete = complete.get("items", complete)
    required = complete.get("required", ())
    for key, item in table["properties"].items():
        yield from _key_rows(root, f"{name}.{key}", item, is_required=key in required)


def allowed_values(definition: Schema) -> str:
    """Return a description of the values that a key can have."""
    if title := definition.get("title"):
        return str(title)
    if names := definition.get("enum"):
        return ", ".join(f"`{name}`" for name in names)
    match definition["type"]:
        case "array":
            return f"a list: {allowed_values(definition['items'])}"
        case "boolean" | ["boolean", *_]:
            return "`true`, `false`"
        case "integer" | "number":
            return _number_range(definition.get("minimum"), definition.get("maximum"))
    return "text"


def _number_range(low: float | None, high: float | None) -> str:
    if low is None:
        return "a number" if high is None else f"{high} or less"
    return f"{low} or more" if high is None else f"{low}–{high}"
