"""Choose the node whose data to keep, before servers start or get another master.

A replica replaces all its data by a copy of its master's.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from redis_ha.cluster import config_file, query
from redis_ha.cluster import data as cluster_data
from redis_ha.cluster.data import ClusterData, NodeData
from redis_ha.cluster.state import Snapshot
from redis_ha.concurrency import for_each
from redis_ha.errors import DataUnclear, RedisHaError
from redis_ha.nodes import Node
from redis_ha.places import CMD
from redis_ha.provision import observed
from redis_ha.provision import scripts as provision_scripts
from redis_ha.provision.files import DATA, NodeFile
from redis_ha.provision.scripts import ScriptRun
from redis_ha.roles import redis
from redis_ha.templates import scripts

FOLDER, FILE = "appenddirname", "appendfilename"
FILE_SETTINGS = {FOLDER: "appendonlydir", FILE: "appendonly.aof"}
"""The directives that name the append-only file, with their defaults."""
STOP_SCRIPT = "provision/redis/stop.sh"
KEEP_SCRIPT = "provision/redis/keep-data.sh"
LOAD_SCRIPT = "provision/redis/load-snapshot.sh"
LOAD_AOF_SCRIPT = "provision/redis/load-aof.sh"


def check_renames(files: Mapping[str, Sequence[NodeFile]]) -> None:
    """Check that every Redis finds its data with its new file.

    Raises:
        RedisHaError: `appendfilename` changes.
    """
    for name, node_files in files.items():
        if FILE in (changes := _renames(node_files)):
            old, new = changes[FILE]
            raise RedisHaError(
                f"{name}: its data are in {old}, and Redis would not find them with `{FILE}` set "
                f"to {new}: keep the old value"
            )


def follow_renames(run: ScriptRun, files: Mapping[str, Sequence[NodeFile]]) -> None:
    """Link the data folder to its new name if `appenddirname` changes."""
    if not run.is_check:
        renames = {node.name: _renames(files[node.name]) for node in run.nodes}
        nodes = [node for node in run.nodes if renames[node.name]]
        for_each(nodes, lambda node: _link_folder(run, node, *renames[node.name][FOLDER]))


def _renames(files: Sequence[NodeFile]) -> dict[str, tuple[str, str]]:
    """Return the old and the new value of each file setting that changes."""
    for file in files:
        if file.target.role.name == redis.NAME and file.target.file.is_rewritten and file.current:
            names = {
                key: (_file_name(file.current, key), _file_name(file.text, key))
                for key in FILE_SETTINGS
            }
            return {key: pair for key, pair in names.items() if pair[0] != pair[1]}
    return {}


def _file_name(text: str, directive: str) -> str:
    values = config_file.parse_config(text).get((directive,))
    return values[0][0] if values else FILE_SETTINGS[directive]


def _link_folder(run: ScriptRun, node: Node, old: str, new: str) -> None:
    folder = node.path(DATA)
    if not node.run("test", "-d", f"{folder}/{old}", sudo=True, check=False).ok:
        return
    if node.run("ln", "-sT", old, f"{folder}/{new}", sudo=True, check=False).ok:
        run.log(f"{node.name}: {folder}/{new} is a link to the data in {old}")
        run.has_changed = True


@dataclass(frozen=True)
class DataChoice:
    """The data to keep.

    Args:
        master: the node that has them.
        snapshot: the RDB file to load first, None for the files that Redis loads by default.
        replaced: the stopped nodes with data that the master does not have.
    """

    master: str
    snapshot: str | None = None
    replaced: tuple[str, ...] = ()

    def stops_all(self, snapshot: Snapshot) -> bool:
        """Say whether all servers have to stop, because a node with other data is master."""
        return _running_master(snapshot, self.master) not in (None, self.master)


def choose_data(run: ScriptRun, snapshot: Snapshot) -> DataChoice:
    """Return the data to keep; nothing is changed.

    Raises:
        DataUnclear: the newest data cannot be determined, and `run.data_from` names no node.
    """
    if not run.has_servers:  # no Redis is started
        return DataChoice(observed.current_master(run.environment, snapshot))
    named = observed.named_master(run.environment, snapshot)
    default = named or run.environment.topology.first_master.name
    if snapshot.master and not any(server.is_down for server in snapshot.nodes):
        return DataChoice(default)
    running = _running_master(snapshot, default)
    candidates = ClusterData(_candidates(run, snapshot, running), named)
    if not candidates.with_data:
        return DataChoice(default)
    master = run.data_from or candidates.newest
    if master is None or (not run.data_from and running not in (None, master)):
        raise DataUnclear(
            "cannot determine which node has the newest data, so no server was started or "
            f"changed; {_data_options(candidates.with_data)}"
        )
    snapshots = {data.node: data.snapshot for data in candidates.with_data}
    if master not in snapshots:
        raise RedisHaError(f"{master} has no data; {_data_options(candidates.with_data)}")
    replaced = tuple(data.node for data in candidates.replaced_by(master))
    return DataChoice(master, snapshots[master], replaced)


def move_replaced_data(run: ScriptRun, snapshot: Snapshot, choice: DataChoice) -> Snapshot:
    """Save the data that will be replaced, and prepare the chosen data; return the new state.

    If another master is running, all servers are stopped first, including the Sentinels.
    """
    if run.is_check:
        return snapshot
    if choice.stops_all(snapshot):
        run.log(f"all servers stop, and start with the data of {choice.master}")
        for_each(run.environment.server_nodes, lambda node: stop_servers(run, node))
        snapshot = query.read_snapshot(run.environment)
    down = {server.name for server in snapshot.nodes if server.is_down}
    stopped = [run.environment.node(name) for name in choice.replaced if name in down]
    for_each(stopped, lambda node: save_data(run, node))
    if choice.snapshot:
        load_snapshot(run, run.environment.node(choice.master), choice.snapshot)
    return snapshot


def _running_master(snapshot: Snapshot, preferred: str) -> str | None:
    masters = [server.name for server in snapshot.masters]
    return preferred if preferred in masters else next(iter(masters), None)


def _candidates(run: ScriptRun, snapshot: Snapshot, running: str | None) -> tuple[NodeData, ...]:
    """Return the data of the nodes, without the replicas of a running master."""
    replicas = {server.name for server in snapshot.replicas} if running else set()
    return tuple(
        data
        for data in cluster_data.read_data(run.environment, snapshot)
        if data.node not in replicas
    )


def _data_options(candidates: Sequence[NodeData]) -> str:
    commands = ", ".join(f"`{CMD} up --data-from {data.node}` ({data})" for data in candidates)
    return f"select the node that the others copy: {commands}"


def stop_servers(run: ScriptRun, node: Node) -> None:
    """Stop the Sentinels first: they would promote another master."""
    names = sorted(node.servers.names, key=lambda name: node.processes.named(name).role == "redis")
    flags = (
        *provision_scripts.process_flags(node, tuple(names)),
        *node.provision_flags(),
        *node.service_flags(),
    )
    with node.upload(scripts(STOP_SCRIPT)) as folder:
        provision_scripts.run_script(node, f"{folder}/{STOP_SCRIPT}", flags, run.on_step)
    run.has_changed = True


def place_flags(node: Node) -> tuple[str, ...]:
    """Return the flags of provision/redis/place.sh."""
    adopted = node.servers.adopted
    return adopted.flags if adopted else node.provision_flags()


def save_data(run: ScriptRun, node: Node) -> None:
    """Add the date to the names of a stopped Redis's data files."""
    with node.upload(scripts(KEEP_SCRIPT)) as folder:
        result = node.run("bash", f"{folder}/{KEEP_SCRIPT}", *place_flags(node), sudo=True)
    run.log(f"{node.name}: {result.stdout.strip()}")
    run.has_changed = True


def load_snapshot(run: ScriptRun, node: Node, snapshot: str) -> None:
    """Let a stopped Redis load a snapshot at its next start.

    Args:
        snapshot: its path in the data folder.
    """
    dump = run.environment.topology.redis.dump
    options = ("--snapshot", snapshot, *(("--dump", dump) if dump else ()))
    _run_load_script(run, node, LOAD_SCRIPT, *options)
    run.log(f"{node.name}: Redis will load {snapshot}")


def load_append_only(run: ScriptRun, node: Node, folder: str, manifest: str) -> None:
    """Let a stopped Redis load append-only files at its next start.

    Args:
        folder: their folder in the data folder, which is renamed.
        manifest: the lines that name them.
    """
    _run_load_script(run, node, LOAD_AOF_SCRIPT, "--from", folder, manifest=manifest)
    run.log(f"{node.name}: Redis will load the append-only files")


def _run_load_script(
    run: ScriptRun, node: Node, script: str, *options: str, manifest: str = ""
) -> None:
    settings = {**FILE_SETTINGS, **run.environment.topology.redis.directives}
    names = ("--folder", str(settings[FOLDER]), "--file", str(settings[FILE]))
    texts = {"manifest": manifest.encode()} if manifest else {}
    with node.upload({**scripts(script), **texts}) as folder:
        node.run(
            "bash",
            f"{folder}/{script}",
            *options,
            *(("--manifest", f"{folder}/manifest") if manifest else ()),
            *names,
            *place_flags(node),
            sudo=True,
            timeout_s=provision_scripts.SCRIPT_TIMEOUT_S,
        )
    run.has_changed = True
