"""Replace the data of all nodes by those of a backup, or of another Redis."""

import tempfile
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from redis_ha import append_only, backup, encryption
from redis_ha.append_only import AppendOnlyFiles
from redis_ha.backup import BackupFile
from redis_ha.cluster import health, persist, query
from redis_ha.cluster.state import Snapshot
from redis_ha.concurrency import for_each
from redis_ha.errors import CheckFailed, RedisHaError
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.providers import Log
from redis_ha.provision import apply, data, plan
from redis_ha.provision.files import DATA
from redis_ha.provision.scripts import OnStep, ScriptRun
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
        return backup.check(path)
    folder = files.files[0].parent
    append_only.check(files, lambda program, name: backup.check_here(folder / name, program))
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
        CheckFailed: the server of the nodes cannot load the file; nothing was changed.
        RedisHaError: a step failed. The old data are still on the nodes.
    """
    before = query.read_snapshot(environment)
    master = _master(environment, before)
    run = ScriptRun(environment, plan.required_roles(), on_step, log, data_from=master.name)
    _upload(master, file)
    persist.persist_all(environment, log)
    for_each(environment.server_nodes, lambda node: data.stop_servers(run, node))
    # The master first: until it has the backup, `up` finds the old data on the others.
    data.save_data(run, master)
    if isinstance(file, AppendOnlyFiles):
        data.load_append_only(run, master, FOLDER, file.manifest)
    else:
        data.load_snapshot(run, master, f"{FOLDER}/{FILE}")
    _delete_upload(master)
    others = [node for node in environment.redis_nodes if node is not master]
    for_each(others, lambda node: data.save_data(run, node))
    if health.all_servers_up(before):  # their files name this master
        with suppress(RedisHaError):  # `provision` finds the reason
            for_each(environment.server_nodes, _start)
    return apply.provision_required(environment, on_step, log, master.name)


def _master(environment: Environment, snapshot: Snapshot) -> Node:
    return environment.node(snapshot.master or environment.topology.first_master.name)


def _start(node: Node) -> None:
    """Start all servers of a node with their present files."""
    for name in node.servers.names:
        node.units.start(name)


def _upload(node: Node, file: Source) -> None:
    """Copy the data to a node, and check that the server there can load them."""
    folder = f"{node.path(DATA)}/{FOLDER}"
    _delete_upload(node)
    node.run("mkdir", "-m", "700", folder, sudo=True)
    try:
        if isinstance(file, AppendOnlyFiles):
            for path in file.files:
                backup.copy(path, node, f"{folder}/{path.name}", sudo=True)
            append_only.check(
                file, lambda program, name: backup.run_check(node, f"{folder}/{name}", program)
            )
            return
        backup.copy(file.path, node, f"{folder}/{FILE}", sudo=True)
        checked = backup.run_check(node, f"{folder}/{FILE}")
        if not checked.ok:
            reason = last_line(checked.stdout + checked.stderr)
            raise CheckFailed(f"{node.name} cannot load {file.path}: {reason}")
    except RedisHaError:
        _delete_upload(node)
        raise


def _delete_upload(node: Node) -> None:
    node.run("rm", "-rf", f"{node.path(DATA)}/{FOLDER}", sudo=True)
