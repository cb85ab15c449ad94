"""Text for messages: sizes, addresses, similar names, escaped characters, validation errors."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from difflib import get_close_matches
from itertools import islice
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from pydantic import ValidationError

KIB, MIB = 1 << 10, 1 << 20


def bracketed(address: str) -> str:
    """Return an address ready for a port suffix: IPv6 in brackets."""
    return f"[{address}]" if ":" in address else address


def endpoint(address: str, port: int | str) -> str:
    """Return an address with a port."""
    return f"{bracketed(address)}:{port}"


SIMILARITY = 0.7
"""The minimum similarity of two names, from 0 to 1. With 0.6, the default of difflib, `priority`
would be similar to `port`."""


def similar_name(word: str, known: Iterable[str]) -> str | None:
    """Return the most similar known name, None if none is similar."""
    names = {name.lower(): name for name in known}
    matches = get_close_matches(word[:LONGEST].lower(), list(names), n=1, cutoff=SIMILARITY)
    return names[matches[0]] if matches else None


def did_you_mean(word: str, known: Iterable[str]) -> str:
    """Return a question with the most similar known name, empty if none is similar."""
    name = similar_name(word, known)
    return f" (did you mean `{name}`?)" if name else ""


def unknown_name(kind: str, word: str, known: Iterable[str]) -> str:
    """Return the message for an unknown name.

    Args:
        kind: a noun for the names, such as `fault`.
    """
    names = list(known)
    return f"unknown {kind} `{word}`{did_you_mean(word, names)}; choose from {', '.join(names)}"


LONGEST = 80
"""The maximum length of a value in an error message."""


def in_mib(size: float) -> str:
    """Return a number of bytes in MiB, for a table. A small size is not rounded to zero."""
    return "<0.1" if 0 < size < MIB / 10 else f"{size / MIB:,.1f}"


def mib(size: float) -> str:
    """Return a number of bytes in MiB, with that unit."""
    return f"{in_mib(size)} MiB"


BINARY_UNITS = {"": 1, "kb": KIB, "mb": MIB, "gb": 1 << 30}
DECIMAL_UNITS = {"b": 1, "k": 10**3, "m": 10**6, "g": 10**9}
SIZE = re.compile(r"([0-9]{1,20})([kmg]?b?)", re.IGNORECASE | re.ASCII)


def parse_size(text: str) -> int | None:
    """Return the bytes of a size in Redis's notation, None for other text."""
    match = SIZE.fullmatch(text)
    return int(match[1]) * (BINARY_UNITS | DECIMAL_UNITS)[match[2].lower()] if match else None


def as_size(size: int) -> str:
    """Return bytes in Redis's notation, in the largest unit that divides them."""
    unit = next(unit for unit in reversed(BINARY_UNITS) if not size % BINARY_UNITS[unit])
    return f"{size // BINARY_UNITS[unit]}{unit}" if size else "0"


def last_line(output: str) -> str:
    """Return the last line of a command's output, which usually gives the reason for an error."""
    return (output.strip().splitlines() or ["no output"])[-1]


def printable(text: str, allowed: str = "") -> str:
    r"""Escape characters that could control a terminal, for example a line feed as `\n`.

    These are control characters, marks for the writing direction and invalid bytes.

    Args:
        allowed: characters that are not escaped.
    """
    if text.isprintable():
        return text
    return "".join(
        character
        if character.isprintable() or character in allowed
        else character.encode("unicode_escape").decode("ascii")
        for character in text
    )


def shorten(text: str) -> str:
    """Return a text in one line, truncated to `LONGEST` characters.

    Unusual spaces stay, because they may be what is wrong with a value. Errors show them escaped.
    """
    line = re.sub(r"\s+", " ", text[: 2 * LONGEST], flags=re.ASCII).strip(" ")
    return line if len(line) <= LONGEST and len(text) <= 2 * LONGEST else f"{line[:LONGEST]}…"


Loc = tuple[str | int, ...]
KeysBeside = Callable[[Loc], list[str]]
"""Returns the allowed keys at the place of an unknown one."""

REQUIRED = "is required"
MAX_ERRORS = 10
"""The number of errors in one message."""
MAX_DESCRIBED = 100_000
"""More errors are only counted: Pydantic describes all or none, with about 1 KiB for each."""


@dataclass(frozen=True)
class Problem:
    """A problem in a file.

    Args:
        loc: its place: the names of keys and the indexes of lists.
    """

    loc: Loc
    message: str

    def __str__(self) -> str:
        return f"{key_path(self.loc)}: {self.message}"


def key_path(loc: Loc) -> str:
    """Return a place as text: `nodes[1].host`."""
    names = [shorten(str(part)) if len(str(part)) > LONGEST else part for part in loc]
    parts = [f"[{part}]" if isinstance(part, int) else f".{part}" for part in names]
    return "".join(parts).removeprefix(".")


def problem_text(error: ValidationError, keys_beside: KeysBeside) -> str:
    """Return the first problems in one line, each with its key and the allowed values."""
    if error.error_count() > MAX_DESCRIBED:
        return f"{error.error_count():,} values are invalid"
    return "; ".join(map(str, islice(validation_problems(error, keys_beside), MAX_ERRORS)))


def validation_problems(
    error: ValidationError, keys_beside: KeysBeside, inside: Loc = ()
) -> Iterator[Problem]:
    """Yield every problem.

    Args:
        inside: the place of the validated part in the file.
    """
    for item in _innermost_cause(error):
        loc = (*inside, *item["loc"])
        if item["type"] == "unexpected_keyword_argument":
            yield unknown_key(loc, keys_beside(loc))
        else:
            yield Problem(loc, _message(item))


def unknown_key(loc: Loc, keys: list[str]) -> Problem:
    """Return the problem of a key that is not among the allowed ones."""
    hint = did_you_mean(str(loc[-1]), keys)
    return Problem(loc, f"unknown key{hint}; valid keys are {', '.join(keys)}")


def _innermost_cause(error: ValidationError) -> Iterator[dict[str, Any]]:
    """Omit the error of a list if one of its items explains it."""
    items: list[dict[str, Any]] = [dict(item) for item in error.errors()]
    outer = {item["loc"][:length] for item in items for length in range(len(item["loc"]))}
    return (item for item in items if item["loc"] not in outer)


SECRET_KEYS = {"notify", "heartbeat"}
"""An error does not quote the values of these keys."""


def _message(item: dict[str, Any]) -> str:
    if item["type"] in ("missing", "missing_argument"):
        return REQUIRED
    message = item["msg"].removeprefix("Value error, ")
    value = (
        f", not `{_as_typed(str(item['input']))}`" if SECRET_KEYS.isdisjoint(item["loc"]) else ""
    )
    return f"{message[0].lower()}{message[1:]}{value}"


def _as_typed(value: str) -> str:
    """Return a refused value. A space at either end stays, because it may be the mistake."""
    return printable(value if value != value.strip() and len(value) <= LONGEST else shorten(value))
