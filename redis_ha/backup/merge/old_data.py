"""The keys that a deletion has removed, in a temporary server."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from contextlib import ExitStack, closing, suppress
from functools import cached_property
from typing import NamedTuple

from redis_ha.backup import temporary_server

from .protocol import Client, Refused

CHUNK = 1000
STRING_PIECE = 1 << 18
READS = {
    b"hash": ("HGETALL",),
    b"set": ("SMEMBERS",),
    b"zset": ("ZRANGE", 0, -1, "WITHSCORES"),
    b"list": ("LRANGE", 0, -1),
}
"""The command for all items of a type. The key is its first argument."""
DESCRIBE = """
local lines = {}
for number, key in ipairs(KEYS) do
  local kind, expires_ms = redis.call('TYPE', key).ok, redis.call('PEXPIRETIME', key)
  local size = redis.call('MEMORY', 'USAGE', key, 'SAMPLES', 0) or 0
  lines[number] = string.format('%s %.0f %d', kind, expires_ms, size)
end
return table.concat(lines, '\\n')
"""
"""Returns a line for each key. No key expires during a script, and it is faster than a pipeline."""


class Item(NamedTuple):
    """A member with its value or score, or a numbered part of a list or a string."""

    name: bytes
    value: bytes = b""


class OldKey:
    """A key as it was before the deletion.

    Args:
        kind: its type; `none` if it has expired.
        expires_ms: its expiry time in milliseconds since the epoch, 0 for none.
        size: the bytes of memory that it takes.

    Attributes:
        is_saved: the private file has its value.
    """

    def __init__(
        self, server: Client, name: bytes, kind: bytes, expires_ms: int, size: int
    ) -> None:
        self._server = server
        self.name, self.kind, self.expires_ms, self.size = name, kind, expires_ms, size
        self.dump: bytes | None = None
        self.is_saved = False

    @cached_property
    def items(self) -> list[Item]:
        """Return its content, sorted by the names. These are the same in every run."""
        if self.kind == b"string":
            text = self._server.call("GET", self.name) or b""
            starts = range(0, len(text), STRING_PIECE)
            return numbered([text[start : start + STRING_PIECE] for start in starts])
        command, *options = READS[self.kind]
        reply = self._server.call(command, self.name, *options)
        if self.kind == b"list":
            return numbered(reply)
        if self.kind == b"set":
            return sorted(map(Item, reply))
        return sorted(map(Item, reply[::2], reply[1::2]))

    @cached_property
    def reversed_items(self) -> list[Item]:
        """Return the items of a list, the last one first."""
        return numbered([item.value for item in reversed(self.items)])

    def release(self) -> None:
        """Free the memory of its content. A batch may have many large keys."""
        self.dump = None
        for name in ("items", "reversed_items"):
            vars(self).pop(name, None)

    def field_ends_ms(self, fields: Sequence[bytes]) -> dict[bytes, int]:
        """Return the expiry time of each hash field that has one; 1 if it has just expired."""
        with suppress(Refused):  # older servers have no such fields
            ends = self._server.call("HPEXPIRETIME", self.name, "FIELDS", len(fields), *fields)
            return {field: max(1, end) for field, end in zip(fields, ends) if end != -1}
        return {}


def numbered(values: Sequence[bytes]) -> list[Item]:
    """Return items whose names keep this order."""
    return [Item(b"%012d" % number, value) for number, value in enumerate(values)]


class OldData:
    """The temporary server in the current folder, which has loaded the data.

    Attributes:
        spare: the database that has the keys of the current portion, in place of their own.
    """

    def __init__(self, stack: ExitStack) -> None:
        self._server = stack.enter_context(closing(temporary_server.connect()))
        self.spare: int | None = None

    def names(self, databases: Collection[int]) -> dict[int, set[bytes]]:
        """Return the keys of some databases, also those that have expired.

        No command lists an expired key. But the server publishes an event when it removes one.
        """
        with closing(temporary_server.connect()) as events:
            events.call("PSUBSCRIBE", "__keyevent@*__:expired")
            self._server.pipeline(temporary_server.PROMOTION)
            names = {database: {*self._scan(database)} for database in databases}
            self._server.call("PUBLISH", "__keyevent@-1__:expired", "")
            while (event := events.receive())[2] != b"__keyevent@-1__:expired":
                database = int(event[2].partition(b"@")[2].partition(b"_")[0])
                names.get(database, set()).add(event[3])
        return names

    def _scan(self, database: int) -> Iterator[bytes]:
        self._server.call("SELECT", database)
        cursor = None
        while cursor != b"0":
            cursor, names = self._server.call("SCAN", cursor or 0, "COUNT", CHUNK)
            yield from names

    def select(self, database: int) -> None:
        self._server.call("SELECT", database if self.spare is None else self.spare)

    def describe(self, names: Sequence[bytes]) -> list[OldKey]:
        """Return some keys of the selected database."""
        lines = self._server.call("EVAL", DESCRIBE, len(names), *names).splitlines()
        return [
            OldKey(self._server, name, kind, max(0, int(expires_ms)), int(size))
            for name, (kind, expires_ms, size) in zip(names, map(bytes.split, lines))
        ]

    def read_dumps(self, keys: Sequence[OldKey]) -> None:
        """Set the `dump` of keys, unless they have expired meanwhile."""
        for key, dump in zip(keys, self._server.pipeline([("DUMP", key.name) for key in keys])):
            key.dump = dump
            if dump is None:
                key.kind = b"none"
