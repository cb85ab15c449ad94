"""The result for one key, and the commands that lead to it.

No command here overwrites a value. Each one creates, adds, or fails.
"""

from __future__ import annotations

import re
from bisect import bisect_left
from collections.abc import Callable, Iterator, Sequence
from enum import Enum

from .changes import REPLACED, KeyWrites
from .later_writes import FINISHED
from .old_data import Item, OldKey
from .protocol import Client, Command, Refused

INTEGER = re.compile(rb"0|-?[1-9]\d{0,18}")
PIECE_ITEMS, PIECE_BYTES = 1000, 1 << 18
AT = b"@"
"""Precedes the name of the next item in a position, because a name may be empty."""


class Outcome(Enum):
    """What happens to a key."""

    EXPIRED = "expired"
    BACK = "back"
    REPLACED = "replaced"
    MERGED = "merged"
    CONFLICT = "conflict"
    EARLIER = "earlier"


def outcome(
    key: OldKey, change: KeyWrites | None, position: bytes | None, master: Client
) -> Outcome:
    """Return the result for a key.

    Args:
        position: how far the undo has brought it, None if it has not begun.
    """
    if position == FINISHED:
        return Outcome.EARLIER
    if key.kind == b"none":
        return Outcome.EXPIRED
    if change is None:
        return Outcome.BACK
    if change.kind == REPLACED:
        return Outcome.REPLACED
    can_merge = change.kind == key.kind and (position or _agree(key, change, master))
    return Outcome.MERGED if can_merge else Outcome.CONFLICT


def _agree(key: OldKey, change: KeyWrites, master: Client) -> bool:
    """Return True if old counters are integers, no field has two values, and a stream is empty."""
    if key.kind == b"string":
        return bool(key.items and INTEGER.fullmatch(key.items[0].value))
    if key.kind == b"stream":
        return _is_empty_stream(key, master)
    if key.kind != b"hash":
        return True
    items = [item for item in key.items if item.name not in change.removed]
    assigned = [item for item in items if item.name in change.assigned]
    counters = [item for item in items if item.name in change.counted]
    if not all(INTEGER.fullmatch(item.value) for item in counters):
        return False
    try:
        present = _read_members(master, "HMGET", key, assigned)
    except Refused:  # its type has just changed
        return False
    return present == [item.value for item in assigned]


def _is_empty_stream(key: OldKey, master: Client) -> bool:
    try:
        return not master.call("XLEN", key.name)
    except Refused:  # its type has just changed
        return False


def _read_members(master: Client, command: str, key: OldKey, items: Sequence[Item]) -> list[bytes]:
    values = []
    for start in range(0, len(items), PIECE_ITEMS):
        names = (item.name for item in items[start : start + PIECE_ITEMS])
        values += master.call(command, key.name, *names)
    return values


def next_piece(items: Sequence[Item], position: bytes | None) -> tuple[Sequence[Item], bytes]:
    """Return the items for one transaction, and the position after them."""
    start = end = bisect_left(items, Item(position[len(AT) :])) if position else 0
    size = 0
    while end < len(items) and end - start < PIECE_ITEMS and size < PIECE_BYTES:
        size += len(items[end].name) + len(items[end].value)
        end += 1
    return items[start:end], AT + items[end].name if end < len(items) else FINISHED


def merge(
    key: OldKey, change: KeyWrites, position: bytes | None, master: Client
) -> tuple[list[Command], bytes]:
    """Return the commands that add the next piece of an old key, and the position after it."""
    if key.kind == b"string":
        return [("INCRBY", key.name, item.value) for item in key.items], FINISHED
    if change.pushed == b"RIGHT":
        piece, position = next_piece(key.reversed_items, position)
        return [*_in_one("LPUSH", key.name, [item.value for item in piece])], position
    piece, position = next_piece(key.items, position)
    if key.kind == b"list":
        return [*additions(key, key.name, piece)], position
    untouched = [
        item
        for item in piece
        if item.name not in change.assigned and item.name not in change.removed
    ]
    counters = [item for item in untouched if item.name in change.counted]
    missing = [item for item in untouched if item.name not in change.counted]
    return [*additions(key, key.name, missing), *_sums(key, change, counters, master)], position


def _sums(
    key: OldKey, change: KeyWrites, counters: list[Item], master: Client
) -> Iterator[Command]:
    if key.kind == b"hash":
        yield from (("HINCRBY", key.name, *item) for item in counters)
        return
    if change.is_trimmed:  # a member that was removed has lost some of its increments
        scores = _read_members(master, "ZMSCORE", key, counters)
        counters = [
            item
            for item, score in zip(counters, scores)
            if score and float(score) == change.counted[item.name]
        ]
    yield from (("ZADD", key.name, "XX", "INCR", item.value, item.name) for item in counters)


def additions(key: OldKey, target: bytes, items: Sequence[Item]) -> Iterator[Command]:
    """Yield the commands that copy recovered items into `target`."""
    if items:
        yield from ADDITIONS[key.kind](key, target, items)


def _in_one(command: str, target: bytes, args: Sequence[object]) -> Iterator[Command]:
    if args:
        yield command, target, *args


def _add_fields(key: OldKey, target: bytes, items: Sequence[Item]) -> Iterator[Command]:
    yield from (("HSETNX", target, *item) for item in items)
    for field, end_ms in key.field_ends_ms([item.name for item in items]).items():
        yield "HPEXPIREAT", target, end_ms, "FIELDS", 1, field


ADDITIONS: dict[bytes, Callable[[OldKey, bytes, Sequence[Item]], Iterator[Command]]] = {
    b"string": lambda _, target, items: (("APPEND", target, item.value) for item in items),
    b"list": lambda _, target, items: _in_one("RPUSH", target, [item.value for item in items]),
    b"set": lambda _, target, items: _in_one("SADD", target, [item.name for item in items]),
    b"zset": lambda _, target, items: _in_one(
        "ZADD", target, ["NX", *(arg for item in items for arg in (item.value, item.name))]
    ),
    b"hash": _add_fields,
}
"""The types that can be written in pieces."""
