"""Read the chains that `guard.history` keeps, and build data from one.

This module runs on nodes: Python 3.9, standard library only. The marks of the master's guard are
the clock: they follow each write within a fraction of a second, and are the same on all nodes.
"""

from __future__ import annotations

import math
import re
import shutil
import time
from collections import deque
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from itertools import groupby
from pathlib import Path
from typing import Any

from redis_ha.backup import aof, deletions, transactions
from redis_ha.backup.clock import Clock
from redis_ha.backup.deletions import DELETIONS, RUN_PAUSE_S, Command, Deletion, Part
from redis_ha.guard import disk
from redis_ha.guard.history import UNDO_FOLDER
from redis_ha.guard.mark import CODE, Mark

BASE, COMMANDS = "rebuilt.base", "rebuilt.incr"
MANIFEST = f"file {BASE} seq 1 type b\nfile {COMMANDS} seq 1 type i\n"
PRESENT = "present"
"""The name of the chain that has only the files which Redis uses now."""
CHUNK = 1 << 24
Files = dict[str, Path]
"""The files of a chain by name: `N.incr` has commands, and `N.base` the data before them."""
Gaps = dict[str, dict[int, int]]
"""For each file with commands, the starts and the ends of its unfinished transactions."""
RECORD = b"redis-ha:undo"
"""The key to which an undo writes its progress."""
MARKS = r"4\r\n\$8\r\nFUNCTION"
FLUSHES = r"\d\r\n\$[78]\r\n(?:FLUSHDB|FLUSHALL)"
DELETING_ONE = r"2\r\n\$[36]\r\n(?:DEL|UNLINK)"
DELETING_SEVERAL = r"(?:[3-9]|\d\d+)\r\n\$[36]\r\n(?:DEL|UNLINK)"
RECORDS = rf"\d+\r\n\$5\r\nRPUSH\r\n\${len(RECORD)}\r\n{RECORD.decode()}"
"""These are patterns for `aof.scan`."""
MARK_CODE = re.compile(re.escape(CODE.encode()) % rb"([\w.-]+)")
BORDER = re.compile(rb"\*1\r\n\$[45]\r\n(MULTI|EXEC)\r\n")
OWN_KEYS = (b"redis-ha:", b"redis-ha-")
"""The prefixes of the keys of drills and of other tests by this tool."""


def incremental(number: int) -> str:
    """Return the name of a file with commands."""
    return f"{number:010}.incr"


def following(name: str) -> str:
    """Return the name of the file with commands after another one."""
    return incremental(int(name.partition(".")[0]) + 1)


def commands_from(files: Files, first: str) -> list[str]:
    """Return the names of the files with commands, from a name on."""
    return sorted(name for name in files if name.endswith(".incr") and name >= first)


def files_of(history: Path, manifest: Path, chain: str) -> Files:
    """Return the files of a chain from its first base on; none if it has no base with commands.

    Args:
        history: the folder with the chains. An undo may hold more of their files beside it.
        manifest: that of the present append-only files.
    """
    if chain == PRESENT:
        files = present_files(manifest)
    else:
        folders = history / chain, history.with_name(UNDO_FOLDER) / chain
        files = {file.name: file for folder in folders for file in folder.glob("*")}
    bases = [name for name in files if name.endswith(".base") and commands_from(files, name)]
    return {name: file for name, file in files.items() if bases and name >= min(bases)}


def is_current(files: Files, manifest: Path) -> bool:
    """Say whether Redis still appends to a chain."""
    present = present_files(manifest)
    with suppress(FileNotFoundError):  # a rewrite has just ended
        return bool(files and present) and files[max(files)].samefile(present[max(present)])
    return False


def present_files(manifest: Path) -> Files:
    """Return the files that Redis would load, by their names in a chain."""
    entries = disk.parse_manifest(disk.read(manifest) or "")
    files = {
        incremental(number): manifest.with_name(name)
        for name, number, kind in entries
        if kind == "i"
    }
    bases = [manifest.with_name(name) for name, _, kind in entries if kind == "b"]
    return {min(files).replace("incr", "base"): bases[0], **files} if files and bases else {}


class Content:
    """What the commands of a chain show.

    Attributes:
        parts: the commands that delete several keys, the oldest first.
        records: as `deletions.Records`.
        last_mark: the last one before the time `before_s`.
    """

    def __init__(self, files: Files, before_s: float = 0) -> None:
        self.parts: list[Part] = []
        self.records: dict[str, tuple[str, int]] = {}
        self.last_mark: Command | None = None
        self.clock, self.gaps = Clock(files[min(files)].stat().st_mtime), _gaps(files)
        self._before_s, self._mark, self._flushes = before_s, "", 0
        self._unnamed: dict[object, Command] = {}
        self._undated: list[Part] = []
        self._recent_marks: deque[tuple[float, Command | None]] = deque([(-math.inf, None)])
        pattern = f"{MARKS}|{FLUSHES}|{DELETING_SEVERAL}|{RECORDS}"
        for name in self.gaps:
            for entry in aof.scan(files[name], pattern, in_transactions=DELETING_ONE):
                self._read(name, entry)
        self._name(f"after {self._mark}", is_marked=False)
        for part in self._undated:
            self.parts.append(part._replace(at_s=files[part.command.file].stat().st_mtime))

    def _read(self, file: str, entry: aof.Entry) -> None:
        name = entry.words[0].decode().upper()
        if name == "FUNCTION":
            if mark := _mark_of(entry):
                self._read_mark(mark, Command(file, entry.start, entry.end, name, entry.database))
        elif name == "RPUSH":
            self.records.setdefault(entry.words[2].decode(errors="replace"), (file, entry.start))
        else:
            self._read_deletion(_deleting(file, name, entry, self.gaps[file]), entry.transaction)

    def _read_deletion(self, command: Command, transaction: int | None) -> None:
        self._flushes += command.is_flush
        if command.is_flush or command.keys > 1:
            self._unnamed[command.file, command.start] = command
        elif command.is_in_transaction and not command.is_hidden:
            place = command.file, transaction, command.database, self._flushes
            if batch := self._unnamed.get(place):
                prefix = deletions.common_prefix((batch.prefix, command.prefix))
                keys = batch.keys + 1
                command = batch._replace(end=command.end, keys=keys, prefix=prefix, is_batch=True)
            self._unnamed[place] = command

    def _name(self, mark: str, *, is_marked: bool) -> None:
        if self._unnamed:
            parts = deletions.named(self._unnamed.values(), mark, is_marked=is_marked)
            self._undated += [part for part in parts if not part.command.is_hidden]
            self._unnamed.clear()

    def _read_mark(self, mark: str, command: Command) -> None:
        self._mark, recent = mark, self._recent_marks
        self._name(mark, is_marked=True)
        if not (at_s := _read_time(mark, self.clock)):
            return
        recent.append((at_s, command))
        while recent[1][0] < at_s - RUN_PAUSE_S:
            recent.popleft()
        self.parts += [part._replace(at_s=at_s, earlier=recent[0][1]) for part in self._undated]
        self._undated.clear()
        if at_s < self._before_s:
            self.last_mark = command


def _mark_of(entry: aof.Entry) -> str:
    """Return the text of the mark that a FUNCTION writes; empty for other functions."""
    match = MARK_CODE.fullmatch(entry.words[-1])
    return match[1].decode() if match else ""


def _deleting(file: str, name: str, entry: aof.Entry, gaps: Mapping[int, int]) -> Command:
    """Return a flush, a DEL or an UNLINK."""
    keys = entry.words[1:] if name in DELETIONS else []
    is_own = bool(keys) and all(key.startswith(OWN_KEYS) for key in keys)
    is_lost = bool(gaps) and any(start <= entry.start < end for start, end in gaps.items())
    # After a gap, all commands seem to be in its transaction.
    is_in_transaction = entry.transaction is not None and entry.transaction not in gaps
    prefix = deletions.common_prefix(keys) if keys else b""
    place = file, entry.start, entry.end
    return Command(
        *place, name, entry.database, len(keys), is_in_transaction, is_own or is_lost, prefix
    )


def with_keys(files: Files, commands: Iterable[Command]) -> Iterator[tuple[Command, aof.Words]]:
    """Yield deleting commands with their keys. A batch yields each of its commands."""
    for name, group in groupby(commands, lambda command: command.file):
        with files[name].open("rb") as file:
            for command in group:
                if command.is_batch:
                    yield from _commands_of_batch(files[name], command)
                else:
                    file.seek(command.start)
                    yield command, [] if command.is_flush else next(aof.read_commands(file))[1:]


def _commands_of_batch(path: Path, batch: Command) -> Iterator[tuple[Command, aof.Words]]:
    for entry in aof.scan(path, DELETING_ONE, position=batch.start, database=batch.database):
        keys = entry.words[1:]
        if entry.database == batch.database and not keys[0].startswith(OWN_KEYS):
            yield batch._replace(start=entry.start, end=entry.end, keys=1, is_batch=False), keys
        if entry.end == batch.end:
            return


def deleted_meanwhile(
    files: Files, deletion: Deletion, undone: Collection[tuple[str, int]]
) -> set[bytes]:
    """Return the keys with the prefix of a deletion that were deleted within `RUN_PAUSE_S` of it.

    Args:
        undone: the files and the ends of the commands to leave out.
    """
    first, prefix = deletion.parts[0], deletion.prefix
    until_ms = (deletion.parts[-1].at_s + RUN_PAUSE_S) * 1000
    keys: set[bytes] = set()
    undated: list[bytes] = []
    for file, entry in _scan_after(files, first.earlier):
        if entry.words[0].upper() != b"FUNCTION":
            if entry.database == first.command.database and (file, entry.end) not in undone:
                undated += [key for key in entry.words[1:] if key.startswith(prefix)]
        elif mark := Mark.parse(_mark_of(entry)):
            if mark.time_ms > until_ms:
                break
            keys.update(undated)
            undated.clear()
    return keys


def _scan_after(files: Files, mark: Command | None) -> Iterator[tuple[str, aof.Entry]]:
    """Yield the marks and the deletions of keys, after a mark or from the beginning."""
    pattern = f"{MARKS}|{DELETING_ONE}|{DELETING_SEVERAL}"
    position, database = (mark.end, mark.database) if mark else (0, 0)
    for name in commands_from(files, mark.file if mark else min(files)):
        for entry in aof.scan(files[name], pattern, position=position, database=database):
            yield name, entry
        position = database = 0


def _gaps(files: Files) -> Gaps:
    """Redis may just be writing the transaction at the end of the last file."""
    return {
        name: {
            transaction.start: transaction.end
            for transaction in _unfinished(files[name])
            if transaction.state == transactions.GAP or name != max(files)
        }
        for name in commands_from(files, min(files))
    }


def _unfinished(path: Path) -> list[transactions.Transaction]:
    """Parse a file a second time only if MULTI and EXEC do not alternate in it."""
    with aof.mapped(path) as data:
        lengths = bytes(map(len, BORDER.findall(data)))
    is_paired = lengths == bytes([len("MULTI"), len("EXEC")]) * (len(lengths) // 2)
    return [] if is_paired else transactions.unfinished(path)


def _read_time(text: str, clock: Clock) -> float | None:
    """Return the time of a mark. The first mark of a master only continues an earlier time."""
    if not (mark := Mark.parse(text)):
        return None
    if mark.is_first:
        clock.skip(mark.time_ms)
        return None
    clock.add(mark.time_ms)
    return mark.time_ms / 1000


def describe(
    name: str, files: Files, manifest: Path, now_s: float | None, ids: Collection[str]
) -> dict[str, Any]:
    """Return the fields of `history.Chain`.

    Args:
        now_s: the latest time that a true mark can have; None reads no commands.
        ids: those of the deletions to select.
    """
    chain = {
        "name": name,
        "since_s": files[min(files)].stat().st_mtime,
        "until_s": max(file.stat().st_mtime for file in files.values()),
        "is_current": is_current(files, manifest),
        "deletions": [],
    }
    if now_s is None:
        return chain
    started_s, content = time.monotonic(), Content(files)
    return {
        **chain,
        "uncertain": content.clock.uncertain(now_s + time.monotonic() - started_s),
        "deletions": [*map(_as_json, deletions.listed(content.parts))],
        "selected": [*map(_as_json, deletions.selected(content.parts, ids, content.records))],
    }


def _as_json(deletion: Deletion) -> dict[str, Any]:
    """Return the fields of `history.Deletion`."""
    first, last = deletion.parts[0], deletion.parts[-1]
    command = first.command
    return {
        "id": deletion.id,
        "at_s": first.at_s,
        "command": command.name,
        "database": None if command.name == "FLUSHALL" else command.database,
        "keys": None if command.is_flush else deletion.keys,
        "is_marked": last.is_marked,
        "prefix": deletion.prefix.decode(errors="backslashreplace"),
        "ends": [first.id, last.id],
        "parts": [*map(_as_json, deletion.large_parts)],
    }


def write_before(
    files: Files,
    command: Command | None,
    folder: Path,
    gaps: Gaps,
    replacements: Mapping[Command, bytes] | None = None,
) -> None:
    """Write a base and the commands before one; without a command only the first base.

    Args:
        replacements: for some of these commands, others to write in their place.

    Raises:
        OSError: the disk has no room.
    """
    last = command.file if command else min(files)
    first = min([last, *(replaced.file for replaced in replacements or ())])
    base = max(name for name in files if name.endswith(".base") and name <= first)
    sizes = {name: files[name].stat().st_size for name in commands_from(files, base) if name < last}
    if command:
        sizes[last] = command.start
    needed = 2 * (files[base].stat().st_size + sum(sizes.values()))
    if shutil.disk_usage(folder).free < needed:
        raise OSError(f"{folder} needs {(needed >> 20) + 1} MiB of free space")
    shutil.copyfile(files[base], folder / BASE)
    with (folder / COMMANDS).open("wb") as target:
        for name, size in sizes.items():
            edits = [(start, end, b"") for start, end in gaps[name].items() if start < size]
            edits += [
                (old.start, old.end, new)
                for old, new in (replacements or {}).items()
                if old.file == name
            ]
            target.writelines(_edited(files[name], sorted([*edits, (size, size, b"")])))
        if command and command.is_in_transaction:
            target.write(aof.EXEC)


def _edited(path: Path, edits: Sequence[tuple[int, int, bytes]]) -> Iterator[bytes]:
    """Yield a file up to its last edit. Each edit has a start, an end, and the new bytes."""
    with path.open("rb") as file:
        for start, end, new in edits:
            for position in range(file.tell(), start, CHUNK):
                yield file.read(min(CHUNK, start - position))
            yield new
            file.seek(end)


def list_chains(
    history: Path, manifest: Path, now_s: float | None, ids: Collection[str]
) -> list[dict[str, Any]]:
    """Describe the chains in a folder, and those that an undo holds.

    Without that folder, the present files are one too.
    """
    folders = history, history.with_name(UNDO_FOLDER)
    names = sorted({chain.name for folder in folders for chain in folder.glob("[0-9]*")})
    chains = {name: files_of(history, manifest, name) for name in names}
    if not (history.exists() or any(is_current(files, manifest) for files in chains.values())):
        chains[PRESENT] = present_files(manifest)
    return [describe(name, files, manifest, now_s, ids) for name, files in chains.items() if files]


def write_until(files: Files, at_s: float, folder: Path) -> int:
    """Write a base and the commands up to the last mark before a time; return their size."""
    content = Content(files, at_s)
    mark = content.last_mark
    write_before(files, mark and mark._replace(start=mark.end), folder, content.gaps)
    return sum(file.stat().st_size for file in folder.iterdir())


def main(
    history: str,
    manifest: str,
    *,
    now_s: float | None = None,
    ids: Sequence[str] = (),
    until: Sequence[Any] = (),
) -> Any:
    """Return the chains, or the size of the data that it has built.

    Args:
        now_s: the operator's time. With it, the chains have their deletions.
        ids: those of the deletions that the chains should select.
        until: the name of a chain, a time, and the folder for the data of that time.
    """
    if until:
        chain, at_s, folder = until
        return write_until(files_of(Path(history), Path(manifest), chain), at_s, Path(folder))
    return list_chains(Path(history), Path(manifest), now_s and Clock.horizon_s(now_s), ids)
