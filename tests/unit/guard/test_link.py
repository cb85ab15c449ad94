"""A dead replication link is replaced in time, and a silent one is kept."""

import pytest

from redis_ha.guard import link
from redis_ha.guard.loop import IDLE_S
from redis_ha.guard.view import ServerView, View
from tests.unit.guard.simulation import faults
from tests.unit.guard.simulation.sentinel import RECONNECT_S

MASTER = ServerView("master", is_master=True, offsets=(("history", 900),), backlog_bytes=400)
IDLE = MASTER._replace(offsets=(("history", 500),))
OWN = ServerView("own", follows="master", is_linked=True, offsets=IDLE.offsets, received=500)
AHEAD = {5: MASTER, 6: MASTER}


@pytest.mark.parametrize(
    ("surveys", "last_look", "is_dead"),
    [
        pytest.param(AHEAD, OWN, True, id="dead"),
        pytest.param({5: IDLE, 6: IDLE}, OWN, False, id="idle or paused"),
        pytest.param({5: IDLE, 6: MASTER}, OWN, False, id="first write after a pause"),
        pytest.param({5.9: MASTER, 6: MASTER}, OWN, False, id="data in transit"),
        pytest.param({4: MASTER, 5: None, 6: MASTER}, OWN, False, id="master stalls again"),
        pytest.param({4: MASTER, 5: MASTER}, OWN, False, id="TCP may still recover"),
        pytest.param(AHEAD, OWN._replace(received=501), False, id="part of a large value"),
        pytest.param(
            dict.fromkeys(AHEAD, MASTER._replace(syncing=("own",))), OWN, False, id="full sync"
        ),
    ],
)
def test_link_is_dead_only_if_data_are_overdue(surveys, last_look, is_dead):
    watch = link.LinkWatch()
    watch.observe(OWN, 0)
    for now_s, master in surveys.items():
        watch.observe(OWN, now_s)
        watch.compare(View((OWN, master) if master else (OWN,), 3, 1), OWN, now_s)
    now_s = max(surveys) + 0.25
    watch.observe(last_look, now_s)
    assert watch.is_dead(2, now_s) is is_dead


@pytest.mark.parametrize(
    ("backlog_bytes", "min_replicas", "now_s", "is_dead"),
    [
        pytest.param(399, 1, 20, False, id="only the old link has the data"),
        pytest.param(399, 1, 24, True, id="TCP has had its time"),
        pytest.param(400, 1, 11, True, id="the backlog has them too"),
        pytest.param(399, 2, 11, True, id="writes wait for this replica"),
    ],
)
def test_link_that_saves_a_full_sync_gets_more_time(backlog_bytes, min_replicas, now_s, is_dead):
    own, other = OWN._replace(silence_s=10), OWN._replace(address="other")
    view = View((MASTER._replace(backlog_bytes=backlog_bytes), own, other), 3, min_replicas)
    watch = link.LinkWatch()
    watch.observe(own, 0)
    watch.compare(view, own, 10)
    watch.compare(view, own, now_s)
    assert watch.is_dead(2, now_s) is is_dead


@pytest.mark.slow
@pytest.mark.parametrize("setup", [{"hands_over": True}, {"down_after_s": 5}], ids=str)
def test_forgotten_links_are_closed_at_both_ends(start, setup):
    bench = start(**setup)
    master, *replicas = bench.nodes
    bench.run(RECONNECT_S)
    faults.forget_connections(master)
    assert bench.pause_s() < bench.world.setup.down_after_s + 4
    bench.run(1)
    assert [one.is_flowing for one in master.redis.links] == [True] * len(replicas)


@pytest.mark.slow
def test_dead_link_from_another_address_is_closed_and_no_other(start):
    bench = start()
    master, replica, other = bench.nodes
    bench.share_source_address()
    healthy = other.redis.link
    faults.forget_connections(replica)
    bench.run(8)
    assert master.redis.links == [healthy, replica.redis.link]


@pytest.mark.slow
def test_dead_link_is_replaced_without_the_sentinels(start):
    bench = start()
    master, replica, _ = bench.nodes
    for node in bench.nodes:
        node.sentinel.kill()
    faults.forget_connections(replica)
    master.redis.propagate()
    assert 2 < bench.run_until(lambda: replica.redis.offset == master.redis.offset) < 6


@pytest.mark.slow
@pytest.mark.parametrize("outage_s", [8, 15])
def test_writes_do_not_wait_for_the_backoff_of_tcp(start, outage_s):
    bench = start(hands_over=True)
    for node in bench.nodes:
        faults.cut_off(node)
    bench.run(outage_s)
    faults.mend_network(bench.nodes[0])
    assert bench.pause_s() < 3


@pytest.mark.slow
def test_guard_looks_more_often_while_data_are_due(start):
    """The interval of a healthy replica would delay the new link beyond the promised time."""
    bench = start()
    replica = bench.nodes[1]
    faults.forget_connections(replica)
    bench.run(4)
    start_s = bench.clock.now
    bench.run(1)
    reads = [packet for packet in bench.sent(replica, "^INFO") if packet.server is replica.redis]
    assert sum(packet.at_s > start_s for packet in reads) > 1.5 / IDLE_S
