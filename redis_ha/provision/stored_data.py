"""Change the data files on nodes: follow a rename, set them aside, or load a backup."""

from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from functools import partial
from pathlib import PurePosixPath

from redis_ha import progress
from redis_ha.cluster.changing import data_files, gaps, gate
from redis_ha.cluster.changing.gate import Stop
from redis_ha.cluster.changing.intents import Intent
from redis_ha.cluster.changing.misplaced_data import KEEP_SCRIPT
from redis_ha.cluster.reading import config_file
from redis_ha.cluster.reading.client import redis_client
from redis_ha.cluster.state import Snapshot
from redis_ha.concurrency import for_each
from redis_ha.errors import RedisHaError, ServerRefused, Unreachable
from redis_ha.nodes import TRANSFER_S, Node, facts, uploaded
from redis_ha.nodes.environment import Environment
from redis_ha.provision import scripts as provision_scripts
from redis_ha.provision.files import DATA, NodeFile
from redis_ha.provision.scripts import ScriptRun, skipped_in_check
from redis_ha.roles import redis

FOLDER, FILE = "appenddirname", "appendfilename"
FILE_SETTINGS = {FOLDER: "appendonlydir", FILE: "appendonly.aof"}
"""The directives that name the append-only file, with their defaults."""
DUMP = "dbfilename"
DEFAULT_NAMES = {**FILE_SETTINGS, DUMP: "dump.rdb"}
UPLOAD_FOLDER = "restore"
"""Holds an uploaded backup in the data directory. Redis and `save_data` both ignore it."""
STOP_SCRIPT = "provision/redis/stop.sh"
LOAD_SCRIPT = "provision/redis/load-snapshot.sh"
LOAD_AOF_SCRIPT = "provision/redis/load-aof.sh"
DAMAGE_STEP = "append-only files"
SCANNING = "checking its append-only files"
NOTICE_STEP = "notice for the repair"


def close_gaps(run: ScriptRun, snapshot: Snapshot) -> None:
    """Handle append-only files that are incomplete or contain half a transaction.

    This runs before any Redis stops or starts.

    Raises:
        CheckFailed: a running Redis cannot write its file.
    """
    servers = {server.name: server for server in snapshot.nodes}

    def close(node: Node) -> None:
        if servers[node.name].is_down:
            _leave_gap_notice(run, node)
        elif servers[node.name].has_lost_folder or _repair_files(run, node):
            return
        elif _has_gaps(run, node, servers[node.name].settings):
            run.step(node, DAMAGE_STEP, partial(gaps.close, run.environment, node, run.log))

    if run.has_servers:
        for_each([node for node in run.nodes if node.name in servers], close)


def _has_gaps(run: ScriptRun, node: Node, settings: Mapping[str, str]) -> bool:
    with progress.step(node.name, SCANNING):
        return gaps.exist(node, settings, run.log)


def _repair_files(run: ScriptRun, node: Node) -> bool:
    """Have a running Redis rewrite its files if they are incomplete. Return True if they were."""
    with suppress(ServerRefused, Unreachable), redis_client(run.environment, node) as client:
        if damage := data_files.find_damage(client, node):
            run.step(node, DAMAGE_STEP, partial(data_files.repair, client, node, damage, run.log))
            return True
    return False


def _leave_gap_notice(run: ScriptRun, node: Node) -> None:
    """Log the gaps in a stopped Redis's files, and leave a notice for the repair at its start."""
    if not run.environment.topology.redis.is_append_only:
        return
    manifest = manifest_path(run.environment, node)
    with progress.step(node.name, SCANNING):
        found = gaps.find(node, manifest, run.log)
    if found:
        run.log(f"{node.name}: {'; '.join(found)}")
        run.step(node, NOTICE_STEP, partial(gaps.leave_notice, node, manifest))


def manifest_path(environment: Environment, node: Node) -> PurePosixPath:
    """Return the path that the inventory gives the manifest of a node's append-only files."""
    settings = environment.topology.redis
    folder, name = (_file_name("\n".join(settings.lines), key) for key in FILE_SETTINGS)
    return PurePosixPath(node.path(DATA), folder, f"{name}.manifest")


def check_renames(files: Mapping[str, Sequence[NodeFile]]) -> None:
    """Check that every Redis will still find its data with its new configuration.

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


@skipped_in_check
def follow_renames(run: ScriptRun, files: Mapping[str, Sequence[NodeFile]]) -> None:
    """If `appenddirname` changes, create the new name as a link to the old directory."""
    renames = {node.name: _renames(files[node.name]) for node in run.nodes}
    nodes = [node for node in run.nodes if renames[node.name]]
    for_each(nodes, lambda node: _link_folder(run, node, *renames[node.name][FOLDER]))


def _renames(files: Sequence[NodeFile]) -> dict[str, tuple[str, str]]:
    """Return the old and the new value of each file setting that changes."""
    for file in files:
        if file.target.role.name == redis.NAME and file.target.file.is_rewritten and file.current:
            if not (file.is_managed or _is_append_only(file.current)):
                return {}  # a new package's default file: its Redis has written no append-only file
            names = {
                key: (_file_name(file.current, key), _file_name(file.text, key))
                for key in FILE_SETTINGS
            }
            return {key: pair for key, pair in names.items() if pair[0] != pair[1]}
    return {}


def _is_append_only(text: str) -> bool:
    return ("yes",) in config_file.parse_config(text).get(("appendonly",), ())


def _file_name(text: str, directive: str) -> str:
    values = config_file.parse_config(text).get((directive,))
    return values[0][0] if values else DEFAULT_NAMES[directive]


def _link_folder(run: ScriptRun, node: Node, old: str, new: str) -> None:
    folder = node.path(DATA)
    names = facts.listing(node, "ls", "-A", folder)
    if old in names and new not in names:
        node.run("ln", "-sT", old, f"{folder}/{new}", sudo=True)
        run.log(f"{node.name}: {folder}/{new} is a link to the data in {old}")
        run.changes.add(node.name)


def discard(run: ScriptRun, nodes: Sequence[Node]) -> None:
    """Stop the servers of nodes, without saving what they have only in memory."""
    stop = partial(stop_servers, run, nodes)
    gate.at_once(run.environment, Intent.DISCARD, run.log, map(Stop, nodes), stop)


def stop_servers(run: ScriptRun, nodes: Sequence[Node]) -> None:
    """Stop servers for the gate, the Sentinels first so that they do not start a failover."""

    def stop(node: Node) -> None:
        stop_processes(run, node, sorted(node.servers.names, key=lambda name: name == redis.NAME))

    for_each(nodes, stop)


def stop_processes(run: ScriptRun, node: Node, names: Sequence[str]) -> None:
    """Stop processes that have passed the gate, in this order, until the next provisioning."""
    flags = (
        *provision_scripts.process_flags(node, tuple(names)),
        *node.provision_flags(),
        *node.service_flags(),
    )
    with uploaded(node, STOP_SCRIPT) as script:
        provision_scripts.run_script(node, script, flags, run.on_step)
    run.changes.add(node.name)


def own_names(environment: Environment, node: Node) -> list[str]:
    """Return the names our Redis uses in the data directory, from the inventory and its file."""
    settings, path = environment.topology.redis, node.path(node.processes.named(redis.NAME).config)
    texts, current = ["\n".join(settings.lines)], node.read(path)[path] or ""
    if config_file.MANAGED in current:
        texts.append(current)
    directives = DEFAULT_NAMES if settings.is_append_only or _is_append_only(current) else [DUMP]
    return sorted({_file_name(text, directive) for text in texts for directive in directives})


def name_flags(names: Iterable[str]) -> tuple[str, ...]:
    """Return the flags that tell a script which entries of the data directory are ours."""
    return tuple(word for name in names for word in ("--name", name))


def save_data(
    run: ScriptRun, node: Node, *, is_required: bool = False, as_copy: bool = False
) -> None:
    """Set a stopped Redis's data files aside, by adding the date to their names.

    Args:
        is_required: fail if the disk has no room for both them and a full sync. By default they are
            then left in place.
        as_copy: also leave them where Redis loads them.
    """
    names = name_flags(own_names(run.environment, node))
    flags = (*names, *(("--without-room", "fail") if is_required else ()), *node.provision_flags())
    with uploaded(node, KEEP_SCRIPT) as script:
        copy = ("--copy", "yes") if as_copy else ()
        result = script.run(*flags, *copy, timeout_s=TRANSFER_S)
    run.log(f"{node.name}: {result.stdout.strip()}")
    run.changes.add(node.name)


def load_snapshot(run: ScriptRun, node: Node, snapshot: str) -> None:
    """Make a stopped Redis load a snapshot at its next start.

    Args:
        snapshot: its path in the data directory.
    """
    dump = run.environment.topology.redis.dump
    options = ("--snapshot", snapshot, *(("--dump", dump) if dump else ()))
    _run_load_script(run, node, LOAD_SCRIPT, *options)
    run.log(f"{node.name}: Redis will load {snapshot}")


def load_append_only(run: ScriptRun, node: Node, folder: str, manifest: str) -> None:
    """Make a stopped Redis load append-only files at its next start.

    Args:
        folder: the subdirectory of the data directory that holds them; it is renamed.
        manifest: the manifest that lists them.
    """
    _run_load_script(run, node, LOAD_AOF_SCRIPT, "--from", folder, manifest=manifest)
    run.log(f"{node.name}: Redis will load the append-only files")


def _run_load_script(
    run: ScriptRun, node: Node, name: str, *options: str, manifest: str = ""
) -> None:
    settings = {**FILE_SETTINGS, **run.environment.topology.redis.directives}
    names = ("--folder", str(settings[FOLDER]), "--file", str(settings[FILE]))
    texts = {"manifest": manifest.encode()} if manifest else {}
    with uploaded(node, name, texts) as script, progress.step(node.name, "installing the data"):
        script.run(
            *options,
            *(("--manifest", f"{script.folder}/manifest") if manifest else ()),
            *names,
            *node.provision_flags(),
            timeout_s=TRANSFER_S,
        )
    run.changes.add(node.name)
