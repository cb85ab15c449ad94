"""What clients have done to keys since a deletion, by the commands in the history.

These are the commands as Redis records them: BLMOVE is LMOVE there, and GETDEL is DEL.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Iterable

from redis_ha.backup.aof import Words

REPLACED, UNKNOWN = b"replaced", b"unknown"
"""The kinds of changes besides the names of types."""
NUMBER = re.compile(rb"-?\d+(\.\d+)?")
ZADD_OPTIONS = frozenset({b"NX", b"XX", b"GT", b"LT", b"CH", b"INCR"})


class KeyWrites:
    """The writes to one key. Members are also the fields of a hash.

    Attributes:
        kind: the data type if all writes were incremental, else `REPLACED` or `UNKNOWN`.
        assigned: the members that were added or set.
        removed: those that were removed by name.
        counted: the sum of the increments of each member.
        is_trimmed: members of a sorted set were removed without their names.
        pushed: the end of a list that got the first push, LEFT or RIGHT.
        groups: the name and the id of each group created on a stream without entries.
    """

    def __init__(self, kind: bytes) -> None:
        self.kind = kind
        self.assigned: set[bytes] = set()
        self.removed: set[bytes] = set()
        self.counted: dict[bytes, float] = {}
        self.is_trimmed = False
        self.pushed = b""
        self.groups: tuple[Words, ...] = ()

    def count(self, member: bytes, increment: bytes) -> None:
        self.counted[member] = self.counted.get(member, 0) + float(increment)


REPLACEMENT = KeyWrites(REPLACED)
"""The change of all replaced keys. No later write matters for them."""


class Changes:
    """The changes of the keys that a deletion has removed.

    Args:
        keys: their names in each database.
    """

    def __init__(self, keys: dict[int, set[bytes]]) -> None:
        self.database = 0
        """The database of the next command."""
        self._keys = keys
        self._changes: dict[tuple[int, bytes], KeyWrites] = {}
        self._replaced_databases: set[int] = set()

    def of(self, database: int, key: bytes) -> KeyWrites | None:
        """Return the change of a key, None if it was not written."""
        if database in self._replaced_databases:
            return REPLACEMENT
        return self._changes.get((database, key))

    def add(self, name: bytes, args: Words) -> None:
        """Record the effect of a command."""
        EFFECTS.get(name, _unknown)(self, args)

    def forget(self, keys: Iterable[bytes]) -> None:
        """Drop the writes to keys that the deletion removes only now: the old values have them."""
        for key in keys:
            self._changes.pop((self.database, key), None)

    def replace(self, keys: Iterable[bytes], database: int | None = None) -> None:
        number = self.database if database is None else database
        for key in keys:
            if key in self._keys.get(number, ()):
                self._changes[number, key] = REPLACEMENT

    def replace_databases(self, databases: Collection[int] | None = None) -> None:
        """Record that the contents of these databases were replaced; by default all."""
        self._replaced_databases.update(self._keys if databases is None else databases)

    def write(self, key: bytes, kind: bytes) -> KeyWrites:
        """Record a write for a type; return the record for its details."""
        place = self.database, key
        change = self._changes.get(place)
        if change is REPLACEMENT or key not in self._keys.get(self.database, ()):
            return KeyWrites(kind)  # nothing reads it
        if change is None:
            change = self._changes[place] = KeyWrites(kind)
        elif change.kind != kind:
            change.kind = UNKNOWN
        return change


Effect = Callable[[Changes, Words], object]


def _unknown(changes: Changes, args: Words) -> None:
    """APPEND, PFADD, XADD and the commands of modules all begin with their key."""
    if args:
        changes.write(args[0], UNKNOWN)


def _replacing(keys: slice) -> Effect:
    return lambda changes, args: changes.replace(args[keys])


def _writing(kind: bytes) -> Effect:
    return lambda changes, args: changes.write(args[0], kind)


def _assigning(kind: bytes, members: slice) -> Effect:
    return lambda changes, args: changes.write(args[0], kind).assigned.update(args[members])


def _removing(kind: bytes) -> Effect:
    return lambda changes, args: changes.write(args[0], kind).removed.update(args[1:])


def _option(args: Words, name: bytes, start: int) -> Words:
    """Return the arguments after an option, or `[]`."""
    names = [arg.upper() for arg in args[start:]]
    return args[start + names.index(name) + 1 :] if name in names else []


def _set(changes: Changes, args: Words) -> None:
    """Redis records INCRBYFLOAT as `SET key number KEEPTTL`, so that may be either."""
    if args[2:] == [b"KEEPTTL"] and NUMBER.fullmatch(args[1]):
        changes.write(args[0], UNKNOWN)
    else:
        changes.replace(args[:1])


def _copy(changes: Changes, args: Words) -> None:
    database = _option(args, b"DB", 2)
    changes.replace(args[1:2], int(database[0]) if database else None)


def _move(changes: Changes, args: Words) -> None:
    changes.replace(args[:1])
    changes.replace(args[:1], int(args[1]))


def _store(changes: Changes, args: Words) -> None:
    changes.replace(_option(args, b"STORE", 1)[:1] or _option(args, b"STOREDIST", 1)[:1])


def _hsetex(changes: Changes, args: Words) -> None:
    changes.write(args[0], b"hash").assigned.update(_option(args, b"FIELDS", 1)[1::2])


def _hgetdel(changes: Changes, args: Words) -> None:
    changes.write(args[0], b"hash").removed.update(args[3:])


def _smove(changes: Changes, args: Words) -> None:
    changes.write(args[0], b"set").removed.add(args[2])
    changes.write(args[1], b"set").assigned.add(args[2])


def _zadd(changes: Changes, args: Words) -> None:
    change = changes.write(args[0], b"zset")
    start = next(at for at in range(1, len(args)) if args[at].upper() not in ZADD_OPTIONS)
    options, members = {arg.upper() for arg in args[1:start]}, args[start + 1 :: 2]
    if b"INCR" in options:
        change.count(members[0], args[start])
    elif b"XX" in options:  # it has skipped the members that were not there
        change.assigned.update(change.counted.keys() & members)
    elif b"NX" in options:  # it has skipped those that were there
        change.assigned.update({*members} - change.counted.keys())
    else:
        change.assigned.update(members)


def _trim(changes: Changes, args: Words) -> None:
    changes.write(args[0], b"zset").is_trimmed = True


def _push(changes: Changes, key: bytes, end: bytes) -> None:
    change = changes.write(key, b"list")
    change.pushed = change.pushed or end.upper()


def _lmove(changes: Changes, args: Words) -> None:
    """RPOPLPUSH has no LEFT or RIGHT arguments."""
    changes.write(args[0], b"list")
    _push(changes, args[1], args[3] if args[2:] else b"LEFT")


def _xgroup(changes: Changes, args: Words) -> None:
    """A consumer that cannot find its group creates it again, and with it an empty stream."""
    action = args[0].upper()
    change = changes.write(args[1], b"stream" if action.startswith(b"CREATE") else UNKNOWN)
    if action == b"CREATE":
        change.groups += (args[2:4],)


_EFFECTS: dict[bytes, Effect] = {
    b"MULTI EXEC FUNCTION SCRIPT PFCOUNT": lambda *_: None,
    b"PEXPIREAT PERSIST HPEXPIREAT HPERSIST": lambda *_: None,  # an earlier write made the key
    b"FLUSHALL": lambda changes, _: changes.replace_databases(),
    b"FLUSHDB": lambda changes, _: changes.replace_databases([changes.database]),
    b"SWAPDB": lambda changes, args: changes.replace_databases([*map(int, args)]),
    b"DEL UNLINK": _replacing(slice(None)),
    b"RENAME RENAMENX": _replacing(slice(2)),
    b"MSET MSETNX": _replacing(slice(0, None, 2)),
    b"MSETEX": lambda changes, args: changes.replace(args[1 : 2 * int(args[0]) : 2]),
    b"SETNX SETEX PSETEX GETSET GETDEL DELEX DELIFEQ RESTORE": _replacing(slice(1)),
    b"SDIFFSTORE SINTERSTORE SUNIONSTORE GEOSEARCHSTORE": _replacing(slice(1)),
    b"ZDIFFSTORE ZINTERSTORE ZUNIONSTORE ZRANGESTORE": _replacing(slice(1)),
    b"BITOP": _replacing(slice(1, 2)),
    b"SORT GEORADIUS GEORADIUSBYMEMBER": _store,
    b"SET": _set,
    b"COPY": _copy,
    b"MOVE": _move,
    b"INCR INCRBY DECR DECRBY": _writing(b"string"),
    b"HSET HMSET HSETNX": _assigning(b"hash", slice(1, None, 2)),
    b"HSETEX": _hsetex,
    b"HINCRBY": lambda changes, args: changes.write(args[0], b"hash").count(args[1], args[2]),
    b"HDEL": _removing(b"hash"),
    b"HGETDEL": _hgetdel,
    b"SADD": _assigning(b"set", slice(1, None)),
    b"SREM": _removing(b"set"),
    b"SMOVE": _smove,
    b"ZADD": _zadd,
    b"ZINCRBY": lambda changes, args: changes.write(args[0], b"zset").count(args[2], args[1]),
    b"ZREM": _removing(b"zset"),
    b"ZPOPMIN ZPOPMAX ZREMRANGEBYLEX ZREMRANGEBYRANK ZREMRANGEBYSCORE": _trim,
    b"LPUSH LPUSHX": lambda changes, args: _push(changes, args[0], b"LEFT"),
    b"RPUSH RPUSHX": lambda changes, args: _push(changes, args[0], b"RIGHT"),
    b"LMOVE RPOPLPUSH": _lmove,
    b"LPOP RPOP LREM LTRIM LINSERT": _writing(b"list"),
    b"XGROUP": _xgroup,
}
EFFECTS = {name: effect for names, effect in _EFFECTS.items() for name in names.split()}
