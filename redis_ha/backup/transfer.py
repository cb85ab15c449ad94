"""Copy dumps between this machine and the nodes, where they stay on the disk of the data."""

from collections.abc import Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager, suppress
from functools import partial
from pathlib import Path
from secrets import token_hex
from typing import IO, Any, Protocol, runtime_checkable

import redis

from redis_ha import progress
from redis_ha.backup import sync, trial
from redis_ha.backup.merge.protocol import Refused
from redis_ha.cluster.changing import wait
from redis_ha.cluster.reading.client import redis_client
from redis_ha.errors import CheckFailed, RedisHaError, Unreachable
from redis_ha.guard import history
from redis_ha.nodes import Node, facts
from redis_ha.nodes.environment import Environment
from redis_ha.provision.files import DATA
from redis_ha.provision.stored_data import UPLOAD_FOLDER
from redis_ha.text import last_line

SILENCE_S = 30
"""The longest pause of a transfer. While the replica writes the snapshot, it sends an empty line
each second."""
SCRATCH = "temp-check."
"""Starts the name of a folder in the data directory. Names with `temp-` never count as data."""


@runtime_checkable
class RemoteNode(Protocol):
    """A node at the other end of a connection, which may be slow."""

    def download(self, path: str) -> AbstractContextManager[IO[bytes]]:
        """Open a file of the node as root."""


@contextmanager
def scratch_folder(node: Node) -> Iterator[str]:
    """Yield a new private folder beside the data of a node, for a command without the lock."""
    folder = f"{node.path(DATA)}/{SCRATCH}{token_hex(8)}"
    with node.journaled("upload", folder):
        node.run("mkdir", "-m", "700", folder, sudo=True)
        try:
            yield folder
        finally:
            with suppress(RedisHaError):  # it must not hide why the node is gone
                node.run("rm", "-rf", folder, sudo=True)


def require_room(node: Node, size: int) -> None:
    """Check that a node has room for the new data, and that `save_data` keeps the old."""
    folder = node.path(DATA)
    others = (
        UPLOAD_FOLDER,
        f"{SCRATCH}*",
        history.FOLDER,
        history.UNDO_FOLDER,
        "*.replaced-*",
        "vendor-*",
    )
    unused = (f"--exclude={name}" for name in others)
    free = node.run("df", "-B1M", "--output=avail", folder, sudo=True).stdout.split()[-1]
    used = facts.listing(node, "du", "-sDm", *unused, folder)[0].split()
    needed_mib = max(int(used[0]), size >> 20) + 1
    if int(free) <= needed_mib:
        raise CheckFailed(
            f"{folder} has {free} MiB free, and needs more than {needed_mib} to keep "
            "the current data",
            node=node.name,
            fix="nothing was changed: free disk space, and repeat the command",
        )


def upload(paths: Sequence[Path], node: Node, folder: str) -> list[str]:
    """Copy files of any size to a folder in the data directory of a node; return their paths.

    Raises:
        CheckFailed: they would leave its Redis too little room.
        CommandFailed: the node cannot write them.
    """

    def send(path: Path, stream: IO[bytes]) -> None:
        size = path.stat().st_size
        with (
            path.open("rb") as file,
            progress.step(node.name, f"receiving {path.name}", size) as on_progress,
        ):
            while chunk := file.read(sync.CHUNK):
                stream.write(chunk)
                on_progress(file.tell())

    require_room(node, 2 * sum(path.stat().st_size for path in paths))
    for path in paths:
        command = ("dd", f"of={folder}/{path.name}", "bs=1M", "status=none")
        node.feed(partial(send, path), *command, sudo=True).checked(node.name)
    return [f"{folder}/{path.name}" for path in paths]


def receive(environment: Environment, node: Node, target: Path) -> None:
    """Write a snapshot of a node's Redis to a file of this machine.

    Raises:
        Unreachable: the connection was lost.
        RedisHaError: the server refuses.
    """
    with redis_client(environment, node) as client:
        connection: Any = client.connection_pool.get_connection()
        with suppress(redis.ResponseError):
            connection.send_command(*sync.ONLY_SNAPSHOT)
            connection.read_response()
        connection.send_command("SYNC")
        connection._sock.settimeout(SILENCE_S)
        with connection._sock.makefile("rb") as stream, _transfer_errors(node):
            with wait.showing_loads(environment, [node]):
                size = sync.announced_size(stream)
            save(node, stream, size, target)


def receive_on(environment: Environment, node: Node, path: str) -> int:
    """Write a snapshot of a node's Redis to a file of that node, and return its size.

    Raises:
        RedisHaError: the server refuses, or the disk has no room.
    """
    request = {"server": trial.access_to(environment, node)._asdict(), "path": path}
    with wait.showing_loads(environment, [node]):
        result = trial.run_module(node, "sync", request)
    if not result.ok:
        raise RedisHaError(last_line(result.stderr), node=node.name)
    return int(result.stdout)


def save(node: Node, stream: IO[bytes], size: int, target: Path) -> None:
    """Write the backup that a node sends to a file.

    Raises:
        Unreachable: the connection was lost.
    """
    with (
        target.open("wb") as file,
        progress.step(node.name, "sending the backup", size) as on_progress,
        _transfer_errors(node),
    ):
        sync.copy(stream, size, file, on_progress)


@contextmanager
def _transfer_errors(node: Node) -> Iterator[None]:
    try:
        yield
    except Refused as error:
        raise RedisHaError(f"{node.name} did not send a backup: {error}") from error
    except (TimeoutError, ConnectionError, EOFError) as error:
        raise Unreachable(f"{node.name}: the transfer of the backup was interrupted") from error
