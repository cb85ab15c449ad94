"""Restart nodes and reset Sentinels without an outage: the set is healthy before each step."""

from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager
from dataclasses import replace

from redis_ha.cluster.changing import gate, periods, wait
from redis_ha.cluster.changing.gate import Stop
from redis_ha.cluster.changing.intents import Intent
from redis_ha.cluster.changing.reboot_period import reboot_period
from redis_ha.cluster.judging import health
from redis_ha.cluster.judging.old_votes import sentinels_with_old_votes
from redis_ha.cluster.reading import peers, query
from redis_ha.cluster.reading.patience import patient
from redis_ha.cluster.reading.sentinel import sentinel_client
from redis_ha.cluster.state import SentinelState, Snapshot
from redis_ha.concurrency import for_each
from redis_ha.errors import CheckFailed, RedisHaError
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.providers import Log, no_log
from redis_ha.roles.process import killed_message


def change_rolling(
    environment: Environment, nodes: Collection[Node], change: Callable[[Node], None], log: Log
) -> None:
    """Change the nodes of a healthy set one by one; it is healthy again after each.

    Raises:
        CheckFailed: the set is not healthy at the start, or a node did not come back; the
            remaining nodes are unchanged.
    """
    remaining = list(nodes)

    def work(stop: Stop, master: str | None) -> None:
        remaining.remove(stop.node)
        remaining.sort(key=lambda other: other.name == master)
        with report_remaining_nodes(stop.node, remaining):
            change(stop.node)
            wait.wait_settled(environment)
        log(f"{stop.name} is back")

    wait.wait_settled(environment)
    gate.one_by_one(environment, Intent.ROLLING, log, map(Stop, nodes), work)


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


@patient()
def restart_all(environment: Environment, log: Log = no_log) -> None:
    """Restart all nodes in parallel; writes fail meanwhile.

    Raises:
        ServerRefused, CheckFailed: a server cannot save its runtime configuration or its data; no
            server was restarted.
        TimedOut: the cluster did not get healthy again.
    """
    nodes = environment.server_nodes

    def restart() -> None:
        with reboot_period(environment):
            with wait.showing_loads(environment, nodes):
                for_each(nodes, lambda node: _restart(environment, Stop(node), log))
            wait.wait_healthy(environment)

    restart_hung(environment, nodes, log)  # or writes would fail until they are killed
    gate.at_once(environment, Intent.RESTART_ALL, log, map(Stop, nodes), restart)
    periods.shorten(environment)


@patient()
def restart_rolling(environment: Environment, log: Log) -> None:
    """Restart the replicas one by one, then do a switchover and restart the old master.

    Raises:
        CheckFailed: as for `change_rolling`.
    """
    nodes = environment.server_nodes
    restart_hung(environment, nodes, log)
    change_rolling(environment, nodes, lambda node: _restart(environment, Stop(node), log), log)
    periods.shorten(environment)


def restart_hung(environment: Environment, nodes: Collection[Node], log: Log) -> None:
    """Wait for silent servers, and restart the hung ones of these nodes, one at a time."""
    query.read_snapshot(environment, requires_password=False)
    restart_overdue(environment, nodes, log)


def restart_overdue(environment: Environment, nodes: Collection[Node], log: Log) -> bool:
    """Restart the servers that this command has already given up on; return True for any."""
    hung = (server for server in gate.overdue(environment) if server.node in nodes)
    stops = [Stop(server.node, [server.process.name]) for server in hung]
    gate.one_by_one(
        environment, Intent.REPAIR, log, stops, lambda stop, _: _restart(environment, stop, log)
    )
    return bool(stops)


def _restart(environment: Environment, stop: Stop, log: Log) -> None:
    for process in (server.process.name for server in stop.servers):
        with environment.journal.during("restart", stop.name, process):
            if stop.node.units.restart(process):
                log(killed_message(f"{stop.name}: {process}"))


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
    """Return True if a Sentinel would rediscover all other servers after a reset.

    `spare.is_calm` is not enough: it finds them only through a master that it reaches itself.
    """
    return health.all_servers_up(snapshot) and all(
        sentinel.master_seen and sentinel.master_seen.flags == CALM
        for sentinel in snapshot.sentinels
    )


def _reset_one(environment: Environment, state: SentinelState) -> None:
    with sentinel_client(environment, environment.node(state.node), state.port) as sentinel:
        sentinel.reset()
