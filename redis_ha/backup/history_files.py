"""Read the chains that `guard.history` keeps, build data from one, and print the result as JSON.

This program runs on nodes: Python 3.9, standard library only. The marks of the master's guard are
the clock: they follow each write within a fraction of a second, and are the same on all nodes.
"""

from __future__ import annotations

import hashlib
import heapq
import json
import mmap
import re
import shutil
import sys
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import IO, Any, NamedTuple

BASE, COMMANDS = "rebuilt.base", "rebuilt.incr"
CHUNK = 1 << 24


def _lengths(digits: str = "") -> str:
    """Return a pattern for the length and the bytes of an argument of less than 1000 bytes."""
    ends = [rf"\r\n.{{{digits}}}"] if digits else []
    more = [] if len(digits) == len("999") or digits == "0" else "0123456789"
    return f"(?:{'|'.join([*ends, *(digit + _lengths(digits + digit) for digit in more)])})"


def _all_but(commands: str) -> re.Pattern[bytes]:
    """Return a pattern that passes other commands, and captures the last database they select.

    A loop in Python would take ten times as long.
    """
    select = r"\*2\r\n\$6\r\n(?i:SELECT)\r\n\$\d\r\n(\d+)"
    line = rf"\${_lengths()}|{select}|\*(?!(?i:{commands})\r)\d+|#[^\r]*"
    return re.compile(rf"(?:(?:{line})\r\n){{1,1000}}".encode(), re.DOTALL)


NOTABLE = r"\d\r\n\$[78]\r\n(?:FLUSHDB|FLUSHALL|FUNCTION)|\d{3,}\r\n\$[36]\r\n(?:DEL|UNLINK)"
CONDITIONAL = r"\d+\r\n\$\d\r\n(?:[HM]?SET|RENAME)NX|4\r\n\$3\r\nSET"
HEADER = re.compile(rb"\*(\d+)\r\n\$\d+\r\n(\w*)")
LENGTH = re.compile(rb"\$(\d+)\r\n")
MARK = re.compile(rb"name=redis_ha\n.*return '(\w+\.\d+\.\d+\.(\d+)\.[\w.-]*)'")
DELETIONS = ("DEL", "UNLINK")
NX = b"$2\r\nNX\r\n"


class Command(NamedTuple):
    """A command with its place in a file. A mark has its text as its name, and a time."""

    file: Path
    start: int
    end: int
    name: str
    database: int = 0
    keys: int = 0
    at_s: float = 0


def scan(file: Path, commands: str = NOTABLE) -> Iterator[Command]:
    """Yield some commands of a file: marks, flushes, and deletions from 99 keys by default."""
    if not file.stat().st_size:
        return
    others = _all_but(commands)
    with file.open("rb") as stream, mmap.mmap(stream.fileno(), 0, access=mmap.ACCESS_READ) as data:
        position = database = released = 0
        while position < len(data):
            if position - released > CHUNK:
                data.madvise(mmap.MADV_DONTNEED)
                released = position
            if match := others.match(data, position):
                position, database = match.end(), int(match[1] or database)
            elif match := HEADER.match(data, position):
                start, name, count = position, match[2].decode().upper(), int(match[1])
                position = _skip(data, data.find(b"\n", start) + 1, count)
                mark = MARK.search(data, start, position) if name == "FUNCTION" else None
                if mark and position <= len(data):
                    yield Command(file, start, position, mark[1].decode(), at_s=int(mark[2]) / 1000)
                elif name != "FUNCTION" and position <= len(data):
                    yield Command(file, start, position, name, database, count - 1)
            else:
                position = _skip(data, position, 1)


def _skip(data: mmap.mmap, position: int, count: int) -> int:
    """Return the position after some arguments; beyond the end if they are not complete."""
    for _ in range(count):
        if not (match := LENGTH.match(data, position)):
            return len(data) + 1
        position = match.end() + int(match[1]) + 2
    return position


def deletions(files: list[Path]) -> Iterator[tuple[str, Command]]:
    """Yield flushes and large deletions with their ids. The next mark gives them id and time."""
    waiting: list[Command] = []

    def named(mark: str, at_s: float) -> Iterator[tuple[str, Command]]:
        for number, command in enumerate(reversed(waiting)):
            digest = hashlib.sha256(f"{mark} {number}".encode()).hexdigest()
            yield digest[:10], command._replace(at_s=at_s)
        waiting.clear()

    mark = ""
    for file in files:
        for command in scan(file):
            if command.at_s:
                mark = command.name
                yield from reversed([*named(mark, command.at_s)])
            else:
                waiting.append(command)
    if waiting:
        yield from reversed([*named(f"after {mark}", waiting[-1].file.stat().st_mtime)])


def describe(chain: Path, manifest: Path, *, lists: bool) -> dict[str, Any]:
    """Return the fields of `history.Chain`."""
    files = _commands_from(min(chain.glob("*.base")))
    text = manifest.read_text(errors="replace") if manifest.exists() else ""
    written = re.findall(r"^file (\S+) seq \d+ type i", text, re.MULTILINE)[-1:]
    return {
        "name": chain.name,
        "since_s": min(chain.glob("*.base")).stat().st_mtime,
        "until_s": max(file.stat().st_mtime for file in chain.iterdir()),
        "is_current": any(files[-1].samefile(manifest.with_name(name)) for name in written),
        "deletions": [
            {
                "id": name,
                "at_s": command.at_s,
                "command": command.name,
                "database": None if command.name == "FLUSHALL" else command.database,
                "keys": command.keys if command.name in DELETIONS else None,
                "file": command.file.name,
            }
            for name, command in deletions(files if lists else [])
        ],
    }


def _commands_from(base: Path) -> list[Path]:
    return sorted(file for file in base.parent.glob("*.incr") if file > base)


def until(chain: Path, at_s: float, folder: Path) -> None:
    """Write a base and the commands up to the last mark before a time."""
    base = max(file for file in chain.glob("*.base") if file.stat().st_mtime <= at_s)
    files, ends = _commands_from(base), {}
    for command in (command for file in files for command in scan(file) if command.at_s):
        if command.at_s >= at_s:
            break
        ends[command.file] = command.end
    files = [file for file in files if ends and file <= max(ends)]
    with _begin(base, files, folder) as target:
        for file in files:
            with file.open("rb") as source:
                _copy(source, ends[file] if file == files[-1] else file.stat().st_size, target)


def without(chain: Path, first: str, ids: Sequence[str], folder: Path) -> None:
    """Write a base and all commands but some, of which none is before the file `first`."""
    base = max(file for file in chain.glob("*.base") if file.name < first)
    files = _commands_from(base)
    left_out = [command for name, command in deletions(files) if name in ids]
    if len(left_out) != len(ids):
        sys.exit("it no longer has these commands")
    with _begin(base, files, folder) as target:
        for file in files:
            size, own = file.stat().st_size, [one for one in left_out if one.file == file]
            with file.open("rb") as source:
                for command in heapq.merge(own, scan(file, CONDITIONAL)):
                    _copy(source, command.start, target)
                    text = source.read(command.end - command.start)
                    target.write(b"" if command in own else _unconditional(command, text))
                _copy(source, size, target)


def _unconditional(command: Command, text: bytes) -> bytes:
    """Return a write without `NX`. It has succeeded, and must not fail on a key that is back."""
    if command.name != "SET":
        name, arguments = command.name.removesuffix("NX"), text.split(b"\r\n", 3)[3]
        return f"*{command.keys + 1}\r\n${len(name)}\r\n{name}\r\n".encode() + arguments
    return b"*3" + text[2 : -len(NX)] if text[-len(NX) :].upper() == NX else text


def _begin(base: Path, files: Sequence[Path], folder: Path) -> IO[bytes]:
    """Copy a base to a folder, and return the file for its commands."""
    needed = 2 * sum(file.stat().st_size for file in (base, *files))
    if shutil.disk_usage(folder).free < needed:
        sys.exit(f"{folder} needs {(needed >> 20) + 1} MiB of free space")
    shutil.copyfile(base, folder / BASE)
    return (folder / COMMANDS).open("wb")


def _copy(source: IO[bytes], end: int, target: IO[bytes]) -> None:
    for position in range(source.tell(), end, CHUNK):
        target.write(source.read(min(CHUNK, end - position)))


def main(action: str, path: str, other: str, *words: str) -> Any:
    """Return the chains, or the size of the data that it has built.

    `chains|list HISTORY MANIFEST`, `until CHAIN FOLDER TIME`, or `without CHAIN FOLDER FILE ID...`
    """
    if action in ("until", "without"):
        if action == "until":
            until(Path(path), float(words[0]), Path(other))
        else:
            without(Path(path), words[0], words[1:], Path(other))
        return sum(file.stat().st_size for file in Path(other).iterdir())
    bases = (base for base in Path(path).glob("*/*.base") if base.with_suffix(".incr").exists())
    chains = sorted({base.parent for base in bases})
    return [describe(chain, Path(other), lists=action == "list") for chain in chains]


if __name__ == "__main__":
    json.dump(main(*sys.argv[1:]), sys.stdout)
