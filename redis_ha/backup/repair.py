"""Remove writes that a power loss interrupted from the append-only files of a stopped Redis.

A transaction is removed only after its file has been parsed from the first byte. A quick look at
the end of a file can only decide that no repair is needed.

If a file before the last one has lost its end, the later files are saved and emptied. Their marks
would make the node look up to date, although the writes in between are missing.

This module runs on nodes before each start of Redis: Python 3.9, and few imports.
"""
# pathlib would slow each start
# ruff: noqa: PTH101, PTH105, PTH107, PTH109, PTH110, PTH116, PTH119, PTH123, PTH202, PTH208

from __future__ import annotations

import mmap
import os
import re
import sys
import time
from collections.abc import Iterator
from contextlib import suppress

from .aof import EXEC, LENGTH, MULTI, Damaged, Hole, find_holes, mapped, read_commands
from .leftovers import delete_leftovers
from .transactions import GAP, TORN, Transaction, unfinished

NAMES = {"appenddirname": "appendonlydir", "appendfilename": "appendonly.aof"}
"""The directives that name the files, with their defaults."""
NOTICE = ".gap"
"""`up` puts a file with this suffix beside the manifest if it has found a gap. No quick look counts
until the gap is gone."""
REFUSAL = "Redis must not start: "
REFUSED = 3
"""The exit status after a refusal. No other failure of the repair keeps Redis from starting."""
WINDOW = 1 << 20
"""The quick look reads this many bytes. Only a longer value can make a torn file look whole."""
SHORT, LONG_LENGTH = 1024, re.compile(rb"\$(\d{4,})\r\n")
"""A value whose length has fewer digits ends within this many bytes."""
LINE = 500
"""Redis reads annotations of up to 1,024 bytes."""


class Refusal(Exception):
    """A start with these files could destroy data."""


class UnclearGap(Refusal):
    """A file has a gap whose end is not certain."""


def repair(folder: str, name: str) -> Iterator[str]:
    """Repair the files of a manifest, and yield a line for each change.

    Raises:
        Refusal: a gap is unclear, or the writes after a torn file cannot be saved.
    """
    paths, notice = _files_with_commands(folder, name), f"{folder}/{name}{NOTICE}"
    for number, path in enumerate(paths, 1):
        yield from _remove_zeros(path, paths[number:])
    is_last_whole = bool(paths) and not os.path.exists(notice) and _ends_well(paths[-1])
    found = [
        (path, transaction)
        for path in (paths[:-1] if is_last_whole else paths)
        for transaction in unfinished(path)
    ]
    if unclear := [pair for pair in found if not pair[1].is_certain]:
        raise UnclearGap(describe(*unclear[0]))
    if torn := _first_torn(paths[:-1], found):
        later = paths[paths.index(torn) + 1 :]
        yield from _empty_later_files(torn, later)
        found = [(path, transaction) for path, transaction in found if path not in later]
    for path, transaction in found:
        yield _remove(path, transaction.start, transaction.end, "transaction")
    if torn:  # Redis itself removes an incomplete command only from the last file
        yield from _remove_incomplete_command(torn)
    if os.path.exists(notice):
        os.remove(notice)


def describe(path: str, gap: Transaction) -> str:
    """Describe a gap."""
    doubt = "" if gap.is_certain else ", and it is unclear where the later writes begin"
    return f"{path} has half a transaction at byte {gap.start}{doubt}"


def _files_with_commands(folder: str, name: str) -> list[str]:
    """Return the incremental files of a manifest in their order; none before the first start."""
    entries = re.findall(
        rb'(?m)^file (.+) seq \d+ type i(?: [^"\n]*)?$', _read(f"{folder}/{name}.manifest")
    )
    return [f"{folder}/{_unquoted(entry)}" for entry in entries]


def _read(path: str) -> bytes:
    with suppress(FileNotFoundError), open(path, "rb") as file:
        return file.read()
    return b""


def _unquoted(name: bytes) -> str:
    """Redis quotes a name with spaces or other special bytes, and escapes these as C does."""
    if name.startswith(b'"'):
        name = name[1:-1].decode("unicode_escape").encode("latin-1")
    elif name.startswith(b"'"):  # only in a configuration
        name = name[1:-1]
    return os.fsdecode(name)


def _remove_zeros(path: str, later: list[str]) -> Iterator[str]:
    """Zeros stand for data that had not reached the disk. No command ends with one."""
    with mapped(path) as data:
        size = end = len(data)
        while end and not data[end - 1]:
            start = max(0, end - WINDOW)
            end = start + len(data[start:end].rstrip(b"\0"))
    if end < size:
        yield from _empty_later_files(path, later)
        os.truncate(path, end)
        yield (
            f"removed {size - end} zeros from the end of {os.path.basename(path)}: "
            "a power loss had interrupted its last write"
        )


def _ends_well(path: str) -> bool:
    """Return True if a quick look finds the last command complete and outside a transaction."""
    with mapped(path) as data, suppress(Damaged):
        if not isinstance(data, mmap.mmap):
            return True
        tail = data[-WINDOW:]
        last = found + 2 if (found := data.rfind(b"\r\n*")) >= 0 else 0
        data.seek(last)
        return (
            next(read_commands(data), None) is not None
            and data.tell() == len(data)
            and tail.rfind(MULTI) <= tail.rfind(EXEC)
            and not _may_be_in_value(data, last)
        )
    return False


def _may_be_in_value(data: mmap.mmap, position: int) -> bool:
    """Return True if anything before a position looks like the length of a value that covers it."""
    return any(
        length.end() + int(length[1]) + 2 > position
        for pattern, reach in ((LENGTH, SHORT), (LONG_LENGTH, WINDOW))
        for length in pattern.finditer(data, max(0, position - reach), position)
    )


def _first_torn(paths: list[str], found: list[tuple[str, Transaction]]) -> str:
    """Return the first file that ends inside a transaction or a command; empty for none."""
    torn = {path for path, transaction in found if transaction.state == TORN}
    for path in paths:
        if path in torn or _complete_size(path) < os.path.getsize(path):
            return path
    return ""


def _remove_incomplete_command(path: str) -> Iterator[str]:
    if (end := _complete_size(path)) < (size := os.path.getsize(path)):
        yield _remove(path, end, size, "command")


def _complete_size(path: str) -> int:
    """Return the size of a file without an incomplete command at its end."""
    if not _ends_well(path):
        with mapped(path) as data, suppress(Damaged):
            if isinstance(data, mmap.mmap):
                for _ in read_commands(data):
                    pass
                return data.tell()
    return os.path.getsize(path)


def _empty_later_files(torn: str, later: list[str]) -> Iterator[str]:
    """Save and empty the files after a torn one.

    This comes before the repair of that file, so an interrupted run finds it torn again.

    Raises:
        Refusal: one of them cannot be saved.
    """
    cause = f"{os.path.basename(torn)} has lost its end"
    for path in reversed(later):
        try:
            if not (size := os.path.getsize(path)):
                continue
            with mapped(path) as data, open(path, "r+b") as file:
                copy = _save(path, 0, data)
                file.truncate(0)
                os.fsync(file.fileno())
        except OSError as error:
            raise Refusal(
                f"{cause}, and the later writes in {path} cannot be saved: {error.strerror}; "
                "correct that, and start Redis again"
            ) from None
        yield f"removed {size} bytes of later writes, because {cause}; they are saved in {copy}"


def _remove(path: str, start: int, end: int, what: str) -> str:
    """Remove a part of a file, and return a log line. Later commands keep their positions."""
    with open(path, "r+b") as file:
        file.seek(start)
        content = file.read(end - start)
        try:
            result = f"they are saved in {_save(path, start, content)}"
        except OSError as error:
            result = f"they could not be saved: {error.strerror}"
        is_last = not file.read(1)
        file.seek(start)
        if is_last:
            file.truncate()
        else:
            file.write(_annotations(end - start))
            file.flush()
        os.fsync(file.fileno())
    return f"removed {end - start} bytes of a {what} that a power loss had interrupted; {result}"


def _annotations(size: int) -> bytes:
    """Return annotations of this size, which Redis skips."""
    count = max(0, size // LINE - 1)
    return b"".join(b"#" * (line - 2) + b"\r\n" for line in (*[LINE] * count, size - count * LINE))


def _save(source: str, start: int, content: bytes | mmap.mmap) -> str:
    """Save removed bytes beside their file, all or none; return the path of the copy."""
    if earlier := _earlier_copy(source, start, content):
        return earlier
    path = f"{source}.{time.strftime('%Y-%m-%d-%H%M%S')}-{start}.cut"
    try:
        with open(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600), "wb") as file:
            file.write(content)
            file.flush()
            os.fsync(file.fileno())
    except OSError:
        with suppress(OSError):
            os.remove(path)
        raise
    return path


def _earlier_copy(source: str, start: int, content: bytes | mmap.mmap) -> str:
    """Return the copy that a failed start has made of these bytes: systemd repeats it for ever."""
    folder, name = os.path.split(source)
    for entry in os.listdir(folder):
        if entry.startswith(f"{name}.") and entry.endswith(f"-{start}.cut"):
            with suppress(OSError), mapped(f"{folder}/{entry}") as copy, memoryview(copy) as view:
                if view == memoryview(content):
                    return f"{folder}/{entry}"
    return ""


def _print(line: str) -> None:
    with suppress(OSError):  # the log may be on a full disk
        os.write(sys.stdout.fileno(), os.fsencode(f"{line}\n"))


def mend(data: str, folder: str, name: str) -> int:
    """Repair the files, and return the exit status. The arguments are `dir` and the `NAMES`."""
    try:
        for line in repair(f"{data}/{folder}", name):
            _print(line)
        for line in delete_leftovers(data, f"{data}/{folder}/{name}.manifest"):
            _print(line)
    except Refusal as refusal:
        _print(f"{REFUSAL}{refusal}")
        return REFUSED
    except Exception as error:  # Redis decides whether it can load them
        _print(f"cannot repair the append-only files: {error}")
    return 0


def start(server: str, config: str, *options: str) -> int:
    """Repair the files of a local node, which is in its data folder, and become its server."""
    directives = dict(re.findall(rb"(?m)^(append\w+name) +(.+)$", _read(config)))
    names = (_unquoted(directives.get(key.encode(), name.encode())) for key, name in NAMES.items())
    if not mend(os.getcwd(), *names):
        os.execv(server, [server, config, *options])  # noqa: S606
    return 1  # like Redis with damaged data: supervisord does not try again


def gaps(*paths: str) -> int:
    """Print the gaps and the holes of files, and change nothing."""
    for path in paths:
        with suppress(FileNotFoundError):  # a rewrite has replaced it
            for transaction in unfinished(path):
                if transaction.state == GAP:
                    _print(describe(path, transaction))
            for hole in find_holes(path):
                _print(f"{path} has a hole at byte {hole.start}")
    return 0


def holes(*paths: str) -> int:
    """Print a line for each file with holes: `lossy` or `zeros`, and its path."""
    for path in paths:
        with suppress(FileNotFoundError):
            if found := find_holes(path):
                _print(f"{'lossy' if found[-1].has_lost_writes else 'zeros'} {path}")
    return 0


def skip_holes(*paths: str) -> int:
    """Remove the holes from the files of a stopped Redis. Only an operator runs this."""
    for path in paths:
        try:
            found = find_holes(path)
            _print(_remove_holes(path, found) if found else f"{path} has no hole")
        except OSError as error:
            _print(f"cannot copy {path}, so it is unchanged: {error.strerror}")
            return 1
    return 0


def _remove_holes(path: str, found: list[Hole]) -> str:
    """Replace a file atomically with a copy that has no holes, and return a log line."""
    copy, original = f"{path}.new", f"{path}.{time.strftime('%Y-%m-%d-%H%M%S')}.original"
    try:
        with mapped(path) as data, memoryview(data) as view, open(copy, "wb") as file:
            os.chmod(copy, os.stat(path).st_mode)
            position = 0
            for hole in found:
                file.write(view[position : hole.start])
                position = hole.end
            file.write(view[position:])
            file.flush()
            os.fsync(file.fileno())
        os.link(path, original)
        os.replace(copy, path)
    finally:
        with suppress(FileNotFoundError):
            os.remove(copy)
    size = sum(hole.end - hole.start for hole in found)
    return f"skipped {size} bytes; the original is saved as {original}"
