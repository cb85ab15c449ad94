"""The data to restore: their file, and whether the Redis of a node can load them."""

import os
import re
import shutil
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path

from redis_ha import archive, encryption, input_files
from redis_ha.backup import append_only, rdb, retention, transfer, trial
from redis_ha.backup.aof import mapped
from redis_ha.backup.append_only import AppendOnlyFiles
from redis_ha.backup.history import shown
from redis_ha.backup.rdb import BackupFile
from redis_ha.backup.result import file_name
from redis_ha.backup.sync import CHUNK
from redis_ha.errors import Diagnosis, RedisHaError, Unwritable
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.places import CMD
from redis_ha.providers import Log
from redis_ha.provision.capacity import database_refusal
from redis_ha.text import MIB, last_line, printable

Source = BackupFile | AppendOnlyFiles
UNCHANGED = "nothing was changed"
APPLY = f"; if the set runs, apply that with `{CMD} up`; then repeat the command"
"""On new nodes a plain `up` would open an empty set to clients."""
UNSAVED = (
    "no temporary server could make a snapshot of the data, so Redis loads the append-only files "
    f"itself; `{CMD} doctor` says whether it would skip commands as the user `default`"
)
NEXT_SNAPSHOT = re.compile(rb"\xff(?:.{8})?(?:REDIS00\d\d|VALKEY\d{3})[\xfa-\xff]", re.DOTALL)
"""The end of a snapshot, since RDB version 5 with a checksum, and the start of another."""
TEMPORARY_PLACES = ("/tmp", "/var/tmp")  # noqa: S108 - the names are random
"""The first is often small, or takes memory."""
NEWER_S = 60
"""A server that stops writes both kinds of files within this time."""
SETTINGS_THAT_HELP = {
    r"module|[Uu]nknown command": "install the module on each node, add `loadmodule PATH` to its "
    f"redis.conf, and run `{CMD} restart --rolling`",
    r"format version": "install a server that reads this format; Valkey tries newer formats with "
    '`rdb-version-check = "relaxed"` in `redis.directives`',
    r"more (than \d+ )?databases": "raise `redis.databases`",
}
"""Advice, keyed by a pattern for the server's error."""


@contextmanager
def opened(path: Path, key: encryption.Key) -> Iterator[Source]:
    """Find the data at a path. A file is decrypted and unpacked for the duration of the block.

    Args:
        key: where the private key for an encrypted file is.

    Raises:
        RedisHaError: they are not Redis data, a file is missing, or decryption fails.
    """
    if path.exists() and not path.is_file() and not path.is_dir():
        raise RedisHaError(f"{path} is neither a file nor a directory")
    with tempfile.TemporaryDirectory(prefix="redis-ha-", dir=roomiest_place()) as folder:
        plain, suffix = path, ".aof" if ".aof" in path.suffixes[-3:-1] else ""
        if plain.is_file() and encryption.is_encrypted(plain):
            encryption.decrypt(path, plain := Path(folder, f"decrypted{suffix}"), key)
        if plain.is_file():
            plain = _unpacked(plain, Path(folder, f"unpacked{suffix}"), path)
        found = append_only.read(plain) or _snapshot(plain, path)
        yield found if plain == path else replace(found, origin=path)


def roomiest_place() -> Path | None:
    """Return the folder for large temporary files, None if the operator has chosen one."""
    if os.environ.get("TMPDIR"):
        return None
    writable = (Path(place) for place in TEMPORARY_PLACES if os.access(place, os.W_OK))
    return max(writable, key=lambda place: shutil.disk_usage(place).free >> 30, default=None)


def _start(path: Path) -> bytes:
    with path.open("rb") as file:
        return file.read(max(map(len, rdb.MAGIC)))


def _unpacked(path: Path, target: Path, given: Path) -> Path:
    """Return the decompressed file. Only Redis data are decompressed in full."""
    if not (opener := input_files.decompressor(_start(path))):
        return path
    try:
        with opener(path) as packed, target.open("wb") as file:
            file.write(start := packed.read(CHUNK))
            if start.startswith((*rdb.MAGIC, *append_only.STARTS)):
                shutil.copyfileobj(packed, file, CHUNK)
    except archive.DAMAGE as error:
        if isinstance(error, OSError) and error.errno:
            raise Unwritable("", str(target), str(error.strerror)) from None
        raise RedisHaError(f"{given} cannot be unpacked: {error}") from None
    return target


def _snapshot(path: Path, given: Path) -> BackupFile:
    if not _start(path).startswith(rdb.MAGIC):
        raise RedisHaError(
            f"{given} is neither a Redis snapshot (RDB) nor an append-only file",
            fix="pass such a file, plain or compressed with gzip, bzip2 or xz, or an "
            f"{append_only.FOLDER}; unpack any other format or archive first",
        )
    with mapped(path) as content:
        if NEXT_SNAPSHOT.search(content):
            raise RedisHaError(
                f"{given} has several snapshots, and a server would load only the first",
                fix="pass one of them; to combine data, copy the keys into one Redis first",
            )
    return BackupFile(path, path.stat().st_size, None)


def files_of(source: Source) -> tuple[Path, ...]:
    """Return the files that Redis loads."""
    return source.files if isinstance(source, AppendOnlyFiles) else (source.path,)


def size(source: Source) -> int:
    """Return the bytes of these files."""
    return sum(path.stat().st_size for path in files_of(source))


def name(source: Source) -> Path:
    """Return the file or the folder with the data, as the operator knows it."""
    return source.origin or source.path


def other_set(environment: Environment, source: Source) -> str:
    """Return a warning if the name of a backup shows that it is of another set."""
    topology = environment.topology
    # The backups of `--sentinels` are named after the master.
    own = map(file_name, (topology.name, topology.sentinel.master_name))
    match = retention.NAME.match(name(source).name)
    if not match or match["set"] in own:
        return ""
    return f"the backup is of the set {printable(match['set'])}, not of {topology.name}"


def notes(source: Source) -> Iterator[str]:
    """Yield which files were chosen, and a warning if there are newer ones next to them."""
    written_s = max(path.stat().st_mtime for path in files_of(source))
    if not source.path.is_dir():
        file = name(source) if name(source).exists() else source.path  # it may come from a node
        yield f"the data are {name(source)}, written {shown(file.stat().st_mtime)}"
        return
    yield f"the data are the append-only files in {source.path}, written {shown(written_s)}"
    for snapshot in sorted(source.path.parent.glob("*.rdb")):
        if (saved_s := snapshot.stat().st_mtime) > written_s + NEWER_S:
            yield f"warning: {snapshot} is newer, from {shown(saved_s)}; pass that file to use it"


def upload(
    environment: Environment,
    node: Node,
    source: Source,
    folder: str,
    log: Log,
    *,
    config: str = "",
    saves: bool = False,
) -> trial.Trial:
    """Copy data to a folder of a node, and load them into a temporary server there.

    Args:
        config, saves: as for `trial.load_on`.

    Raises:
        RedisHaError: the node's Redis cannot load them, or would lose some of their keys.
    """
    files = transfer.upload(files_of(source), node, folder)
    manifest = source.manifest if isinstance(source, AppendOnlyFiles) else ""
    databases = environment.topology.redis.databases
    loaded = trial.load_on(node, files, databases, manifest, config, saves=saves)
    if loaded.obstacle or (loaded.error and manifest and not _setting_for(loaded.error)):
        _run_checker(node, source, folder)  # it reports where the damage is
    judge(environment, node, loaded, log)
    if saves and manifest and not loaded.is_saved:
        log(f"warning: {UNSAVED}")
    return loaded


def judge(environment: Environment, node: Node, loaded: trial.Trial, log: Log) -> None:
    """Log what a temporary server has loaded; raise as `upload` does."""
    databases = environment.topology.redis.databases
    if loaded.error:
        setting = _setting_for(loaded.error)
        fix = f"{UNCHANGED}: {setting}{APPLY}" if setting else UNCHANGED
        raise RedisHaError(f"cannot load the data: {loaded.error}", server=node.name, fix=fix)
    if reason := database_refusal(databases, loaded.counts):
        raise RedisHaError(reason, fix=UNCHANGED)
    limits = (loaded.maxmemory, environment.topology.redis.maxmemory_bytes)
    if (limit := min(filter(None, limits), default=0)) and loaded.used_memory > limit:
        raise RedisHaError(_too_large(loaded, limit))
    for failure in loaded.failures:
        log(f"warning: some writes fail and are lost, the first with {printable(failure)}")
    if loaded.obstacle:
        log(f"{node.name}: the data are checked, but not loaded: {printable(loaded.obstacle)}")
        return
    keys, memory = sum(loaded.counts.values()), loaded.used_memory / MIB
    expired = f"; {loaded.expired:,} more have expired, and stay gone" if loaded.expired else ""
    log(f"{node.name}: a temporary server has loaded {keys:,} keys in {memory:,.1f} MiB{expired}")


def _setting_for(error: str) -> str:
    return next((fix for text, fix in SETTINGS_THAT_HELP.items() if re.search(text, error)), "")


def _too_large(loaded: trial.Trial, limit: int) -> Diagnosis:
    used = f"{'at least ' if loaded.obstacle else ''}{loaded.used_memory / MIB:,.1f} MiB"
    return Diagnosis(
        f"the data need {used} of memory, and `maxmemory` is {limit / MIB:,.1f} MiB",
        fix=f"{UNCHANGED}: raise `redis.maxmemory`{APPLY}",
    )


def _run_checker(node: Node, source: Source, folder: str) -> None:
    """Check the files on a node with `redis-check-rdb` or `redis-check-aof`."""
    if isinstance(source, AppendOnlyFiles):
        append_only.check(source, lambda tool, file: trial.check_on(node, tool, f"{folder}/{file}"))
    elif not (result := trial.check_on(node, trial.CHECK, f"{folder}/{source.path.name}")).ok:
        reason = last_line(result.stdout + result.stderr)
        raise RedisHaError(f"cannot load the data: {reason}", server=node.name, fix=UNCHANGED)
