"""Types for the keys of inventories, each with its allowed values.

The title of a type describes the allowed values in the documentation and in error messages. The
docstring below a key describes the key.
"""

import re
from collections import Counter
from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass, fields
from ipaddress import IPv4Network, IPv6Network, ip_network
from string import digits
from typing import Annotated, Any, TypeVar, dataclass_transform, get_args

import pydantic
from pydantic import (
    AfterValidator,
    BeforeValidator,
    ConfigDict,
    Field,
    GetCoreSchemaHandler,
    GetJsonSchemaHandler,
    PlainValidator,
    ValidatorFunctionWrapHandler,
    WithJsonSchema,
    WrapValidator,
)
from pydantic_core import CoreSchema, core_schema

from redis_ha.text import DECIMAL_UNITS, parse_size

Kind = TypeVar("Kind")


@dataclass_transform(frozen_default=True, field_specifiers=(Field,))
def table(kind: type[Kind]) -> type[Kind]:
    """Make a class a table of inventories: frozen, and without unknown keys."""
    table_class: type[Kind] = pydantic.dataclasses.dataclass(
        frozen=True, config=ConfigDict(extra="forbid", strict=True, coerce_numbers_to_str=True)
    )(kind)  # type: ignore[assignment]
    return table_class


@dataclass(frozen=True)
class Setting:
    """Marks a key of `[redis]` or `[sentinel]` as the value of a directive.

    Args:
        asks_when_lowered: a lower value than a colleague has applied needs a confirmation.
    """

    directive: str
    asks_when_lowered: bool = False


def settings_of(name: str, kind: Any) -> dict[str, Setting]:
    """Return the settings of a table, by keys such as `redis.port`."""
    return {
        f"{name}.{field.name}": mark
        for field in fields(kind)
        for mark in get_args(field.type)
        if isinstance(mark, Setting)
    }


@dataclass(frozen=True)
class TextPattern:
    """The allowed form of a text.

    Args:
        pattern: a regular expression for the whole text, valid in JSON Schema and Python.
        words: its description.
    """

    pattern: str
    words: str

    def __get_pydantic_core_schema__(
        self, source: type[Any], handler: GetCoreSchemaHandler
    ) -> CoreSchema:
        return core_schema.no_info_after_validator_function(self._checked, handler(source))

    def __get_pydantic_json_schema__(
        self, schema: CoreSchema, handler: GetJsonSchemaHandler
    ) -> dict[str, Any]:
        return {**handler(schema), "pattern": self.pattern, "title": self.words}

    def _checked(self, text: str) -> str:
        if not re.fullmatch(self.pattern, text):
            raise ValueError(f"takes {self.words}")
        return text


def _check_unique(values: tuple[Kind, ...]) -> tuple[Kind, ...]:
    duplicates = [str(value) for value, count in Counter(values).items() if count > 1]
    if duplicates:
        raise ValueError(f"lists {', '.join(duplicates)} more than once")
    return values


Unique = (AfterValidator(_check_unique), Field(json_schema_extra={"uniqueItems": True}))
"""For a list without duplicates."""

Name = Annotated[
    str,
    TextPattern(
        r"^[a-z]([a-z0-9-]{0,29}[a-z0-9])?$",
        "up to 31 lower-case letters, digits and `-`, a letter first, no `-` at the end",
    ),
]
"""A host name (RFC 1123)."""
Word = Annotated[
    str,
    TextPattern(
        r"^[A-Za-z0-9_][A-Za-z0-9._-]{0,62}$",
        "up to 63 letters, digits, `.`, `_` and `-`, no `.` or `-` at the beginning",
    ),
]
ScriptPath = Annotated[
    str,
    TextPattern(
        r"^([^\x00-\x1f\x7f ][^\x00-\x1f\x7f]{0,250})?$",
        "the path of a file beside the inventory, or nothing",
    ),
]
"""The path of an operator's script."""
Purpose = Annotated[
    str,
    TextPattern(
        r"^[A-Za-z0-9][A-Za-z0-9 ._-]{0,30} = (\*|[0-9]{1,4})/[^\x00-\x1f\x7f]{1,100}$",
        "`NAME = DATABASE/PATTERN`: a number or `*`, then a key pattern with `*`, `?`, `[…]`",
    ),
]
"""A name for the keys that match a pattern."""
Port = Annotated[int, Field(ge=1024, le=65535)]
"""A port for a server that does not run as root."""
Positive = Annotated[int, Field(ge=1)]
Natural = Annotated[int, Field(ge=0)]


def _plain_size(text: str) -> str:
    """Return a size in lower case, and in bytes if its unit is decimal: `2G` is `2000000000`."""
    size = text.lower()
    return str(parse_size(size)) if size.lstrip(digits) in DECIMAL_UNITS else size


def _whole_size(value: object) -> object:
    """Reject a fraction, and suggest the same size in a smaller unit."""
    if match := re.fullmatch(r"([0-9]{1,4})[.,]([0-9]{1,4}) ?gb", str(value).lower()):
        megabytes = round(float(".".join(match.groups())) * 1024)
        raise ValueError(f"takes a whole number, such as `{megabytes}mb`")
    return value


Size = Annotated[
    str,
    TextPattern(
        r"^(0|[1-9][0-9]{6,12}[bB]?|[1-9]([0-9]{3,9}[kK]|[0-9]{0,6}[mM]|[0-9]{0,3}[gG])[bB]?)$",
        "a size in Redis's notation, from `1mb` to `9999gb`, or `0` for no limit",
    ),
    AfterValidator(_plain_size),
    BeforeValidator(_whole_size),
]
"""An amount of memory. Redis also accepts smaller values, which leave no room for keys, and larger
ones, which overflow."""
Megabytes = Annotated[int, Field(ge=256, le=1024 * 1024)]
"""The memory of a virtual machine, up to a terabyte."""
DirectiveName = Annotated[
    str,
    TextPattern(
        r"^(sentinel )?[a-z][a-z0-9-]{0,60}$",
        "the name of a directive: lower-case letters, digits and `-`; in quotes after `sentinel `",
    ),
]
DirectiveText = Annotated[
    str,
    TextPattern(r"^[^\x00-\x1f\x7f]{0,500}$", "the value as in a configuration file"),
]


def _one_error(value: Any, validate: ValidatorFunctionWrapHandler) -> Any:
    """Report one error for a value, instead of one for each type that it may have."""
    if not isinstance(value, float):  # Pydantic would take 1.0 for `true`
        with suppress(pydantic.ValidationError):
            return validate(value)
    raise ValueError("takes a number, a boolean, or one line of up to 500 characters")


DirectiveValue = Annotated[bool | int | DirectiveText, WrapValidator(_one_error)]
Directives = Annotated[
    dict[DirectiveName, DirectiveValue],
    Field(json_schema_extra={"title": "a table of `NAME = VALUE`: text, a number or a boolean"}),
]
"""Directives for the configuration file of a server, by name."""
HOUR_MS = 60 * 60 * 1000


def _no_number(value: Any) -> Any:
    """Reject a number, which Python would read as a single address."""
    if isinstance(value, int | float):
        raise ValueError("takes an IPv4 network such as `10.0.0.0/16`")
    return value


Network4 = Annotated[
    IPv4Network,
    BeforeValidator(_no_number),
    WithJsonSchema(
        {
            "type": "string",
            "pattern": r"^\d{1,3}(\.\d{1,3}){3}(/(\d|[12]\d|3[0-2]))?$",
            "title": "an IPv4 network such as `10.0.0.0/16`",
        }
    ),
]


ONLY_NODES = IPv4Network("127.0.0.1/32")
"""What the word `nodes` stands for: an entry that turns the firewall on, and admits no one else."""


def _as_network(value: Any) -> IPv4Network | IPv6Network:
    """Return the network in a text, which must be its first address."""
    if isinstance(value, IPv4Network | IPv6Network):
        return value
    text = value if isinstance(value, str) and "%" not in value else ""
    if text.lower() == "nodes":
        return ONLY_NODES
    try:
        network = ip_network(text, strict=False)
    except ValueError:
        raise ValueError("takes a network such as `10.0.0.0/24` or `fd00::/64`") from None
    if "/" in text and ip_network(text.partition("/")[0])[0] != network[0]:
        raise ValueError(f"takes the first address of a network: `{network}`")
    return network


AnyNetwork = Annotated[
    IPv4Network | IPv6Network,
    PlainValidator(_as_network),
    WithJsonSchema(
        {
            "type": "string",
            "pattern": r"^(nodes|[0-9a-fA-F.:]+(/\d{1,3})?)$",
            "title": "a network such as `10.0.0.0/24` or `fd00::/64`, or `nodes`",
        }
    ),
]
"""An IPv4 or IPv6 network."""


@dataclass(frozen=True)
class Contradiction:
    """A value that contradicts the rest of the inventory."""

    key: str
    problem: str

    def __str__(self) -> str:
        return f"{self.key}: {self.problem}" if self.problem else self.key


def duplicates(key: str, values: Iterable[Any]) -> Iterator[Contradiction]:
    """Yield an error for each value that occurs more than once."""
    for value, count in Counter(values).items():
        if count > 1:
            yield Contradiction(key, f"`{value}` is used {count} times, but must be unique")
