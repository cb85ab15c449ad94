"""Start and end maintenance on one node or on all nodes.

The guard of a node in maintenance keeps its `replica-priority` at 0. If all guards do, neither
Sentinel nor a guard promotes a replica. Each maintenance is stored as an empty file on every Redis
node, so it survives a reboot, and the other guards can report it while the node is down.
"""

from collections.abc import Iterator, Sequence

from redis_ha.cluster.changing import reachable, wait
from redis_ha.cluster.judging import guards, health, spare
from redis_ha.cluster.reading import query
from redis_ha.cluster.reading.maintenance import PAUSED, is_paused
from redis_ha.cluster.reading.patience import patient
from redis_ha.cluster.state import Snapshot
from redis_ha.concurrency import for_each
from redis_ha.errors import CheckFailed, RedisHaError, TimedOut
from redis_ha.guard.disk import MAINTENANCE
from redis_ha.guard.view import ALL
from redis_ha.nodes import Node, facts, neighbours
from redis_ha.nodes.environment import Environment
from redis_ha.nodes.neighbours import Registration
from redis_ha.places import CMD
from redis_ha.providers import Log
from redis_ha.roles.guard import STATE
from redis_ha.roles.layout import Layout
from redis_ha.text import unknown_name
from redis_ha.wait import wait_until


@patient()
def begin(environment: Environment, target: str, log: Log) -> str:
    """Move the master away from a node and exclude it from promotion, or pause failover.

    Args:
        environment: without its dead nodes.
        target: the name of a node, or `ALL`.

    Raises:
        CheckFailed: a node is down, or the others would reject writes; nothing was changed.
        TimedOut: a guard or a Sentinel did not pick up the change; it was reverted.
    """
    entry = _entry(environment, target)
    names = [node.name for node in environment.whole.redis_nodes if target in (ALL, node.name)]
    _require_running(environment, names)
    steps = []
    if target != ALL:
        node = environment.node(target)
        steps = [
            _step_for(environment, node, other) for other in neighbours.on_node(environment, node)
        ]
        for server in neighbours.foreign_servers(environment, node):
            steps.append(f"check that {server} can stop too: redis-ha does not manage it")
        _move_master(environment, target, log)
    was_on = _is_stored(environment, names[0], entry)
    _store(environment, entry, is_on=True)
    try:
        snapshot = _wait_until_known(environment, entry, is_on=True)
    except TimedOut:
        _store(environment, entry, is_on=was_on)
        raise
    if snapshot.master == target:
        raise CheckFailed("became master in the meantime", target, fix="repeat the command")
    if target == ALL:
        return f"{PAUSED}: no replica replaces a master that fails"
    if steps:
        result = f"{target} is in maintenance for this set, but the machine is shared"
        return "\n  ".join([f"{result}. Before you stop it:", *steps])
    return f"{target} is in maintenance: it may be stopped, and is never promoted"


def _step_for(environment: Environment, node: Node, neighbour: Registration) -> str:
    """Return what to run for a neighbour. Without its passwords, its health is unknown here.

    Raises:
        CheckFailed: it has approved another machine, and stopping both could stop both sets.
    """
    theirs = _in_maintenance(node, Layout.of(neighbour.instance)) - {ALL}
    is_prepared = neighbour.address in theirs
    if not is_prepared and (others := theirs - _in_maintenance(node, node.layout)):
        raise CheckFailed(
            f"{neighbour} shares {node.name}, and has {', '.join(sorted(others))} in maintenance; "
            "nothing was changed",
            fix=f"first end that with {neighbour.command('maintenance NODE off', environment)}",
        )
    if neighbour.data and not is_prepared:
        return f"run {neighbour.command(f'maintenance {neighbour.node} on', environment)}"
    status = neighbour.command("status", environment)
    return f"check that {status} shows no problem on its other machines"


def _in_maintenance(node: Node, layout: Layout) -> set[str]:
    """Return the addresses that a set of this machine has in maintenance, and `ALL` if paused."""
    folder = layout.path(f"{STATE}/{MAINTENANCE}")
    return {*facts.listing(node, "ls", folder)}


@patient()
def end(environment: Environment, target: str) -> str:
    """Make a node eligible for promotion again and wait until it is in sync, or resume failover.

    Raises:
        CheckFailed: the node is down; nothing was changed.
        TimedOut: it is not in sync; its maintenance has ended.
    """
    entry = _entry(environment, target)
    _require_running(environment, [target])
    _store(environment, entry, is_on=False)
    if target != ALL:
        wait.require(environment, lambda now: target in _in_sync(now), f"{target} is in sync")
    snapshot = _wait_until_known(environment, entry, is_on=False)
    result = "the pause has ended" if target == ALL else f"{target} is back and in sync"
    if is_paused(snapshot):
        result += "; other maintenance still pauses failover"
    return "\n  ".join([result, *_remaining_steps(environment, target)])


def _remaining_steps(environment: Environment, target: str) -> list[str]:
    """Return how to end the maintenance that neighbours still have on these machines."""

    def find(node: Node) -> Iterator[str]:
        try:
            for other in neighbours.on_node(environment, node):
                entries = _in_maintenance(node, Layout.of(other.instance))
                for entry, name in ((other.address, other.node), (ALL, ALL)):
                    if entry in entries:
                        command = other.command(f"maintenance {name} off", environment)
                        yield f"{other} is still in maintenance: run {command}"
        except RedisHaError as error:
            yield f"other sets may still be in maintenance: {error}"

    nodes = [node for node in environment.redis_nodes if target in (ALL, node.name)]
    return [*dict.fromkeys(step for node in nodes for step in find(node))]


def _entry(environment: Environment, target: str) -> str:
    """Return the file name for a target. Guards identify each other only by address."""
    entries = {node.name: node.address for node in environment.whole.redis_nodes} | {ALL: ALL}
    if target not in entries:
        raise RedisHaError(unknown_name("Redis node", target, entries))
    return entries[target]


def _require_running(environment: Environment, names: Sequence[str]) -> None:
    if dead := ", ".join(name for name in names if name in environment.dead):
        raise CheckFailed(f"{dead} must be running; nothing was changed")


def _in_sync(snapshot: Snapshot) -> set[str | None]:
    """Return the master, and the replicas that have its data."""
    return {snapshot.master, *(node.name for node in snapshot.replicas if node.is_in_sync)}


def _move_master(environment: Environment, name: str, log: Log) -> None:
    """Check that the set accepts writes without this node, and switch over if it is the master."""
    snapshot = query.read_snapshot(environment)
    master = health.require_master(snapshot)
    guarded = guards.read_guarded(environment, snapshot)
    excluded = {
        node.name
        for node in snapshot.nodes
        if node.name in guarded.reports
        and node.address in guarded.reports[node.name].in_maintenance
    }
    working = _in_sync(snapshot) - excluded
    min_replicas = environment.topology.redis.min_replicas_to_write
    if not spare.are_enough(working, [name], min_replicas):
        needed, others = min_replicas + 1, working - {name}
        raise CheckFailed(
            f"without {name} the set would reject writes: it needs {needed} nodes that are in "
            f"sync and not in maintenance, and {len(others)} would be left; nothing was changed",
            fix="bring the others back first, or lower `redis.min_replicas_to_write`",
        )
    if master == name:
        log(str(reachable.switch_over(environment, None, log)))


def _path(node: Node, entry: str) -> str:
    return node.path(f"{STATE}/{MAINTENANCE}/{entry}")


def _is_stored(environment: Environment, name: str, entry: str) -> bool:
    node = environment.node(name)
    return None not in node.read(_path(node, entry)).values()


def _store(environment: Environment, entry: str, *, is_on: bool) -> None:
    command = ("install", "-D", "-m", "644", "/dev/null") if is_on else ("rm", "-f")
    for_each(
        environment.redis_nodes, lambda node: node.run(*command, _path(node, entry), sudo=True)
    )


def _wait_until_known(environment: Environment, entry: str, *, is_on: bool) -> Snapshot:
    """Wait until the guards report the change, and the Sentinels have read the priorities."""

    def read() -> tuple[Snapshot, list[str]]:
        snapshot = query.read_snapshot(environment)
        reports = guards.read_guarded(environment, snapshot).reports
        late = [
            f"the guard of {node.name} does not report it: `{CMD} up` starts and updates it"
            for node in snapshot.nodes
            if node.info
            and is_on != (node.name in reports and entry in reports[node.name].in_maintenance)
        ]
        return snapshot, late or _old_priorities(snapshot)

    return wait_until(
        read,
        accept=lambda result: not result[1],
        show=lambda result: "; ".join(result[1]),
        what="the guards and Sentinels have seen the change",
        timeout_s=wait.LEARNS_S,
    )[0]


def _old_priorities(snapshot: Snapshot) -> list[str]:
    """Return a message for each outdated priority that a Sentinel has for a connected replica."""
    return [
        f"Sentinel {sentinel.name} still has the old priority for {node.name}"
        for sentinel in snapshot.sentinels
        for node in snapshot.replicas
        if node.link == "up"
        and dict(sentinel.replicas).get(node.name) not in (None, node.running_priority)
    ]
