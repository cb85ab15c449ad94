"""Servers outside the inventory: their effect and the fix."""

from dataclasses import replace

import pytest

from redis_ha.cluster.reading import peers as cluster_peers
from redis_ha.cluster.state import KnownServer, Snapshot, UnexpectedServer
from tests.unit import builders
from tests.unit.builders import redis_view, sentinel_view, snapshot

DEAD_REPLICA = UnexpectedServer("replica", "10.0.0.9:6379", lives=False)
DEAD_SENTINEL = UnexpectedServer("Sentinel", "10.0.0.9:26379", lives=False)
REPLICA = replace(DEAD_REPLICA, lives=True, priority=100)
FORGET = "`./inv heal` makes the Sentinels forget it"


def with_unexpected(*servers: UnexpectedServer, serves: tuple[str, ...] = ()) -> Snapshot:
    """Return a cluster in which each Sentinel knows one of these servers, the last one none."""
    views = [sentinel_view(name) for name in builders.NAMES]
    sentinels = [
        replace(view, strangers=(server,)) for view, server in zip(views, servers, strict=False)
    ]
    dead = [
        replace(view, known_sentinels=3 + len(view.strangers_of("Sentinel"))) for view in sentinels
    ]
    master = redis_view("redis1", "master", serves=serves)
    return snapshot([master, *snapshot().nodes[1:]], [*dead, *views[len(servers) :]])


MESSAGES = {
    "gone": (
        with_unexpected(DEAD_REPLICA, DEAD_REPLICA),
        f"replica 10.0.0.9:6379 is not in the inventory and is gone; {FORGET}",
    ),
    "it lives": (
        with_unexpected(DEAD_REPLICA, REPLICA),
        "replica 10.0.0.9:6379 is not in the inventory, but confirms writes and may be promoted; "
        f"stop it, then {FORGET}",
    ),
    "never promoted": (
        with_unexpected(replace(REPLICA, priority=0)),
        "replica 10.0.0.9:6379 is not in the inventory, but confirms writes; "
        f"stop it, then {FORGET}",
    ),
    "no Sentinel reaches it, and its master does": (
        with_unexpected(DEAD_REPLICA, serves=("10.0.0.9:6379",)),
        "replica 10.0.0.9:6379 is not in the inventory, but confirms writes; "
        f"stop it, then {FORGET}",
    ),
    "a dead Sentinel counts": (
        with_unexpected(DEAD_SENTINEL, DEAD_SENTINEL),
        "Sentinel 10.0.0.9:26379 is not in the inventory and is gone, but counts toward the "
        f"majority (a failover needs 3 votes, and 3 Sentinels can vote); {FORGET}",
    ),
    "a Sentinel that votes": (
        with_unexpected(replace(DEAD_SENTINEL, lives=True)),
        "Sentinel 10.0.0.9:26379 is not in the inventory, but votes "
        f"(a failover needs 3 votes, and 4 Sentinels can vote); stop it, then {FORGET}",
    ),
}


@pytest.mark.parametrize(("cluster", "message"), MESSAGES.values(), ids=MESSAGES)
def test_problem_has_the_effect_and_the_fix(cluster: Snapshot, message: str) -> None:
    assert [*map(str, cluster_peers.peer_problems(cluster))] == [message]


def test_sentinels_that_know_a_dead_server_are_found() -> None:
    assert [
        view.name
        for view in cluster_peers.sentinels_with_entry(with_unexpected(DEAD_REPLICA, DEAD_REPLICA))
    ] == [
        "redis1:26379",
        "redis2:26379",
    ]
    assert cluster_peers.sentinels_with_entry(with_unexpected(DEAD_REPLICA, REPLICA)) == []
    assert cluster_peers.sentinels_with_entry(snapshot()) == []


def test_only_a_running_replica_with_a_priority_can_be_promoted() -> None:
    assert cluster_peers.unexpected_candidates(with_unexpected(REPLICA)) == [REPLICA]
    assert cluster_peers.unexpected_candidates(with_unexpected(DEAD_REPLICA)) == []
    assert cluster_peers.unexpected_candidates(with_unexpected(replace(REPLICA, priority=0))) == []


@pytest.mark.parametrize(
    ("reached", "dead", "outnumbered"), [(2, 3, True), (0, 1, False), (2, 0, False)]
)
def test_dead_sentinels_may_prevent_a_quorum(reached: int, dead: int, outnumbered: bool) -> None:
    peers = tuple(
        KnownServer(
            f"redis{number}", "", 26379, ("sentinel",) if number <= reached else ("s_down",)
        )
        for number in (1, 2)
    )
    view = sentinel_view(
        "redis3",
        peers_seen=peers,
        known_sentinels=3 + dead,
        strangers=(DEAD_SENTINEL,) * dead,
    )
    assert cluster_peers.outnumber(view) is outnumbered
