"""Find and undo the changes of commands that were killed.

They are found through the journal on this machine, the upload folders on the nodes, and the
marks on the nodes, which also cover commands that ran on other machines.
"""

from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, suppress
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from functools import partial
from pathlib import Path

from redis_ha.cluster.changing import gate, periods, reboot_period, restart, wait
from redis_ha.cluster.changing.gate import Stop
from redis_ha.cluster.changing.intents import Intent
from redis_ha.cluster.changing.switchover import PAUSE_S
from redis_ha.cluster.judging import health
from redis_ha.cluster.reading import query, redis_replies
from redis_ha.cluster.reading.client import redis_client, send
from redis_ha.cluster.state import Snapshot
from redis_ha.concurrency import run_each
from redis_ha.errors import RedisHaError, ServerRefused, Unreachable
from redis_ha.faults import disk, loading, network
from redis_ha.faults.target import REDIS
from redis_ha.journal import KEPT_DOWN, SURVIVES_RESTART, Change
from redis_ha.nodes import Node, NodeMarks, facts
from redis_ha.nodes.environment import Environment
from redis_ha.places import CMD
from redis_ha.providers import Log, PowerControl
from redis_ha.roles.guard import CANDIDATE
from redis_ha.roles.guard import NAME as GUARD
from redis_ha.text import printable
from redis_ha.wait import now_s

PRIORITY, MIN_REPLICAS = "replica-priority", "min-replicas-to-write"


@dataclass(frozen=True)
class Place:
    """A node with the change that was made there."""

    environment: Environment
    node: Node
    change: Change

    @property
    def detail(self) -> str:
        return self.change.detail


@dataclass(frozen=True)
class UnfinishedKind:
    """One kind of change.

    Args:
        text: describes the state of the node, with `{detail}` of the entry.
        is_there: returns True as long as the change exists.
        undo: undoes the change; None if the next `up` continues it.
        brings_back: whether the undo brings back a Redis.
    """

    text: str
    is_there: Callable[[Place], object]
    undo: Callable[[Place], object] | None
    brings_back: bool = False


@dataclass(frozen=True)
class UnfinishedChange:
    """A change that still exists.

    Args:
        name: its unique name.
        path: its entry in the journal, None if only the node has a mark.
    """

    name: str
    change: Change
    path: Path | None = None

    def __str__(self) -> str:
        change = self.change
        text = KINDS[change.kind].text.format(detail=change.detail)
        command = f" by `{change.command}`" if change.command else ""
        origin = ", possibly from another machine" if command and not self.path else ""
        return printable(f"{change.node}: {text}; left{command} at {change.since}{origin}")


def _is_stopped(place: Place) -> bool:
    return not place.node.units.is_active(place.detail)


def _start(place: Place) -> None:
    place.node.units.start(place.detail)


def _is_silent(place: Place) -> bool:
    try:
        return not place.node.run("true", check=False, timeout_s=5).ok
    except RedisHaError:
        return True


def _restore_power(place: Place) -> None:
    if isinstance(place.environment.provider, PowerControl):
        place.environment.provider.restore_power([place.node.name])


def _resume_writes(environment: Environment, node: Node) -> None:
    with redis_client(environment, node) as client:
        send(client, "CLIENT", "UNPAUSE")


def _expected_value(place: Place, setting: str) -> str:
    expected = {
        PRIORITY: CANDIDATE if place.node.spec.priority else 0,
        MIN_REPLICAS: place.environment.topology.redis.min_replicas_to_write,
    }
    return str(expected[setting])


def _setting_differs(setting: str, place: Place) -> bool:
    with redis_client(place.environment, place.node) as client:
        value = str(send(client, "CONFIG", "GET", setting)[1])
    if setting == PRIORITY and value == "0":  # set by the guard, not by a switchover
        return False
    return value != _expected_value(place, setting)


def _restore_setting(setting: str, place: Place) -> None:
    with redis_client(place.environment, place.node) as client:
        send(client, "CONFIG", "SET", setting, _expected_value(place, setting))
        send(client, "CONFIG", "REWRITE")


KINDS: Mapping[str, UnfinishedKind] = {
    "power": UnfinishedKind("its power was cut", _is_silent, _restore_power, True),
    "cut": UnfinishedKind(
        "packets to and from {detail} are dropped",
        lambda place: network.is_cut(place.node),
        lambda place: network.heal(place.node),
        brings_back=True,
    ),
    "stopped": UnfinishedKind(
        "{detail} is stopped (SIGSTOP)",
        lambda place: place.node.units.is_paused(place.detail),
        lambda place: place.node.units.resume(place.detail),
        brings_back=True,
    ),
    KEPT_DOWN: UnfinishedKind("{detail} was killed and is kept down", _is_stopped, _start, True),
    "disk": UnfinishedKind(
        "a small file system is mounted over its append-only directory",
        lambda place: disk.is_mounted(place.node),
        lambda place: disk.heal(place.environment, place.node),
    ),
    "restart": UnfinishedKind(
        "{detail} was stopped for a restart and is not running", _is_stopped, _start, True
    ),
    "switchover": UnfinishedKind(
        f"writes may be paused for {PAUSE_S:g} s: a switchover to {{detail}} was interrupted",
        lambda place: _age_s(place.change) < PAUSE_S,
        lambda place: _resume_writes(place.environment, place.node),
    ),
    "priority": UnfinishedKind(
        "has the temporary `replica-priority` of an interrupted switchover",
        partial(_setting_differs, PRIORITY),
        partial(_restore_setting, PRIORITY),
    ),
    "min-replicas": UnfinishedKind(
        "has `min-replicas-to-write` {detail} from an interrupted drill or restore",
        partial(_setting_differs, MIN_REPLICAS),
        partial(_restore_setting, MIN_REPLICAS),
    ),
    reboot_period.REBOOT_KIND: UnfinishedKind(
        "its Sentinels wait for a crashed master that is loading its data",
        lambda place: reboot_period.reboot_period_changed(place.environment, place.node),
        lambda place: reboot_period.restore_period(place.environment, place.node),
    ),
    loading.KIND: UnfinishedKind(
        "Redis is set to load its data slowly ({detail})",
        lambda place: loading.is_slow(place.environment, place.node),
        lambda place: loading.heal(place.environment, place.node),
    ),
    loading.DATA_KIND: UnfinishedKind(
        "the master still has data from the `crash` drill",
        lambda place: loading.has_data(place.environment),
        lambda place: loading.remove_data(place.environment),
    ),
    "setting": UnfinishedKind(
        "{detail} still has a drill's value instead of the inventory's", lambda _: True, None
    ),
    "upload": UnfinishedKind(
        "has the upload directory {detail}",
        lambda place: facts.is_true(place.node, "test", "-e", place.detail, sudo=True),
        lambda place: place.node.run("rm", "-rf", place.detail, sudo=True),
    ),
    "provision": UnfinishedKind(
        f"{{detail}} was interrupted; `{CMD} up` continues it", lambda _: True, None
    ),
    "upgrade": UnfinishedKind(
        f"an upgrade was interrupted; `{CMD} up` continues it", lambda _: True, None
    ),
}
"""Keyed by the kind of entry, in the order in which changes are undone."""


def find_unfinished(environment: Environment) -> list[UnfinishedChange]:
    """Return the changes that still exist, and delete the entries of all others.

    A change may exist on a node that does not reply. Each node needs one command for its marks.
    """
    changes = sorted(_recorded_changes(environment), key=lambda entry: entry.change)
    results = run_each(changes, partial(_exists, environment))
    for entry in changes:
        if results[entry.name] is False:
            _delete_entry(environment, entry)
    return [entry for entry in changes if results[entry.name] is not False]


def _recorded_changes(environment: Environment) -> Iterator[UnfinishedChange]:
    """Yield the changes of killed commands from the journal and the nodes."""
    journal = environment.journal
    entries, unfinished = journal.every(), journal.unfinished()
    yield from (UnfinishedChange(path.stem, change, path) for path, change in unfinished.items())
    known = {path.stem for path in entries} | {change.detail for change in entries.values()}
    for name, marks in run_each(environment.nodes.values(), lambda node: node.read_marks()).items():
        if isinstance(marks, NodeMarks):
            yield from (entry for entry in _changes_on(name, marks) if entry.name not in known)


def _changes_on(node: str, marks: NodeMarks) -> Iterator[UnfinishedChange]:
    for name, text in marks.marks.items():
        if (change := Change.read(text)) and change.kind in KINDS:
            yield UnfinishedChange(name, replace(change, node=node))
    for path, created_s in marks.uploads.items():
        created = datetime.fromtimestamp(created_s, UTC).isoformat(timespec="seconds")
        yield UnfinishedChange(path, Change(created, "upload", node, path, command=""))


def _exists(environment: Environment, entry: UnfinishedChange) -> bool:
    if entry.change.node in environment.dead:
        return True
    if entry.change.node not in environment.nodes or entry.change.kind not in KINDS:
        return False  # from an older inventory or version
    place = Place(environment, environment.nodes[entry.change.node], entry.change)
    return bool(KINDS[entry.change.kind].is_there(place))


def _delete_entry(environment: Environment, entry: UnfinishedChange) -> None:
    """Delete an entry from the journal and its mark from the node."""
    node = environment.nodes.get(entry.change.node)
    with suppress(RedisHaError):
        if node and entry.change.kind in SURVIVES_RESTART:
            node.unmark(entry.name)
    if entry.path:
        environment.journal.forget(entry.path)


def undo(environment: Environment, log: Log, *, may_postpone: bool = False) -> bool:
    """Undo unfinished changes, except those that `up` resumes; return True if none was postponed.

    Args:
        may_postpone: leave the change of a server that does not answer. It may need new files.

    Raises:
        RedisHaError: a change could not be undone; all others were.
    """
    changes, errors = find_unfinished(environment), []
    is_complete = True
    for entry in changes:
        # A lost master must not come back while the Sentinels are still replacing it.
        if KINDS[entry.change.kind].brings_back:
            lost_s = now_s() - _age_s(entry.change)
            wait.wait_for_failover_end(
                environment, entry.change.node, lost_s, unsure_s=wait.failover_limit_s(environment)
            )
    for entry in sorted(changes, key=lambda entry: list(KINDS).index(entry.change.kind)):
        undo_change = KINDS[entry.change.kind].undo
        if undo_change is None:
            continue
        try:
            undo_change(Place(environment, environment.node(entry.change.node), entry.change))
        except RedisHaError as error:
            if may_postpone and isinstance(error, Unreachable):
                is_complete = False
            else:
                errors.append(f"{entry} ({error})")
            continue
        log(f"undone: {entry}")
        _delete_entry(environment, entry)
    if errors:
        raise RedisHaError(f"could not be undone: {'; '.join(errors)}")
    return is_complete


def _age_s(change: Change) -> float:
    return (datetime.now(UTC) - datetime.fromisoformat(change.since)).total_seconds()


def heal(environment: Environment, log: Log) -> Snapshot:
    """Repair what drills break, and return the state when all servers work again."""
    repair(environment, log)
    return settle(environment, log)


def repair(environment: Environment, log: Log) -> None:
    """Restore power, network, disks, services and writes, and kill scripts that block a Redis.

    Raises:
        RedisHaError: a node could not be healed; the others were.
    """
    provider = environment.provider
    if isinstance(provider, PowerControl):
        provider.restore_power(list(environment.nodes))
    environment.require_up()
    undo(environment, log)
    nodes = [*environment.server_nodes, *network.web_nodes(environment)]
    results = run_each(nodes, lambda node: _heal_node(environment, node))
    for name, result in results.items():
        if not isinstance(result, RedisHaError) and result:
            log(f"{name}: {', '.join(result)}")
    if errors := [str(result) for result in results.values() if isinstance(result, RedisHaError)]:
        raise RedisHaError(f"not everything could be healed: {'; '.join(errors)}")


def settle(environment: Environment, log: Log) -> Snapshot:
    """Wait until all servers work. Then set the Sentinels' periods, and reset stale entries.

    Raises:
        CheckFailed: everything runs, but the cluster is not healthy.
    """
    snapshot = _restart_stalled_sentinels(environment, log)
    snapshot = wait.wait_healthy(environment, snapshot=snapshot)
    periods.shorten(environment)
    return restart.reset_sentinels(environment, snapshot, log)


def _restart_stalled_sentinels(environment: Environment, log: Log) -> Snapshot:
    """Restart the Sentinels whose clock was set back; return the state before that.

    Such a Sentinel sends no PING and does not reconnect until its clock has caught up.
    """
    from redis_ha.provision import checks  # slow to import, and not needed by `status`

    snapshot = query.read_snapshot(environment)
    for sentinel in snapshot.sentinels:
        if sentinel.set_back_s > health.TILT_S:
            node = environment.node(sentinel.node)
            process = next(server for server in node.servers if server.port == sentinel.port)
            checks.before_sentinel_restart(environment, node.name)
            work = partial(node.units.restart, process.name)
            gate.at_once(environment, Intent.IN_PLACE, log, [Stop(node, [process.name])], work)
            log(f"Sentinel {sentinel.name} was restarted because its clock was set back")
    return snapshot


def _heal_node(environment: Environment, node: Node) -> list[str]:
    """Heal a node and return what was broken, if known; a failed step does not stop the others."""
    repaired: list[str] = []

    def attempt(name: str, step: Callable[[], bool]) -> None:
        if step():
            repaired.append(name)

    has_redis = bool(node.processes.of(REDIS))
    with ExitStack() as steps:  # the last one first
        if has_redis:
            steps.callback(_end_pause, environment, node)
            steps.callback(attempt, "script", lambda: redis_replies.kill_script(environment, node))
        if has_redis and node.is_machine:
            steps.callback(attempt, "disk", lambda: disk.heal(environment, node))
        for unit in reversed((*node.servers.names, *node.processes.of(GUARD).names)):
            steps.callback(node.units.resume, unit)
            steps.callback(node.units.start, unit)
        if node.is_machine:
            steps.callback(attempt, "network", lambda: network.heal(node))
    return repaired


def _end_pause(environment: Environment, node: Node) -> None:
    """End a pause of writes; a Redis that does not reply has none."""
    with suppress(Unreachable, ServerRefused):
        _resume_writes(environment, node)
