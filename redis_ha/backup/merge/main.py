"""Preview or undo deletions, and return the fields of `undo.Report`."""

from __future__ import annotations

import gc
import sys
from collections import Counter
from collections.abc import Generator, Iterator, Mapping, Sequence
from contextlib import ExitStack, closing
from functools import partial
from itertools import groupby
from pathlib import Path
from typing import Any, NamedTuple, TypeVar

from redis_ha.backup import history_files, temporary_server
from redis_ha.backup.deletions import Command, Deletion
from redis_ha.backup.held_files import Source
from redis_ha.backup.history_files import BASE, COMMANDS, MANIFEST
from redis_ha.backup.history_reader import Files, Gaps

from .changes import Changes
from .copying import WRITES, Undo
from .later_writes import LaterWrites
from .master import Access, Full, Master
from .old_data import OldData, OldKey
from .portions import Portion, places, portions
from .protocol import encode
from .rules import Outcome
from .saved_values import SavedValues

BATCH = 500
EXAMPLES, LISTED_CONFLICTS = 3, 20
INDEXES = (b"list", b"set", b"zset", b"stream")
"""These types may refer to other keys, as a queue does to its jobs. So they are restored last."""
GC_THRESHOLDS = 10_000, 10, 1000
"""A full garbage collection visits the names of all keys. With Python's defaults it comes every few
batches, so its time grows with the square of their number."""
RELEASED = "the files of the deletion are gone; a nearly full disk releases them"
Names = dict[int, set[bytes]]
"""Keys by their database."""
T = TypeVar("T")


class MergeRequest(NamedTuple):
    """What to undo.

    Args:
        history, manifest, chain: as for `history_files.files_of`.
        ids: the deletions to undo.
        folder: an empty one for the files of the temporary server.
        server: the options of `temporary_server`.
        master: the fields of `Access`.
        conflicts: the file for values that may be only partly restored; empty for a preview.
    """

    history: str
    manifest: str
    chain: str
    ids: Sequence[str]
    folder: str
    server: Sequence[str]
    master: dict[str, Any]
    conflicts: str = ""
    is_on_replica: bool = False


class Run:
    """One run of the program."""

    def __init__(self, request: MergeRequest, master: Master) -> None:
        self._request, self._master = request, master
        self._counts: Counter[str] = Counter()
        self._examples: dict[str, list[tuple[int, str]]] = {}
        self._created: Counter[int] = Counter()
        self._left: Counter[str] = Counter()
        self._needed_bytes = 0
        self._saved = SavedValues(Path(request.conflicts))
        self._copies = master.info("stats")["sync_full"]
        paths = Path(request.history), Path(request.manifest)
        self._source = Source(*paths, request.chain, self._is_unbroken)
        self._gaps: Gaps = {}

    def report(self) -> dict[str, Any]:
        return {
            "counts": self._counts,
            "examples": self._examples,
            "created": self._created,
            "left": self._left,
            "needed_bytes": self._needed_bytes,
        }

    def undo_all(self) -> None:
        """Preview or undo the deletions of the request."""
        if not (files := self._source.files()):
            raise FileNotFoundError(RELEASED)
        ids = {*self._request.ids}
        content = history_files.Content(files, ids)
        self._gaps = content.gaps
        if len(content.selected) < len(ids):
            raise FileNotFoundError("the history no longer has these commands")
        found = portions(content)
        self._undo_portions(found)
        self._count_left(content.selected, [portion for portion in found if portion.is_wanted])

    def _undo_portions(self, found: Sequence[Portion]) -> None:
        """Undo the latest portion first: the data before it have the writes since the others.

        The `INDEXES` wait for the other keys of all portions, which may take a second load.
        """
        wanted = [portion for portion in found if portion.is_wanted]
        waiting: dict[str, Names] = {}
        with closing(self._prepared(wanted, found)) as prepared:
            for portion, undo, old, removed in prepared:
                indexes = self._handle_all(undo, old, removed, delays=True)
                if portion is wanted[-1] and not waiting:
                    self._handle_all(undo, old, indexes)
                elif indexes:
                    waiting[portion.name] = indexes
        again = [portion for portion in wanted if portion.name in waiting]
        with closing(self._prepared(again, found)) as prepared:
            for portion, undo, old, _ in prepared:
                self._handle_all(undo, old, waiting[portion.name])

    def _count_left(self, wanted: Sequence[Deletion], undone: Sequence[Portion]) -> None:
        """Count the keys with the same prefix that other commands have deleted meanwhile."""
        files, own = self._source.files(), places(undone)
        keys: dict[tuple[int, bytes], set[bytes]] = {}
        for deletion in (deletion for deletion in wanted if deletion.prefix):
            place = deletion.first.command.database, deletion.prefix
            keys.setdefault(place, set()).update(
                history_files.deleted_meanwhile(files, deletion, own)
            )
        for (database, prefix), names in keys.items():
            self._master.call("SELECT", database)
            present = sum(self._master.call("EXISTS", *batch) for batch in _batches([*names]))
            if present < len(names):
                self._left[prefix.decode(errors="backslashreplace")] += len(names) - present

    def _is_unbroken(self) -> bool:
        """Return True if this node has had no full sync, whose gap only a guard would notice."""
        info = self._master.info("stats", "replication")
        may_be_copy = self._request.is_on_replica and info["sync_full"] != self._copies
        return info["role"] == "master" and not may_be_copy

    def _prepared(
        self, wanted: Sequence[Portion], found: Sequence[Portion]
    ) -> Generator[tuple[Portion, Undo, OldData, Names], None, None]:
        """Yield portions with the keys that they have removed. A run's portions share a load."""
        for _, run in groupby(wanted, lambda portion: portion.run):
            for group in _batches([*run]):
                with ExitStack() as server:
                    for portion, old, removed in self._load(group, server):
                        with ExitStack() as files:
                            later = found[: found.index(portion)]
                            undo = self._prepare(portion, later, old, removed, files)
                            yield portion, undo, old, removed

    def _prepare(
        self,
        portion: Portion,
        later: Sequence[Portion],
        old: OldData,
        removed: Names,
        stack: ExitStack,
    ) -> Undo:
        """Read the writes since a portion."""
        writes = LaterWrites(self._source.files, self._gaps, portion, later, stack)
        changes = Changes(removed)
        writes.read(changes)
        return Undo(
            portion.name,
            old,
            writes,
            changes,
            master=self._master,
            saved=self._saved,
            announce=partial(_print, "writing"),
        )

    def _load(
        self, group: Sequence[Portion], stack: ExitStack
    ) -> Iterator[tuple[Portion, OldData, Names]]:
        """Load the old keys of portions, the latest first, into a temporary server.

        It loads the data before a flush. Each other portion moves its keys to a spare database
        there, so each key has the writes up to its own command.
        """
        files, last = self._source.files(), max(portion.commands[-1] for portion in group)
        if group[-1].commands[0].file not in files:
            raise FileNotFoundError(RELEASED)
        folder = Path(self._request.folder)
        paths = [str(folder / BASE), str(folder / COMMANDS)]
        args = [*self._request.server, f"--manifest={MANIFEST}", *paths]
        options = temporary_server.parse_options(args)
        spares = dict(enumerate(group, temporary_server.count_databases(options)))
        moves = {} if last.is_flush else _moves(files, spares)
        end = last._replace(start=last.end) if moves else last
        history_files.write_before(files, end, folder, self._gaps, moves)
        loaded = temporary_server.load(options, stack, f"databases {max(spares) + 1}")
        if "counts" not in loaded:
            reason = loaded.get("error") or loaded["obstacle"]
            raise OSError(
                f"a temporary server cannot load the data from before the deletion: {reason}"
            )
        old = OldData(stack)
        if last.is_flush:
            databases = map(int, loaded["counts"]) if last.name == "FLUSHALL" else [last.database]
            yield group[0], old, old.names([*databases])
            return
        for spare, names in old.names(spares).items():
            old.spare = spare
            yield spares[spare], old, {last.database: names}

    def _handle_all(self, undo: Undo, old: OldData, keys: Names, *, delays: bool = False) -> Names:
        """Preview or copy keys; with `delays`, return the `INDEXES` among them instead."""
        delayed = INDEXES if delays and self._request.conflicts else ()
        indexes: Names = {}
        for database, names in sorted(keys.items()):
            undo.select(database)
            for batch in map(old.describe, _batches(sorted(names))):
                for key in (key for key in batch if key.kind in delayed):
                    indexes.setdefault(database, set()).add(key.name)
                self._handle(undo, database, [key for key in batch if key.kind not in delayed])
        return indexes

    def _handle(self, undo: Undo, database: int, keys: list[OldKey]) -> None:
        if not self._request.conflicts:
            for key in keys:
                self._predict(database, key, undo.predict(key))
                key.release()
            return
        for key, outcome in undo.copy(keys):
            self._count(database, key, outcome)
            key.release()
        _print(f"done {sum(self._counts.values())}")

    def _predict(self, database: int, key: OldKey, outcome: Outcome) -> None:
        self._count(database, key, outcome)
        if outcome in WRITES:
            self._needed_bytes += key.size
            is_new = outcome is Outcome.BACK or not self._master.call("EXISTS", key.name)
            self._created[database] += is_new

    def _count(self, database: int, key: OldKey, outcome: Outcome) -> None:
        self._counts[outcome.value] += 1
        examples = self._examples.setdefault(outcome.value, [])
        if len(examples) < (LISTED_CONFLICTS if outcome is Outcome.CONFLICT else EXAMPLES):
            examples.append((database, key.name.decode(errors="backslashreplace")))


def _print(line: str) -> None:
    """Report the progress to `undo.Progress`. This also stops the run if the command has exited."""
    sys.stdout.write(f"{line}\n")
    sys.stdout.flush()


def _moves(files: Files, spares: Mapping[int, Portion]) -> dict[Command, bytes]:
    """Return a replacement for each command. DEL removes a key that a batch deletes again."""
    return {
        command: encode([*(("MOVE", key, spare) for key in keys), ("DEL", *keys)])
        for spare, portion in spares.items()
        for command, keys in history_files.with_keys(files, portion.commands)
    }


def _batches(items: list[T]) -> Iterator[list[T]]:
    for start in range(0, len(items), BATCH):
        yield items[start : start + BATCH]


def main(**fields: Any) -> dict[str, Any]:
    """Return the report for the fields of a `MergeRequest`. After a failure it has what is done."""
    request = MergeRequest(**fields)
    temporary_server.die_first()
    gc.set_threshold(*GC_THRESHOLDS)
    with ExitStack() as stack:
        try:
            master = Master(Access(**request.master), stack)
            run = Run(request, master)
        except OSError as error:
            return {"error": f"the master does not answer: {error}"}
        try:
            run.undo_all()
            return {**run.report(), "free_bytes": int(min(master.free_bytes(), sys.maxsize))}
        except Full:
            return {**run.report(), "is_full": True}
        except OSError as error:
            return {**run.report(), "error": str(error)}
        except Exception as error:  # the report says how far it got
            return {**run.report(), "error": f"{type(error).__name__}: {error}"}
