"""HAProxy while it runs: the master it forwards to, and how long it holds connections."""

import csv
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from math import ceil
from typing import Any

from redis_ha.cluster.judging import failover_time
from redis_ha.cluster.judging.processes import DETAIL, TELL, ProcessHealth
from redis_ha.cluster.state import Snapshot
from redis_ha.errors import NotStarted, RedisHaError
from redis_ha.inventory import Inventory
from redis_ha.nodes import Node, loopback
from redis_ha.nodes.environment import Environment
from redis_ha.nodes.tls import Tls
from redis_ha.optional.proxy.role import NAME, STATUS, Proxy
from redis_ha.places import CMD
from redis_ha.text import endpoint
from redis_ha.wait import wait_until

MARGIN = 1.5
"""Connections are held this many times the slowest predicted recovery: a disk may be busy, or a
reply late."""
MAX_HOLD_S = 15.0
"""Visitors do not wait longer for a page, and held connections fill up the web server."""
STEP_S = 0.25
STATUS_TIMEOUT_S = 10
"""The timeout for the status page on a busy machine."""
NOT_CHOSEN = "L7STS"
"""The status of the check of a master that takes writes, and does not get the clients."""

TLS_SUFFIX = "_tls"
"""During a change to TLS or back the proxy has two entries for each server. The one with TLS has
this suffix."""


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
        since_s: the seconds since `master` changed.
        connections: the open client connections, including those that wait for a master.
        votes: the number of Sentinels that name each node as master.
        writable: the nodes that are masters and accept writes.
        is_ready: the first checks after the start have ended.
        unreachable: the nodes to whose Redis it cannot connect.
        unreachable_sentinels: the number of Sentinels to which it cannot connect.
    """

    master: str | None
    since_s: int
    connections: int
    votes: Mapping[str, int]
    writable: frozenset[str]
    is_ready: bool = True
    unreachable: frozenset[str] = frozenset()
    unreachable_sentinels: int = 0

    def __str__(self) -> str:
        return f"to {self.master or 'no node'} for {self.since_s} s, {self.connections} connections"


@TELL.offer
def tell(environment: Environment, node: Node, snapshot: Snapshot) -> ProcessHealth:
    """Return the state of a node's proxy, and the problem if it does not forward to the master."""
    address = detail(environment, node)
    try:
        status = read_status(environment, node)
    except RedisHaError as error:
        return ProcessHealth(address, f"{node.name}: the state of the proxy is unknown: {error}")
    reason = problem(status, snapshot, environment.topology)
    return ProcessHealth(f"{address} {status}", f"{node.name}: {reason}" if reason else None)


def problem(status: ProxyStatus, snapshot: Snapshot, topology: Inventory) -> str | None:
    """Return why the proxy does not forward to the master, None if it does."""
    master = snapshot.named_master()
    if status.master is None:
        reason = _connection_problem(status, snapshot, topology) or _vote_problem(status, topology)
        return f"the proxy has no master: {reason}"
    if status.master != master:
        return f"the proxy forwards to {status.master}, the Sentinels name {master or 'no master'}"
    return None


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
        return f"{votes} of {count} Sentinels name {node}, and {needed} are needed{hint}"
    if node not in status.writable:
        return f"{votes} of {count} Sentinels name {node}, which does not accept writes as master"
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
    command = ("bash", node.path(STATUS), address(node), port)
    return parse_status(node.run(*command, timeout_s=STATUS_TIMEOUT_S).stdout.splitlines())


def wait_ready(environment: Environment, node: Node) -> None:
    """Wait until a proxy has finished its first checks. It may have found no master.

    Raises:
        TimedOut: the checks do not end.
        NotStarted: the proxy does not run.
    """

    def is_ready() -> bool:
        try:
            return read_status(environment, node).is_ready
        except RedisHaError:
            if not node.units.is_active(NAME):
                raise NotStarted(node.why_down(NAME)) from None
            return False

    what = f"{node.name}: the proxy has checked all servers"
    wait_until(is_ready, what=what, timeout_s=STATUS_TIMEOUT_S)


Rows = Mapping[tuple[str, str], Mapping[str, str]]
"""The rows of a status page by backend and server."""


def parse_status(lines: Iterable[str]) -> ProxyStatus:
    """Return the state of a proxy from its status page in CSV.

    Raises:
        RedisHaError: it is another page.
    """
    rows = list(csv.DictReader(line.removeprefix("# ") for line in lines))
    try:
        return _status({(row["pxname"], row["svname"]): row for row in rows})
    except (KeyError, ValueError):
        raise RedisHaError("its status page is not HAProxy's") from None


def _status(rows: Rows) -> ProxyStatus:
    names = [server for backend, server in rows if backend == "redis"][:-2]  # not `hold`, BACKEND
    masters = [name for name in names if name in _servers_up(rows, "redis")]
    nodes = dict.fromkeys(map(_node_of, names))
    votes = {name: len(_servers_up(rows, f"named_{name}")) for name in nodes}
    first_checks = rows["starting", "checks"]
    has_started = first_checks["status"] == "DOWN" and int(first_checks["lastchg"]) > 0
    return ProxyStatus(
        master=_node_of(masters[0]) if masters else None,
        since_s=min(int(rows["redis", name]["lastchg"]) for name in masters or names),
        connections=int(rows["clients", "FRONTEND"]["scur"]),
        votes={name: count for name, count in votes.items() if count},
        writable=frozenset(_node_of(name) for name in names if _takes_writes(rows, name)),
        is_ready=bool(masters) or has_started,
        unreachable=_unreachable(rows, "master_"),
        unreachable_sentinels=len(_unreachable(rows, "named_")),
    )


def _node_of(server: str) -> str:
    return server.removesuffix(TLS_SUFFIX)


def _takes_writes(rows: Rows, name: str) -> bool:
    """Say whether a server is a master that takes writes, even if it does not get the clients."""
    row = rows.get((f"master_{name}", _node_of(name)), {})
    return row.get("status", "").startswith("UP") or NOT_CHOSEN in row.get("check_status", "")


def _servers_up(rows: Rows, name: str) -> list[str]:
    return [
        server
        for (backend, server), row in rows.items()
        if backend == name and server != "BACKEND" and row["status"].startswith("UP")
    ]


def _unreachable(rows: Rows, prefix: str) -> frozenset[str]:
    """Return the servers to which a check of these backends could not connect (`L4…`).

    `* ` marks the result of a check that runs again.
    """
    return frozenset(
        server
        for (backend, server), row in rows.items()
        if backend.startswith(prefix) and row.get("check_status", "").lstrip("* ").startswith("L4")
    )


def grace_s(topology: Inventory) -> float:
    """Return how long the proxy holds connections while there is no master."""
    slowest_s = failover_time.estimate_lost_machine(topology).high_s
    return min(ceil(MARGIN * slowest_s / STEP_S) * STEP_S, MAX_HOLD_S)


def sentinel_count(topology: Inventory) -> int:
    """Return the number of all Sentinels."""
    return sum(len(node.sentinels) for node in topology.nodes)


def majority(topology: Inventory) -> int:
    """Return how many Sentinels have to name the same master."""
    return sentinel_count(topology) // 2 + 1


def survives_host_loss(topology: Inventory) -> bool:
    """Say whether a majority of Sentinels remains when any machine is lost."""
    return not critical_nodes(topology)


def critical_nodes(topology: Inventory) -> list[str]:
    """Return the nodes without which no majority of Sentinels remains."""
    allowed = sentinel_count(topology) - majority(topology)
    return [node.name for node in topology.nodes if len(node.sentinels) > allowed]
