"""Read the chains that `guard.history` keeps, and build data from one.

This module runs on nodes: Python 3.9, standard library only.
"""

from __future__ import annotations

import re
import shutil
import time
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from itertools import groupby
from pathlib import Path
from typing import Any

from redis_ha.backup import aof, deletions, legacy_runs, temporary_server, transactions
from redis_ha.backup.clock import Clock
from redis_ha.backup.deletions import CURRENT, RUN_PAUSE_S, Command, Deletion, Part, Rules, Run
from redis_ha.backup.history_reader import (
    DELETING_ONE,
    DELETING_SEVERAL,
    MARKS,
    OWN_KEYS,
    Files,
    Gaps,
    Reader,
    mark_of,
    starts,
)
from redis_ha.backup.legacy_runs import RELEASE_0_5, RELEASE_0_6
from redis_ha.guard import disk
from redis_ha.guard.history import SHORTENED, UNDO_FOLDER
from redis_ha.guard.mark import Mark

BASE, COMMANDS = "rebuilt.base", "rebuilt.incr"
MANIFEST = f"file {BASE} seq 1 type b\nfile {COMMANDS} seq 1 type i\n"
PRESENT = "present"
"""The name of the chain that has only the files that Redis currently uses."""
CHUNK = 1 << 24
BORDER = re.compile(rb"\*1\r\n\$(?:5\r\n(MULTI)|4\r\nEXEC)\r\n")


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
        manifest: the manifest of the current append-only files.
    """
    if chain == PRESENT:
        files = present_files(manifest)
    else:
        folders = history / chain, history.with_name(UNDO_FOLDER) / chain
        files = {file.name: file for folder in folders for file in folder.glob("*")}
    bases = [name for name in files if name.endswith(".base") and commands_from(files, name)]
    return {name: file for name, file in files.items() if bases and name >= min(bases)}


def is_current(files: Files, manifest: Path) -> bool:
    """Return True if Redis still appends to a chain."""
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
        listed: the deletions that are large enough, the oldest first.
        selected: the deletions with the `ids`.
        records, clock, last_mark: as in `Reader`.
        damage: a description of each hole, and of other damage.
    """

    def __init__(self, files: Files, ids: Collection[str] = (), before_s: float = 0) -> None:
        self.files, self.gaps = files, _gaps(files)
        reader = Reader(files, self.gaps, CURRENT, before_s=before_s)
        self.listed, self.selected = deletions.survey(CURRENT.group(reader.parts()), CURRENT, ids)
        self.records, self.clock, self.last_mark = reader.records, reader.clock, reader.last_mark
        self.damage = [*_describe_damage(files, reader)]
        # The runs of earlier releases include routine deletions, so they start no new undo.
        if self.records and (unknown := self._unknown(ids)):
            self.selected += deletions.survey(self.runs(RELEASE_0_6), RELEASE_0_6, unknown)[1]
        if self.records and (unknown := self._unknown(ids)):
            resumed = legacy_runs.resumed_0_5(self.runs(RELEASE_0_5), ids, self.records)
            self.selected += [deletion for deletion in resumed if deletion.id in unknown]

    def _unknown(self, ids: Collection[str]) -> set[str]:
        return {*ids} - {deletion.id for deletion in self.selected}

    def runs(self, rules: Rules, after: Command | None = None) -> Iterator[Run]:
        """Read the files again, and yield the run of each part."""
        return rules.group(Reader(self.files, self.gaps, rules, after=after).parts())

    def parts_of(self, deletion: Deletion) -> list[Part]:
        """Return all commands of a deletion."""
        first, rules, parts = deletion.first, deletion.rules, []
        if first is deletion.last:
            return [first]
        for run in self.runs(rules, first.earlier if rules.resumes_at_marks else None):
            if run.first.command == first.command:
                parts.append(run.last)
                if run.last.command == deletion.last.command:
                    return parts
        raise FileNotFoundError("the history no longer has these commands")


def _describe_damage(files: Files, reader: Reader) -> Iterator[str]:
    for name, holes in reader.holes.items():
        for hole in holes:
            loss = "" if hole.has_lost_writes else " if a power cut left it, and not a full disk"
            yield f"skips a hole at byte {hole.start} of {files[name]}: writes are missing{loss}"
    for name, position in reader.damage.items():
        yield f"lacks the rest of {files[name]}, which is damaged at byte {position}"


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
    first, prefix = deletion.first, deletion.prefix
    until_ms = (deletion.last.at_s + RUN_PAUSE_S) * 1000
    keys: set[bytes] = set()
    undated: list[bytes] = []
    for file, entry in _scan_after(files, first.earlier):
        if entry.words[0].upper() != b"FUNCTION":
            if entry.database == first.command.database and (file, entry.end) not in undone:
                undated += [key for key in entry.words[1:] if key.startswith(prefix)]
        elif mark := Mark.parse(mark_of(entry)):
            if mark.time_ms > until_ms:
                break
            keys.update(undated)
            undated.clear()
    return keys


def _scan_after(files: Files, mark: Command | None) -> Iterator[tuple[str, aof.Entry]]:
    """Yield the marks and the deletions of keys, after a mark or from the beginning."""
    pattern = f"{MARKS}|{DELETING_ONE}|{DELETING_SEVERAL}"
    for name, position, database in starts(commands_from(files, min(files)), mark):
        holes = aof.find_holes(path := files[name])
        for entry in aof.scan(path, pattern, position=position, database=database, holes=holes):
            yield name, entry


def _gaps(files: Files) -> Gaps:
    """Return the holes and the unfinished transactions, except one that Redis may be writing."""
    gaps = {}
    for name in commands_from(files, min(files)):
        holes = aof.find_holes(files[name])
        gaps[name] = {hole.start: hole.end for hole in holes} | {
            transaction.start: transaction.end
            for transaction in _unfinished(files[name], holes)
            if transaction.state == transactions.GAP or name != max(files)
        }
    return gaps


def _unfinished(path: Path, holes: Sequence[aof.Hole]) -> list[transactions.Transaction]:
    """Parse a file a second time only if MULTI and EXEC do not alternate in it."""
    with aof.mapped(path) as data:
        is_paired = _alternate(BORDER.finditer(data))
    return [] if is_paired else transactions.unfinished(path, holes)


def _alternate(borders: Iterator[re.Match[bytes]]) -> bool:
    for multi in borders:
        following = next(borders, None)
        if not multi.lastindex or not following or following.lastindex:
            return False
    return True


def describe(
    name: str, files: Files, manifest: Path, now_s: float | None, ids: Collection[str]
) -> dict[str, Any]:
    """Return the fields of `history.Chain`.

    Args:
        now_s: the latest time that a correct mark can have; None reads no commands.
        ids: the deletions to select.
    """
    chain = {
        "name": name,
        "since_s": files[min(files)].stat().st_mtime,
        "until_s": max(file.stat().st_mtime for file in files.values()),
        "is_current": is_current(files, manifest),
        "size": sum(file.stat().st_size for file in files.values()),
        "deletions": [],
    }
    if now_s is None:
        return chain
    started_s, content = time.monotonic(), Content(files, ids)
    return {
        **chain,
        "uncertain": content.clock.uncertain(now_s + time.monotonic() - started_s),
        "deletions": [*map(_as_json, content.listed)],
        "selected": [*map(_as_json, content.selected)],
        "damage": content.damage,
    }


def _as_json(deletion: Deletion) -> dict[str, Any]:
    """Return the fields of `history.Deletion`."""
    first, last = deletion.first, deletion.last
    command = first.command
    return {
        "id": deletion.id,
        "at_s": first.at_s,
        "end_s": None if first is last else last.at_s,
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
        OSError: there is not enough disk space.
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

    Without that folder, the current files count as a chain too.
    """
    folders = history, history.with_name(UNDO_FOLDER)
    names = sorted({chain.name for folder in folders for chain in folder.glob("[0-9]*")})
    chains = {name: files_of(history, manifest, name) for name in names}
    if not (history.exists() or any(is_current(files, manifest) for files in chains.values())):
        chains[PRESENT] = present_files(manifest)
    is_shortened = (history / SHORTENED).exists()
    return [
        {**describe(name, files, manifest, now_s, ids), "is_shortened": is_shortened}
        for name, files in chains.items()
        if files
    ]


def write_until(files: Files, at_s: float, folder: Path) -> int:
    """Write a base and the commands up to the last mark before a time; return their size."""
    content = Content(files, before_s=at_s)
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
        ids: the deletions that the chains should select.
        until: the name of a chain, a time, and the folder for the data of that time.
    """
    temporary_server.die_first()
    if until:
        chain, at_s, folder = until
        return write_until(files_of(Path(history), Path(manifest), chain), at_s, Path(folder))
    return list_chains(Path(history), Path(manifest), now_s and Clock.horizon_s(now_s), ids)
