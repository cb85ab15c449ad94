"""Sentinels that cannot reach each other cannot replace the master's machine."""

import pytest

from redis_ha.cluster.judging import health
from redis_ha.cluster.judging.failover import Failover
from redis_ha.cluster.state import KnownServer, Snapshot
from tests.unit.builders import NAMES, kinds, sentinel_view, snapshot


def with_blocked_port(*blocked: str) -> Snapshot:
    """Return a set in which no Sentinel can connect to those on these nodes."""
    peers = [KnownServer(name, name, 26379, ("s_down",) * (name in blocked)) for name in NAMES]
    sentinels = [
        sentinel_view(name, peers_seen=tuple(peer for peer in peers if peer.node != name))
        for name in NAMES
    ]
    return snapshot(sentinels=sentinels)


def test_port_that_is_blocked_on_both_replicas_prevents_a_failover() -> None:
    found = with_blocked_port("redis2", "redis3")
    obstacles = Failover(found).obstacles()
    assert kinds(obstacles) == [("no_majority", "")]
    assert "redis1" in obstacles[0].problem
    assert ["ports --test" in problem.fix for problem in health.diagnose(found)] == [True] * 3


@pytest.mark.parametrize("blocked", [["redis1"], ["redis2"], ["redis1", "redis2"]])
def test_one_surviving_sentinel_that_reaches_the_other_is_enough(blocked: list[str]) -> None:
    assert Failover(with_blocked_port(*blocked)).obstacles() == []
