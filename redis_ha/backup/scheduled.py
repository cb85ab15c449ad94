"""The backups that a timer takes on a node: their folder, and how to fetch one."""

import os
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, replace
from pathlib import Path
from tempfile import TemporaryDirectory

from redis_ha import encryption
from redis_ha.backup import result, retention, source, transfer
from redis_ha.backup.result import BackupResult, file_name
from redis_ha.errors import ConfirmationNeeded, RedisHaError, Unwritable
from redis_ha.inventory import Inventory
from redis_ha.inventory.model import Backup
from redis_ha.nodes import Node, facts
from redis_ha.nodes.environment import Environment
from redis_ha.places import WORKSPACE
from redis_ha.provision.plan import Confirm
from redis_ha.text import printable

LATEST = "latest"
MONITOR = "monitor"
"""The role that takes them."""


@dataclass(frozen=True, order=True)
class StoredFile:
    """A file on a node."""

    path: Path
    size: int
    written_s: float


@dataclass(frozen=True)
class Listing:
    """The backups in a folder, the oldest first, and what its result file says about them.

    Args:
        node: the name of the node with the folder; empty for this machine.
    """

    node: str
    backups: Sequence[StoredFile]
    record: BackupResult

    @property
    def newest_with_keys(self) -> StoredFile:
        """Return the newest backup that is not known to be empty, or else the newest."""
        filled = (file for file in reversed(self.backups) if self._count(file) != 0)
        return next(filled, self.backups[-1])

    def before_loss(self, file: StoredFile) -> StoredFile | None:
        """Return the last backup before a sudden loss that a later one still shows."""
        counts = self.record.counts
        if file.path.name not in counts:
            return None
        for earlier in reversed(self.backups[: self.backups.index(file)]):
            name = earlier.path.name
            lacking = retention.lost_databases(counts.get(name, {}), counts[file.path.name])
            if {*lacking} & {*self.record.losses.get(name, ())}:
                return earlier
        return None

    def name(self, file: StoredFile) -> str:
        """Return a backup as `restore` takes it."""
        return printable(f"{self.node}:{file.path.name}" if self.node else str(file.path))

    def keys(self, file: StoredFile) -> str:
        """Return the number of keys in parentheses; empty if it is unknown."""
        count = self._count(file)
        return "" if count is None else f" ({count:,} {'key' if count == 1 else 'keys'})"

    def line(self, file: StoredFile) -> str:
        return self.name(file) + self.keys(file)

    def _count(self, file: StoredFile) -> int | None:
        counts = self.record.counts.get(file.path.name)
        return None if counts is None else sum(counts.values())


def service_home(name: str) -> Path:
    """Return the `StateDirectory` of a set's units."""
    return Path("/var/lib", f"redis-ha-{name}")


def folder(topology: Inventory) -> Path:
    """Return the folder in which the timer keeps its backups."""
    return service_home(topology.name) / topology.table(Backup).folder


@contextmanager
def opened(
    environment: Environment, path: Path, key: encryption.Key, confirm: Confirm
) -> Iterator[source.Source]:
    """Open data as `source.opened` does. `NODE:FILE` is fetched first, unless it exists here.

    Args:
        confirm: asks whether to use `latest` although it follows a sudden loss.
    """
    name, colon, wanted = str(path).partition(":")
    is_remote = colon and not path.exists()
    node = environment.whole.nodes.get(name) if is_remote else None
    if not (node and isinstance(node, transfer.RemoteNode)):
        with source.opened(path, key) as data:
            yield data
        return
    file = _find(environment.topology, node, wanted, confirm)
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


def listings(environment: Environment) -> list[Listing]:
    """Return the folders with backups: that of this machine, and those of the monitor nodes."""
    topology, found = environment.topology, []
    here = WORKSPACE / topology.table(Backup).folder
    with suppress(OSError):
        stats = {path: path.stat() for path in retention.backups(here, topology.name)}
        files = [StoredFile(path, stat.st_size, stat.st_mtime) for path, stat in stats.items()]
        found.append(Listing("", files, result.read(result.path(here, topology.name))))
    for node in environment.whole.nodes_with(MONITOR):
        with suppress(RedisHaError):
            files = sorted(_list_files(node, folder(topology)))
            found.append(_listing(topology, node, folder(topology), files))
    return [listing for listing in found if listing.backups]


def _listing(
    topology: Inventory, node: Node, directory: Path, files: Sequence[StoredFile]
) -> Listing:
    record = facts.describe(node, "cat", str(result.path(directory, topology.name)), sudo=True)
    backups = [file for file in files if _is_backup_of(topology, file.path)]
    return Listing(node.name, backups, result.parse(record or ""))


def _find(topology: Inventory, node: Node, wanted: str, confirm: Confirm) -> StoredFile:
    path = folder(topology) / (wanted or LATEST)
    files = sorted(_list_files(node, path.parent))
    if wanted != LATEST and (matches := [file for file in files if file.path == path]):
        return matches[-1]
    listing = _listing(topology, node, path.parent, files)
    if not listing.backups:
        raise RedisHaError(f"{node.name} has no backup of {topology.name} in {path.parent}")
    if wanted == LATEST:
        return _confirmed_latest(listing, confirm)
    raise RedisHaError(
        f"{node.name} has no backup `{printable(wanted)}`" if wanted else "name a backup",
        fix=f"pass `{node.name}:{LATEST}`, or one of these:",
        details=[*map(listing.line, listing.backups)],
    )


def _confirmed_latest(listing: Listing, confirm: Confirm) -> StoredFile:
    """Return the newest backup. After a sudden loss, the operator may want an earlier one."""
    latest = listing.backups[-1]
    if not (earlier := listing.before_loss(latest)):
        return latest
    problem = f"`{listing.node}:{LATEST}` follows a sudden loss of keys"
    choices = [f"{listing.line(earlier)}, the last before it", f"{listing.line(latest)}, {LATEST}"]
    if not confirm("\n  ".join([f"{problem}:", *choices]) + f"\nThis command uses {LATEST}."):
        raise ConfirmationNeeded(
            f"{problem}; nothing was changed", fix="pass one of these:", details=choices
        )
    return latest


def _is_backup_of(topology: Inventory, path: Path) -> bool:
    match = retention.NAME.fullmatch(path.name.removesuffix(encryption.SUFFIX))
    return match is not None and match["set"] == file_name(topology.name)


def _list_files(node: Node, directory: Path) -> Iterator[StoredFile]:
    tests = ("-maxdepth", "1", "-type", "f", "-printf", r"%s %T@ %f\n")
    for line in facts.listing(node, "find", f"{directory}/", *tests):
        size, written_s, name = line.split(" ", 2)
        yield StoredFile(directory / name, int(size), float(written_s))
