"""Backups: a copy of all data, taken from a replica without interrupting clients."""

import time
from contextlib import ExitStack, suppress
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import Any

from redis_ha import debug, encryption, proc
from redis_ha.backup import private_tmp, result, retention, transfer, trial
from redis_ha.backup.result import BackupResult
from redis_ha.backup.temporary_server import spare_memory
from redis_ha.backup.trial import Counts, Trial
from redis_ha.cluster.judging import health
from redis_ha.cluster.reading import certificates, query
from redis_ha.cluster.state import RedisState
from redis_ha.errors import (
    CheckFailed,
    CommandFailed,
    ProviderError,
    RedisHaError,
    Unwritable,
)
from redis_ha.inventory.model import Backup
from redis_ha.nodes import TRANSFER_S
from redis_ha.nodes.environment import Environment
from redis_ha.places import CMD, WORKSPACE, hide_from_git
from redis_ha.providers import EXISTING, Log, no_log
from redis_ha.providers.local import find_server
from redis_ha.provision.capacity import databases_in_use
from redis_ha.state import sync_to_disk
from redis_ha.text import last_line, printable

MAGIC = (b"REDIS", b"VALKEY")
"""The first bytes of a snapshot."""
END, CHECKSUM_BYTES = 0xFF, 8
"""The last byte of the data in a snapshot, and the length of the checksum after it."""
BUILT_IN_MODULES = {"vectorset", "lua"}
"""INFO lists these parts of Redis 8 and Valkey 9 as modules."""
ANY_DATABASES = 1024
"""Enough databases for a server that does not show its settings."""


@dataclass(frozen=True)
class BackupFile:
    """A backup or another complete snapshot.

    Args:
        keys: the number of keys, None if no server has loaded it.
        origin: the encrypted or compressed file that it comes from.
    """

    path: Path
    size: int
    keys: int | None
    origin: Path | None = None

    def as_json(self) -> dict[str, Any]:
        return {"path": str(self.path), "size": self.size, "keys": self.keys}

    def __str__(self) -> str:
        size = f"{self.size / 1e6:.1f} MB"
        if encryption.is_encrypted(self.path):
            size += ", encrypted"
        if self.keys is None:
            return f"{size}, complete, but not loaded"
        return f"{self.keys} keys, {size}, checked"


def take(environment: Environment, folder: Path | None = None, log: Log = no_log) -> BackupFile:
    """Save all data of a replica to a file, delete old files, and write the result file.

    The master is never asked: it would list this machine as a replica, and Sentinel would keep it.

    Args:
        folder: where to save it, None for `backup.folder`.

    Raises:
        CheckFailed: no replica is in sync, or the file is damaged.
        RedisHaError: the replica refuses, or the file cannot be written.
    """
    settings, name = environment.topology.table(Backup), environment.topology.name
    folder = folder or WORKSPACE / settings.folder
    record = result.path(folder, name)
    try:
        file, counts = _save(environment, folder, log)
    except BaseException as error:
        with suppress(Unwritable):
            reason = environment.masked(_reason(error))
            result.write(record, replace(result.read(record), attempt_s=time.time(), error=reason))
        raise
    last, now_s = result.read(record), time.time()
    new = replace(
        last,
        attempt_s=now_s,
        error="",
        good_s=now_s,
        file=file.path.name,
        size=file.size,
        keys=file.keys,
        after_error=last.after_error if settings.after else "",  # until the command has worked
        uncopied_s=(last.uncopied_s or now_s) if settings.after else None,
        counts=last.counts | {file.path.name: counts},
    )
    result.write(record, _rotate(file.path, name, new, settings.keep, log))
    return file


def _reason(error: BaseException) -> str:
    """Return why a step has ended. systemd's time limit arrives as an interrupt."""
    if isinstance(error, KeyboardInterrupt):
        return "it was stopped before its end"
    return str(error) if isinstance(error, RedisHaError) else debug.describe(error)


def _rotate(path: Path, name: str, last: BackupResult, keep: int, log: Log) -> BackupResult:
    """Compare a new backup with the one before it, and delete old files."""
    older = [other for other in retention.backups(path.parent, name) if other != path]
    files = [*older, path]
    last = retention.compare(files, last, keep, partial(_count_again, log=log))
    for draft in retention.abandoned(path.parent, name):
        draft.unlink()
    return retention.rotate(files, last, keep, log)


def _count_again(path: Path, log: Log) -> Counts | None:
    """Return the keys in an earlier backup, None if it is encrypted or does not load here."""
    with suppress(OSError, RedisHaError):
        if is_snapshot(path):
            log(f"counting the keys in {path.name}, which the result file does not list")
            loaded = trial.load_here(path, ANY_DATABASES)
            return None if loaded.error or loaded.obstacle else loaded.counts
    return None


def run_after(environment: Environment, file: BackupFile) -> None:
    """Run `backup.after` for a new backup.

    Raises:
        CheckFailed: it fails; the result file says so too.
    """
    if not (command := environment.topology.table(Backup).after):
        return
    record = result.path(file.path.parent, environment.topology.name)
    last = result.read(record)
    try:
        reason = environment.masked(printable(_copy(command, file.path)))
    except BaseException as error:
        result.write(record, replace(last, after_error=f"`backup.after`: {_reason(error)}"))
        raise
    if reason:
        result.write(record, replace(last, after_error=reason))
        raise CheckFailed(reason, fix="the backup itself is good")
    result.write(record, replace(last, after_error="", uncopied_s=None))


def _copy(command: str, path: Path) -> str:
    """Run `backup.after`; return why there may be no copy, or nothing."""
    before = private_tmp.files()
    try:
        argument = str(path.absolute())
        proc.run("sh", "-c", command, "sh", argument, timeout_s=TRANSFER_S, may_prompt=True)
    except CommandFailed as error:  # its message has the command, which may have a password
        return f"`backup.after` ended with status {error.status}: {last_line(error.output)}"
    if lost := private_tmp.files() - before:
        return (
            f"`backup.after` has written {min(lost)}, which systemd deletes when the unit ends; "
            "copy to another folder, and have the command remove its temporary files"
        )
    return ""


def _save(environment: Environment, folder: Path, log: Log) -> tuple[BackupFile, Counts]:
    """Receive, verify and encrypt a backup. It gets its name at the end."""
    recipient = environment.topology.table(Backup).recipient
    path = retention.new_path(folder, environment.topology.name)
    draft, encrypted = path.with_suffix(".part"), path.with_suffix(".part.age")
    try:
        folder.mkdir(parents=True, exist_ok=True, mode=0o700)
        hide_from_git(folder, "/*.rdb", "/*.age", "/*.part")
        if recipient:
            encryption.require_program()
        source = _source(environment)
        draft.touch(mode=0o600)
        loaded = _fetch(environment, source, draft)
        if recipient:
            encryption.encrypt(draft, encrypted, recipient)
            path = path.with_name(f"{path.name}{encryption.SUFFIX}")
        _store(encrypted if recipient else draft, path)
    except OSError as error:
        raise Unwritable("", str(error.filename or path), str(error.strerror or error)) from None
    finally:
        for file in (draft, encrypted):
            with suppress(OSError):
                file.unlink()
    size = path.stat().st_size
    if not loaded.obstacle:
        return BackupFile(path, size, sum(loaded.counts.values())), loaded.counts
    log(f"the backup could not be test-loaded: {printable(loaded.obstacle)}")
    return BackupFile(path, size, None), databases_in_use(source.info)


def _store(draft: Path, path: Path) -> None:
    """Give a backup its name. It must survive a power cut before older ones are deleted."""
    sync_to_disk(draft)
    draft.rename(path)
    with suppress(OSError):  # some network file systems cannot sync a folder
        sync_to_disk(path.parent)


def _fetch(environment: Environment, source: RedisState, path: Path) -> Trial:
    """Write a snapshot to a file, and test-load it here or on its node. It is downloaded once.

    Raises:
        CheckFailed: it is damaged.
    """
    node = environment.nodes[source.name]
    if isinstance(node, transfer.RemoteNode) and not _suits_this_machine(source):
        loaded = _fetch_checked(environment, source, node, path)
    else:
        transfer.receive(environment, node, path)
        loaded = _judge(environment, source, path)
    if not is_snapshot(path):
        raise CheckFailed("sent an incomplete snapshot", server=source.name)
    if loaded.error:
        raise CheckFailed(f"sent a damaged snapshot: {loaded.error}", server=source.name)
    return loaded


def _fetch_checked(
    environment: Environment, source: RedisState, remote: transfer.RemoteNode, path: Path
) -> Trial:
    """Have the node test-load a snapshot before the download. If it cannot, try that here."""
    node = environment.nodes[source.name]
    with ExitStack() as stack:
        try:
            copy = f"{stack.enter_context(transfer.scratch_folder(node))}/backup.snapshot"
            size = transfer.receive_on(environment, node, copy)
            loaded = trial.load_on(node, [copy], _databases(source))
        except RedisHaError as error:
            loaded = Trial(obstacle=str(error))
            transfer.receive(environment, node, path)
        else:
            transfer.save(node, stack.enter_context(remote.download(copy)), size, path)
    if loaded.obstacle and not (here := _load_here(source, path)).obstacle:
        return here
    return loaded


def _judge(environment: Environment, source: RedisState, path: Path) -> Trial:
    """Load a new backup here. If that fails unexpectedly, send it back to its node."""
    loaded = _load_here(source, path)
    if not loaded.obstacle or environment.choice.name == EXISTING:
        return loaded
    node = environment.nodes[source.name]
    try:
        with transfer.scratch_folder(node) as folder:
            return trial.load_on(node, transfer.upload([path], node, folder), _databases(source))
    except RedisHaError as error:
        return Trial(obstacle=str(error))


def _load_here(source: RedisState, path: Path) -> Trial:
    """Load a backup on this machine. Only a server that can read it may call it damaged."""
    loaded = trial.load_here(path, _databases(source))
    if loaded.error and (not _reads_format(source) or "module" in loaded.error.lower()):
        reason = f"the server on this machine cannot read it ({loaded.error})"
        return Trial(obstacle=f"{reason}; install {source.server_version} here")
    return loaded


def _databases(source: RedisState) -> int:
    return int(source.settings.get("databases", ANY_DATABASES))


def _suits_this_machine(source: RedisState) -> bool:
    """Return True if this machine has the server and the memory to load a replica's data."""
    has_room = int(source.info.get("used_memory", 0)) <= spare_memory()
    modules = {module["name"] for module in source.info.get("modules", ())}
    return has_room and modules <= BUILT_IN_MODULES and _reads_format(source)


def _reads_format(source: RedisState) -> bool:
    with suppress(ProviderError):
        return bool(source.server_version and find_server()[1].loads(source.server_version))
    return False


def _source(environment: Environment) -> RedisState:
    """Return the replica with the least replication lag."""
    snapshot = query.read_snapshot(environment)
    if problem := health.connectivity_problem(snapshot):
        raise CheckFailed(problem)
    replicas = [server for server in snapshot.replicas if server.is_in_sync]
    if not replicas:
        if expired := certificates.expired(snapshot):
            raise CheckFailed(*expired)
        raise CheckFailed(
            f"no replica is in sync, and a backup never comes from the master; `{CMD} status` "
            "shows the reason"
        )
    return min(replicas, key=lambda server: server.lag_bytes or 0)


def is_snapshot(path: Path) -> bool:
    """Return True if a file has the start and the end of a snapshot."""
    with path.open("rb") as file:
        start = file.read(max(map(len, MAGIC)))
        file.seek(max(0, path.stat().st_size - CHECKSUM_BYTES - 1))
        return start.startswith(MAGIC) and file.read(1) == bytes([END])
