"""Check settings that may leave no room for the keys: fewer databases, or less memory for them."""

from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import Any

from redis_ha.cluster.changing import data_files, wait
from redis_ha.cluster.reading import config_file
from redis_ha.cluster.reading.client import redis_client
from redis_ha.cluster.reading.redis_replies import memory_counted
from redis_ha.cluster.state import RedisState, Snapshot
from redis_ha.concurrency import for_each
from redis_ha.errors import NotApplicable, NotStarted, SeveralFailed
from redis_ha.nodes import Node, uploaded
from redis_ha.places import CMD
from redis_ha.provision import stored_data
from redis_ha.provision.files import NodeFile
from redis_ha.provision.live_settings import LiveFiles
from redis_ha.provision.plan import has_new_port
from redis_ha.provision.scripts import SCRIPT_TIMEOUT_S, ScriptRun
from redis_ha.roles.redis import BACKLOG_SIZE
from redis_ha.roles.redis import NAME as REDIS
from redis_ha.text import MIB

DATABASE_SCRIPT = "provision/redis/highest-database.sh"
REWRITE_STEP = "append-only file"
DEFAULTS = {"databases": "16", "maxmemory": "0", BACKLOG_SIZE: str(MIB)}
OLD_VALUES_FIRST = (
    f"first run `{CMD} up` with the old `redis.databases`, `redis.maxmemory` and `{BACKLOG_SIZE}`"
)


@dataclass(frozen=True)
class Reductions:
    """The nodes whose Redis gets fewer databases, and the nodes whose Redis gets less memory."""

    databases: Sequence[Node]
    memory: Sequence[Node]


def _reductions(run: ScriptRun, snapshot: Snapshot, files: LiveFiles) -> Reductions:
    """Compare the inventory with each running Redis, and with the file of a stopped one."""
    running = {server.name: server.settings for server in snapshot.nodes}
    present = {
        name: {**_configured(file), **running.get(name, {})}
        for name, file in _configs(files).items()
    }

    def reduced(setting: str, is_lower: Callable[[int], bool]) -> list[Node]:
        """Return the nodes on which a setting is lowered. An unknown value follows the others."""
        known = {
            name: is_lower(int(old[setting])) for name, old in present.items() if setting in old
        }
        names = (name for name in present if known.get(name, any(known.values())))
        return [*map(run.environment.node, names)]

    table = run.environment.topology.redis
    limit = table.maxmemory_bytes
    backlog = table.chosen_backlog if limit else 0
    return Reductions(
        reduced("databases", lambda old: old > table.databases),
        reduced("maxmemory", lambda old: bool(limit) and not 0 < old <= limit)
        + reduced(BACKLOG_SIZE, lambda old: old < backlog),
    )


def _configs(files: LiveFiles) -> dict[str, NodeFile]:
    """Return the configuration of each Redis, by node."""
    return {
        name: file
        for name in files
        for file in files[name]
        if file.is_managed and file.target.process and file.target.process.role == REDIS
    }


def _configured(file: NodeFile) -> dict[str, str]:
    """Return the limits that the file sets. Defaults apply only to an adopted file."""
    settings = config_file.parse_config(file.current or "")
    defaults = DEFAULTS if file.is_adopted else {}
    found = {name: " ".join(settings[name,][-1]) for name in DEFAULTS if (name,) in settings}
    return {name: value for name, value in (defaults | found).items() if value.isdecimal()}


def _is_undamaged(file: NodeFile) -> bool:
    return file.is_whole and _configured(file).keys() == DEFAULTS.keys()


def require_room(run: ScriptRun, snapshot: Snapshot, files: LiveFiles) -> Snapshot:
    """Check that all keys survive the new settings, and return the state of the set.

    If no Redis is running, the servers with an undamaged file are started with that file to find
    out. They are stopped again if the check fails.

    Raises:
        NotApplicable: keys would be lost; nothing was changed.
    """
    reductions = _reductions(run, snapshot, files)
    memory = () if run.request.may_evict else reductions.memory
    nodes = [*dict.fromkeys((*reductions.databases, *memory))]
    is_silent = not any(server.info for server in snapshot.nodes)
    if not nodes or (is_silent and run.request.keys_fit):
        return snapshot
    started = _to_start(nodes, _configs(files)) if is_silent else []
    if started and run.is_check:
        run.log(f"no Redis is running: `{CMD} up` first checks that the keys fit the new settings")
        return snapshot
    try:
        snapshot = _start_and_load(run, snapshot, started)
        if reductions.databases:
            _require_unused_databases(run, snapshot, reductions.databases)
        _require_memory(run, snapshot, {node.name for node in memory})
    except (NotApplicable, SeveralFailed):
        stored_data.discard(run, started)  # their files stay as they were
        raise
    return snapshot


def _to_start(nodes: Sequence[Node], configs: Mapping[str, NodeFile]) -> list[Node]:
    """Return the nodes whose Redis can be started for the key check, when no Redis responds.

    A running Redis is left out, because a failed check stops the servers on this list.

    Raises:
        NotApplicable: no Redis can be started for the check.
    """
    if all(has_new_port(configs[node.name]) for node in nodes):
        raise NotApplicable(
            "cannot check whether the keys fit the new settings, because Redis gets another port",
            fix=OLD_VALUES_FIRST,
        )
    if not (sound := [node for node in nodes if _is_undamaged(configs[node.name])]):
        raise NotApplicable(
            f"the configuration of Redis on {', '.join(node.name for node in nodes)} is damaged "
            "or incomplete, so it cannot be started to check whether its keys fit the new settings",
            fix=OLD_VALUES_FIRST,
        )
    return [node for node in sound if not node.units.is_active(REDIS)]


def _start_and_load(run: ScriptRun, snapshot: Snapshot, stopped: Sequence[Node]) -> Snapshot:
    """Start Redis on these nodes, and return a snapshot once the servers have loaded their data.

    Raises:
        NotApplicable: no server has loaded its data.
    """

    def has_loaded(snapshot: Snapshot) -> bool:
        loading = [server.info.get("loading") for server in snapshot.nodes]
        return bool(snapshot.master) or (1 not in loading and loading.count(0) >= len(stopped))

    if stopped:
        run.log("starting Redis with its old configuration, to check that its keys fit the new one")
        for_each(stopped, partial(_start_unchanged, run))
    if stopped or not has_loaded(snapshot):
        snapshot = wait.wait_for(run.environment, has_loaded)
    if not any(server.info.get("loading") == 0 for server in snapshot.nodes):
        raise NotApplicable(
            "no Redis has loaded its data, so the keys may not fit the new settings",
            fix=OLD_VALUES_FIRST,
        )
    return snapshot


def _start_unchanged(run: ScriptRun, node: Node) -> None:
    try:
        node.units.start(REDIS)
    except NotStarted as error:  # a renamed local node's file still refers to its old folder
        raise NotApplicable(replace(error.diagnosis, fix=OLD_VALUES_FIRST)) from None
    run.changes.add(node.name)


def _require_unused_databases(run: ScriptRun, snapshot: Snapshot, nodes: Sequence[Node]) -> None:
    """Refuse to remove a database that has keys, clients, or commands in an append-only file.

    Redis would apply the commands for a missing database to another one.
    """
    environment = run.environment
    databases = environment.topology.redis.databases
    used = {number for server in snapshot.nodes for number in databases_in_use(server.info)}
    if reason := database_refusal(databases, used):
        raise NotApplicable(reason)
    removes = f"`redis.databases = {databases}` removes database"
    if snapshot.master:
        with redis_client(environment, environment.node(snapshot.master)) as client:
            clients = [
                entry for entry in client.client_list() if int(entry.get("db", 0)) >= databases
            ]
        if clients:
            raise NotApplicable(
                f"{removes} {clients[0]['db']}, which the client {clients[0]['addr']} uses",
                fix="move that client to another database first",
            )
    others = [node for node in nodes if node.name not in _rewritable(snapshot)]
    for name, highest in for_each(others, _highest_database).items():
        if highest >= databases:
            raise NotApplicable(
                f"{removes} {highest}, and the append-only file of {name} has commands for it",
                fix=f"first run `{CMD} up` with the old value: only a running set can rewrite its "
                "files",
            )


def _rewritable(snapshot: Snapshot) -> set[str]:
    """Return the master and its linked replicas. Guards compare other servers by their files."""
    linked = (server.name for server in snapshot.replicas if server.link == "up")
    return {snapshot.master, *linked} if snapshot.master else set()


def _highest_database(node: Node) -> int:
    with uploaded(node, DATABASE_SCRIPT) as script:
        return int(script.run(*node.provision_flags(), timeout_s=SCRIPT_TIMEOUT_S).stdout)


def rewrite_files(run: ScriptRun, snapshot: Snapshot, files: LiveFiles) -> None:
    """Rewrite the append-only files, to drop the commands for databases that will be removed.

    Raises:
        CheckFailed: a Redis cannot write its file.
    """

    def rewrite(node: Node) -> None:
        with redis_client(run.environment, node) as client:
            data_files.write(client, node, data_files.REWRITE)

    appending = {server.name for server in snapshot.nodes if _appends(server)}
    for node in _reductions(run, snapshot, files).databases:
        if node.name in appending & _rewritable(snapshot):
            run.log(f"{node.name}: Redis rewrites its append-only file for fewer databases")
            run.step(node, REWRITE_STEP, partial(rewrite, node))


def _appends(server: RedisState) -> bool:
    return server.settings.get(data_files.APPEND_ONLY) != "no"


def _require_memory(run: ScriptRun, snapshot: Snapshot, names: Collection[str]) -> None:
    """Refuse a `maxmemory` below the memory that these servers use. A check only logs it."""
    table = run.environment.topology.redis
    servers = [
        server
        for server in snapshot.masters or snapshot.nodes
        if server.name in names and databases_in_use(server.info)
    ]
    needed = max((_needed_memory(run, server) for server in servers), default=0)
    if needed <= table.maxmemory_bytes:
        return
    effect = "refuse writes" if table.maxmemory_policy == "noeviction" else "evict keys"
    impact = (
        f'`redis.maxmemory = "{table.maxmemory}"` is below the {needed / MIB:,.1f} MiB in use, and '
        f"Redis would {effect}"
    )
    fix = "raise it, or allow that with `--evict`"
    if any(_backlog_of(server) < table.chosen_backlog for server in servers):
        impact = (
            f'with `{BACKLOG_SIZE} = "{table.backlog_size}"` the set needs {needed / MIB:,.1f} '
            f'MiB, more than `redis.maxmemory = "{table.maxmemory}"`, and Redis would {effect}'
        )
        fix = "raise `redis.maxmemory`, choose a smaller backlog, or allow that with `--evict`"
    if not run.is_check:
        raise NotApplicable(impact, fix=fix)
    run.log(f"{impact}; {fix}")


def _backlog_of(server: RedisState) -> int:
    return int(server.settings.get(BACKLOG_SIZE, 0))


def _needed_memory(run: ScriptRun, server: RedisState) -> int:
    """Return the bytes that count against the new limit, with the new size of the backlog."""
    backlog = min(_backlog_of(server), int(server.info.get("mem_replication_backlog", 0)))
    if chosen := run.environment.topology.redis.chosen_backlog:
        return memory_counted(server.info) - backlog + chosen
    is_adopted = run.environment.node(server.name).servers.adopted
    freed = 0 if is_adopted else max(0, backlog - run.environment.topology.redis.backlog_bytes)
    return memory_counted(server.info) - freed


def databases_in_use(info: Mapping[str, Any]) -> dict[int, int]:
    """Return the number of keys in each database that is not empty."""
    return {
        int(name.removeprefix("db")): int(value["keys"])
        for name, value in info.items()
        if name.removeprefix("db").isdigit()
    }


def database_refusal(databases: int, used: Collection[int]) -> str | None:
    """Return why the number of databases is too low, or None if it is high enough.

    Args:
        used: the numbers of the databases that have keys.
    """
    if not (removed := sorted(number for number in used if number >= databases)):
        return None
    return (
        f"`redis.databases = {databases}` removes databases with keys "
        f"({', '.join(map(str, removed))}): set at least {removed[-1] + 1}, or move or delete the "
        "keys first"
    )
