"""Replace the data of all nodes with a backup, or with the data of another Redis."""

from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, suppress
from functools import partial

from redis_ha.backup import source, transfer, trial, unfinished_restore
from redis_ha.backup.append_only import AppendOnlyFiles
from redis_ha.backup.plan import SESSIONS, Done, Plan, count_keys
from redis_ha.backup.source import Source
from redis_ha.cluster.changing import gate, wait
from redis_ha.cluster.changing.gate import Stop
from redis_ha.cluster.changing.intents import Intent
from redis_ha.cluster.reading import query
from redis_ha.cluster.reading.client import redis_client, send
from redis_ha.cluster.reading.patience import patient
from redis_ha.cluster.state import Snapshot
from redis_ha.concurrency import for_each
from redis_ha.errors import CheckFailed, RedisHaError, Unreachable
from redis_ha.guard import mark
from redis_ha.nodes import Node, facts, uploaded
from redis_ha.nodes.environment import Environment
from redis_ha.places import CMD
from redis_ha.providers import Log
from redis_ha.provision import first_master, stored_data
from redis_ha.provision.cold_start import ColdStart
from redis_ha.provision.files import DATA
from redis_ha.provision.scripts import OnStep, ScriptRun
from redis_ha.roles.guard import CHOSEN
from redis_ha.roles.redis import NAME as REDIS

FOLDER = stored_data.UPLOAD_FOLDER
PUT_BACK_SCRIPT = "provision/redis/put-data-back.sh"
COMES_UP_S = 10.0
"""After a failed step, the time in which servers that have started may still find each other."""
MIN_REPLICAS = "min-replicas-to-write"
TOO_MANY = "100"
"""A master refuses all writes with it. A pause would also stop the messages of Sentinels."""
Load = Callable[[], None]
"""Makes the stopped Redis of the next master load the new data at its start."""
Saved = dict[str, set[str] | None]
"""For each node, the names of its old data in the data folder; None if they are unknown."""


@contextmanager
def planned(
    environment: Environment, file: Source, log: Log, *, is_check: bool = False
) -> Iterator[Plan]:
    """Copy data to the master's node, and run all checks while the set still serves clients.

    Args:
        is_check: the plan will not be applied, so the data go to a temporary folder.

    Raises:
        CheckFailed: a disk is too full.
        RedisHaError: the nodes cannot take the data.
    """
    for_each(environment.redis_nodes, _require_installed)
    start = ColdStart.checked(environment, log)
    environment = start.run.environment
    require_loadable(environment, file)
    name, master = environment.topology.name, _master(environment, query.read_snapshot(environment))

    def apply(on_step: OnStep, log: Log) -> Done:
        reporting = start.reporting_to(on_step, log)
        snapshot = replace_data(reporting, master, backup_loader(reporting.run, master, file))
        return Done(f"{name} has the data of {source.name(file)}", snapshot)

    for note in source.notes(file):
        log(note)
    with transfer.scratch_folder(master) if is_check else upload_folder(master) as folder:
        loaded = source.upload(environment, master, file, folder, log, saves=not is_check)
        for_each(
            environment.redis_nodes, lambda node: transfer.require_room(node, source.size(file))
        )
        steps = replacing_steps(start, master.name, "the data of the backup")
        question, warnings = f"this replaces all data of {name}", [SESSIONS]
        if other := source.other_set(environment, file) or _other_mark(environment, master, loaded):
            question, warnings = f"{other}; {question}", [*warnings, other]
        yield Plan(question, steps, apply, count_keys(environment, master), loaded.keys, warnings)


def _other_mark(environment: Environment, master: Node, loaded: trial.Trial) -> str:
    """Return a warning if the data have another set's mark, whatever the name of their file."""
    if not (theirs := mark.Mark.parse(loaded.mark)):
        return ""
    with suppress(RedisHaError), redis_client(environment, master) as client:
        ours = mark.Mark.parse(send(client, *mark.READ))
        if ours and ours.set_id != theirs.set_id:
            name = environment.topology.name
            return f"the backup is of another set, or of an earlier installation of {name}"
    return ""


def require_loadable(environment: Environment, file: Source) -> None:
    """Check that the servers read this kind of files."""
    if isinstance(file, AppendOnlyFiles) and not environment.topology.redis.is_append_only:
        raise RedisHaError("append-only files need `appendonly = true` in `redis.directives`")


def _require_installed(node: Node) -> None:
    if not facts.listing(node, "ls", "-d", node.path(DATA)):
        raise RedisHaError(
            "Redis is not installed yet",
            node=node.name,
            fix=f"on new machines, `{CMD} up --from BACKUP` starts the set with the data",
        )


def replacing_steps(start: ColdStart, master: str, new_data: str) -> list[str]:
    """Return what `replace_data` will do."""
    return [
        "stop all servers, the Sentinels first: clients get no answer until the end",
        "add `.replaced-DATE` to the names of the current data on all nodes",
        *([start.provisioning] if start.provisioning else []),
        f"start {master} as master with {new_data}",
        "start the replicas, which sync from it, and the Sentinels",
        "if the set does not come up, put the current data back",
    ]


@patient()
def restore(environment: Environment, file: Source, on_step: OnStep, log: Log) -> Snapshot:
    """Start all nodes with the data of a backup; raises like `planned` and `replace_data`."""
    with planned(environment, file, log) as checked:
        return checked.apply(on_step, log).snapshot


def loader(run: ScriptRun, master: Node, *, snapshot: str = "", manifest: str = "") -> Load:
    """Return the function that loads the data in the `FOLDER` of a node.

    Args:
        snapshot, manifest: identify the files, in case no trial has replaced them.
    """
    if trial.SNAPSHOT in master.run("ls", _folder(master), sudo=True).stdout.splitlines():
        snapshot = trial.SNAPSHOT
    if snapshot:
        return partial(stored_data.load_snapshot, run, master, f"{FOLDER}/{snapshot}")
    return partial(stored_data.load_append_only, run, master, FOLDER, manifest)


def backup_loader(run: ScriptRun, master: Node, file: Source) -> Load:
    """Return the `loader` for a backup."""
    if isinstance(file, AppendOnlyFiles):
        return loader(run, master, manifest=file.manifest)
    return loader(run, master, snapshot=file.path.name)


@patient()
def replace_data(start: ColdStart, master: Node, load: Load) -> Snapshot:
    """Stop the set, and start it with the data in the `FOLDER` of a node.

    The next run continues an interrupted one.

    Raises:
        CheckFailed: the set comes up with the new data, and is not healthy yet.
        RedisHaError: the set did not come up with them, and has its old data again.
    """
    run = start.run
    environment, log = run.environment, run.log
    stops, stop = map(Stop, environment.server_nodes), partial(_stop_all, run, master)
    before = gate.at_once(environment, Intent.STOP_ALL, log, stops, stop)  # the old data may return
    saved: Saved = {}
    can_start = all_follow(before, master) and not start.provisioning
    try:
        return _start_with(start, master, load, saved, can_start=can_start)
    except RedisHaError as error:
        if _comes_up(environment, master):
            raise CheckFailed(
                f"the set has the restored data, but: {error}", fix=f"`{CMD} up` continues"
            ) from None
        if None in saved.values():  # putting back too little could make an empty node master
            error.details = [
                *error.details,
                f"repeat the restore, or start the set with `{CMD} up`",
            ]
            raise
        log(f"the set did not come up; putting its old data back: {error}")
        outcome = _put_back(start, master, saved, before)
        raise RedisHaError(
            f"the set did not come up with the restored data: {error}", fix=outcome
        ) from None


@contextmanager
def refusing_writes(environment: Environment, node: Node) -> Iterator[None]:
    """Make a master reject writes until the end of the block, or until it restarts."""

    def change(value: str) -> None:
        with redis_client(environment, node) as client:
            send(client, "CONFIG", "SET", MIN_REPLICAS, value)

    with redis_client(environment, node) as client:
        before = str(client.config_get(MIN_REPLICAS)[MIN_REPLICAS])
    undo = partial(change, before)
    with environment.journal.reverting(undo, "min-replicas", (node.name, TOO_MANY)):
        change(TOO_MANY)
        yield


def _stop_all(run: ScriptRun, master: Node) -> Snapshot:
    """Stop the set, and return its last state. A failover may have happened since the plan."""
    snapshot = query.read_snapshot(run.environment)
    unfinished_restore.begin(run.environment, master)
    stored_data.stop_servers(run, run.environment.server_nodes)
    return snapshot


def _start_with(
    start: ColdStart, master: Node, load: Load, saved: Saved, *, can_start: bool
) -> Snapshot:
    """Start the stopped set with the uploaded data. The replicas save theirs while they load.

    Args:
        saved: gets the names of the old data.
        can_start: the files need no change; otherwise `start` changes them, and starts the servers.
    """

    def first(node: Node) -> bool:
        if node is master:
            return can_start and _start(node, [REDIS])
        _save_data(run, node, saved)
        return True

    run, environment = start.run, start.run.environment
    # The master first: until it has the backup, `up` finds the old data on the others.
    _save_data(run, master, saved)
    load()
    unfinished_restore.end(environment)
    first_master.select(run, master)
    with wait.showing_loads(environment, [master]):
        have_started = for_each(environment.redis_nodes, first)
    if all(have_started.values()):
        _start_all(environment)
    delete_upload(master)
    return start.finish(master.name)


def _save_data(run: ScriptRun, node: Node, saved: Saved) -> None:
    """Save the data of a stopped Redis, and record their new names."""

    def saved_names() -> set[str]:
        paths = node.run("ls", node.path(DATA), sudo=True).stdout.splitlines()
        return {path.partition("/")[0] for path in paths if ".replaced-" in path}

    earlier = saved_names()
    try:
        stored_data.save_data(run, node, is_required=True)
        saved[node.name] = saved_names() - earlier
    except Unreachable:
        saved[node.name] = None
        raise


def _comes_up(environment: Environment, master: Node) -> bool:
    """Return True if the new data should stay after a failed step."""
    needed = environment.topology.redis.min_replicas_to_write
    accept = partial(_is_under_way, master=master.name, needed=needed)
    with suppress(RedisHaError):
        return accept(wait.wait_at_most(environment, accept, COMES_UP_S))
    return False


def _is_under_way(snapshot: Snapshot, master: str, needed: int) -> bool:
    """Return True if a master may have confirmed writes, or the data are still loading or syncing.

    Args:
        master: the node that loads them. A switchover or a failover may have replaced it since.
        needed: the number of replicas for a write.
    """
    linked = sum(replica.link == "up" or replica.is_syncing for replica in snapshot.replicas)
    is_loading = any(
        server.name == master and server.info.get("loading") for server in snapshot.nodes
    )
    return is_loading or (snapshot.master is not None and linked >= needed)


def _put_back(start: ColdStart, master: Node, saved: Saved, before: Snapshot) -> str:
    """Start the set with its old data; return the outcome.

    Args:
        before: the state in which it stopped. Without a master, the guards compare the data.
    """
    run, environment = start.run, start.run.environment
    try:
        stored_data.discard(run, environment.server_nodes)
        for_each([*map(environment.node, saved)], lambda node: _put_back_on(run, node, saved))
        master.run("rm", "-f", master.path(CHOSEN), sudo=True)
        unfinished_restore.end(environment)
        delete_upload(master)
    except RedisHaError as error:
        data = master.path(DATA)
        return f"the old data are in {data}/*.replaced-DATE, and could not be put back: {error}"
    try:
        if before.master:
            first_master.select(run, environment.node(before.master))
        if all_follow(before, master) and not start.provisioning:
            _start_all(environment)
        start.finish(before.master)
    except RedisHaError as error:
        return f"it has its old data again, but: {error}"
    return "it runs with its old data again"


def _put_back_on(run: ScriptRun, node: Node, saved: Saved) -> None:
    stored_data.save_data(run, node)  # those that failed
    settings = {**stored_data.FILE_SETTINGS, **run.environment.topology.redis.directives}
    options = (
        *("--folder", str(settings[stored_data.FOLDER])),
        *(word for name in sorted(saved[node.name] or ()) for word in ("--saved", name)),
        *node.provision_flags(),
    )
    with uploaded(node, PUT_BACK_SCRIPT) as script:
        script.run(*options)


def _master(environment: Environment, snapshot: Snapshot) -> Node:
    return environment.node(snapshot.master or environment.topology.first_master.name)


def all_follow(snapshot: Snapshot, master: Node) -> bool:
    """Return True if all servers agree on this master. It may refuse writes."""
    others = (node for node in snapshot.nodes if node.name != master.name)
    return (
        snapshot.master == master.name
        and all((node.follows, node.link) == (master.address, "up") for node in others)
        and all(sentinel.master == master.name for sentinel in snapshot.sentinels)
    )


def _start_all(environment: Environment) -> None:
    with wait.showing_loads(environment, environment.redis_nodes):
        for_each(environment.server_nodes, lambda node: _start(node, node.servers.names))


def _start(node: Node, names: Iterable[str]) -> bool:
    """Start servers with their current files; if that fails, `ColdStart` finds the reason."""
    try:
        for name in names:
            node.units.start(name)
    except RedisHaError:
        return False
    return True


@contextmanager
def upload_folder(node: Node) -> Iterator[str]:
    """Yield the empty `FOLDER` of a node, and remove it at the end."""
    folder = _folder(node)
    delete_upload(node)
    node.run("mkdir", "-m", "700", folder, sudo=True)
    try:
        yield folder
    finally:
        with suppress(RedisHaError):  # it must not hide why the node is gone
            delete_upload(node)


def delete_upload(node: Node) -> None:
    """Remove the `FOLDER` of a node."""
    node.run("rm", "-rf", _folder(node), sudo=True)


def _folder(node: Node) -> str:
    return f"{node.path(DATA)}/{FOLDER}"
