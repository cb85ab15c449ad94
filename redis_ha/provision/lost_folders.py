"""Get the data of a running Redis back to a disk after its data folder was deleted.

Such a Redis can create no file, not even in a new folder of the same name, and cannot be given
another folder. Only a diskless sync gets its data out, and only a restart repairs it.
"""

import json
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace
from functools import partial
from pathlib import Path

from redis_ha import progress
from redis_ha.cluster.changing import data_files, gate, persist, wait
from redis_ha.cluster.changing.gate import Stop
from redis_ha.cluster.changing.intents import Intent
from redis_ha.cluster.judging import spare
from redis_ha.cluster.reading import config_file, query
from redis_ha.cluster.reading.client import redis_client, send
from redis_ha.cluster.state import RedisState, SentinelState, Snapshot
from redis_ha.errors import CheckFailed, RedisHaError
from redis_ha.nodes import Node, facts
from redis_ha.nodes.python import run_python
from redis_ha.nodes.tls import NODE_CA
from redis_ha.places import CMD
from redis_ha.provision import live_settings, rollout, stored_data, unmanaged
from redis_ha.provision.files import DATA, NodeFile
from redis_ha.provision.live_settings import LiveFiles
from redis_ha.provision.plan import Stage, Task, required_roles
from redis_ha.provision.scripts import ScriptRun
from redis_ha.roles import guard, redis, sentinel
from redis_ha.roles.users import DEFAULT
from redis_ha.templates import redis_word

STEP = "data folder"
CLIENT = Path(__file__).with_name("diskless_sync.py")
WITHOUT_FILES = ("repl-diskless-sync", "yes", "save", "")
"""An adopted Redis may need a file for a sync, and refuse to stop without a snapshot."""
MANUAL = "see docs/troubleshooting.md#a-deleted-data-folder"


def rescue(run: ScriptRun, snapshot: Snapshot, files: LiveFiles, master: str) -> Snapshot | None:
    """Restart each such Redis as a replica. Return the new state, or None if nothing has changed.

    Raises:
        RedisHaError: the data of a Redis are not safe yet, so it was left running.
    """
    lost = {server.name for server in snapshot.nodes if server.has_lost_folder}
    nodes = [node for node in run.nodes if node.name in lost]
    if not nodes or not {*required_roles()} <= {*run.roles}:
        return None
    for node in nodes:
        run.log(f"{node.name}: Redis has lost its data folder, and needs a restart as a replica")
        run.step(node, STEP, partial(_prepare, run, node))
    if run.is_check:
        return None
    if not snapshot.master:  # the election may need the processes that have lost their files
        _repair_other_processes(run, snapshot, files, master)
    with _data_on_disk(run):
        live_settings.end_refusals(run, snapshot, files)
        if snapshot.master:
            _repair_other_processes(run, snapshot, files, master)
        _restart_all(run, nodes, files)
    return wait.snapshot_after_failover(run.environment, None)


def _prepare(run: ScriptRun, node: Node) -> None:
    """Create the folder, and let Redis work without files."""
    if node.servers.adopted:  # other nodes get their folders with their packages
        owner = ("-o", node.layout.account, "-g", node.layout.group)
        node.run("install", "-d", "-m", "750", *owner, node.layout.data, sudo=True)
    with redis_client(run.environment, node) as client:
        send(client, "CONFIG", "SET", *WITHOUT_FILES)


@contextmanager
def _data_on_disk(run: ScriptRun) -> Iterator[None]:
    """Make sure that a disk has the master's data. A snapshot is kept if the block fails."""
    environment = run.environment
    snapshot = wait.require(environment, lambda now: bool(now.master), "the set has a master")
    # The master comes last, because Sentinel would take the receiver for one of its replicas.
    holders = [*(replica for replica in snapshot.replicas if replica.is_in_sync), *snapshot.masters]
    if intact := [server for server in holders if not server.has_lost_folder]:
        _complete_files(run, environment.node(intact[0].name))
        yield
        return
    node = environment.node(holders[0].name)
    path = f"{node.path(DATA)}/rescue-{time.strftime('%Y-%m-%d-%H%M%S')}.snapshot"
    _save_snapshot(run, node, path)
    notice = f"{node.name}: a snapshot of the data is in {path}"
    run.log(f"{notice} until all nodes have their files again")
    try:
        yield
    except RedisHaError as error:
        error.details = [*error.details, notice]
        raise
    node.run("rm", "-f", path, sudo=True)


def _save_snapshot(run: ScriptRun, node: Node, path: str) -> None:
    login = run.environment.client_options(redis.NAME)
    server = {
        "address": node.address,
        "port": run.environment.redis_port(node),
        "login": [login.get("user") or DEFAULT, login["password"]] if login["password"] else [],
        "ca": node.path(NODE_CA) if login.get("tls") else "",
    }
    files = {CLIENT.name: CLIENT.read_bytes(), "server.json": json.dumps(server).encode()}
    with node.upload(files) as folder, progress.step(node.name, "saving a snapshot"):
        run_python(node, f"{folder}/{CLIENT.name}", path).checked(node.name)


def _complete_files(run: ScriptRun, node: Node) -> None:
    with redis_client(run.environment, node) as client:
        if client.config_get(data_files.APPEND_ONLY)[data_files.APPEND_ONLY] == "yes":
            data_files.wait_complete(client, node, run.log)
        else:
            data_files.write(client, node, data_files.SNAPSHOT)


def _repair_other_processes(
    run: ScriptRun, snapshot: Snapshot, files: LiveFiles, master: str
) -> None:
    """Provision what the switchover needs: a package's purge also deletes all configuration."""
    repairs = (
        (guard.ROLE, {*files}),
        (sentinel.ROLE, {one.node for one in snapshot.sentinels if _needs_repair(one, files)}),
        (redis.ROLE, {server.name for server in snapshot.nodes if server.is_down}),
    )
    for role, names in repairs:
        part = replace(run, roles=[role], only_on=frozenset(names & files.keys()))
        rollout.install(part, snapshot, files, master)


def _needs_repair(state: SentinelState, files: LiveFiles) -> bool:
    configs = (file for file in files.get(state.node, ()) if file.is_config_of(state.port))
    return bool(state.error) or not all(file.is_managed for file in configs)


def _restart_all(run: ScriptRun, nodes: Sequence[Node], files: LiveFiles) -> None:
    def restart(stop: Stop, _: str | None) -> None:
        port = run.environment.redis_port(stop.node)
        _restart(run, stop, next(file for file in files[stop.name] if file.is_config_of(port)))

    stops = [Stop(node, [redis.NAME]) for node in nodes]
    gate.one_by_one(run.environment, Intent.RESCUE, run.log, stops, restart, way_out=MANUAL)


def _restart(run: ScriptRun, stop: Stop, config: NodeFile) -> None:
    """Restart a replica in its new folder, and wait until it has the master's data there."""
    environment, node, (server,) = run.environment, stop.node, stop.servers
    snapshot = query.read_snapshot(environment)
    _require_copy(node, snapshot)
    stored_data.stop_processes(run, node, [redis.NAME])
    manifest = stored_data.manifest_path(environment, node)
    if facts.is_true(node, "test", "-e", str(manifest), sudo=True):
        stored_data.save_data(run, node)  # a copy of a running server's files may not load
    config = replace(config, text=_config_text(node, snapshot, config), current=None)
    run.configure(Stage((Task(node.name, (redis.ROLE,), (redis.NAME,), (config,)),)))
    wait.require(environment, partial(spare.works, server=server), f"{node.name} in sync again")
    _complete_files(run, node)


def _require_copy(node: Node, snapshot: Snapshot) -> None:
    replicas = (replica for replica in snapshot.replicas if replica.name == node.name)
    if not (snapshot.master and any(has_all_of(snapshot.masters[0], one) for one in replicas)):
        raise CheckFailed(
            "Redis may have writes that no master has, so it was left running",
            node=node.name,
            fix=f"repeat `{CMD} up` once it follows the master, or {MANUAL}",
        )


def has_all_of(master: RedisState, replica: RedisState) -> bool:
    """Return True if a replica's data are an earlier state of the master's, even without a link."""
    history = replica.info["master_replid"]
    if history == master.info["master_replid2"]:
        return int(replica.info["master_repl_offset"]) < int(master.info["second_repl_offset"])
    return bool(history == master.info["master_replid"])


def _config_text(node: Node, snapshot: Snapshot, config: NodeFile) -> str:
    """Return the file with which a stopped Redis starts. Each rewrite has dropped its `dir`."""
    if not config.is_managed:  # it was deleted too
        users = unmanaged.memory_users(config, unmanaged.unmanaged_users(snapshot, node))
        return replace(config, preserved=users).new_text
    saved = persist.read_config_files(node, node.path(config.path))
    changed = {*persist.PLACED, *live_settings.LIMITS}
    text = config_file.restore_lines(config.current or "", saved.text, saved.included, but=changed)
    has_folder = ("dir",) in config_file.parse_config(text)
    return text if has_folder else f"{text}dir {redis_word(node.path(DATA))}\n"
