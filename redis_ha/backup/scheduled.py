"""The backups that a timer takes on a node: their folder, and how to fetch one."""

import os
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from tempfile import TemporaryDirectory

from redis_ha import encryption
from redis_ha.backup import retention, source, transfer
from redis_ha.backup.result import file_name
from redis_ha.errors import RedisHaError, Unwritable
from redis_ha.inventory import Inventory
from redis_ha.inventory.model import Backup
from redis_ha.nodes import Node, facts
from redis_ha.nodes.environment import Environment
from redis_ha.text import printable

LATEST = "latest"


@dataclass(frozen=True, order=True)
class StoredFile:
    """A file on a node."""

    path: Path
    size: int
    written_s: float


def service_home(name: str) -> Path:
    """Return the `StateDirectory` of a set's units."""
    return Path("/var/lib", f"redis-ha-{name}")


def folder(topology: Inventory) -> Path:
    """Return the folder in which the timer keeps its backups."""
    return service_home(topology.name) / topology.table(Backup).folder


@contextmanager
def opened(environment: Environment, path: Path, key: encryption.Key) -> Iterator[source.Source]:
    """Open data as `source.opened` does. `NODE:FILE` is fetched first, unless it exists here."""
    name, colon, wanted = str(path).partition(":")
    is_remote = colon and not path.exists()
    node = environment.whole.nodes.get(name) if is_remote else None
    if not (node and isinstance(node, transfer.RemoteNode)):
        with source.opened(path, key) as data:
            yield data
        return
    file = _find(environment.topology, node, wanted)
    with TemporaryDirectory(prefix="redis-ha-", dir=source.roomiest_place()) as temporary:
        copy = Path(temporary, file.path.name)
        with node.download(str(file.path)) as stream:
            try:
                transfer.save(node, stream, file.size, copy)
            except OSError as error:
                raise Unwritable("", str(copy), str(error.strerror)) from None
        with source.opened(copy, key) as data:
            os.utime(data.path, (file.written_s, file.written_s))
            yield replace(data, origin=Path(f"{name}:{file.path}"))


def _find(topology: Inventory, node: Node, wanted: str) -> StoredFile:
    path = folder(topology) / (wanted or LATEST)
    files = sorted(_list_files(node, path.parent))
    backups = [file for file in files if _is_backup_of(topology, file.path)]
    matches = backups if wanted == LATEST else [file for file in files if file.path == path]
    if matches:
        return matches[-1]
    if not backups:
        raise RedisHaError(f"{node.name} has no backup of {topology.name} in {path.parent}")
    raise RedisHaError(
        f"{node.name} has no backup `{printable(wanted)}`" if wanted else "name a backup",
        fix=f"pass `{node.name}:{LATEST}`, or one of these:",
        details=[printable(f"{node.name}:{file.path.name}") for file in backups],
    )


def _is_backup_of(topology: Inventory, path: Path) -> bool:
    match = retention.NAME.fullmatch(path.name.removesuffix(encryption.SUFFIX))
    return match is not None and match["set"] == file_name(topology.name)


def _list_files(node: Node, directory: Path) -> Iterator[StoredFile]:
    tests = ("-maxdepth", "1", "-type", "f", "-printf", r"%s %T@ %f\n")
    for line in facts.listing(node, "find", f"{directory}/", *tests):
        size, written_s, name = line.split(" ", 2)
        yield StoredFile(directory / name, int(size), float(written_s))
