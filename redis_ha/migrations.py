"""The formats of stored files, and the steps from each format to the next.

A file has the number of its format, and one without a number has format 0. Each reader calls
`Format.parse` once, and then sees only the present format. Reading writes nothing: a file gets the
present format when a command stores it again.

To remove or change a stored key, add a step to each format that has it. Never edit a released step.
"""

import json
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import reduce
from typing import Any

Document = dict[str, Any]
NUMBER = "format"
UNRECORDED = "unrecorded"
"""The key of a migrated record that lists what its release did not store."""
OPERATOR, HISTORY = "operator", "backup.history_hours"
UNREADABLE = (ValueError, LookupError, TypeError, AttributeError, RecursionError)
"""The errors from reading a document of an unexpected form."""


class NewerFormat(ValueError):
    """A later release has written the document."""


@dataclass(frozen=True)
class Format:
    """A kind of stored file.

    Args:
        steps: pure functions; the first turns format 0 into format 1.
    """

    steps: Sequence[Callable[[Document], Document]] = ()

    def numbered(self, document: Document) -> Document:
        """Return a document as it is stored."""
        return {NUMBER: len(self.steps), **document}

    def parse(self, text: str | bytes) -> Document:
        """Return the JSON document in a text, in the present format and without its number.

        Raises:
            UNREADABLE: it is damaged, or has a `NewerFormat`.
        """
        document = {**json.loads(text)}
        number = document.pop(NUMBER, 0)
        if number > len(self.steps):
            raise NewerFormat
        if number < 0:
            raise ValueError(NUMBER)
        return self.migrated(document, number)

    def migrated(self, document: Document, number: int = 0) -> Document:
        """Return a document of an earlier format in the present one."""
        return reduce(lambda old, step: step(old), self.steps[number:], document)


def cause(error: Exception) -> str:
    """Return why a file is unreadable, to follow its name. The error may contain passwords."""
    return "is from a newer release of redis-ha" if isinstance(error, NewerFormat) else "is damaged"


def _without(tables: Document, *keys: str) -> Document:
    for key in keys:
        name, _, dropped = key.partition(".")
        if isinstance(table := tables.get(name), dict):
            tables = {**tables, name: {key: table[key] for key in table if key != dropped}}
    return tables


def _inventory_1(tables: Document) -> Document:
    """Drop the keys without effect."""
    return _without(tables, "redis.restart_grace_s", "proxy.check_port", "proxy.drain_ms")


def _record_1(record: Document) -> Document:
    """Up to 0.4.0 a record had no number and no operator, and up to 0.5.0 no table `backup`."""
    marks = {OPERATOR: "number", HISTORY: "backup"}
    unrecorded = [name for name, key in marks.items() if "nodes" in record and not record.get(key)]
    pending = [
        {**change, "inventory": _inventory_1(change.get("inventory", {}))}
        for change in record.get("pending", ())
    ]
    return {**_inventory_1(record), "pending": pending, UNRECORDED: unrecorded}


def _credentials_1(credentials: Document) -> Document:
    """Up to 0.10.0 the proxies were not listed."""
    return {"proxies": None, **_inventory_1(credentials)}


def as_first_hashed(credentials: str) -> str:
    """Return the JSON of credentials as in format 0. A stored hash of it cannot be migrated."""
    return credentials.replace(',"purposes":', ',"restart_grace_s":600,"purposes":', 1)


INVENTORY = Format((_inventory_1,))
"""The applied inventory. Users' inventories have no number, so each step must suit all formats."""
RECORD = Format((_record_1,))
"""The record of the applied inventory and of pending changes on a node."""
ACCESS = Format()
"""The record of the table `access` on a node."""
CREDENTIALS = Format((_credentials_1,))
PLAN = Format()
EXPORT = Format()
"""The files in an export keep their own formats."""
