"""Backups: a copy of all data, taken from a replica without interrupting clients."""

import time
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import IO, Any

import redis

from redis_ha import encryption, proc
from redis_ha.backup import result, retention, trial
from redis_ha.backup.result import BackupResult
from redis_ha.backup.trial import Counts, Trial
from redis_ha.cluster.judging import health
from redis_ha.cluster.reading import query
from redis_ha.cluster.reading.client import redis_client
from redis_ha.cluster.state import RedisState
from redis_ha.errors import (
    CheckFailed,
    CommandFailed,
    ProviderError,
    RedisHaError,
    Unreachable,
    Unwritable,
)
from redis_ha.inventory.model import Backup
from redis_ha.nodes import TRANSFER_S
from redis_ha.nodes.environment import Environment
from redis_ha.places import CMD, WORKSPACE, hide_from_git
from redis_ha.providers import EXISTING, Log, no_log
from redis_ha.providers.local import find_server
from redis_ha.provision.capacity import databases_in_use
from redis_ha.text import last_line, printable

MAGIC = (b"REDIS", b"VALKEY")
"""The first bytes of a snapshot."""
END, CHECKSUM_BYTES = 0xFF, 8
"""The last byte of the data in a snapshot, and the length of the checksum after it."""
SILENCE_S = 30
"""The longest pause of a transfer. While the replica writes the snapshot, it sends an empty line
each second."""
CHUNK = 1 << 20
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
    except RedisHaError as error:
        with suppress(Unwritable):
            reason = environment.masked(str(error))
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
        counts=last.counts | {file.path.name: counts},
    )
    result.write(record, _rotate(file.path, name, new, settings.keep, log))
    return file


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
        path = str(file.path.absolute())
        proc.run("sh", "-c", command, "sh", path, timeout_s=TRANSFER_S, may_prompt=True)
    except CommandFailed as error:  # its message has the command, which may have a password
        output = environment.masked(printable(last_line(error.output)))
        reason = f"`backup.after` ended with status {error.status}: {output}"
        result.write(record, replace(last, after_error=reason))
        raise CheckFailed(reason, fix="the backup itself is good") from None
    result.write(record, replace(last, after_error=""))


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
        with draft.open("wb") as content:
            _receive(environment, source.name, content)
        loaded = _judge(environment, source, draft)
        if recipient:
            encryption.encrypt(draft, encrypted, recipient)
            path = path.with_name(f"{path.name}{encryption.SUFFIX}")
        (encrypted if recipient else draft).rename(path)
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


def _judge(environment: Environment, source: RedisState, path: Path) -> Trial:
    """Load a new backup here, or else on its node. Only a server that can read it may refuse it.

    Raises:
        CheckFailed: it is damaged.
    """
    if not is_snapshot(path):
        raise CheckFailed("sent an incomplete snapshot", server=source.name)
    databases = int(source.settings.get("databases", ANY_DATABASES))
    loaded = trial.load_here(path, databases)
    if loaded.error and not _reads_here(source, loaded.error):
        reason = f"the server on this machine cannot read it ({loaded.error})"
        loaded = Trial(obstacle=f"{reason}; install {source.server_version} here")
    if loaded.obstacle and environment.choice.name != EXISTING:
        node = environment.nodes[source.name]
        try:
            with node.upload({}) as folder:
                loaded = trial.load_on(node, trial.copy([path], node, folder), databases)
        except RedisHaError as error:
            loaded = Trial(obstacle=str(error))
    if loaded.error:
        raise CheckFailed(f"sent a damaged snapshot: {loaded.error}", server=source.name)
    return loaded


def _reads_here(source: RedisState, error: str) -> bool:
    """Return True if this machine's server can read everything that the replica can write."""
    with suppress(ProviderError):
        version = source.server_version
        return bool(version and find_server()[1].loads(version)) and "module" not in error.lower()
    return False


def _source(environment: Environment) -> RedisState:
    """Return the replica with the least replication lag."""
    snapshot = query.read_snapshot(environment)
    if problem := health.connectivity_problem(snapshot):
        raise CheckFailed(problem)
    replicas = [server for server in snapshot.replicas if server.is_in_sync]
    if not replicas:
        raise CheckFailed(
            f"no replica is in sync, and a backup never comes from the master; `{CMD} status` "
            "shows the reason"
        )
    return min(replicas, key=lambda server: server.lag_bytes or 0)


def _receive(environment: Environment, source: str, file: IO[bytes]) -> None:
    """Write the snapshot that a Redis sends to a new replica.

    Raises:
        Unreachable: the connection was lost.
        RedisHaError: the server refuses.
    """
    with redis_client(environment, environment.nodes[source]) as client:
        connection: Any = client.connection_pool.get_connection()
        # It sends no changes after the snapshot. Servers before Redis 7 don't know this.
        with suppress(redis.ResponseError):
            connection.send_command("REPLCONF", "rdb-only", "1")
            connection.read_response()
        connection.send_command("SYNC")
        connection._sock.settimeout(SILENCE_S)
        with connection._sock.makefile("rb") as stream:
            try:
                _copy(stream, _announced_size(stream, source), file)
            except (TimeoutError, ConnectionError, EOFError):
                raise Unreachable(f"{source}: the transfer of the backup was interrupted") from None


def _announced_size(stream: IO[bytes], source: str) -> int:
    line = b"\n"
    while line == b"\n":
        line = stream.readline()
    if not line.startswith(b"$"):
        reply = line.decode(errors="replace").strip("-\r\n") or "it closed the connection"
        raise RedisHaError(f"{source} did not send a backup: {reply}")
    return int(line[1:])


def _copy(stream: IO[bytes], size: int, file: IO[bytes]) -> None:
    while size:
        chunk = stream.read(min(size, CHUNK))
        if not chunk:
            raise EOFError
        file.write(chunk)
        size -= len(chunk)


def is_snapshot(path: Path) -> bool:
    """Return True if a file has the start and the end of a snapshot."""
    with path.open("rb") as file:
        start = file.read(max(map(len, MAGIC)))
        file.seek(max(0, path.stat().st_size - CHECKSUM_BYTES - 1))
        return start.startswith(MAGIC) and file.read(1) == bytes([END])
