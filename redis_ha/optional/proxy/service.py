"""HAProxy while it runs: the master it forwards to, and how long it holds connections."""

import csv
import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from itertools import takewhile
from math import ceil
from typing import Any

from redis_ha.cluster.judging import failover_time
from redis_ha.cluster.judging.processes import DETAIL, HEALTH, ProcessHealth
from redis_ha.cluster.state import Snapshot
from redis_ha.errors import CommandFailed, Diagnosis, NotStarted, RedisHaError
from redis_ha.inventory import Inventory
from redis_ha.nodes import Node, loopback, start_failure
from redis_ha.nodes.environment import Environment
from redis_ha.nodes.tls import Tls
from redis_ha.optional.proxy.role import CONFIG, NAME, STATUS, Proxy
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
"""The timeout for the status page on a busy machine."""
SHORT_OUTAGE_S = 2
"""A proxy that reaches the master again within this time has no problem."""
READY_S = 60
"""The time for the first checks of a proxy on a busy machine."""
HOLD = ("hold", "hold_2")
"""The servers of the backend `redis` that keep connections waiting."""
ALERT = re.compile(
    r"\[ALERT\] +\(\d+\) : (?:\[.*?\] )?(?!.*(?:Some protocols|[wW]orker|exit-on|no server))(.+)"
)
"""An error in HAProxy's log, except those that only follow from another."""
FIXES = {
    "cannot bind": "free that port, or change `proxy.port` or `proxy.status_port`",
    "FD limit": "lower `proxy.max_connections`, or raise the limit of open files",
}

TLS_SUFFIX = "_tls"
"""During a change to TLS or back the proxy has two entries for each server. The one with TLS has
this suffix."""
SLOW_SUFFIX = "_slow"
"""Each Redis and Sentinel has a second entry, whose check waits longer for the handshake."""


def kinds(tls: Tls) -> list[dict[str, Any]]:
    """Return the kinds of connections to each server, for the configuration."""
    if tls.is_changing:
        return [{"suffix": "", "tls": False}, {"suffix": TLS_SUFFIX, "tls": True}]
    return [{"suffix": "", "tls": tls.is_used}]


@dataclass(frozen=True)
class ProxyStatus:
    """The state of a proxy, from its status page.

    Args:
        master: the node to which it forwards connections, None for no node.
        since_s: the seconds since `master` changed, or was late.
        connections: the open client connections, including those that wait for a master.
        votes: the number of Sentinels that report each node as master.
        writable: the nodes that are masters and accept writes.
        is_ready: the first checks after the start have ended.
        unreachable: the nodes to whose Redis it cannot connect.
        unreachable_sentinels: the number of Sentinels to which it cannot connect.
        is_late: the master's reply is overdue, so new connections wait.
        is_outdated: the file has changed since it loaded its configuration.
        runs_old_program: HAProxy has been replaced on disk since then.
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

    def __str__(self) -> str:
        target = f"{self.master or 'no node'}{' (late)' if self.is_late else ''}"
        return f"to {target} for {self.since_s} s, {self.connections} connections"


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
        return ProcessHealth(address, f"{node.name}: the state of the proxy is unknown: {error}")
    reason = problem(status, snapshot, environment.topology)
    return ProcessHealth(f"{address} {status}", f"{node.name}: {reason}" if reason else None)


def problem(status: ProxyStatus, snapshot: Snapshot, topology: Inventory) -> str | None:
    """Return why the proxy does not work as it should, None if it does."""
    if status.is_outdated:
        return (
            f"the proxy has not loaded the current {topology.layout.path(CONFIG)}: "
            f"`{CMD} provision.proxy` reloads it, or reports why that fails"
        )
    master = snapshot.named_master()
    if status.master is None or _is_cut_off(status, snapshot):
        reason = _connection_problem(status, snapshot, topology) or _vote_problem(status, topology)
        return f"the proxy has no master: {reason}"
    if status.master != master:
        return (
            f"the proxy forwards to {status.master}, but the Sentinels report "
            f"{master or 'no master'}"
        )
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


def read_status(environment: Environment, node: Node) -> ProxyStatus:
    """Return the state of a node's proxy.

    Raises:
        RedisHaError: the node or the status page does not respond.
    """
    port = str(environment.topology.table(Proxy).status_port)
    command = ("bash", node.path(STATUS), address(node), port, node.path(CONFIG))
    return parse_status(node.run(*command, timeout_s=STATUS_TIMEOUT_S).stdout.splitlines())


def wait_ready(environment: Environment, node: Node) -> None:
    """Wait until a proxy has loaded its configuration and finished its first checks.

    It may have found no master.

    Raises:
        NotStarted: the proxy is not running, or its old worker continues.
        TimedOut: the checks do not finish.
    """
    refused_s = now_s() + STATUS_TIMEOUT_S

    def obstacle() -> str:
        try:
            status = read_status(environment, node)
        except RedisHaError as error:
            if not node.units.is_active(NAME):
                reason = _refusal(node, "the proxy is not running") or node.why_down(NAME)
                raise NotStarted(reason) from error
            if isinstance(error, CommandFailed) and error.status == LATE:
                return f"its status page did not answer within {STATUS_TIMEOUT_S} s"
            return unless_refused(str(error))
        if status.is_outdated:
            return unless_refused("it runs with its previous configuration")
        return "" if status.is_ready else "its first checks are still running"

    def unless_refused(seen: str) -> str:
        problem = "the proxy does not work with its new configuration"
        if now_s() >= refused_s and (reason := _refusal(node, problem)):
            raise NotStarted(reason)
        return seen

    what = f"{node.name}: the proxy has loaded its new configuration and checked all servers"
    wait_until(obstacle, accept=lambda seen: not seen, what=what, timeout_s=READY_S)


def _refusal(node: Node, problem: str) -> Diagnosis | None:
    """Return a problem with the last error in HAProxy's log, None if the log has none."""
    command = node.units.log_command(NAME, start_failure.LINES, follow=False)
    if not (alerts := ALERT.findall(node.run(*command, check=False).stdout)):
        return None
    fix = next((fix for words, fix in FIXES.items() if words in alerts[-1]), "")
    return Diagnosis(f"{problem}, HAProxy says: {alerts[-1].rstrip('.')}", node=node.name, fix=fix)


Rows = Mapping[tuple[str, str], Mapping[str, str]]
"""The rows of a status page by backend and server."""


def parse_status(lines: Iterable[str]) -> ProxyStatus:
    """Return the state of a proxy from the output of files/proxy/status.sh.

    Raises:
        RedisHaError: it is another page.
    """
    lines = list(lines)
    head = list(takewhile(lambda line: not line.startswith("# "), lines))
    table = csv.DictReader(line.removeprefix("# ") for line in lines[len(head) :])
    try:
        return _status({(row["pxname"], row["svname"]): row for row in table}, head)
    except (KeyError, ValueError):
        raise RedisHaError("its status page is not HAProxy's") from None


def _status(rows: Rows, head: list[str]) -> ProxyStatus:
    names = [
        name for backend, name in rows if backend == "redis" and name not in (*HOLD, "BACKEND")
    ]
    masters = [name for name in names if rows["redis", name]["status"] != "DOWN"]
    first_checks = rows["starting", "checks"]
    has_started = first_checks["status"] == "DOWN" and int(first_checks["lastchg"]) > 0
    # Up to 0.5.0 the script printed only the page, which had a backend `named_…` for each node.
    votes = {node: len(_servers_up(rows, f"named_{node}")) for node in map(_node_of, names)}
    votes |= {node: int(count) for node, count in re.findall(r"(\S+)=(\d+)", " ".join(head))}
    return ProxyStatus(
        master=_node_of(masters[0]) if masters else None,
        since_s=min(int(rows["redis", name]["lastchg"]) for name in masters or names),
        connections=int(rows["clients", "FRONTEND"]["scur"]),
        votes={name: count for name, count in votes.items() if count},
        writable=frozenset(_node_of(name) for name in names if _servers_up(rows, f"master_{name}")),
        is_ready=has_started or (bool(masters) and first_checks["status"] == "DOWN"),
        unreachable=_unreachable(rows, "master_"),
        unreachable_sentinels=len(_unreachable(rows, "sentinel_", "named_")),
        is_late=bool(masters) and not {*masters} & {*_servers_up(rows, "redis")},
        is_outdated="file older" in head,
        runs_old_program="program older" in head,
    )


def _node_of(server: str) -> str:
    return server.removesuffix(SLOW_SUFFIX).removesuffix(TLS_SUFFIX)


def _servers_up(rows: Rows, name: str) -> list[str]:
    return [
        server
        for (backend, server), row in rows.items()
        if backend == name and server != "BACKEND" and row["status"].startswith("UP")
    ]


def _unreachable(rows: Rows, *prefixes: str) -> frozenset[str]:
    """Return the servers to which the slowest check of these backends could not connect (`L4…`).

    A long round trip is enough to fail the quick one. `* ` marks the result of a check that runs
    again.
    """
    return frozenset(
        _node_of(server)
        for (backend, server), row in rows.items()
        if backend.startswith(prefixes)
        and (backend, server + SLOW_SUFFIX) not in rows
        and row.get("check_status", "").lstrip("* ").startswith("L4")
    )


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
