"""Replace the data of all nodes by those of a backup, or of another Redis."""

import tempfile
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path

from redis_ha import encryption
from redis_ha.backup import append_only, rdb
from redis_ha.backup.append_only import AppendOnlyFiles
from redis_ha.backup.rdb import BackupFile
from redis_ha.cluster import persist, query
from redis_ha.cluster.state import Snapshot
from redis_ha.concurrency import for_each
from redis_ha.errors import CheckFailed, RedisHaError
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.providers import Log
from redis_ha.provision import apply, data, first_master, plan
from redis_ha.provision.files import DATA
from redis_ha.provision.scripts import OnStep, ScriptRun
from redis_ha.roles.redis import NAME as REDIS
from redis_ha.text import last_line

FOLDER, FILE = "restore", "dump.rdb"
"""The uploaded backup in the data folder. Redis does not load it, and `save_data` leaves it."""
Source = BackupFile | AppendOnlyFiles


@contextmanager
def opened(path: Path, key: encryption.Key) -> Iterator[Source]:
    """Check the data to restore. An encrypted file is decrypted for the time of the block.

    Args:
        key: where the private key for an encrypted file is.

    Raises:
        CheckFailed: they are damaged, not complete, or no data of Redis.
        RedisHaError: they cannot be decrypted.
    """
    if path.is_file() and encryption.is_encrypted(path):
        with tempfile.TemporaryDirectory(prefix="redis-ha-") as folder:
            plain = Path(folder, path.name.removesuffix(encryption.SUFFIX))
            encryption.decrypt(path, plain, key)
            yield _check(plain)
    else:
        yield _check(path)


def _check(path: Path) -> Source:
    files = append_only.read(path)
    if files is None:
        return rdb.check(path)
    folder = files.files[0].parent
    append_only.check(files, lambda program, name: rdb.check_here(folder / name, program))
    return files


def planned_steps(environment: Environment, file: Source) -> list[str]:
    """Return what `restore` will do, one sentence for each step."""
    if isinstance(file, AppendOnlyFiles) and not environment.topology.redis.is_append_only:
        raise RedisHaError("append-only files need `appendonly = true` in `redis.directives`")
    master = _master(environment, query.read_snapshot(environment))
    return [
        f"copy {file.path} to {master.name} ({file})",
        "stop all servers, the Sentinels first: clients get no answer until the end",
        "add `.replaced-DATE` to the names of the present data on all nodes",
        f"start {master.name} as master with the data of the backup",
        "start the replicas, which copy these data, and the Sentinels",
    ]


def restore(environment: Environment, file: Source, on_step: OnStep, log: Log) -> Snapshot:
    """Start all nodes with the data of a backup; return the state when the cluster is healthy.

    The next run continues an interrupted one.

    Raises:
        CheckFailed: the server of the nodes cannot load the file, or a disk is too full; nothing
            was changed.
        RedisHaError: a step failed. The old data are still on the nodes.
    """
    before = query.read_snapshot(environment)
    master = _master(environment, before)
    run = ScriptRun(environment, plan.required_roles(), on_step, log, data_from=master.name)
    _prepare(environment, master, file)
    persist.persist_all(environment, log)
    for_each(environment.server_nodes, lambda node: data.stop_servers(run, node))
    # The master first: until it has the backup, `up` finds the old data on the others.
    data.save_data(run, master)
    if isinstance(file, AppendOnlyFiles):
        data.load_append_only(run, master, FOLDER, file.manifest)
    else:
        data.load_snapshot(run, master, f"{FOLDER}/{FILE}")
    first_master.select(run, master)
    _start_all(run, master, can_start=_all_follow(before, master))
    _delete_upload(master)
    return apply.provision_required(environment, on_step, log, master.name)


def _master(environment: Environment, snapshot: Snapshot) -> Node:
    return environment.node(snapshot.master or environment.topology.first_master.name)


def _all_follow(snapshot: Snapshot, master: Node) -> bool:
    """Say whether all servers name this master. It may refuse writes."""
    others = (node for node in snapshot.nodes if node.name != master.name)
    return (
        snapshot.master == master.name
        and all((node.follows, node.link) == (master.address, "up") for node in others)
        and all(sentinel.master == master.name for sentinel in snapshot.sentinels)
    )


def _start_all(run: ScriptRun, master: Node, *, can_start: bool) -> None:
    """Save the data of the replicas while the master loads; then start them and the Sentinels.

    Args:
        can_start: the present files name this master; otherwise `provision` starts the servers.
    """

    def first(node: Node) -> bool:
        if node is master:
            return can_start and _start(node, [REDIS])
        data.save_data(run, node)
        return True

    if all(for_each(run.environment.redis_nodes, first).values()):
        for_each(run.environment.server_nodes, lambda node: _start(node, node.servers.names))


def _start(node: Node, names: Iterable[str]) -> bool:
    """Start servers with their present files; if that fails, `provision` finds the reason."""
    try:
        for name in names:
            node.units.start(name)
    except RedisHaError:
        return False
    return True


def _prepare(environment: Environment, master: Node, file: Source) -> None:
    """Do all that may be refused, while clients still get answers."""
    paths = file.files if isinstance(file, AppendOnlyFiles) else (file.path,)
    size = sum(path.stat().st_size for path in paths)

    def prepare(node: Node) -> None:
        if node is master:
            _upload(node, file)
        _require_room(node, size)

    try:
        for_each(environment.redis_nodes, prepare)
    except RedisHaError:
        _delete_upload(master)
        raise


def _require_room(node: Node, size: int) -> None:
    """Check that a node has room for new data of this size, and that `save_data` keeps the old."""
    folder = node.path(DATA)
    unused = (f"--exclude={name}" for name in (FOLDER, "*.replaced-*", "vendor-*"))
    # `du` fails if Redis removes a file meanwhile, and still prints the sum.
    used = node.run("du", "-sDm", *unused, folder, sudo=True, check=False).stdout.split()
    free = node.run("df", "-m", "--output=avail", folder, sudo=True).stdout.split()[-1]
    needed_mib = max(int(used[0]), size >> 20) + 1
    if int(free) <= needed_mib:
        raise CheckFailed(
            f"{folder} has {free} MiB free, and needs more than {needed_mib} to keep "
            "the present data",
            node=node.name,
            fix="nothing was changed: make room, and repeat the command",
        )


def _upload(node: Node, file: Source) -> None:
    """Copy the data to a node, and check that the server there can load them."""
    folder = f"{node.path(DATA)}/{FOLDER}"
    _delete_upload(node)
    node.run("mkdir", "-m", "700", folder, sudo=True)
    if isinstance(file, AppendOnlyFiles):
        for path in file.files:
            rdb.copy(path, node, f"{folder}/{path.name}", sudo=True)
        append_only.check(
            file, lambda program, name: rdb.run_check(node, f"{folder}/{name}", program)
        )
        return
    rdb.copy(file.path, node, f"{folder}/{FILE}", sudo=True)
    checked = rdb.run_check(node, f"{folder}/{FILE}")
    if not checked.ok:
        reason = last_line(checked.stdout + checked.stderr)
        raise CheckFailed(f"cannot load {file.path}: {reason}", server=node.name)


def _delete_upload(node: Node) -> None:
    node.run("rm", "-rf", f"{node.path(DATA)}/{FOLDER}", sudo=True)
