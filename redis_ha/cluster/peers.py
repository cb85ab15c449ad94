"""Servers that Sentinels know and that are not in the inventory.

`up` and `heal` make the Sentinels forget such a server if it is gone. One that runs stays: an
operator may need it, and it would return within seconds. It is still a problem: a replica confirms
writes to WAIT and counts for `min-replicas-to-write`, and a Sentinel has a vote.
"""

from collections.abc import Iterable, Mapping
from dataclasses import replace

from redis_ha.cluster.state import UNREACHABLE, SentinelState, Snapshot, UnexpectedServer
from redis_ha.errors import Diagnosis
from redis_ha.nodes.environment import Environment
from redis_ha.places import CMD

KnownAddress = Mapping[str, str]
"""An entry of SENTINEL REPLICAS or SENTINEL SENTINELS."""


def known_replicas(
    environment: Environment, entries: Iterable[KnownAddress]
) -> tuple[tuple[str, int], ...]:
    """Return the replicas of the inventory by name, with the priorities that Sentinel has."""
    names = _redis_names(environment)
    return tuple(
        sorted(
            (names[address_of(entry)], int(entry["slave-priority"]))
            for entry in entries
            if address_of(entry) in names
        )
    )


def unexpected(
    environment: Environment, replicas: Iterable[KnownAddress], sentinels: Iterable[KnownAddress]
) -> tuple[UnexpectedServer, ...]:
    """Return the servers outside the inventory, also those on another port of a node."""
    return (
        *_unexpected("replica", _redis_names(environment), replicas),
        *_unexpected("Sentinel", _sentinel_names(environment), sentinels),
    )


def find_node(environment: Environment, entry: KnownAddress) -> str | None:
    """Return the node of a Redis or Sentinel, None for a server outside the inventory."""
    address = address_of(entry)
    if name := _redis_names(environment).get(address):
        return name
    sentinel = _sentinel_names(environment).get(address)
    return sentinel.rpartition(":")[0] if sentinel else None


def addresses_by_node(environment: Environment) -> dict[str, str]:
    """Return the names of the inventory's servers by address and port."""
    return {**_redis_names(environment), **_sentinel_names(environment)}


def address_of(entry: KnownAddress) -> str:
    """Return the address and port of a server."""
    return f"{entry['ip']}:{entry['port']}"


def _unexpected(
    kind: str, known: Iterable[str], entries: Iterable[KnownAddress]
) -> list[UnexpectedServer]:
    servers = []
    for entry in entries:
        if address_of(entry) not in known:
            lives = not UNREACHABLE & set(entry["flags"].split(","))
            priority = int(entry.get("slave-priority", 0)) if lives else 0
            servers.append(UnexpectedServer(kind, address_of(entry), lives, priority))
    return servers


def _redis_names(environment: Environment) -> dict[str, str]:
    return {
        f"{node.address}:{environment.redis_port(node)}": node.name
        for node in environment.whole.redis_nodes
    }


def _sentinel_names(environment: Environment) -> dict[str, str]:
    return {
        f"{node.address}:{port}": f"{node.name}:{port}"
        for node in environment.whole.sentinel_nodes
        for port in node.spec.sentinels
    }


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


def extra_sentinels(sentinel: SentinelState) -> list[UnexpectedServer]:
    """Return the unexpected Sentinels that a Sentinel knows."""
    return [server for server in sentinel.strangers if server.kind == "Sentinel"]


def unexpected_replicas(sentinel: SentinelState) -> list[UnexpectedServer]:
    """Return the unexpected replicas that a Sentinel knows."""
    return [server for server in sentinel.strangers if server.kind == "replica"]


def outnumber(sentinel: SentinelState) -> bool:
    """Say whether a Sentinel sees no quorum only because it counts Sentinels that are gone."""
    dead = sum(not server.lives for server in extra_sentinels(sentinel))
    usable = 1 + sum(sentinel.peers.values())
    return dead > 0 and usable > (sentinel.known_sentinels - dead) // 2


def peer_problems(snapshot: Snapshot) -> list[Diagnosis]:
    """Return for each unexpected server its effect and the fix."""
    return [
        Diagnosis(
            f"is not in the inventory{_effect(server, snapshot)}",
            f"{server.kind} {server.address}",
            fix=STOP if server.lives else FORGET,
            kind="unexpected_server",
        )
        for server in unexpected_servers(snapshot)
    ]


def _effect(server: UnexpectedServer, snapshot: Snapshot) -> str:
    if server.kind == "Sentinel":
        effect = " and votes" if server.lives else ", is gone and counts in the majority"
        return f"{effect} ({describe_votes(snapshot)})"
    if not server.lives:
        return " and is gone"
    return ", confirms writes and may be promoted" if server.priority else ", confirms writes"


def describe_votes(snapshot: Snapshot) -> str:
    """Return in words the votes that a failover needs, and the Sentinels that can vote."""
    count = max(sentinel.known_sentinels for sentinel in snapshot.sentinels)
    votes = max(count // 2 + 1, snapshot.quorum)
    voters = sum(not sentinel.error for sentinel in snapshot.sentinels) + sum(
        server.kind == "Sentinel" and server.lives for server in unexpected_servers(snapshot)
    )
    return f"a failover takes {votes} votes, {voters} Sentinels can vote"
