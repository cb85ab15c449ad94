"""Write the old keys of one database to the master, in batches.

A batch watches its keys, and then reads the history up to that moment. So its transaction fails if
a client writes one of the keys after the decision, and the batch decides again.

Only the history shows a key that was written and deleted again before the batch.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from secrets import token_hex
from typing import NamedTuple

from redis_ha.backup.history_reader import RECORD

from . import later_writes, rules
from .changes import Changes, KeyWrites
from .later_writes import BARRIER, FINISHED, LaterWrites
from .master import Master
from .old_data import OldData, OldKey
from .protocol import Command, Refused
from .rules import Outcome
from .saved_values import SavedValues

LARGE = 1 << 18
"""A larger key is written in pieces. This is also the approximate size of a batch in bytes."""
COPIES = 4
"""While it is written, a value is also in the buffers of the client and of the replication."""
ATTEMPTS = 50
"""Clients may write a key so often that a watched transaction never succeeds. After this number of
attempts, only the history decides. The commands of a merge overwrite nothing in any case."""
DRAFT, DRAFT_MS = b"redis-ha:undo:draft:", 60_000
"""A key is first written under another name, which expires if the undo is interrupted."""
ABSENT = -2
"""The reply to PEXPIRETIME for a missing key."""
WRITES = (Outcome.BACK, Outcome.MERGED)
DISCARDS = (Outcome.REPLACED, Outcome.CONFLICT)


class KeyChange(NamedTuple):
    """What one transaction does to a key, and its position afterwards."""

    outcome: Outcome
    commands: Sequence[Command] = ()
    position: bytes = FINISHED


class Undo:
    """The undo of one deletion.

    Args:
        announce: is called before each transaction that may change the data.
    """

    def __init__(
        self,
        deletion: str,
        old: OldData,
        writes: LaterWrites,
        changes: Changes,
        *,
        master: Master,
        saved: SavedValues,
        announce: Callable[[], None],
    ) -> None:
        self._deletion, self._old, self._master, self._saved = deletion, old, master, saved
        self._writes, self._changes, self._announce = writes, changes, announce
        self._database = 0
        self._draft = DRAFT + token_hex(4).encode()

    def select(self, database: int) -> None:
        self._database = database
        self._old.select(database)
        self._master.call("SELECT", database)

    def predict(self, key: OldKey) -> Outcome:
        """Return the result for a key, by the history that was read so far."""
        place = self._database, key.name
        position = self._writes.positions.get(place)
        return rules.outcome(key, self._changes.of(*place), position, self._master)

    def copy(self, keys: Sequence[OldKey]) -> Iterator[tuple[OldKey, Outcome]]:
        """Write keys, save the old values that are not restored, and yield each key's result."""
        discarded: list[tuple[OldKey, Outcome]] = []
        size = 0
        for key, outcome in self._copy(keys):
            if outcome not in DISCARDS:
                yield key, outcome
                continue
            discarded.append((key, outcome))
            size += key.size
            if size > LARGE:
                yield from self._discard(discarded)
                discarded, size = [], 0
        yield from self._discard(discarded)

    def _discard(self, results: list[tuple[OldKey, Outcome]]) -> list[tuple[OldKey, Outcome]]:
        self._save([key for key, _ in results], syncs=False)
        return results

    def _save(self, keys: Sequence[OldKey], *, syncs: bool) -> None:
        if unsaved := [key for key in keys if not key.is_saved]:
            lacking = [key for key in unsaved if not key.dump]
            self._old.read_dumps(lacking)
            self._saved.add(self._deletion, self._database, unsaved, syncs=syncs)
            for key in lacking:  # a key with a dump would be written whole
                key.dump = None

    def _copy(self, keys: Sequence[OldKey]) -> Iterator[tuple[OldKey, Outcome]]:
        self._writes.read(self._changes)
        batch: list[OldKey] = []
        size = 0
        for key in keys:
            if (outcome := self.predict(key)) not in WRITES:
                yield key, outcome
            elif key.size > LARGE and key.kind in rules.ADDITIONS:
                yield from self._copy_large(key, outcome)
            else:
                batch.append(key)
                size += key.size
            if size > LARGE:
                yield from self._copy_whole(batch)
                batch, size = [], 0
        if batch:
            yield from self._copy_whole(batch)

    def _copy_whole(self, keys: list[OldKey]) -> Iterator[tuple[OldKey, Outcome]]:
        self._old.read_dumps(keys)
        return self._finish(keys, COPIES * sum(key.size for key in keys))

    def _copy_large(self, key: OldKey, outcome: Outcome) -> Iterator[tuple[OldKey, Outcome]]:
        """Copy a key in pieces. If no client has written it, a rename makes it appear at once."""
        room = COPIES * LARGE + key.size // 4  # its table may double
        if (self._database, key.name) not in self._writes.positions:
            self._master.require_room(key.size + room)
        if outcome is Outcome.BACK:
            self._write_draft(key, room)
        yield from self._finish([key], room)

    def _write_draft(self, key: OldKey, room: int) -> None:
        position = None
        while position != FINISHED:
            self._master.require_room(room)
            if position:
                self._watch_draft()
            piece, position = rules.next_piece(key.items, position)
            additions = rules.additions(key, self._draft, piece)
            if not self._master.commit([*additions, ("PEXPIRE", self._draft, DRAFT_MS)]):
                raise OSError("a client has deleted the draft of a large key")

    def _watch_draft(self) -> None:
        if not self._master.pipeline([("WATCH", self._draft), ("EXISTS", self._draft)])[1]:
            raise OSError("the draft of a large key has vanished")

    def _finish(self, keys: list[OldKey], room: int) -> Iterator[tuple[OldKey, Outcome]]:
        """Repeat transactions until all keys are done. After a failure, halve the batch."""
        failures = 0
        while keys:
            self._master.require_room(room, len(keys))
            steps = self._attempt(keys, is_watched=failures < ATTEMPTS)
            if steps is None and len(keys) > 1:
                half = len(keys) // 2
                yield from self._finish(keys[:half], room)
                keys = keys[half:]
            elif steps is None:
                failures += 1
            else:
                done = [pair for pair in zip(keys, steps) if pair[1].position == FINISHED]
                yield from ((key, step.outcome) for key, step in done)
                keys = [key for key, step in zip(keys, steps) if step.position != FINISHED]

    def _attempt(self, keys: list[OldKey], *, is_watched: bool) -> list[KeyChange] | None:
        """Decide and write in one transaction; return None if a client wrote in between."""
        self._writes.read(self._changes)  # less to read while the keys are watched
        self._save([key for key in keys if self._changes.of(self._database, key.name)], syncs=True)
        drafts = self._restore_drafts(keys)
        names, barrier = [key.name for key in keys], token_hex(8).encode()
        self._master.pipeline(
            [
                ("WATCH", RECORD, *(names if is_watched else ())),
                ("EXISTS", *names),  # removes expired keys, which the history then shows
                ("SET", BARRIER, barrier),
                ("DEL", BARRIER),
            ]
        )
        self._writes.read_until(self._changes, barrier)
        steps = [self._step(key, is_watched=is_watched) for key in keys]
        merged = [key for key, step in zip(keys, steps) if step.outcome is Outcome.MERGED]
        self._save(merged, syncs=True)
        positions = {
            name: step.position for name, step in zip(names, steps) if step.outcome in WRITES
        }
        commands = [command for step in steps for command in step.commands]
        record = later_writes.record(self._deletion, positions)
        self._announce()
        replies = self._master.commit([*record, *commands, ("UNLINK", self._draft, *drafts)])
        if replies is None:
            return None
        results = iter(replies[len(record) :])
        return [_checked(step, [next(results) for _ in step.commands]) for step in steps]

    def _step(self, key: OldKey, *, is_watched: bool) -> KeyChange:
        outcome, place = self.predict(key), (self._database, key.name)
        if outcome is Outcome.BACK:
            return KeyChange(outcome, self._creation(key))
        change, position = self._changes.of(*place), self._writes.positions.get(place)
        if outcome is not Outcome.MERGED or change is None:
            return KeyChange(outcome)
        if key.kind == b"stream":
            return self._refill(key, change) if is_watched else KeyChange(Outcome.CONFLICT)
        commands, position = rules.merge(key, change, position, self._master)
        # A key that clients have emptied gets its old time to live. Any other keeps its own.
        if key.expires_ms and is_watched and not self._master.call("EXISTS", key.name):
            commands.append(("PEXPIREAT", key.name, key.expires_ms))
        return KeyChange(outcome, commands, position)

    def _refill(self, key: OldKey, change: KeyWrites) -> KeyChange:
        """Replace an empty stream by the old one. Groups in both keep their old position."""
        draft = self._draft_of(key)
        for group in change.groups:
            with suppress(Refused):
                self._master.call("XGROUP", "CREATE", draft, *group)
        present_ms = self._master.call("PEXPIRETIME", key.name)
        expires_ms = key.expires_ms if present_ms == ABSENT else max(0, present_ms)
        return KeyChange(
            Outcome.MERGED, [_lifetime(draft, expires_ms), ("RENAME", draft, key.name)]
        )

    def _draft_of(self, key: OldKey) -> bytes:
        """Return the temporary name of a key. A second run replaces the draft of a whole key."""
        return DRAFT + key.name if key.dump else self._draft

    def _restore_drafts(self, keys: Sequence[OldKey]) -> list[bytes]:
        """Write the whole keys that may be restored, as drafts; return the drafts' names.

        RESTORE must not be in a transaction. When Redis 7.0 and Valkey load an append-only file,
        they skip the commands of a transaction that the user `default` may not run.
        """
        wanted = [
            key
            for key in keys
            if key.dump
            and (key.kind == b"stream" or not self._changes.of(self._database, key.name))
        ]
        self._master.pipeline(
            [("RESTORE", self._draft_of(key), DRAFT_MS, key.dump, "REPLACE") for key in wanted]
        )
        return [self._draft_of(key) for key in keys if key.dump]

    def _creation(self, key: OldKey) -> list[Command]:
        if not key.dump:
            if not key.items:  # it has just expired
                return []
            self._watch_draft()
        draft = self._draft_of(key)
        return [_lifetime(draft, key.expires_ms), ("RENAMENX", draft, key.name)]


def _lifetime(name: bytes, expires_ms: int) -> Command:
    return ("PEXPIREAT", name, expires_ms) if expires_ms else ("PERSIST", name)


def _checked(step: KeyChange, replies: Sequence[object]) -> KeyChange:
    """A command fails if a counter overflows, or if an unknown command has created the key."""
    has_failed = any(
        isinstance(reply, Refused) or (command[0] == "RENAMENX" and not reply)
        for command, reply in zip(step.commands, replies)
    )
    return KeyChange(Outcome.CONFLICT) if has_failed else step
