"""Servers that Sentinels list, but that are not in the inventory.

`up` and `heal` make the Sentinels forget such a server if it is gone. One that runs stays: an
operator may need it, and it would return within seconds. It is still a problem: a replica confirms
writes to WAIT and counts for `min-replicas-to-write`, and a Sentinel has a vote.
"""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace

from redis_ha.cluster.reading.client import all_servers
from redis_ha.cluster.state import KnownServer, SentinelState, Snapshot, UnexpectedServer
from redis_ha.errors import Diagnosis
from redis_ha.kinds import Kind
from redis_ha.nodes.environment import Environment
from redis_ha.places import CMD

Entry = Mapping[str, str]
"""An entry of SENTINEL MASTER, REPLICAS or SENTINELS."""


class ServerNames:
    """Finds the servers of the inventory in the entries of a Sentinel, by address and port."""

    def __init__(self, environment: Environment) -> None:
        servers = all_servers(environment.whole)
        self._servers = {(server.node.address, str(server.port)): server for server in servers}

    def name(self, address: str, port: str) -> str:
        """Return the node of a Redis, node and port of a Sentinel, or else the address."""
        server = self._servers.get((address, port))
        return server.name.removeprefix("Sentinel ") if server else f"{address}:{port}"

    def known_server(self, entry: Entry) -> KnownServer:
        server = self._servers.get((entry["ip"], entry["port"]))
        return KnownServer(
            server.node.name if server else None,
            entry["ip"],
            int(entry["port"]),
            tuple(entry["flags"].split(",")),
            unheard_s=int(entry.get("last-ok-ping-reply", 0)) / 1000,
            down_s=int(entry.get("s-down-time", 0)) / 1000,
            unlinked_s=int(entry.get("master-link-down-time", 0)) / 1000,
        )

    def known_replicas(self, entries: Iterable[Entry]) -> tuple[tuple[str, int], ...]:
        """Return the inventory's replicas by name, with the priorities that Sentinel has read."""
        found = ((self.known_server(entry).node, entry["slave-priority"]) for entry in entries)
        return tuple(sorted((node, int(priority)) for node, priority in found if node))

    def unexpected(self, kind: str, entries: Iterable[Entry]) -> Iterator[UnexpectedServer]:
        """Yield the servers outside the inventory, including those on another port of a node."""
        for entry in entries:
            server = self.known_server(entry)
            if server.node is None:
                address = f"{server.address}:{server.port}"
                priority = int(entry.get("slave-priority", 0)) if server.is_usable else 0
                yield UnexpectedServer(kind, address, server.is_usable, priority)


FORGET = f"`{CMD} heal` makes the Sentinels forget it"
STOP = f"stop it, then {FORGET}"


def unexpected_servers(snapshot: Snapshot) -> list[UnexpectedServer]:
    """Return every unexpected server once; it runs if a Sentinel reaches it or a node serves it."""
    served = {address for node in snapshot.nodes for address in node.serves}
    merged: dict[tuple[str, str], UnexpectedServer] = {}
    for server in (server for sentinel in snapshot.sentinels for server in sentinel.strangers):
        key = server.kind, server.address
        other = merged.get(key, server)
        is_served = server.kind == "replica" and server.address in served
        merged[key] = replace(
            server,
            lives=other.lives or server.lives or is_served,
            priority=max(other.priority, server.priority),
        )
    return list(merged.values())


def dead_entries(snapshot: Snapshot) -> list[UnexpectedServer]:
    """Return the unexpected servers that are gone."""
    return [server for server in unexpected_servers(snapshot) if not server.lives]


def unexpected_candidates(snapshot: Snapshot) -> list[UnexpectedServer]:
    """Return the unexpected servers that a failover could promote."""
    return [server for server in unexpected_servers(snapshot) if server.lives and server.priority]


def sentinels_with_entry(snapshot: Snapshot) -> list[SentinelState]:
    """Return the Sentinels that still count a server that is gone."""
    dead = {(server.kind, server.address) for server in dead_entries(snapshot)}
    return [
        sentinel
        for sentinel in snapshot.sentinels
        if any((server.kind, server.address) in dead for server in sentinel.strangers)
    ]


def outnumber(sentinel: SentinelState) -> bool:
    """Return True if a Sentinel has no quorum only because it counts Sentinels that are gone."""
    dead = sum(not server.lives for server in sentinel.strangers_of("Sentinel"))
    usable = 1 + sum(sentinel.peers.values())
    return dead > 0 and usable > (sentinel.known_sentinels - dead) // 2


def peer_problems(snapshot: Snapshot) -> list[Diagnosis]:
    """Return for each unexpected server its effect and the fix."""
    return [
        Diagnosis(
            f"is not in the inventory{_effect(server, snapshot)}",
            f"{server.kind} {server.address}",
            fix=STOP if server.lives else FORGET,
            kind=Kind.UNEXPECTED_SERVER,
        )
        for server in unexpected_servers(snapshot)
    ]


def _effect(server: UnexpectedServer, snapshot: Snapshot) -> str:
    if server.kind == "Sentinel":
        effect = ", but votes" if server.lives else " and is gone, but counts toward the majority"
        return f"{effect} ({describe_votes(snapshot)})"
    if not server.lives:
        return " and is gone"
    promotion = " and may be promoted" if server.priority else ""
    return f", but confirms writes{promotion}"


def describe_votes(snapshot: Snapshot) -> str:
    """Describe how many votes a failover needs, and how many Sentinels can vote."""
    count = max(sentinel.known_sentinels for sentinel in snapshot.sentinels)
    votes = max(count // 2 + 1, snapshot.quorum)
    voters = sum(not sentinel.error for sentinel in snapshot.sentinels) + sum(
        server.kind == "Sentinel" and server.lives for server in unexpected_servers(snapshot)
    )
    return f"a failover needs {votes} votes, and {voters} Sentinels can vote"
