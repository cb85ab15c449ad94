"""Template variables of the proxy's configuration (HAProxy)."""

from collections.abc import Mapping
from math import ceil

from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.optional.proxy import service as proxy_service
from redis_ha.optional.proxy.role import NAME
from redis_ha.provision import hooks
from redis_ha.tool import locate

TIMES = {
    "named_ms": 150,
    "unnamed_ms": 125,
    "able_ms": 50,
    "unable_ms": 100,
    "again_ms": 10,
    "answer_ms": 180,
    "retry_ms": 50,
    "start_ms": 500,
}
"""The times of checks and connections.

named_ms, able_ms: the check interval of a Sentinel that names this node as master, and of a Redis
    that gets the clients. HAProxy also ends the handshake of a check after this time.
unnamed_ms, unable_ms: those of the others. After a failover, connections wait for both in turn, and
    then for their next retry. An idle proxy does nothing but these checks.
again_ms: the check interval after a wrong or late answer. Two in a row count, because one may be
    late on a busy machine, and connections are closed for it.
answer_ms: the timeout of a check. A hung server is detected after about 0.4 s. With 120 ms, a
    benchmark at a load of 20 on two cores closed the connections of a healthy master.
retry_ms: the connect timeout, and the interval at which a connection that waits for a master
    retries.
start_ms: the time until the first checks have ended, including that of a server that does not
    answer.
"""
TLS_TIMES = {
    "named_ms": 500,
    "unnamed_ms": 250,
    "able_ms": 500,
    "unable_ms": 100,
    "again_ms": 50,
    "answer_ms": 500,
    "retry_ms": 250,
    "start_ms": 1000,
}
"""The same with TLS: each check is a new connection, which costs seven times as much."""
HOLD_MS = 250
OLD_WORKER_MS = 1000
"""How long connections remain open after a reload."""
SOCKETS = "unix@/run/redis-proxy/"
SOCKETS_IN_FOLDER = "unix@"
"""Relative to the folder of the process: an absolute path may be too long for a socket."""
IS_FULL = "-ERR max number of clients"
"""The answer of a server that has reached its `maxclients`."""


@hooks.OBSTACLE.offer
def obstacle(environment: Environment) -> str | None:
    """Return why the proxy cannot run here, None if it can."""
    nodes = environment.nodes_with(NAME)
    if not all(node.is_machine for node in nodes) and not locate("haproxy"):
        return "HAProxy is not installed on this machine (Debian: `apt-get install haproxy`)"
    return None


@hooks.VARIABLES.offer
def variables(
    environment: Environment, node: Node, files: Mapping[str, str | None]
) -> Mapping[str, object]:
    """Return the template variables of the proxy."""
    del files
    topology = environment.topology
    grace_s = proxy_service.grace_s(topology)
    sockets = SOCKETS if node.is_machine else SOCKETS_IN_FOLDER
    kinds = proxy_service.kinds(environment.tls)
    times = TLS_TIMES if environment.tls.is_used else TIMES
    return {
        "listen": proxy_service.address(node),
        "nodes": [
            {"name": redis_node.name, "address": redis_node.address}
            for redis_node in environment.redis_nodes
        ],
        "sentinels": _sentinels(environment),
        "kinds": kinds,
        "majority": proxy_service.majority(topology),
        "fatal": proxy_service.critical_nodes(topology),
        "way_out": "a third machine with a Sentinel is the way out",
        "check_socket": f"{sockets}is_any.sock",
        "takes_writes": takes_writes(topology.redis.min_replicas_to_write),
        "is_full": IS_FULL,
        **times,
        "old_worker_ms": OLD_WORKER_MS,
        "grace_s": f"{grace_s:g}",
        "hold_ms": HOLD_MS,
        "hold_checks": round(grace_s * 1000 / HOLD_MS),
        "retries": ceil((grace_s + 1) * 1000 / times["retry_ms"]),
        "socket": f"{sockets}haproxy.sock",
    }


@hooks.SETTLE.offer
def settle(environment: Environment, node: Node) -> None:
    """Wait until the proxy has found the master, or that there is none.

    Raises:
        TimedOut: it runs, but has no result.
    """
    proxy_service.wait_ready(environment, node)


def takes_writes(replicas: int) -> str:
    """Return a regular expression for the answer of a master with enough replicas.

    The answer has the replies to DBSIZE and INFO. A server that loads its data refuses DBSIZE.
    """
    role = r"\r\n:[0-9]+\r\n(.*\r\n)*role:master\r\n"
    if not replicas:
        return role
    digits = len(str(replicas))
    enough = "|".join([*map(str, range(replicas, 10**digits)), f"[1-9][0-9]{{{digits},}}"])
    return rf"{role}(.*\r\n)*min_slaves_good_slaves:({enough})\r"


def _sentinels(environment: Environment) -> list[Mapping[str, object]]:
    """Return the Sentinels. The first one of a node has its name, others also have their port."""
    return [
        {
            "name": f"{node.name}-{process.port}" if number else node.name,
            "address": node.address,
            "port": process.port,
        }
        for node in environment.sentinel_nodes
        for number, process in enumerate(node.processes.of("sentinel"))
    ]
