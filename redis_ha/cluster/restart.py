"""Restart nodes and reset Sentinels without an outage: the cluster is healthy before each step.

With `master-reboot-down-after-period` Sentinels replace a master that was restarted after a crash
and still loads its data. A restart of all nodes sets the period to 0 on every Sentinel first: then
they wait for the master.
"""

from collections.abc import Callable, Collection, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import replace

from redis_ha.cluster import config_file, health, peers, persist, switchover, wait
from redis_ha.cluster.sentinel import send_to_all, sentinel_client, shorten_info_period
from redis_ha.cluster.state import SentinelState, Snapshot
from redis_ha.concurrency import for_each, run_each
from redis_ha.errors import CheckFailed, RedisHaError
from redis_ha.journal import ActiveChange
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.providers import Log, no_log
from redis_ha.roles.process import killed_message

NodeWork = Callable[[Node], None]
"""Changes a node, whose Redis may be down meanwhile."""


def node_by_node(
    environment: Environment,
    nodes: Collection[Node],
    work: NodeWork,
    log: Log,
    *,
    snapshot: Snapshot | None = None,
) -> None:
    """Change nodes in sequence; wait for each before the next.

    If the master is among them, a switchover makes it a replica first.

    Args:
        snapshot: the state after the last change.

    Raises:
        CheckFailed: the cluster is not healthy at the start, a node did not come back, or the
            switchover was refused; the remaining nodes are unchanged.
    """
    snapshot = wait.wait_settled(environment, snapshot=snapshot)
    master = snapshot.master
    ordered = sorted(nodes, key=lambda node: node.name == master)
    for number, node in enumerate(ordered, 1):
        if node.name == master:
            persist.persist(environment, node, log)  # a switchover saves, but logs nothing
            log(str(switchover.switch_over(environment, snapshot=snapshot)))
        with report_remaining_nodes(node, ordered[number:]):
            work(node)
            snapshot = wait.wait_settled(environment)
        log(f"{node.name} is back")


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
        unchanged = f"; left alone: {names}" if names else ""
        raise CheckFailed(f"stopped at {node.name}: {error}{unchanged}") from None


def restart_all(environment: Environment, log: Log = no_log) -> None:
    """Restart all nodes in parallel; writes fail meanwhile.

    Raises:
        ServerRefused: a server cannot save its runtime configuration; it was not restarted.
        TimedOut: the cluster did not get healthy again.
    """
    with reboot_period(environment):
        for_each(environment.server_nodes, lambda node: _restart(environment, node, log))
        wait.wait_healthy(environment)
    shorten_info_period(environment)


def restart_rolling(environment: Environment, log: Log) -> None:
    """Restart the replicas one by one, then do a switchover and restart the old master.

    Raises:
        CheckFailed: as for `node_by_node`.
    """
    nodes = environment.server_nodes
    node_by_node(environment, nodes, lambda node: _restart(environment, node, log), log)
    shorten_info_period(environment)


def _restart(environment: Environment, node: Node, log: Log) -> None:
    persist.persist(environment, node, log)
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
"""How long a master may be down that restarts in place. Redis has 30 s to stop."""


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
    """Say whether a Sentinel of a node has another period than the inventory, by its file.

    No command of Sentinel shows the period.
    """
    expected = str(environment.topology.sentinel.reboot_ms)
    key = ("sentinel", PERIOD, environment.topology.sentinel.master_name)
    paths = [node.path(process.config) for process in node.processes.of("sentinel")]
    files = [config_file.parse_config(text or "") for text in node.read(*paths).values()]
    return any(" ".join(file.get(key, (("0",),))[-1]) != expected for file in files)


CALM = ("master",)
"""The flags of a master that answers, without a failover."""


def reset_sentinels(environment: Environment, snapshot: Snapshot, log: Log = no_log) -> Snapshot:
    """Make the Sentinels forget servers that are gone; do nothing if there are none.

    Args:
        snapshot: the state after the last change.

    Raises:
        TimedOut: the cluster is not healthy, or a Sentinel did not find all others again; the
            remaining Sentinels are unchanged.
        CheckFailed: as for `wait.wait_healthy`.
    """
    names = [sentinel.name for sentinel in peers.sentinels_with_entry(snapshot)]
    for name in names:
        snapshot = wait.wait_for(environment, can_reset)
        if not can_reset(snapshot):
            break
        for sentinel in peers.sentinels_with_entry(snapshot):
            if sentinel.name == name:
                known = {server.address for server in sentinel.strangers}
                dead = (server.address for server in peers.dead_entries(snapshot))
                log(f"Sentinel {name} forgets {', '.join(filter(known.__contains__, dead))}")
                _reset_one(environment, sentinel)
    return wait.wait_healthy(environment) if names else snapshot


def can_reset(snapshot: Snapshot) -> bool:
    """Say whether a Sentinel would find all other servers again after a reset."""
    return health.all_servers_up(snapshot) and all(
        sentinel.master_seen and sentinel.master_seen.flags == CALM
        for sentinel in snapshot.sentinels
    )


def _reset_one(environment: Environment, state: SentinelState) -> None:
    with sentinel_client(environment, environment.node(state.node), state.port) as sentinel:
        sentinel.reset()
