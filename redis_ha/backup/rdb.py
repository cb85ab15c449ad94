"""Backups: a copy of all data, taken from a replica while the clients go on."""

import re
import shlex
import shutil
import time
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import asdict, dataclass, replace
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from typing import IO, Any

import redis

from redis_ha import encryption, proc
from redis_ha.cluster import query
from redis_ha.cluster.client import redis_client
from redis_ha.errors import (
    CheckFailed,
    ProviderError,
    RedisHaError,
    Unreachable,
    Unwritable,
)
from redis_ha.inventory.model import Backup
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.nodes.systemd import LOADS_S
from redis_ha.places import CMD, WORKSPACE
from redis_ha.proc import Result
from redis_ha.providers import EXISTING
from redis_ha.providers.local import find_tool
from redis_ha.text import last_line

CHECK = "redis-check-rdb"
KEYS = re.compile(r"\] (\d+) keys read")
FOREIGN_FORMAT = ("Can't handle RDB format version", "Wrong signature")
"""The checker's messages about a file of another product or of a newer version."""
MAGIC = (b"REDIS", b"VALKEY")
"""The first bytes of a snapshot."""
END, CHECKSUM_BYTES = 0xFF, 8
"""The last byte of the data in a snapshot, and the length of the checksum after it."""
SILENCE_S = 30
"""The longest pause of a transfer. While the replica writes the snapshot, it sends an empty line
each second."""
CHUNK = 1 << 20
STAMP = "%Y%m%d-%H%M%S"
SUFFIX = ".rdb"
ABANDONED_S = 86_400
"""A temporary file that is older belongs to a killed command."""


@dataclass(frozen=True)
class BackupFile:
    """A backup or another snapshot that was checked.

    Args:
        keys: the number of keys, None if no checker on this machine reads this format.
    """

    path: Path
    size: int
    keys: int | None

    def as_json(self) -> dict[str, Any]:
        return {**asdict(self), "path": str(self.path)}

    def __str__(self) -> str:
        size = f"{self.size / 1e6:.1f} MB"
        if encryption.is_encrypted(self.path):
            size += ", encrypted"
        if self.keys is None:
            return f"{size}, complete; no {CHECK} of this version is here to check the content"
        return f"{self.keys} keys, {size}, checked"


def take(environment: Environment, folder: Path | None = None) -> BackupFile:
    """Save all data of a replica to a file, and delete the oldest files beyond `backup.keep`.

    The master is never asked: it would list this machine as a replica, and Sentinel would keep it.

    Args:
        folder: where to save it, None for `backup.folder`.

    Raises:
        CheckFailed: no replica is in sync, or the file is damaged.
        RedisHaError: the replica refuses, or the file cannot be written.
    """
    settings = environment.topology.table(Backup)
    folder = folder or WORKSPACE / settings.folder
    if settings.recipient:
        encryption.require_program()
    source = _source(environment)
    name = environment.topology.name
    path = folder / f"{name}-{datetime.now(UTC):{STAMP}}{SUFFIX}"
    draft, encrypted = path.with_suffix(".part"), path.with_suffix(".part.age")
    try:
        folder.mkdir(parents=True, exist_ok=True, mode=0o700)
        draft.touch(mode=0o600)
        with draft.open("wb") as content:
            _receive(environment, source, content)
        takes_commands = environment.choice.name != EXISTING
        file = check(draft, environment.nodes[source] if takes_commands else None)
        if settings.recipient:
            encryption.encrypt(draft, encrypted, settings.recipient)
            path = path.with_name(f"{path.name}{encryption.SUFFIX}")
        (encrypted if settings.recipient else draft).rename(path)
    except OSError as error:
        raise Unwritable("", str(error.filename or path), str(error.strerror or error)) from None
    finally:
        draft.unlink(missing_ok=True)
        encrypted.unlink(missing_ok=True)
    for old in (*backups(folder, name)[: -settings.keep], *_abandoned(folder, name)):
        old.unlink()
    return replace(file, path=path, size=path.stat().st_size)


def _abandoned(folder: Path, name: str) -> list[Path]:
    """Return the files of commands that were killed: they are not encrypted yet."""
    drafts = folder.glob(f"{name}-*.part*")
    return [path for path in drafts if time.time() - path.stat().st_mtime > ABANDONED_S]


def _source(environment: Environment) -> str:
    """Return the replica that lacks the least of its master's data."""
    snapshot = query.read_snapshot(environment)
    replicas = [server for server in snapshot.replicas if server.is_in_sync]
    if not replicas:
        raise CheckFailed(
            f"no replica is in sync, and a backup never comes from the master; `{CMD} status` "
            "shows the reason"
        )
    return min(replicas, key=lambda server: server.lag_bytes or 0).name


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
                raise Unreachable(f"{source}: the transfer of the backup has ended early") from None


def _announced_size(stream: IO[bytes], source: str) -> int:
    line = b"\n"
    while line == b"\n":
        line = stream.readline()
    if not line.startswith(b"$"):
        reply = line.decode(errors="replace").strip("-\r\n") or "it closed the connection"
        raise RedisHaError(f"{source} sends no backup: {reply}")
    return int(line[1:])


def _copy(stream: IO[bytes], size: int, file: IO[bytes]) -> None:
    while size:
        chunk = stream.read(min(size, CHUNK))
        if not chunk:
            raise EOFError
        file.write(chunk)
        size -= len(chunk)


def check(path: Path, node: Node | None = None) -> BackupFile:
    """Check a snapshot with the program of the server on this machine.

    Args:
        node: checks formats that the server on this machine cannot read.

    Raises:
        CheckFailed: it is damaged, or no snapshot.
    """
    size = path.stat().st_size
    with path.open("rb") as file:
        start = file.read(max(map(len, MAGIC)))
    if not start.startswith(MAGIC):
        raise CheckFailed(f"{path} is no snapshot of Redis (RDB)")
    if not is_snapshot(path):
        raise CheckFailed(f"{path} is not complete")
    result = check_here(path) or (node and _check_on(node, path))
    if not result:
        return BackupFile(path, size, None)
    keys = KEYS.search(result.stdout)
    if not result.ok or not keys:
        raise CheckFailed(f"{path} is damaged: {last_line(result.stdout + result.stderr)}")
    return BackupFile(path, size, int(keys[1]))


def is_snapshot(path: Path) -> bool:
    """Say whether a file has the start and the end of a snapshot."""
    with path.open("rb") as file:
        start = file.read(max(map(len, MAGIC)))
        file.seek(max(0, path.stat().st_size - CHECKSUM_BYTES - 1))
        return start.startswith(MAGIC) and file.read(1) == bytes([END])


def check_here(path: Path, program: str = CHECK) -> Result | None:
    """Return the output of the checker, None without one that reads this format."""
    try:
        result = proc.run(*shlex.split(find_tool(program)), str(path), check=False)
    except ProviderError:  # no server is installed here
        return None
    return None if any(text in result.stdout for text in FOREIGN_FORMAT) else result


def _check_on(node: Node, path: Path) -> Result:
    """Return the output of the checker on a node."""
    with node.upload({}) as folder:
        copy(path, node, f"{folder}/{path.name}")
        return run_check(node, f"{folder}/{path.name}")


def run_check(node: Node, path: str, program: str = CHECK) -> Result:
    """Run the checker on a file of a node."""
    on_machine = (node.processes.program(program),)
    command = on_machine if node.is_machine else shlex.split(find_tool(program))
    return node.run(*command, path, sudo=True, check=False, timeout_s=LOADS_S)


def copy(path: Path, node: Node, target: str, *, sudo: bool = False) -> None:
    """Copy a file of any size to a node.

    Raises:
        CommandFailed: the node cannot write it.
    """
    with path.open("rb") as file:
        content = partial(shutil.copyfileobj, file)
        node.feed(content, "dd", f"of={target}", "bs=1M", "status=none", sudo=sudo).checked(
            node.name
        )


def backups(folder: Path, name: str) -> list[Path]:
    """Return the backups of an environment in a folder, the oldest first."""

    def stamps() -> Iterator[Path]:
        for path in folder.glob(f"{name}-*{SUFFIX}*"):
            stem = path.name.removesuffix(encryption.SUFFIX).removesuffix(SUFFIX)
            with suppress(ValueError):
                datetime.strptime(stem.removeprefix(f"{name}-"), STAMP)
                yield path

    return sorted(stamps())
