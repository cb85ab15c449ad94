"""The guard stops a master that is cut off, and no other one."""

import pytest

from redis_ha.guard import fence, main, support
from redis_ha.guard.connection import pairs
from tests.unit.guard.simulation import faults
from tests.unit.guard.simulation.node import Program
from tests.unit.guard.simulation.ordinary_day import DROP, TURN_S
from tests.unit.guard.simulation.sequences import play_saved
from tests.unit.guard.simulation.world import Violation

pytestmark = pytest.mark.slow


def stop_s(bench):
    """Return the time until the first master refuses writes."""
    return bench.run_until(bench.nodes[0].redis.refusal)


@pytest.mark.parametrize("timing", range(4))
def test_master_that_is_cut_off_stops_when_a_sentinel_could_find_it_down(start, timing):
    bench = start(hands_over=True, timing=timing)
    bench.world.write()
    faults.cut_off(bench.nodes[0])
    assert 1.5 < stop_s(bench) < 2.05
    assert len(bench.sent(bench.nodes[0], "^stopped accepting writes")) == 1


@pytest.mark.parametrize(
    ("own_s", "reported_s", "expected_s"),
    [(5, 5, 5), (5, 2, 2), (2, 60, 2), (1, 1, 1.6)],
    ids=["longer", "being lowered", "planned restart", "below 2 s"],
)
def test_stop_follows_the_smallest_down_after(start, own_s, reported_s, expected_s):
    bench = start(hands_over=True, down_after_s=own_s)
    bench.nodes[1].sentinel.down_after_s = reported_s
    bench.run(0.2)
    faults.cut_off(bench.nodes[0])
    assert expected_s - 0.2 < stop_s(bench) < expected_s + 0.05


@pytest.mark.parametrize("timing", range(4))
def test_master_with_slow_commands_stops_before_its_successor(start, timing):
    bench = start(hands_over=True, timing=timing)
    master, clock = bench.nodes[0], bench.clock

    def run_command():
        faults.hang(master)
        clock.after(0.5, master.redis.thaw)
        clock.after(0.5 + TURN_S, run_command)

    run_command()
    bench.run(2 + timing / 8)
    faults.cut_off(master)
    assert stop_s(bench) < 2.5
    assert bench.world.masters == [master]


def block_sentinels(nodes):
    """Their pings to the master stay unanswered. The guard still reaches them."""
    for node in nodes:
        node.sentinel.master.is_blocked = True


@pytest.mark.parametrize("timing", range(4))
@pytest.mark.parametrize("size", [3, 5])
def test_master_stops_before_its_successor_after_a_cut_in_two_steps(start, size, timing):
    bench = start(hands_over=True, size=size, min_replicas=size // 2, quorum=2, timing=timing)
    master, *others = bench.nodes
    if size == 3:
        block_sentinels(others)
    else:
        faults.cut_one_link(master, *others[:2])
    bench.run_until(lambda: any(node.sentinel.state for node in others))
    assert not master.redis.refusal()
    faults.cut_off(master)
    assert stop_s(bench) < 0.35
    assert all(node.redis.refusal() for node in others)


@pytest.mark.parametrize("timing", range(6))
def test_long_ping_period_does_not_delay_the_stop(start, timing):
    bench = start(hands_over=True, timing=timing)
    others = bench.nodes[1:]
    for node in others:
        node.sentinel._ping_s = 0.85
    bench.run(2 + timing / 6)
    block_sentinels(others)
    for node in others:
        faults.lag(node)
    assert stop_s(bench) < 2.6


def test_master_keeps_its_replicas_while_no_sentinel_can_replace_it(start):
    bench = start(hands_over=True)
    master, *others = bench.nodes
    redis, acknowledge = master.redis, master.redis.acknowledge
    # Without `WAIT`, a replica acknowledges once a second.
    redis.acknowledge = lambda *ack: bench.clock.after(-bench.clock.now % 1, acknowledge, *ack)
    block_sentinels(others)
    for node in others:
        faults.kill_guard(node)
        node.sentinel._fail_over = lambda _: None
    bench.run(8)
    assert all(node.sentinel.master.down_since_s for node in others)
    assert not bench.sent(master, DROP)


def test_master_stops_when_a_replica_that_it_still_lists_is_promoted(start):
    bench = start(hands_over=True)
    _, second, third = bench.nodes
    block_sentinels([second, third])
    second.redis._unlink = lambda: None  # the end of its link does not reach the master
    bench.run_until(lambda: second.redis.is_master)
    assert stop_s(bench) < 0.12


@pytest.mark.parametrize("timing", range(4))
def test_master_that_loses_its_replicas_but_no_quorum_stops_before_its_successor(start, timing):
    """Only two of five Sentinels lose the master, so the guards replace it without an election."""
    bench = start(size=4, min_replicas=2, hands_over=True, timing=timing)
    master, second, third, fourth, _ = bench.nodes
    faults._cut(master, [second, fourth])
    bench.run_until(lambda: third.redis.is_master and not third.redis.refusal())
    assert master.redis.refusal()


@pytest.mark.parametrize(
    "name", ["failover-is-forced-after-a-cut", "sentinels-are-reset-before-a-cut"]
)
def test_overlap_after_a_forced_failover_is_allowed_only_until_the_stop_is_due(name, monkeypatch):
    assert +play_saved(f"limits/{name}").outcomes == {"overlap: forced": 1}
    monkeypatch.setattr(support, "supported_until", lambda *_: float("inf"))
    with pytest.raises(Violation, match="beside its successor"):
        play_saved(f"limits/{name}")


def test_acknowledgement_that_arrives_after_a_cut_in_one_direction_delays_no_stop(start):
    bench = start(hands_over=True)
    master = bench.nodes[0]
    faults.cut_off(master)
    bench.run(0.9)
    for link in master.redis.links:
        master.redis.acknowledge(link, 0, link.offset + 1)
    assert 0.9 + stop_s(bench) < 2.05


def test_loop_that_waits_does_not_delay_the_stop(start):
    bench = start(hands_over=True)
    has_begun = []
    bench.before(bench.nodes[0], "^INFO server", lambda: has_begun.append(True), stall_s=4)
    bench.run_until(lambda: has_begun)
    faults.cut_off(bench.nodes[0])
    assert stop_s(bench) < 2.05


def test_without_the_hand_over_redis_alone_stops_the_master(start):
    bench = start()
    faults.cut_off(bench.nodes[0])
    assert stop_s(bench) < 3.1
    assert not bench.sent(bench.nodes[0], DROP)


def delay_replies_of_sentinels(monkeypatch, delay_s):
    monkeypatch.setattr(fence, "pairs", lambda reply: Program.sleep(delay_s) or pairs(reply))


@pytest.mark.parametrize("reply_s", [0, 0.3, 0.6])
def test_busy_replicas_stop_no_write(start, monkeypatch, reply_s):
    bench = start(hands_over=True)
    master, *replicas = bench.nodes
    delay_replies_of_sentinels(monkeypatch, reply_s)
    faults.cut_one_link(master, replicas[0])
    faults.lag(replicas[1])
    bench.run(4)
    assert not bench.sent(master, DROP)
    assert not +bench.world.errors


def test_master_with_busy_replicas_stops_in_time_when_it_is_cut_off(start):
    bench = start(hands_over=True)
    for replica in bench.nodes[1:]:
        faults.lag(replica)
    bench.run(2)
    faults.cut_off(bench.nodes[0])
    assert 1.3 < stop_s(bench) < 2.05


@pytest.mark.parametrize("reply_s", [0, 0.4])
def test_master_stops_before_sentinels_that_do_not_reach_it_select_a_replica(
    start, monkeypatch, reply_s
):
    bench = start(hands_over=True)
    delay_replies_of_sentinels(monkeypatch, reply_s)
    replicas = bench.nodes[1:]
    for node in replicas:
        faults.lag(node)
        node.sentinel.master.ping_s = bench.clock.now
        node.sentinel._ping = lambda *_: None
    assert stop_s(bench) < 2.05
    assert not any(node.sentinel.promoted for node in replicas)


def test_master_that_a_leader_replaces_has_no_support_from_it(start):
    bench = start(hands_over=True)
    replicas = bench.nodes[1:]
    for node in replicas:
        faults.lag(node)
        node.sentinel.state, node.sentinel._fail_over = "select_slave", lambda _: None
    assert stop_s(bench) < 2.05


def test_silent_sentinels_stop_no_master_that_has_its_replicas(start):
    bench = start(hands_over=True)
    for node in bench.nodes:
        node.sentinel.is_frozen = True
    for is_idle in (False, True):
        bench.world.is_idle = is_idle
        bench.run(10)
    assert not bench.sent(bench.nodes[0], DROP)


def test_stall_of_the_whole_machine_drops_no_replica(start):
    bench = start(hands_over=True)
    master = bench.nodes[0]
    faults.hang_machine(master)
    bench.run(1.8)
    master.guard.thaw()
    info = master.redis.info()  # Redis answers its guard before it reads anything else
    master.redis.info = lambda: vars(master.redis).pop("info") and info
    bench.run(0.2)
    faults.wake(master)
    bench.run(2)
    assert not bench.sent(master, DROP)


@pytest.mark.parametrize("is_shared", [False, True])
def test_silent_replicas_do_not_count_while_a_quorum_can_replace_the_master(start, is_shared):
    bench = start(hands_over=True, size=5, min_replicas=2, quorum=2)
    if is_shared:
        bench.share_source_address()
    master, second, third, *others = bench.nodes
    faults.cut_one_link(master, *others)
    bench.run(2.1)
    assert {link.replica.node for link in master.redis.links} == {second, third}
    assert not +bench.world.errors
    bench.run_until(lambda: len(bench.world.masters) > 1)
    assert master.redis.refusal()


def test_guard_stops_no_master_whose_writes_need_no_replica(start):
    bench = start(hands_over=True, min_replicas=0)
    faults.cut_off(bench.nodes[0])
    bench.run(5)
    assert not bench.sent(bench.nodes[0], "^stopped accepting writes|^dropped unresponsive")


def test_guard_ends_when_its_fence_has_failed(start, monkeypatch):
    bench = start(hands_over=True)
    monkeypatch.setattr(fence.Fence, "run", lambda _: Program.sleep(1))
    config = bench.nodes[0].config
    with pytest.raises(RuntimeError, match="fence"):
        bench.in_place_of_guard(bench.nodes[0], lambda one: main.run(config, one.system, bool))
