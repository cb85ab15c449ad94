"""The proxy while it runs: the master it forwards to, and whether it confirms writes."""

import json
from collections.abc import Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from math import ceil
from typing import Any

from redis_ha.cluster.judging import failover_time
from redis_ha.cluster.judging.processes import DETAIL, HEALTH, ProcessHealth
from redis_ha.cluster.state import Snapshot
from redis_ha.errors import CommandFailed, Diagnosis, NotStarted, RedisHaError
from redis_ha.inventory import Inventory
from redis_ha.nodes import Node, loopback
from redis_ha.nodes.environment import Environment
from redis_ha.optional.proxy import haproxy
from redis_ha.optional.proxy.role import CONFIG, NAME, STATUS, TROUBLES, Proxy
from redis_ha.places import CMD
from redis_ha.proc import LATE
from redis_ha.text import endpoint
from redis_ha.wait import now_s, poll, wait_until

MARGIN = 1.5
"""Connections are held this many times the slowest predicted recovery: a disk may be busy, or a
reply late."""
MAX_HOLD_S = 15.0
"""Visitors do not wait longer for a page, and held connections fill up the web server."""
STEP_S = 0.25
STATUS_TIMEOUT_S = 10
"""The timeout for the status port on a busy machine."""
SHORT_OUTAGE_S = 2
"""A proxy that reaches the master again within this time has no problem."""
READY_S = 60
"""The time for the first checks of a proxy on a busy machine."""
REJECTIONS = ("WRONGPASS", "NOAUTH", "NOPERM")
REFUSAL_S = 2
"""An error that has lasted this long is not left over from an earlier reload."""


@dataclass(frozen=True)
class ProxyStatus:
    """The state of a proxy, from its status port.

    Args:
        master: the node to which it forwards connections, None for no node.
        since_s: the seconds since `master` changed.
        connections: the open client connections, including those that wait for a master.
        votes: the number of Sentinels that report each node as master.
        writable: the nodes that are masters and accept writes.
        is_ready: the first checks after the start have ended.
        unreachable: the nodes to whose Redis it cannot connect.
        unreachable_sentinels: the number of Sentinels to which it cannot connect.
        is_late: the master's reply is overdue, so new connections wait.
        is_outdated: the file has changed since it loaded its configuration.
        runs_old_program: its files or its Python have been replaced on disk since then.
        config_error: why it has refused its last reload.
        confirms: the reply to a write waits for the replicas.
        confirmation_error: why the master does not let it confirm writes.
        errors: the last error of each Redis or Sentinel that has one.
    """

    master: str | None
    since_s: int
    connections: int
    votes: Mapping[str, int]
    writable: frozenset[str]
    is_ready: bool = True
    unreachable: frozenset[str] = frozenset()
    unreachable_sentinels: int = 0
    is_late: bool = False
    is_outdated: bool = False
    runs_old_program: bool = False
    config_error: str | None = None
    confirms: bool = True
    confirmation_error: str | None = None
    errors: Mapping[str, str] = field(default_factory=dict)

    def __str__(self) -> str:
        target = f"{self.master or 'no node'}{' (late)' if self.is_late else ''}"
        writes = "confirms writes" if self.confirms else "does not confirm writes"
        return f"to {target} for {self.since_s} s, {self.connections} connections, {writes}"


@HEALTH.offer
def tell(environment: Environment, node: Node, snapshot: Snapshot) -> ProcessHealth:
    """Return the state of a node's proxy, and the problem if it does not forward to the master."""
    address = detail(environment, node)
    try:
        status = poll(
            lambda: read_status(environment, node),
            accept=lambda status: not _is_cut_off(status, snapshot),
            timeout_s=SHORT_OUTAGE_S,
        )
    except RedisHaError as error:
        if haproxy.is_on(node):
            return _tell_haproxy(environment, node, snapshot)
        return ProcessHealth(address, f"{node.name}: the state of the proxy is unknown: {error}")
    reason = problem(status, snapshot, environment.topology)
    return ProcessHealth(f"{address} {status}", f"{node.name}: {reason}" if reason else None)


def _tell_haproxy(environment: Environment, node: Node, snapshot: Snapshot) -> ProcessHealth:
    port = environment.topology.table(Proxy).status_port
    master = haproxy.read_master(node, port, STATUS_TIMEOUT_S)
    state = f"to {master or 'no node'}, does not confirm writes until `{CMD} up` replaces HAProxy"
    is_working = master and master == snapshot.named_master()
    reason = f"{node.name}: HAProxy does not report the master; `{CMD} up` replaces it"
    return ProcessHealth(f"{detail(environment, node)} {state}", None if is_working else reason)


def problem(status: ProxyStatus, snapshot: Snapshot, topology: Inventory) -> str | None:
    """Return why the proxy does not work as it should, None if it does."""
    if status.is_outdated:
        return (
            f"the proxy has not loaded the current {topology.layout.path(CONFIG)}: "
            f"`{CMD} provision.proxy` reloads it, or reports why that fails"
        )
    master = snapshot.named_master()
    if status.master is None or _is_cut_off(status, snapshot):
        reason = _connection_problem(status, snapshot, topology) or _login_problem(status)
        reason = reason or _vote_problem(status, topology)
        return f"the proxy has no master: {reason}"
    if status.master != master:
        return (
            f"the proxy forwards to {status.master}, but the Sentinels report "
            f"{master or 'no master'}"
        )
    if status.confirmation_error:
        return (
            f"the proxy lacks a right that it needs to confirm writes: {master} answers "
            f"`{status.confirmation_error}`; `{CMD} up` restores its rights, or prints them"
        )
    if status.config_error:
        return f"the proxy has refused its last reload: {status.config_error}"
    return None


def _login_problem(status: ProxyStatus) -> str | None:
    """Return the first server that rejects the proxy's login, or one of its commands."""
    for server, error in status.errors.items():
        if error.startswith(REJECTIONS):
            return f"{server} answers `{error}`; `{CMD} up` restores the proxy's login"
    return None


def _is_cut_off(status: ProxyStatus, snapshot: Snapshot) -> bool:
    """Return True if the proxy still waits for a working master to which it cannot connect."""
    is_working = status.master == snapshot.master == snapshot.named_master()
    return status.is_late and status.master in status.unreachable and is_working


def _connection_problem(status: ProxyStatus, snapshot: Snapshot, topology: Inventory) -> str | None:
    """Return the servers that respond to this machine but not to the proxy, with a fix."""
    responding = sum(not sentinel.error for sentinel in snapshot.sentinels)
    needed, count = majority(topology), sentinel_count(topology)
    if count - status.unreachable_sentinels < needed <= responding:
        return (
            f"it cannot connect to {status.unreachable_sentinels} of {count} Sentinels, which are "
            "running: open their ports for its node"
        )
    masters = [master for master in snapshot.masters if master.name in status.unreachable]
    if not masters or masters[0].name != snapshot.named_master():
        return None
    address = endpoint(masters[0].address, masters[0].port)
    text = f"it cannot connect to {masters[0].name} ({address}), the master: open its port"
    candidates = [
        replica
        for replica in snapshot.replicas
        if replica.name not in status.unreachable
        and replica.is_in_sync
        and replica.running_priority != 0
    ]
    if not candidates:
        return text
    best = min(candidates, key=lambda replica: replica.priority).name
    return f"{text}, or make {best} master: `{CMD} switchover {best}`"


def _vote_problem(status: ProxyStatus, topology: Inventory) -> str:
    needed, count = majority(topology), sentinel_count(topology)
    node = max(status.votes, key=lambda name: status.votes[name], default="a master")
    votes = status.votes.get(node, 0)
    if votes < needed:
        hint = "" if survives_host_loss(topology) else "; add a third machine with a Sentinel"
        return f"{votes} of {count} Sentinels report {node}, but {needed} are needed{hint}"
    if node not in status.writable:
        return f"{votes} of {count} Sentinels report {node}, which does not accept writes as master"
    return f"{node} has just become master"


@DETAIL.offer
def detail(environment: Environment, node: Node) -> str:
    """Return address and port of a node's proxy."""
    return endpoint(address(node), environment.topology.table(Proxy).port)


def address(node: Node) -> str:
    """Return the address on which a node's proxy listens."""
    return loopback(node)


def read_status(environment: Environment, node: Node, port: int | None = None) -> ProxyStatus:
    """Return the state of a node's proxy, by default from the inventory's status port.

    Raises:
        RedisHaError: the node or the status port does not respond.
    """
    port = port or environment.topology.table(Proxy).status_port
    command = ("bash", node.path(STATUS), address(node), str(port), node.path(CONFIG))
    return parse_status(node.run(*command, sudo=True, timeout_s=STATUS_TIMEOUT_S).stdout)


def wait_ready(environment: Environment, node: Node, former_port: int | None = None) -> None:
    """Wait until a proxy has loaded its configuration and finished its first checks.

    It may have found no master.

    Args:
        former_port: the status port of its previous file, which it keeps if it refuses the new one.

    Raises:
        NotStarted: the proxy is not running, or refuses its configuration.
        TimedOut: the checks do not finish.
    """
    start_s = now_s()

    def obstacle() -> str:
        try:
            status = _read_either(environment, node, former_port)
        except RedisHaError as error:
            if not node.units.is_active(NAME):
                raise NotStarted(node.why_down(NAME)) from error
            if isinstance(error, CommandFailed) and error.status == LATE:
                return f"its status port did not answer within {STATUS_TIMEOUT_S} s"
            return str(error)
        if status.config_error and now_s() - start_s >= REFUSAL_S:
            raise NotStarted(_refusal(node, status.config_error))
        # Without a reload, an updated Python waits for `upgrade`.
        is_changing = status.runs_old_program and now_s() - start_s < STATUS_TIMEOUT_S
        if status.is_outdated or status.config_error or is_changing:
            return "it runs with its previous files"
        return "" if status.is_ready else "its first checks are still running"

    what = f"{node.name}: the proxy has loaded its new configuration and checked all servers"
    wait_until(obstacle, accept=lambda seen: not seen, what=what, timeout_s=READY_S)


def _read_either(environment: Environment, node: Node, former_port: int | None) -> ProxyStatus:
    if former_port and former_port != environment.topology.table(Proxy).status_port:
        with suppress(RedisHaError):
            return read_status(environment, node, former_port)
    return read_status(environment, node)


def _refusal(node: Node, reason: str) -> Diagnosis:
    fixes = (trouble.fix_for(reason, {}) for trouble in TROUBLES)
    problem = f"the proxy refuses its new configuration: {reason}"
    return Diagnosis(problem, node=node.name, fix=next(filter(None, fixes), ""))


def parse_status(output: str) -> ProxyStatus:
    """Return the state of a proxy from the output of files/proxy/status.sh.

    Raises:
        RedisHaError: another program has answered.
    """
    digest, _, answer = output.partition("\n")
    try:
        return _status(json.loads(answer), digest)
    except (KeyError, TypeError, ValueError):
        raise RedisHaError("another program answers on its status port") from None


def _status(state: Mapping[str, Any], digest: str) -> ProxyStatus:
    servers, sentinels = state["servers"], state["sentinels"]
    return ProxyStatus(
        master=state["master"],
        since_s=int(state["since_s"]),
        connections=state["connections"],
        votes={server["name"]: server["votes"] for server in servers if server["votes"]},
        writable=frozenset(server["name"] for server in servers if server["is_writable"]),
        is_ready=state["is_ready"],
        unreachable=frozenset(server["name"] for server in servers if not server["is_reachable"]),
        unreachable_sentinels=sum(not sentinel["is_reachable"] for sentinel in sentinels),
        is_late=state["is_late"],
        is_outdated=state["config_digest"] != digest,
        runs_old_program=state["runs_old_program"],
        config_error=state["config_error"],
        confirms=state["confirmation"]["is_on"],
        confirmation_error=state["confirmation"]["error"],
        errors=_errors(servers, "") | _errors(sentinels, "the Sentinel on "),
    )


def _errors(servers: Iterable[Mapping[str, Any]], prefix: str) -> dict[str, str]:
    return {prefix + server["name"]: server["error"] for server in servers if server["error"]}


def grace_s(topology: Inventory) -> float:
    """Return how long the proxy holds connections while there is no master."""
    slowest_s = failover_time.estimate_lost_machine(topology).high_s
    return min(ceil(MARGIN * slowest_s / STEP_S) * STEP_S, MAX_HOLD_S)


def sentinel_count(topology: Inventory) -> int:
    """Return the number of all Sentinels."""
    return sum(len(node.sentinels) for node in topology.nodes)


def majority(topology: Inventory) -> int:
    """Return how many Sentinels must agree on the master."""
    return sentinel_count(topology) // 2 + 1


def survives_host_loss(topology: Inventory) -> bool:
    """Return True if a majority of Sentinels remains when any machine is lost."""
    return not critical_nodes(topology)


def critical_nodes(topology: Inventory) -> list[str]:
    """Return the nodes without which no majority of Sentinels remains."""
    allowed = sentinel_count(topology) - majority(topology)
    return [node.name for node in topology.nodes if len(node.sentinels) > allowed]
