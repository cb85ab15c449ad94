"""A guard pauses its replica only while that is behind a live master, and always ends the pause."""

from functools import partial

import pytest

from redis_ha.guard import catch_up
from redis_ha.guard.catch_up import LAG_S
from tests.unit.guard.simulation import faults

pytestmark = pytest.mark.slow

PAUSE, UNPAUSE = "^CLIENT PAUSE", "^CLIENT UNPAUSE"


@pytest.fixture(autouse=True)
def any_backlog(monkeypatch):
    """The simulated clients write little."""
    monkeypatch.setattr(catch_up, "MIN_BYTES", 0)


def fall_behind(node, lag_s=4 * LAG_S):
    """Let a replica go on applying writes, but late."""
    node.redis.receive = partial(node.redis.after, lag_s, node.redis.receive)


def test_only_a_replica_that_is_behind_is_paused(start):
    bench = start(syncs_replicas=True)
    master, late, other = bench.nodes
    fall_behind(late)
    bench.run(5)
    bench.run_until(lambda: not late.redis.is_paused)
    assert len(bench.sent(late, UNPAUSE)) == len(bench.sent(late, PAUSE)) > 0
    assert bench.sent(master, PAUSE) == bench.sent(other, PAUSE) == []


def test_replica_that_does_not_sync_each_write_is_not_paused(start):
    bench = start()
    fall_behind(bench.nodes[1])
    bench.run(5)
    assert bench.sent(bench.nodes[1], PAUSE) == []


def test_small_backlog_is_not_worth_a_pause(start, monkeypatch):
    monkeypatch.setattr(catch_up, "MIN_BYTES", 1 << 20)
    bench = start(syncs_replicas=True)
    fall_behind(bench.nodes[1])
    bench.run(5)
    assert bench.sent(bench.nodes[1], PAUSE) == []


def test_replica_of_a_silent_master_is_not_paused(start):
    """Its link is about to close, and in a pause that would cost a full sync."""
    bench = start(syncs_replicas=True)
    master, late, _ = bench.nodes
    fall_behind(late, 2)
    bench.run_until(lambda: bench.sent(late, UNPAUSE))
    faults.hang(master)
    pauses = bench.sent(late, PAUSE)
    bench.run(2)
    assert bench.sent(late, PAUSE) == pauses


def test_pause_of_an_operator_is_not_ended(start):
    bench = start(syncs_replicas=True)
    late = bench.nodes[1]
    fall_behind(late)
    bench.run(2)
    bench.run_until(lambda: late.redis.is_paused)
    bench.run_until(lambda: not late.redis.is_paused)
    bench.run(LAG_S * 0.8)  # the guard's next reading finds it behind, and with new writes
    late.redis.pause(3)
    del late.redis.receive  # without syncs, it reads at full speed
    bench.run(2)
    assert late.redis.is_paused


def test_pause_ends_although_a_promotion_closes_the_connection(start):
    bench = start(syncs_replicas=True)
    late = bench.nodes[1]
    fall_behind(late)
    bench.run_until(lambda: late.redis.is_paused)
    late.redis.promote()
    late.redis.drop_clients()
    assert bench.run_until(lambda: not late.redis.is_paused) < 0.1
