"""Choose the first master of a set that has none.

Servers start held, and their guards compare the data. This module does what guards cannot: it
passes on an operator's choice, and checks data that have no mark.
"""

import shlex
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from functools import partial

from redis_ha import state
from redis_ha.cluster.changing import gate, wait
from redis_ha.cluster.changing.deadline import Deadline
from redis_ha.cluster.changing.gate import Stop
from redis_ha.cluster.changing.intents import Intent
from redis_ha.cluster.judging import guards, health
from redis_ha.cluster.judging.guards import GuardedSet
from redis_ha.cluster.reading import query
from redis_ha.cluster.state import Snapshot
from redis_ha.concurrency import for_each
from redis_ha.errors import CheckFailed, ConfirmationNeeded, DataUnclear, RedisHaError
from redis_ha.guard.timing import recovery_s
from redis_ha.nodes import Node, facts, read_file, uploaded
from redis_ha.nodes.environment import Environment
from redis_ha.places import CMD
from redis_ha.providers import ExistingMachines
from redis_ha.provision import current_master, other_instances, stored_data
from redis_ha.provision.files import DATA
from redis_ha.provision.scripts import SCRIPT_TIMEOUT_S, ScriptRun, skipped_in_check
from redis_ha.roles.guard import CHOSEN, NOTE, OLD_NOTE
from redis_ha.roles.redis import NAME as REDIS
from redis_ha.wait import poll

UNCLEAR = "cannot determine which node has the newest data"
BLANK = "the set was installed before, but none of its servers has data now"
COUNT_SCRIPT = "provision/redis/count-keys.sh"
DECIDE_S = 30.0
"""Maximum time for the guards to find a master when all of them are running."""
STUCK_S = 2.0
"""How long the guards must stay stuck, to rule out a report that is about to change."""


@dataclass(frozen=True)
class StraySnapshot:
    """An RDB file in the data directory that our Redis did not write.

    Args:
        name: its path relative to that directory.
        keys: the number of keys, or None if the node's server cannot read the file.
    """

    name: str
    path: str
    changed_s: float
    keys: int | None

    def __str__(self) -> str:
        keys = "an unknown number of" if self.keys is None else f"{self.keys:,}"
        return f"{self.path} from {guards.utc(self.changed_s)}, with {keys} keys"


@dataclass(frozen=True)
class StoredData:
    """What a node has on its disk.

    Args:
        written_s: when the files that Redis loads were last changed; None if there are none.
        snapshot: an RDB file that an operator has put there instead. Redis does not load it.
        old_role: the role in the note of an earlier guard version, until the data have a mark.
    """

    node: str
    written_s: float | None = None
    snapshot: StraySnapshot | None = None
    old_role: str | None = None

    @property
    def exists(self) -> bool:
        return self.written_s is not None or self.snapshot is not None

    def __str__(self) -> str:
        if self.written_s is None:
            return f"{self.node} has only {self.snapshot}"
        role = f" as {self.old_role}" if self.old_role else ""
        return f"{self.node} has data, last written{role} {guards.utc(self.written_s)}"


def read_stored(environment: Environment, node: Node) -> StoredData:
    """Inspect the data directory and the guard's notes on a node."""
    folder, notes = node.path(DATA), (node.path(NOTE), node.path(OLD_NOTE))
    files = _changed_s(node, folder, *notes)
    noted_s = {note: files.pop(note) for note in notes if note in files}
    names = {path.removeprefix(f"{folder}/"): at_s for path, at_s in files.items()}
    if names and (others := other_instances.used_names(environment, node)):
        names = {name: at_s for name, at_s in names.items() if name.split("/")[0] not in others}
    dump = environment.topology.redis.dump
    loaded = [at_s for name, at_s in names.items() if _is_loaded(name, dump)]
    # A replica keeps the snapshot from its last full sync, which is older than its note.
    added = {name: at_s for name, at_s in names.items() if at_s > max(noted_s.values(), default=0)}
    snapshot = None if loaded or dump else _newest_snapshot(node, added)
    old_role = None
    if [*noted_s] == [notes[1]]:
        old_role = "master" if "role=master" in (node.read(notes[1])[notes[1]] or "") else "replica"
    return StoredData(node.name, max(loaded, default=None), snapshot, old_role)


def are_blank(environment: Environment) -> bool:
    """Return True if production servers had this set, and all of them have lost its data.

    Raises:
        RedisHaError: a server cannot be asked.
    """
    is_known = (environment.folder / state.APPLIED).exists()
    if not (is_known and isinstance(environment.provider, ExistingMachines)):
        return False
    return all(_is_blank(environment, node) for node in environment.redis_nodes)


def _is_blank(environment: Environment, node: Node) -> bool:
    """Return False for a running Redis of the set, and for one that need not have files."""
    if read_stored(environment, node).exists:
        return False
    if REDIS in other_instances.not_installed(node):
        return True
    return environment.topology.redis.is_append_only and not node.units.is_active(REDIS)


def _newest_snapshot(node: Node, changed_s: Mapping[str, float]) -> StraySnapshot | None:
    """Return the newest snapshot with keys. A new package's Redis leaves an empty one behind."""
    for name in sorted(changed_s, key=changed_s.__getitem__, reverse=True):
        with uploaded(node, COUNT_SCRIPT) as script:
            flags = node.provision_flags()
            count = script.run(name, *flags, timeout_s=SCRIPT_TIMEOUT_S).stdout.strip()
        if count != "0":
            path = f"{node.path(DATA)}/{name}"
            return StraySnapshot(name, path, changed_s[name], int(count) if count else None)
    return None


def _is_loaded(name: str, dump: str | None) -> bool:
    return name == dump if dump else "/" in name or name.endswith(".aof")


def _changed_s(node: Node, folder: str, *notes: str) -> dict[str, float]:
    """Return when each non-empty data file and note was last changed or moved."""
    names = ("-name", "vendor-*", "-o", "-name", "*.replaced-*", "-o", "-name", "temp-*")
    excluded = (*names, "-o", "-path", f"{folder}/{stored_data.UPLOAD_FOLDER}")
    paths = (word for note in notes for word in ("-o", "-path", note))
    wanted = ("(", "-name", "*.rdb", "-o", "-name", "*.aof", *paths, ")", "-size", "+0")
    find = ("find", "-H", folder, *notes, "-maxdepth", "2", "(", *excluded, ")", "-prune", "-o")
    lines = facts.listing(node, *find, *wanted, "-printf", r"%C@ %p\n")
    return {path: float(at_s) for at_s, path in (line.split(" ", 1) for line in lines)}


@dataclass(frozen=True)
class DataChoice:
    """The master that the nodes' files are rendered for.

    Args:
        is_selected: an operator has selected its data. Otherwise the guards decide.
        snapshots: the node and file name for each node that has only an RDB file.
    """

    master: str
    is_selected: bool = False
    snapshots: tuple[tuple[str, str], ...] = ()

    def stops_all(self, snapshot: Snapshot) -> bool:
        """Return True if all servers have to stop, because a node with other data is master."""
        return self.is_selected and any(master.name != self.master for master in snapshot.masters)


def choose(run: ScriptRun, snapshot: Snapshot) -> DataChoice:
    """Choose the master to render the files for. Change nothing.

    Raises:
        DataUnclear: data without a mark may be the newest, and the request selects no node.
        ConfirmationNeeded: all data are gone, and nobody has agreed to an empty set.
    """
    environment = run.environment
    named = current_master.find_master(environment, snapshot)
    data_from = run.request.data_from
    if not run.has_servers or (snapshot.masters and not data_from) or _all_replicate(snapshot):
        return DataChoice(named)
    results = for_each(environment.redis_nodes, lambda node: read_stored(environment, node))
    stored = [result for result in results.values() if result.exists]
    if not (stored or run.request.accepts_blank) and are_blank(environment):
        raise ConfirmationNeeded(
            f"{BLANK}, so none was started", fix=f"`{CMD} up` names the newest backup"
        )
    if data_from:
        return _selected(data_from, stored, snapshot)
    if not _guards_can_decide(named, list(results.values())):
        raise DataUnclear(f"{UNCLEAR}, so no server was started or changed; {_choices(stored)}")
    return DataChoice(_unknown_successor(guards.read_guarded(environment, snapshot)) or named)


def _all_replicate(snapshot: Snapshot) -> bool:
    """Return True if there is one master, and all other nodes replicate from it."""
    linked = [
        replica for replica in snapshot.replicas if replica.link == "up" or replica.is_syncing
    ]
    return snapshot.master is not None and len(linked) == len(snapshot.nodes) - 1


def _selected(master: str, stored: Sequence[StoredData], snapshot: Snapshot) -> DataChoice:
    down = {server.name for server in snapshot.nodes if server.is_down}
    if stored and master in down - {data.node for data in stored}:
        raise RedisHaError(f"{master} has no data; {_choices(stored)}")
    snapshots = (
        (data.node, data.snapshot.name) for data in stored if data.snapshot and data.node in down
    )
    return DataChoice(master, is_selected=True, snapshots=tuple(snapshots))


def _guards_can_decide(named: str, stored: Sequence[StoredData]) -> bool:
    """Return True if the guards can decide. Without marks they trust the Sentinels."""
    if any(data.snapshot for data in stored):
        return False
    if not any(data.old_role and data.exists for data in stored):
        return True
    masters = [(data.node, data.exists) for data in stored if data.old_role == "master"]
    return masters == [(named, True)]


def _choices(stored: Sequence[StoredData]) -> str:
    choices = guards.data_choices({data.node: str(data) for data in stored})
    renames = [
        f"`mv {shlex.join([file.path, f'{file.path}.unused'])}` on {data.node}"
        for data in stored
        if (file := data.snapshot)
    ]
    if not renames:
        return choices
    start = "empty" if len(renames) == len(stored) else "without such a file"
    return f"{choices}; or, to start {start}, run {', '.join(renames)} and repeat the command"


def _unknown_successor(guarded: GuardedSet) -> str | None:
    """Return the next master if the Sentinels do not know it: they never discover a held server."""
    sentinels = [sentinel for sentinel in guarded.snapshot.sentinels if not sentinel.error]
    known = {name for sentinel in sentinels for name in (sentinel.master, *dict(sentinel.replicas))}
    is_unknown = sentinels and not guarded.has_master and guarded.successor not in known
    return guarded.successor if is_unknown else None


@skipped_in_check
def prepare(run: ScriptRun, snapshot: Snapshot, choice: DataChoice) -> Snapshot:
    """Pass an operator's choice on to the guards, and return the new snapshot.

    If another master is running, all servers are stopped first, including the Sentinels.
    """
    saved = _save_earlier_data(run, snapshot, choice)
    if not choice.is_selected:
        return snapshot
    environment = run.environment
    if choice.stops_all(snapshot):
        run.log(f"all servers stop, and start with the data of {choice.master}")
        nodes = environment.server_nodes
        stops = (Stop(node, saves=node.name == choice.master) for node in nodes)
        stop = partial(stored_data.stop_servers, run, nodes)
        gate.at_once(environment, Intent.STOP_ALL, run.log, stops, stop)
        snapshot = query.read_snapshot(environment)
    for name, file in choice.snapshots:
        if name == choice.master:
            stored_data.load_snapshot(run, environment.node(name), file)
        elif name not in saved:  # its first full sync would overwrite the file
            stored_data.save_data(run, environment.node(name))
    select(run, environment.node(choice.master))
    return snapshot


def _save_earlier_data(run: ScriptRun, snapshot: Snapshot, choice: DataChoice) -> list[str]:
    """Save the files of a Redis that ran on a machine before ours; return the names of its nodes.

    Our Redis uses the same file names, so a full sync or a rewrite would replace them.
    """
    environment = run.environment
    is_decided = choice.is_selected or snapshot.master
    if not (run.has_servers and is_decided and isinstance(environment.provider, ExistingMachines)):
        return []
    down = {server.name for server in snapshot.nodes if server.is_down}
    nodes = [
        node for node in run.nodes if node.name in down and _has_earlier_data(environment, node)
    ]
    for node in nodes:
        is_master = node.name == choice.master
        stored_data.save_data(run, node, is_required=not is_master, as_copy=is_master)
    return [node.name for node in nodes]


def _has_earlier_data(environment: Environment, node: Node) -> bool:
    # A node is already selected if it was given a backup, or if its data were saved before.
    is_new = REDIS in other_instances.not_installed(node) and read_file(node, CHOSEN) is None
    return is_new and read_stored(environment, node).exists


def select(run: ScriptRun, node: Node) -> None:
    """Make the guard of a node treat its data as the newest."""
    node.run("install", "-D", "-m", "644", "/dev/null", node.path(CHOSEN), sudo=True)
    run.changes.add(node.name)


def wait_for_guards(run: ScriptRun, choice: DataChoice) -> bool:
    """Wait for the guards to decide. Return True if the Sentinels need files for another master.

    Problems that do not concern the data are left to the caller.

    Raises:
        DataUnclear: no node is certain to have all data; all servers are running and held.
        CheckFailed: a node other than the selected one has become master.
    """
    environment = run.environment
    guarded = _wait_for_decision(environment)
    if guarded.is_stuck and (newest := guarded.newest):
        run.log(f"{newest} has the newest data, and becomes master although its priority is 0")
        select(run, environment.node(newest))
    elif guarded.is_stuck:
        raise DataUnclear(f"{UNCLEAR}, so all servers keep their data and wait; {guarded.choices}")
    if choice.is_selected:
        master = wait.wait_healthy(environment).master
        if master != choice.master:
            raise CheckFailed(f"{master} took over before {choice.master} was selected")
        guards.acknowledge(environment)
    return _unknown_successor(guarded) is not None


def _wait_for_decision(environment: Environment) -> GuardedSet:
    """Wait until the set has a master or cannot get one by itself, and return its state."""

    def read() -> GuardedSet:
        return guards.read_guarded(environment, query.read_snapshot(environment))

    def is_decided(guarded: GuardedSet) -> bool:
        if guarded.is_stuck:
            return poll(read, accept=lambda later: not later.is_stuck, timeout_s=STUCK_S).is_stuck
        is_broken = health.needs_intervention(guarded.snapshot)
        return guarded.has_master or is_broken or _unknown_successor(guarded) is not None

    return wait_with_guards(environment, is_decided)


def wait_with_guards(environment: Environment, accept: Callable[[GuardedSet], bool]) -> GuardedSet:
    """Return the first accepted state, or the last one once the guards have had their time.

    After a restart they wait for absent servers, and for those that are still loading.
    """
    guarded = guards.read_guarded(environment, query.read_snapshot(environment))

    def is_accepted(snapshot: Snapshot) -> bool:
        nonlocal guarded
        guarded = guards.read_guarded(environment, snapshot)
        return accept(guarded)

    if not accept(guarded):
        deadline = Deadline(DECIDE_S + recovery_s(environment.topology.sentinel.down_after_s))
        wait.while_progressing(lambda: query.read_snapshot(environment), is_accepted, deadline)
    return guarded
