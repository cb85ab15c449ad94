"""The Sentinels agree, and writes go on, while links stay cut or a guard cannot act."""

import pytest

from tests.unit.guard.simulation import checks, faults
from tests.unit.guard.simulation.sentinel import DOWN_AFTER_S, FAILOVER_TIMEOUT_S
from tests.unit.guard.simulation.world import Violation

pytestmark = pytest.mark.slow

FIVE = {"size": 5, "min_replicas": 2}


def epoch(bench):
    return max(node.saved.epoch for node in bench.nodes)


def split(bench, node, replica):
    """Let one Sentinel name a replica, in the epoch in which the others name the master."""
    for each in bench.nodes:
        each.sentinel.hear(replica if each is node else bench.nodes[0], 1, 1)


def hold_sentinels_back(bench):
    """After a vote, a Sentinel starts no failover for twice `failover-timeout`."""
    for node in bench.nodes:
        node.sentinel.start_s = bench.clock.now


@pytest.mark.parametrize("timing", range(3))
def test_master_that_a_quorum_does_not_reach_is_replaced_for_good(start, timing):
    bench = start(witnesses=2, quorum=2, timing=timing)
    old = bench.nodes[0]
    faults.cut_one_link(old, *bench.nodes[3:])
    bench.run(20)
    assert bench.names == {*bench.world.masters} != {old}
    assert epoch(bench) <= 4
    assert not bench.sent(old, "PUBLISH")
    assert bench.world.longest_pause_s < 3


def test_guard_takes_over_without_a_quorum_only_after_the_failover_timeout(start):
    bench = start(witnesses=2, quorum=2)
    for witness in bench.nodes[3:]:
        faults.hang_machine(witness)
    hold_sentinels_back(bench)
    faults.crash(bench.nodes[0])
    assert FAILOVER_TIMEOUT_S < bench.pause_s() < FAILOVER_TIMEOUT_S + 2


@pytest.mark.parametrize("has_guard", [True, False])
def test_sentinel_that_the_master_does_not_reach_is_corrected_once(start, has_guard):
    bench = start()
    master, follower, other = bench.nodes
    faults.cut_one_link(master, other)
    if not has_guard:
        faults.kill_guard(follower)
    split(bench, other, other)
    assert bench.run_until(lambda: bench.names == {master}) < DOWN_AFTER_S + 5
    bench.run(10)
    assert (bench.names, epoch(bench)) == ({master}, 2)


def test_simulation_fails_if_a_sentinel_keeps_naming_a_replica(start):
    bench = start()
    wrong = bench.nodes[2]
    split(bench, wrong, wrong)
    wrong.sentinel.hear = lambda *_: None
    with pytest.raises(Violation, match="the Sentinel of redis3 names a replica"):
        checks.Watch(bench.world).run(checks.CUTS_S)


@pytest.mark.parametrize("timing", range(3))
def test_replica_leaves_a_new_master_that_only_it_reaches(start, timing):
    bench = start(**FIVE, hands_over=True, timing=timing)
    old, new, _, *others = bench.nodes
    faults.hand_over(old)
    bench.run_until(lambda: bench.names == {new})
    hold_sentinels_back(bench)
    faults.cut_one_link(new, old, *others)
    bench.run(0.5)
    assert bench.pause_s() < DOWN_AFTER_S + 5


def test_replica_leaves_a_master_that_most_sentinels_but_too_few_replicas_reach(start):
    bench = start(**FIVE)
    master, dead, replica, *others = bench.nodes
    faults.crash(dead)
    faults.cut_one_link(master, *others)
    bench.run(0.5)
    assert bench.pause_s() < DOWN_AFTER_S + 5
    assert bench.names == {replica}


def test_another_server_takes_over_if_the_successor_reaches_too_few(start):
    bench = start(**FIVE)
    old, successor, stand_in, *others = bench.nodes
    bench.world.is_idle = True
    bench.run(1)
    hold_sentinels_back(bench)
    faults.cut_one_link(successor, *others)
    faults.crash(old)
    bench.world.is_idle = False
    assert bench.pause_s() < DOWN_AFTER_S + 5
    assert bench.sent(stand_in, f"waiting: {successor.address} is next in line")


def test_another_server_takes_over_if_a_hand_over_freezes_after_the_votes(start):
    bench = start(hands_over=True)
    old, new, _ = bench.nodes
    stalled = bench.before(old, "elected", stall_s=10)
    faults.hand_over(old)
    bench.run(0.1)
    assert bench.pause_s() < 3
    bench.run_until(lambda: stalled)
    bench.run(5)
    assert bench.names == {*bench.world.masters} == {new}


@pytest.mark.parametrize("quorum", [2, 3])
def test_hand_over_selects_a_replica_that_the_sentinels_reach(start, quorum):
    bench = start(witnesses=2, quorum=quorum, hands_over=True)
    old, preferred, other, *witnesses = bench.nodes
    faults.cut_one_link(preferred, *witnesses)
    bench.run(2)
    faults.crash(old)
    bench.pause_s()
    assert bench.names == {other}


@pytest.mark.parametrize(
    "fault", [faults.hang, faults.hang_machine, faults.cut_power, faults.cut_off]
)
@pytest.mark.parametrize("is_idle", [False, True])
def test_replica_follows_at_once_when_sentinel_has_promoted_the_other(start, fault, is_idle):
    bench = start(hands_over=True)
    old, *replicas = bench.nodes
    bench.world.is_idle = is_idle
    bench.run(2)
    fault(old)
    bench.run_until(lambda: any(node.redis.is_master for node in replicas))
    (new,) = (node for node in replicas if node.redis.is_master)
    assert bench.run_until(lambda: new.redis.good_replicas) < 0.05
    assert {node.sentinel.named for node in replicas} == {new}
