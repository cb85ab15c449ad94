"""Append-only files from elsewhere: a folder with a manifest, or the single file of Redis 6."""

import re
import shlex
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path

from redis_ha.backup import rdb, trial
from redis_ha.backup.aof import mapped
from redis_ha.errors import RedisHaError
from redis_ha.guard import disk
from redis_ha.proc import Result
from redis_ha.text import last_line

CHECK = "redis-check-aof"
FOLDER = "appendonlydir"
SUFFIXES = (".aof", ".manifest")
STARTS = (b"*", b"#TS:")
"""The first bytes of a command, and of a timestamp."""
FIRST_COMMAND = re.compile(rb"\xff.{8}\*\d+\r\n\$\d+\r\n", re.DOTALL)
"""The end of a snapshot with its checksum, and a command."""
MANIFEST_LIMIT = 1 << 20


@dataclass(frozen=True)
class AppendOnlyFiles:
    """A complete set of append-only files.

    Args:
        path: the folder or the single file.
        files: the files that Redis loads, in order.
        manifest: the manifest lines that list them.
        origin: the encrypted or compressed file that they come from.
    """

    path: Path
    files: tuple[Path, ...]
    manifest: str
    origin: Path | None = None


def read(path: Path) -> AppendOnlyFiles | None:
    """Return the append-only files at a path without a check, None for anything else.

    Raises:
        RedisHaError: a file is missing, or the path is only a part of them.
    """
    if path.is_dir():
        return _read_folder(path)
    if path.name.endswith(".manifest"):
        return _read_folder(path.parent)
    if manifests := [
        file for file in path.parent.glob("*.aof.manifest") if path.name in _names(file)
    ]:
        raise RedisHaError(
            f"{path} is only a part of the data: pass the directory {manifests[0].parent}"
        )
    with path.open("rb") as file:
        start = file.read(max(map(len, rdb.MAGIC)))
    is_named = path.suffix in SUFFIXES and (not start or start.startswith((b"#", *rdb.MAGIC)))
    if not (is_named or start.startswith(STARTS) or _has_preamble(path)):
        return None
    return AppendOnlyFiles(path, (path,), f"file {shlex.quote(path.name)} seq 1 type b\n")


def _has_preamble(path: Path) -> bool:
    """Return True if commands follow a snapshot, as in the file of Redis 6."""
    with mapped(path) as content:
        has_more = content[: len("REDIS")] in rdb.MAGIC and not rdb.is_snapshot(path)
        return has_more and bool(FIRST_COMMAND.search(content))


def _read_folder(folder: Path) -> AppendOnlyFiles:
    if (folder / FOLDER).is_dir():
        folder /= FOLDER
    manifests = [*folder.glob("*.manifest")]
    if len(manifests) != 1:
        raise RedisHaError(
            f"{folder} has {len(manifests) or 'no'} manifests of append-only files: pass the "
            f"directory {FOLDER}, or a file"
        )
    names = _names(manifests[0])
    files = tuple(folder / name for name in names)
    if missing := [file.name for file in files if not file.is_file()]:
        raise RedisHaError(f"{folder} is missing {', '.join(missing)}, which its manifest lists")
    if not files:
        raise RedisHaError(f"{manifests[0]} lists no files")
    return AppendOnlyFiles(folder, files, "".join(names.values()))


def _names(manifest: Path) -> dict[str, str]:
    """Return the files that a manifest lists, each with its line.

    Raises:
        RedisHaError: the file is not a manifest.
    """
    names: dict[str, str] = {}
    if manifest.stat().st_size > MANIFEST_LIMIT:
        raise RedisHaError(f"{manifest} is not a valid manifest: it is over 1 MiB")
    for line in manifest.read_text(encoding="utf-8", errors="replace").splitlines():
        if not line.strip() or line.startswith("#"):
            continue
        entries = disk.parse_manifest(line)
        if not disk.ENTRY.match(line) or any("/" in name for name, _, _ in entries):
            raise RedisHaError(f"{manifest} is not a valid manifest: `{line[:80]}`")
        names |= {name: f"{line}\n" for name, _, _ in entries}
    return names


Run = Callable[[str, str], Result]
"""Runs a checker, given the names of the program and the file."""


def check(files: AppendOnlyFiles, run: Run) -> None:
    """Check every file.

    Raises:
        RedisHaError: one is damaged, or its last command is not complete.
    """
    for path in files.files:
        if not path.stat().st_size:
            continue
        result = run(trial.CHECK if rdb.is_snapshot(path) else CHECK, path.name)
        if not result.ok:
            raise RedisHaError(f"{path} {_problem(result)}")


def _problem(result: Result) -> str:
    """Return what is wrong with a file, and how to fix it."""
    positions = dict(_positions(result.stdout))
    if "ok_up_to" not in positions:
        return f"is damaged: {last_line(result.stdout + result.stderr)}"
    return (
        f"is damaged or incomplete after {positions['ok_up_to']} of {positions['size']} bytes: "
        f"`{CHECK} --fix` removes the rest, with all later writes; run it on a copy"
    )


def _positions(output: str) -> Iterator[tuple[str, str]]:
    """Yield the numbers that the checker prints: `size=57, ok_up_to=50`."""
    for word in output.replace(",", " ").split():
        name, separator, value = word.partition("=")
        if separator and value.isdigit():
            yield name, value
