"""Restart nodes and reset Sentinels without an outage: the cluster is healthy before each step.

With `master-reboot-down-after-period` Sentinels replace a master that was restarted after a crash
and still loads its data. A restart of all nodes sets the period to 0 on every Sentinel first: then
they wait for the master.
"""

from collections.abc import Callable, Collection, Iterable, Iterator
from contextlib import ExitStack, contextmanager, nullcontext
from dataclasses import replace

from redis_ha.cluster.changing import data_files, handover, periods, persist, switchover, wait
from redis_ha.cluster.judging import health
from redis_ha.cluster.judging.old_votes import sentinels_with_old_votes
from redis_ha.cluster.reading import config_file, peers
from redis_ha.cluster.reading.sentinel import send_to_all, sentinel_client
from redis_ha.cluster.state import SentinelState, Snapshot
from redis_ha.concurrency import for_each, run_each
from redis_ha.errors import CheckFailed, RedisHaError
from redis_ha.journal import ActiveChange
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.providers import Log, no_log
from redis_ha.roles.process import killed_message

NodeWork = Callable[[Node, str], Snapshot]
"""Changes a node, given the name of the master. Returns the state once the node is back."""


def node_by_node(
    environment: Environment,
    nodes: Iterable[Node],
    work: NodeWork,
    log: Log,
    *,
    master: str,
    keeps_redis: Collection[str] = (),
    in_place: bool = False,
    way_out: str = "",
) -> None:
    """Change nodes in sequence, the master last. A switchover makes it a replica first.

    If a failover happens meanwhile, the new master comes last.

    Args:
        master: the master at the start.
        keeps_redis: the nodes whose Redis keeps running; they need no switchover.
        in_place: the master stays master, and the Sentinels wait for it.
        way_out: what to do after a failed switchover, for the message.

    Raises:
        CheckFailed: the switchover failed; only the old master is unchanged.
    """
    remaining, snapshot = list(nodes), None
    while remaining:
        node = next((node for node in remaining if node.name != master), remaining[0])
        remaining.remove(node)
        stops_master = node.name == master and node.name not in keeps_redis
        if stops_master and not in_place:
            master = _switch_over(environment, node, snapshot, log, way_out)
        is_master_down = stops_master and in_place
        with reboot_period(environment, in_place=True) if is_master_down else nullcontext():
            snapshot = work(node, master)
        master = snapshot.master or master


def _switch_over(
    environment: Environment, master: Node, snapshot: Snapshot | None, log: Log, way_out: str
) -> str:
    """Make another node master, and return its name."""
    persist.persist(environment, master, log)  # a switchover saves, but logs nothing
    try:
        result = switchover.switch_over(environment, snapshot=snapshot)
    except RedisHaError as error:
        problem = f"stopped before {master.name}: the switchover failed: {error}"
        kind = CheckFailed if isinstance(error, CheckFailed) else RedisHaError  # its exit status
        raise kind(problem, fix=way_out) from None
    log(str(result))
    return result.new_master


def change_rolling(
    environment: Environment, nodes: Collection[Node], change: Callable[[Node], None], log: Log
) -> None:
    """Change nodes of a healthy cluster with `node_by_node`; it is healthy again after each.

    Raises:
        CheckFailed: the cluster is not healthy at the start, or a node did not come back; the
            remaining nodes are unchanged.
    """
    remaining = list(nodes)

    def work(node: Node, master: str) -> Snapshot:
        remaining.remove(node)
        remaining.sort(key=lambda other: other.name == master)
        with report_remaining_nodes(node, remaining):
            change(node)
            snapshot = wait.wait_settled(environment)
        log(f"{node.name} is back")
        return snapshot

    master = health.require_master(wait.wait_settled(environment))
    node_by_node(environment, nodes, work, log, master=master)


@contextmanager
def report_remaining_nodes(node: Node, remaining: Collection[Node]) -> Iterator[None]:
    """Add to an error the node at which it occurred, and the nodes that are unchanged.

    Raises:
        CheckFailed: the block failed.
    """
    try:
        yield
    except RedisHaError as error:
        error.revise(lambda item: replace(item, node="") if item.node == node.name else item)
        names = ", ".join(node.name for node in remaining)
        unchanged = f"; left unchanged: {names}" if names else ""
        raise CheckFailed(f"stopped at {node.name}: {error}{unchanged}") from None


def restart_all(environment: Environment, log: Log = no_log) -> None:
    """Restart all nodes in parallel; writes fail meanwhile.

    Raises:
        ServerRefused, CheckFailed: a server cannot save its runtime configuration or its data; no
            server was restarted.
        TimedOut: the cluster did not get healthy again.
    """
    for_each(environment.server_nodes, lambda node: _prepare(environment, node, log))
    handover.keep_roles(environment, environment.redis_nodes)
    with reboot_period(environment):
        for_each(environment.server_nodes, lambda node: _restart(environment, node, log))
        wait.wait_healthy(environment)
    periods.shorten(environment)


def restart_rolling(environment: Environment, log: Log) -> None:
    """Restart the replicas one by one, then do a switchover and restart the old master.

    Raises:
        CheckFailed: as for `change_rolling`.
    """

    def restart(node: Node) -> None:
        persist.persist(environment, node, log)
        _restart(environment, node, log)

    change_rolling(environment, environment.server_nodes, restart, log)
    periods.shorten(environment)


def _prepare(environment: Environment, node: Node, log: Log) -> None:
    persist.persist(environment, node, log)
    data_files.prepare_stop(environment, node, log)


def _restart(environment: Environment, node: Node, log: Log) -> None:
    for process in node.servers.names:
        with environment.journal.during("restart", node.name, process):
            if node.units.restart(process):
                log(killed_message(f"{node.name}: {process}"))


REBOOT_KIND = "reboot-period"
PERIOD = "master-reboot-down-after-period"
REBOOT_WAITS = 0
"""The period with which Sentinels wait until a master has loaded its data."""
DOWN_AFTER = "down-after-milliseconds"
IN_PLACE_MS = 60_000
"""How long a master may be down during an in-place restart. Redis has 30 s to stop."""


@contextmanager
def reboot_period(environment: Environment, *, in_place: bool = False) -> Iterator[None]:
    """Make Sentinels wait for a master that restarts; restore their periods afterwards.

    A Sentinel that does not answer has no vote. If its periods cannot be restored, the entry stays
    in the journal, and the next `up` does it.

    Args:
        in_place: the master must stay master, even if its restart takes longer than
            `down-after-milliseconds`.
    """
    sentinel = environment.topology.sentinel
    if not sentinel.reboot_ms and not in_place:
        yield
        return
    nodes = environment.sentinel_nodes
    down_after_ms = max(IN_PLACE_MS, sentinel.down_after_ms) if in_place else sentinel.down_after_ms
    with ExitStack() as stack:
        changes = {node.name: environment.journal.begin(REBOOT_KIND, node.name) for node in nodes}
        stack.callback(_restore_periods, environment, changes)
        run_each(nodes, lambda node: set_periods(environment, node, REBOOT_WAITS, down_after_ms))
        yield


def _restore_periods(environment: Environment, changes: dict[str, ActiveChange]) -> None:
    results = run_each(environment.sentinel_nodes, lambda node: restore_period(environment, node))
    for name, change in changes.items():
        if not isinstance(results[name], RedisHaError):
            change.end()


def restore_period(environment: Environment, node: Node) -> None:
    """Set the Sentinels of a node to the inventory's periods again.

    Raises:
        RedisHaError: one does not answer, or refuses.
    """
    sentinel = environment.topology.sentinel
    set_periods(environment, node, sentinel.reboot_ms, sentinel.down_after_ms)


def set_periods(environment: Environment, node: Node, reboot_ms: int, down_after_ms: int) -> None:
    """Set the periods on every Sentinel of a node, which saves them to its file.

    Raises:
        RedisHaError: one does not answer, or refuses.
    """
    periods = (PERIOD, str(reboot_ms), DOWN_AFTER, str(down_after_ms))
    send_to_all(environment, node, "SET", environment.topology.sentinel.master_name, *periods)


def reboot_period_changed(environment: Environment, node: Node) -> bool:
    """Return True if a Sentinel's file on a node has a different period than the inventory.

    No Sentinel command shows the period.
    """
    expected = str(environment.topology.sentinel.reboot_ms)
    key = ("sentinel", PERIOD, environment.topology.sentinel.master_name)
    paths = [node.path(process.config) for process in node.processes.of("sentinel")]
    files = [config_file.parse_config(text or "") for text in node.read(*paths).values()]
    return any(" ".join(file.get(key, (("0",),))[-1]) != expected for file in files)


CALM = ("master",)
"""The flags of a master that answers, without a failover."""


def reset_sentinels(environment: Environment, snapshot: Snapshot, log: Log = no_log) -> Snapshot:
    """Make the Sentinels forget servers that are gone, and old votes, one after the other.

    Args:
        snapshot: the state after the last change.

    Raises:
        TimedOut: the cluster is not healthy, or a Sentinel did not find all others again; the
            remaining Sentinels are unchanged.
        CheckFailed: as for `wait.wait_healthy`.
    """
    return _reset(environment, snapshot, _outdated, log)


def clear_votes(environment: Environment, snapshot: Snapshot) -> Snapshot:
    """Reset only the Sentinels with old votes; arguments and errors as for `reset_sentinels`."""
    return _reset(environment, snapshot, _old_votes, no_log)


def _reset(
    environment: Environment,
    snapshot: Snapshot,
    find: Callable[[Snapshot], dict[str, str]],
    log: Log,
) -> Snapshot:
    """Reset the Sentinels that `find` returns, each with what it should forget."""
    names = list(find(snapshot))
    for name in names:
        snapshot = wait.wait_for(environment, can_reset)
        if not can_reset(snapshot):
            break
        if outdated := find(snapshot).get(name):
            log(f"resetting Sentinel {name} to forget {outdated}")
            _reset_one(
                environment,
                next(sentinel for sentinel in snapshot.sentinels if sentinel.name == name),
            )
    return wait.wait_healthy(environment) if names else snapshot


def _old_votes(snapshot: Snapshot) -> dict[str, str]:
    names = (sentinel.name for sentinel in sentinels_with_old_votes(snapshot))
    return dict.fromkeys(names, "outdated reports that the master is down")


def _outdated(snapshot: Snapshot) -> dict[str, str]:
    outdated = _old_votes(snapshot)
    for sentinel in peers.sentinels_with_entry(snapshot):
        known = {server.address for server in sentinel.strangers}
        dead = (server.address for server in peers.dead_entries(snapshot))
        outdated[sentinel.name] = ", ".join(filter(known.__contains__, dead))
    return outdated


def can_reset(snapshot: Snapshot) -> bool:
    """Return True if a Sentinel would rediscover all other servers after a reset."""
    return health.all_servers_up(snapshot) and all(
        sentinel.master_seen and sentinel.master_seen.flags == CALM
        for sentinel in snapshot.sentinels
    )


def _reset_one(environment: Environment, state: SentinelState) -> None:
    with sentinel_client(environment, environment.node(state.node), state.port) as sentinel:
        sentinel.reset()
