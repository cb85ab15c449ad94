"""Read the chains that `guard.history` keeps, and build data from one.

This module runs on nodes: Python 3.9, standard library only. The marks of the master's guard are
the clock: they follow each write within a fraction of a second, and are the same on all nodes.
"""

from __future__ import annotations

import mmap
import re
import shutil
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any, NamedTuple

from redis_ha.backup import deletions, transactions
from redis_ha.backup.clock import Clock
from redis_ha.backup.deletions import DELETIONS, Command, Deletion, Part
from redis_ha.guard import disk
from redis_ha.guard.history import HELD
from redis_ha.guard.mark import Mark

BASE, COMMANDS = "rebuilt.base", "rebuilt.incr"
MANIFEST = f"file {BASE} seq 1 type b\nfile {COMMANDS} seq 1 type i\n"
PRESENT = "present"
"""The name of the chain that has only the files which Redis uses now."""
CHUNK = 1 << 24
Files = dict[str, Path]
"""The files of a chain by name: `N.incr` has commands, and `N.base` the data before them."""
Gaps = dict[str, dict[int, int]]
"""For each file with commands, the starts and the ends of its unfinished transactions."""


def _lengths(digits: str = "") -> str:
    r"""Return a pattern for the length and the bytes of an argument of less than 1000 bytes.

    A pattern cannot read a number, so it has a branch for each: `3\r\n.{3}|31\r\n.{31}|…`.
    """
    ends = [rf"\r\n.{{{digits}}}"] if digits else []
    more = [] if len(digits) == len("999") or digits == "0" else "0123456789"
    return f"(?:{'|'.join([*ends, *(digit + _lengths(digits + digit) for digit in more)])})"


def _all_but(commands: str) -> re.Pattern[bytes]:
    """Return a pattern that passes other commands. A loop in Python would take ten times as long.

    It captures the last database that they select, and the last MULTI or EXEC.
    """
    select = r"\*2\r\n\$6\r\n(?i:SELECT)\r\n\$\d\r\n(\d+)"
    transaction = r"\*1\r\n\$[45]\r\n((?i:MULTI|EXEC))"
    line = rf"\${_lengths()}|{select}|{transaction}|\*(?!(?i:{commands})\r)\d+|#[^\r]*"
    return re.compile(rf"(?:(?:{line})\r\n){{1,1000}}".encode(), re.DOTALL)


NOTABLE = (
    r"\d\r\n\$[78]\r\n(?:FLUSHDB|FLUSHALL|FUNCTION)|(?:[3-9]|\d\d+)\r\n\$[36]\r\n(?:DEL|UNLINK)"
)
"""Flushes, marks, and deletions of several keys."""
HEADER = re.compile(rb"\*(\d+)\r\n\$\d+\r\n(\w*)")
LENGTH = re.compile(rb"\$(\d+)\r\n")
OWN_KEY = re.compile(rb"\$\d+\r\nredis-ha[:-]")
"""A key of a drill or of another test by this tool."""


def scan(files: Files, name: str, commands: str = NOTABLE) -> Iterator[Command]:
    """Yield the complete commands of a file that match a pattern."""
    if not files[name].stat().st_size:
        return
    others = _all_but(commands)
    with files[name].open("rb") as file, mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ) as data:
        position = database = released = 0
        border = b""
        while position < len(data):
            if position - released > CHUNK:
                data.madvise(mmap.MADV_DONTNEED)
                released = position
            if match := others.match(data, position):
                position, database = match.end(), int(match[1] or database)
                border = match[2] or border
            elif match := HEADER.match(data, position):
                start, word, count = position, match[2].decode().upper(), int(match[1])
                position = _skip(data, data.find(b"\n", start) + 1, count)
                is_open = border.upper() == b"MULTI"
                if position <= len(data):
                    command = Command(name, start, position, word, database, count - 1, is_open)
                    yield _with_details(command, data)
            else:
                position = _skip(data, position, 1)


def _with_details(command: Command, data: mmap.mmap) -> Command:
    if command.name == "FUNCTION" and (mark := disk.MARK.match(data, command.start, command.end)):
        return command._replace(mark=mark[1].decode())
    if command.name in DELETIONS:
        if len(OWN_KEY.findall(data, command.start, command.end)) == command.keys:
            return command._replace(is_hidden=True)
        keys = _keys(data[command.start : command.end])
        return command._replace(prefix=deletions.common_prefix(keys))
    return command


def _keys(command: bytes) -> list[bytes]:
    """Return the arguments of a complete command."""
    words, position = [], command.index(b"\n") + 1
    while match := LENGTH.match(command, position):
        position = match.end() + int(match[1]) + 2
        words.append(command[match.end() : position - 2])
    return words[1:]


def keys_of(files: Files, command: Command) -> list[bytes]:
    """Return the keys that a deletion names."""
    with files[command.file].open("rb") as file:
        file.seek(command.start)
        return _keys(file.read(command.end - command.start))


def _skip(data: mmap.mmap, position: int, count: int) -> int:
    """Return the position after some arguments; beyond the end if they are not complete."""
    for _ in range(count):
        if not (match := LENGTH.match(data, position)):
            return len(data) + 1
        position = match.end() + int(match[1]) + 2
    return position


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
        folders = history / chain, history.with_name(HELD) / chain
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


class Content(NamedTuple):
    """What the commands of a chain show.

    Args:
        last_mark: the last one before the time that was asked for.
    """

    deletions: list[Deletion]
    clock: Clock
    last_mark: Command | None
    gaps: Gaps


def read_chain(files: Files, before_s: float = 0) -> Content:
    """Read all commands of a chain."""
    clock, last_mark, mark = Clock(files[min(files)].stat().st_mtime), None, ""
    gaps = _gaps(files)
    parts: list[Part] = []
    undated: list[Part] = []
    unnamed: list[Command] = []
    for command in (command for name in gaps for command in scan(files, name)):
        if command.name != "FUNCTION":
            is_lost = any(start <= command.start < end for start, end in gaps[command.file].items())
            unnamed.append(command._replace(is_hidden=True) if is_lost else command)
        elif command.mark:
            mark = command.mark
            undated += deletions.named(unnamed, mark, is_marked=True)
            unnamed.clear()
            if at_s := _read_time(mark, clock):
                parts += [part._replace(at_s=at_s) for part in undated]
                undated.clear()
                last_mark = command if at_s < before_s else last_mark
    for part in (*undated, *deletions.named(unnamed, f"after {mark}", is_marked=False)):
        parts.append(part._replace(at_s=files[part.command.file].stat().st_mtime))
    return Content(deletions.grouped(parts), clock, last_mark, gaps)


def _gaps(files: Files) -> Gaps:
    """Redis may just be writing the transaction at the end of the last file."""
    return {
        name: {
            transaction.start: transaction.end
            for transaction in transactions.unfinished(files[name])
            if transaction.state == transactions.GAP or name != max(files)
        }
        for name in commands_from(files, min(files))
    }


def _read_time(text: str, clock: Clock) -> float | None:
    """Return the time of a mark. The first mark of a master only continues an earlier time."""
    if not (mark := Mark.parse(text)):
        return None
    if mark.is_first:
        clock.skip(mark.time_ms)
        return None
    clock.add(mark.time_ms)
    return mark.time_ms / 1000


def describe(name: str, files: Files, manifest: Path, now_s: float | None) -> dict[str, Any]:
    """Return the fields of `history.Chain`.

    Args:
        now_s: the latest time that a true mark can have; None reads no commands.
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
    started_s, content = time.monotonic(), read_chain(files)
    uncertain = content.clock.uncertain(now_s + time.monotonic() - started_s)
    return {**chain, "deletions": [*map(_as_json, content.deletions)], "uncertain": uncertain}


def _as_json(deletion: Deletion) -> dict[str, Any]:
    """Return the fields of `history.Deletion`."""
    first, last = deletion.parts[0], deletion.parts[-1]
    command = first.command
    large = [part for part in deletion.parts if part.command.is_large and part.id != deletion.id]
    return {
        "id": deletion.id,
        "at_s": first.at_s,
        "command": command.name,
        "database": None if command.name == "FLUSHALL" else command.database,
        "keys": None if command.is_flush else deletion.keys,
        "is_marked": last.is_marked,
        "prefix": deletion.prefix.decode(errors="backslashreplace"),
        "last_id": last.id,
        "parts": [_as_json(Deletion(part)) for part in large],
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
        if command and _is_in_transaction(files, command, gaps):
            target.write(transactions.EXEC)


def _edited(path: Path, edits: Sequence[tuple[int, int, bytes]]) -> Iterator[bytes]:
    """Yield a file up to its last edit. Each edit has a start, an end, and the new bytes."""
    with path.open("rb") as file:
        for start, end, new in edits:
            for position in range(file.tell(), start, CHUNK):
                yield file.read(min(CHUNK, start - position))
            yield new
            file.seek(end)


def _is_in_transaction(files: Files, command: Command, gaps: Gaps) -> bool:
    """After a gap all commands seem to be in one."""
    if not command.is_in_transaction:
        return False
    with transactions.mapped(files[command.file]) as data:
        return data.rfind(transactions.MULTI, 0, command.start) not in gaps[command.file]


def list_chains(history: Path, manifest: Path, now_s: float | None) -> list[dict[str, Any]]:
    """Describe the chains in a folder, and those that an undo holds.

    Without that folder, the present files are one too.
    """
    folders = history, history.with_name(HELD)
    names = sorted({chain.name for folder in folders for chain in folder.glob("[0-9]*")})
    chains = {name: files_of(history, manifest, name) for name in names}
    if not (history.exists() or any(is_current(files, manifest) for files in chains.values())):
        chains[PRESENT] = present_files(manifest)
    return [describe(name, files, manifest, now_s) for name, files in chains.items() if files]


def write_until(files: Files, at_s: float, folder: Path) -> int:
    """Write a base and the commands up to the last mark before a time; return their size."""
    content = read_chain(files, at_s)
    mark = content.last_mark
    write_before(files, mark and mark._replace(start=mark.end), folder, content.gaps)
    return sum(file.stat().st_size for file in folder.iterdir())


def main(
    history: str, manifest: str, *, now_s: float | None = None, until: Sequence[Any] = ()
) -> Any:
    """Return the chains, or the size of the data that it has built.

    Args:
        now_s: the operator's time. With it, the chains have their deletions.
        until: the name of a chain, a time, and the folder for the data of that time.
    """
    if until:
        chain, at_s, folder = until
        return write_until(files_of(Path(history), Path(manifest), chain), at_s, Path(folder))
    return list_chains(Path(history), Path(manifest), now_s and Clock.horizon_s(now_s))
