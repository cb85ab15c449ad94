"""Servers that this machine cannot reach, although other servers do. They are not down."""

from collections.abc import Collection
from dataclasses import replace

from redis_ha.cluster.reading.sentinel import PING_S
from redis_ha.cluster.state import KnownServer, RedisState, SentinelState, Snapshot
from redis_ha.errors import Diagnosis
from redis_ha.kinds import Kind

HEARD_S = 2 * PING_S
"""A server that has sent nothing for this long may hang."""
NOTICED_S = HEARD_S + 0.5
"""After this time, no other server still reports a hung server as reachable."""
FIX = "check the login and the network from this machine; the set itself needs no change"


def with_unreachable(snapshot: Snapshot, stopped: Collection[str] = ()) -> Snapshot:
    """Return a snapshot in which the state of such servers is unknown.

    Args:
        stopped: the nodes that are known to be down, even if others have not noticed yet.
    """

    def redis(server: RedisState) -> RedisState:
        is_silent = server.is_down and server.name not in stopped
        if is_silent and (witness := _witness(server, snapshot)):
            finding = _finding(server.name, server.name, witness)
            return replace(server, role="unknown", refusal=finding)
        return server

    def sentinel(server: SentinelState) -> SentinelState:
        is_silent = server.error and server.error.kind == Kind.DOWN and server.node not in stopped
        if is_silent and _is_heard(snapshot, server.node, server.port):
            finding = _finding(f"Sentinel {server.name}", server.node, "the other Sentinels")
            return replace(server, error=finding)
        return server

    nodes, sentinels = map(redis, snapshot.nodes), map(sentinel, snapshot.sentinels)
    return replace(snapshot, nodes=tuple(nodes), sentinels=tuple(sentinels))


def unreachable(snapshot: Snapshot) -> list[Diagnosis]:
    """Return the findings that `with_unreachable` has added."""
    found = [node.refusal for node in snapshot.nodes] + [
        sentinel.error for sentinel in snapshot.sentinels
    ]
    return [finding for finding in found if finding and finding.kind == Kind.UNREACHABLE]


def is_heard(entry: KnownServer) -> bool:
    """Return True if a Sentinel has just received a reply from a server."""
    return entry.is_usable and 0 <= entry.unheard_s < HEARD_S


def _is_heard(snapshot: Snapshot, node: str, port: int) -> bool:
    return any(
        (entry.node, entry.port) == (node, port) and is_heard(entry)
        for sentinel in snapshot.sentinels
        for entry in (*sentinel.servers_seen, *sentinel.peers_seen)
    )


def _witness(server: RedisState, snapshot: Snapshot) -> str | None:
    """Return who can reach a Redis. The link to a frozen master stays up, but goes silent."""
    if _is_heard(snapshot, server.name, server.port):
        return "the Sentinels"
    has_replica = any(
        (replica.follows, replica.info.get("master_port")) == (server.address, server.port)
        and replica.link == "up"
        and replica.info.get("master_last_io_seconds_ago", HEARD_S) < HEARD_S
        for replica in snapshot.replicas
    )
    return "its replicas" if has_replica else None


def _finding(server: str, node: str, witness: str) -> Diagnosis:
    problem = f"answers {witness}, but this machine cannot reach it"
    return Diagnosis(problem, server, node, FIX, Kind.UNREACHABLE)
