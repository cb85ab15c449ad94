"""Each check of a hand-over and of its election, with the event against which it protects."""

import re
from ast import literal_eval
from functools import partial

import pytest

from redis_ha.guard.disk import STAY
from redis_ha.guard.drain import ANSWER_S, LISTENER, REPLIES_S, RESUBSCRIBE_S
from redis_ha.guard.handover import STAY_S
from tests.unit.guard.simulation import faults

pytestmark = pytest.mark.slow

DEMOTE, PROMOTE, JOIN = "REPLICAOF 127.0.0.1 0; CLIENT", "REPLICAOF NO ONE", "REPLICAOF 10"
VOTE, HELLO = r"IS-MASTER-DOWN-BY-ADDR \S+ 6379 [1-9]", "PUBLISH"
DRAIN_STEPS = ("drain.* hold", "drain.* close", DEMOTE)
both_kinds = pytest.mark.parametrize("begin", [faults.crash, faults.hand_over])


@pytest.fixture
def bench(start):
    return start(hands_over=True)


def outcome(bench, node):
    """Return the line with which the hand-over ends."""
    bench.run_until(lambda: bench.sent(node, "^(hand-over:|handed over|leaving)"))
    return bench.sent(node, "^(hand-over:|handed over|leaving)")[0].text


def has_voted(bench):
    return any(node.saved.voted_epoch for node in bench.nodes)


def test_old_master_does_not_resume_while_its_successor_is_slow(bench):
    old, new, _ = bench.nodes

    def stall_successor():
        faults.hang(new)
        bench.clock.after(0.8, faults.wake, new)

    bench.before(old, "^CLIENT KILL TYPE normal", stall_successor)
    faults.hand_over(old)
    assert "declined" not in outcome(bench, old)
    assert bench.names == {new}
    assert not bench.sent(old, "^resuming")


def subscribe(node, channels):
    node.redis.subscribers = f"id=proxy name={LISTENER} sub={channels}\n"


def hand_over_with_a_proxy(bench):
    """The proxy does not answer, unless the test does that for it."""
    old = bench.nodes[0]
    subscribe(old, 1)
    faults.hand_over(old)
    return outcome(bench, old)


def messages(bench):
    return [re.search("hold|close", one.text)[0] for one in bench.sent(bench.nodes[0], "drain")]


def test_proxies_close_connections_only_while_writes_are_paused(bench):
    old = bench.nodes[0]
    pauses = [bench.before(old, step, lambda: old.redis.is_paused) for step in DRAIN_STEPS]
    assert "declined" not in hand_over_with_a_proxy(bench)
    assert pauses == [[False], [True], [True]]
    pause, close = bench.sent(old, "CLIENT PAUSE")
    assert close.at_s - pause.at_s >= REPLIES_S


@pytest.mark.parametrize("answer_s", [0.01, 0.2])
def test_each_step_waits_only_for_the_answer_of_the_proxies(bench, answer_s):
    old = bench.nodes[0]
    for step, channels in zip(DRAIN_STEPS, (2, 3), strict=False):
        bench.before(old, step, partial(bench.clock.after, answer_s, subscribe, old, channels))
    assert "declined" not in hand_over_with_a_proxy(bench)
    hold_s, close_s, demote_s = (bench.sent(old, step)[0].at_s for step in DRAIN_STEPS)
    assert answer_s <= close_s - hold_s < answer_s + 0.03
    assert answer_s <= demote_s - close_s < answer_s + 0.03


def test_silent_proxy_delays_it_by_a_bounded_time(bench):
    assert "declined" not in hand_over_with_a_proxy(bench)
    hold_s, _, demote_s = (bench.sent(bench.nodes[0], step)[0].at_s for step in DRAIN_STEPS)
    assert 2 * ANSWER_S < demote_s - hold_s < 0.8


@pytest.mark.parametrize("subscribed_s", [0.4, 60], ids=["with TLS", "lost proxy"])
def test_it_ends_when_the_proxies_listen_to_the_new_master_or_time_out(bench, subscribed_s):
    old, new, _ = bench.nodes
    bench.before(old, PROMOTE, lambda: bench.clock.after(subscribed_s, subscribe, new, 1))
    assert "declined" not in hand_over_with_a_proxy(bench)
    (promotion,), (end,) = bench.sent(old, PROMOTE), bench.sent(old, "^hand-over:")
    assert end.at_s - promotion.at_s == pytest.approx(min(subscribed_s, RESUBSCRIBE_S), abs=0.1)


def test_closing_does_not_lengthen_the_pause(bench):
    old = bench.nodes[0]
    ends = [bench.before(old, step, lambda: old.redis.paused_until_s) for step in DRAIN_STEPS[1:]]
    hand_over_with_a_proxy(bench)
    assert ends[1] == pytest.approx(ends[0], abs=0.01)


@pytest.mark.parametrize(
    ("command", "stall_s"), [("LIST ID proxy", 4), ("CLIENT PAUSE", 0.6)], ids=["hold", "pause"]
)
def test_it_holds_again_if_the_hold_or_the_pause_has_run_out(bench, command, stall_s):
    bench.world.is_idle = True
    old = bench.nodes[0]
    bench.before(old, DRAIN_STEPS[0], lambda: bench.before(old, command, stall_s=stall_s))
    assert "declined" not in hand_over_with_a_proxy(bench)
    assert messages(bench) == ["hold", "hold", "close"]


@pytest.mark.parametrize("command", ["LIST ID proxy", "SENTINEL SENTINELS"])
def test_it_drains_again_if_the_clients_may_have_returned(bench, command):
    old = bench.nodes[0]
    bench.before(old, DRAIN_STEPS[1], lambda: bench.before(old, command, stall_s=4))
    assert "declined" not in hand_over_with_a_proxy(bench)
    assert messages(bench) == ["hold", "close"] * 2


def test_it_declines_after_the_second_stall_and_closes_nothing(bench):
    old = bench.nodes[0]

    def stall(then=lambda: None):
        bench.before(old, "CLIENT PAUSE", then, stall_s=4)

    stall(then=stall)
    assert "took too long" in hand_over_with_a_proxy(bench)
    assert not bench.sent(old, "close|KILL")
    assert not old.redis.is_paused


def test_lagging_replicas_stop_it_before_the_drain(bench):
    for replica in bench.nodes[1:]:
        faults.lag(replica)
    bench.world.write()
    assert "has all writes" in hand_over_with_a_proxy(bench)
    assert not bench.sent(bench.nodes[0], "drain|KILL")


def test_refused_vote_requests_stop_it_before_the_drain(start):
    bench = start(hands_over=True, sentinels="refuse")
    assert "declined" in hand_over_with_a_proxy(bench)
    assert not bench.sent(bench.nodes[0], "drain|KILL")


@pytest.mark.parametrize(("begin", "name"), [(faults.crash, LISTENER), (faults.hand_over, "app")])
def test_no_drain_after_a_crash_or_without_a_proxy(bench, begin, name):
    old, new, _ = bench.nodes
    old.redis.subscribers = f"id=other name={name}\n"
    begin(old)
    assert bench.run_until(lambda: bench.names == {new}) < 0.1
    assert not bench.sent(old, "drain")


@both_kinds
@pytest.mark.parametrize("forked_s", [0, 1])
def test_children_that_keep_connections_open_do_not_slow_it(start, begin, forked_s):
    bench = start(hands_over=True, forks=True)
    old, new, replica = bench.nodes
    for node in bench.nodes:
        node.redis.fork()
    bench.run(forked_s)
    begin(old)
    assert bench.run_until(lambda: bench.names == {new} and replica.redis.is_linked) < 0.8
    assert replica.redis.follows is new
    assert not new.redis.refusal()


def test_crash_is_noticed_although_a_child_hides_it_until_after_the_restart(start):
    bench = start(hands_over=True, forks=True)
    (old := bench.nodes[0]).redis.fork()
    old.redis.kill()
    old.start_redis()
    assert outcome(bench, old).startswith("handed over")


def test_stalled_master_with_a_child_has_not_crashed(start):
    bench = start(hands_over=True, forks=True)
    (master := bench.nodes[0]).redis.fork()
    faults.hang(master)
    bench.run(0.9)
    faults.wake(master)
    bench.run(1)
    assert bench.sent(master, "HELLO")
    assert not bench.sent(master, "KILL|retrying|handed|leaving")


def test_reported_pause_lasts_until_the_new_master_accepts_writes(bench):
    old, _, replica = bench.nodes
    for node in (old, replica):
        bench.before(node, JOIN, stall_s=0.9)
    faults.hand_over(old)
    assert literal_eval(outcome(bench, old).partition(" ")[2])["held_s"] >= 0.9


def test_it_needs_the_setting(start):
    bench = start()
    faults.hand_over(master := bench.nodes[0])
    assert "does not enable `sentinel.handover`" in outcome(bench, master)


def test_replica_does_not_hand_over(bench):
    faults.hand_over(replica := bench.nodes[1])
    assert "is not a master" in outcome(bench, replica)


@both_kinds
@pytest.mark.parametrize(
    ("is_this_process", "age_s", "stays"),
    [(True, 0, True), (False, 0, False), (True, STAY_S, False)],
)
def test_recent_command_can_turn_it_off(bench, begin, is_this_process, age_s, stays):
    master = bench.nodes[0]
    master.files[STAY] = master.redis.run_id if is_this_process else "earlier"
    master.files_age_s = age_s
    begin(master)
    assert ("has turned the hand-over off" in outcome(bench, master)) is stays
    assert has_voted(bench) is not stays


@both_kinds
def test_announcement_waits_for_the_replicas(bench, begin):
    old, new, replica = bench.nodes
    replicas = bench.before(old, HELLO, lambda: new.redis.good_replicas)
    for node in (old, replica):
        bench.before(node, JOIN, stall_s=0.2)
    begin(old)
    outcome(bench, old)
    assert replicas[0] >= 1
    assert bench.names == {new}


def test_announcement_does_not_wait_for_long(bench):
    old, new, replica = bench.nodes
    bench.before(replica, JOIN, stall_s=5)
    faults.crash(old)
    assert bench.run_until(lambda: bench.names == {new}) < 0.5


@pytest.mark.parametrize("min_replicas", [1, 2])
def test_it_wakes_the_guards_whose_servers_are_needed(start, min_replicas):
    bench = start(hands_over=True, min_replicas=min_replicas)
    old, new, replica = bench.nodes
    faults.hand_over(old)
    outcome(bench, old)
    announced_s = bench.sent(old, HELLO)[0].at_s
    kills = bench.sent(old, "KILL TYPE normal")
    woken = {kill.server.node for kill in kills if kill.at_s < announced_s}
    assert woken == ({new, replica} if min_replicas == 1 else {new, replica, old})


def test_write_after_the_end_of_the_pause_stops_it(bench):
    old, new, _ = bench.nodes

    def write_past_the_next_master():
        faults.lag(new)
        old.redis.unpause()
        bench.world.write()

    bench.before(old, DEMOTE, write_past_the_next_master)
    faults.hand_over(old)
    assert "has all writes" in outcome(bench, old)
    assert not bench.sent(old, VOTE)
    bench.pause_s()
    assert bench.world.masters == [old]


@both_kinds
@pytest.mark.parametrize(("command", "votes"), [("SENTINEL SENTINELS", False), (VOTE, True)])
def test_old_survey_promotes_no_replica(bench, begin, command, votes):
    old = bench.nodes[0]
    bench.world.is_idle = True
    bench.before(old, "SENTINEL SENTINELS", lambda: hold_offsets(old))
    bench.before(old, command, stall_s=1.1)
    begin(old)
    assert "took too long" in outcome(bench, old)
    assert has_voted(bench) is votes
    assert not bench.sent(old, f"elected; {PROMOTE}")


def hold_offsets(master):
    """Otherwise the hello messages after the pause would stop the hand-over first."""
    master.redis.paused_until_s += 1


def test_master_is_paused_and_steps_down_before_the_promotion(bench):
    old = bench.nodes[0]
    was_paused = bench.before(old, DEMOTE, lambda: old.redis.is_paused)
    at_promotion = bench.before(old, PROMOTE, lambda: (old.redis.is_master, old.redis.links[:]))
    faults.hand_over(old)
    outcome(bench, old)
    assert was_paused == [True]
    assert at_promotion == [(False, [])]


def test_master_keeps_its_role_and_ends_the_pause_if_no_replica_catches_up(bench):
    old, *replicas = bench.nodes
    for replica in replicas:
        faults.lag(replica)
    bench.world.write()
    faults.hand_over(old)
    assert "has all writes" in outcome(bench, old)
    assert not bench.sent(old, DEMOTE)
    assert not old.redis.is_paused


def test_guard_does_not_resume_the_master_meanwhile(bench):
    old, new, _ = bench.nodes
    bench.before(old, VOTE, stall_s=0.5)
    faults.hand_over(old)
    outcome(bench, old)
    assert bench.world.masters == [new]
    assert not bench.sent(old, "resuming")


def test_clients_are_closed_before_the_pause_ends(bench):
    old = bench.nodes[0]
    faults.hand_over(old)
    outcome(bench, old)
    own = [one.text for one in bench.sent(old, "KILL|PAUSE") if one.server is old.redis]
    assert "KILL TYPE normal" in own[own.index("CLIENT UNPAUSE") - 1]


def test_stop_waits_until_another_replica_has_joined(bench):
    old, new, replica = bench.nodes
    bench.before(replica, JOIN, lambda: replica.redis.follow(new), stall_s=1)
    faults.hand_over(old)
    outcome(bench, old)
    assert replica.redis.is_linked
    assert replica.redis.follows is new
    assert bench.clock.now - bench.sent(old, HELLO)[0].at_s < 1.5


@both_kinds
def test_lost_election_promotes_no_replica(bench, begin):
    old = bench.nodes[0]

    def vote_for_another():
        for node in bench.nodes[1:]:
            node.sentinel.is_master_down(old, 1, "another")

    bench.before(old, VOTE, vote_for_another)
    begin(old)
    assert "got 1 of 2 required votes" in outcome(bench, old)


def test_election_follows_the_last_vote(bench):
    old, new, _ = bench.nodes
    for node in bench.nodes:
        node.saved.current_epoch = node.saved.voted_epoch = 7
    faults.crash(old)
    outcome(bench, old)
    assert (new.saved.master, new.saved.epoch) == (new, 8)


def test_master_keeps_its_role_if_it_may_not_ask_for_votes(start):
    bench = start(hands_over=True, sentinels="refuse")
    faults.hand_over(old := bench.nodes[0])
    assert "allow IS-MASTER-DOWN-BY-ADDR" in outcome(bench, old)
    assert not bench.sent(old, DEMOTE)


def test_announcement_fails_if_the_sentinels_take_only_its_epoch(start, monkeypatch):
    bench = start(hands_over=True)
    monkeypatch.setattr("tests.unit.guard.simulation.sentinel.Sentinel._switch", lambda *_: None)
    faults.crash(old := bench.nodes[0])
    assert "ignored the announcement" in outcome(bench, old)


def test_ignored_announcement_is_no_success_and_ends_the_claim(start):
    bench = start(hands_over=True, sentinels="ignore")
    old, new, _ = bench.nodes
    faults.crash(old)
    assert "ignored the announcement" in outcome(bench, old)
    assert not any("elected" in stream.name for stream in new.redis.streams)
