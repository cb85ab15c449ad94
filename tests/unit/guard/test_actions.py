"""Each check with which a guard carries out a decision."""

from contextlib import suppress

import pytest

from redis_ha.guard.actions import ATTACH_S
from redis_ha.guard.mark import Mark
from redis_ha.guard.risk import Risk
from redis_ha.guard.rules import Action, Step
from tests.unit.guard.simulation import faults, redis_server

pytestmark = pytest.mark.slow

MARK, LIFT, JOIN = "FUNCTION LOAD", "CONFIG SET maxmemory 0", "REPLICAOF 10"


@pytest.fixture
def bench(start):
    return start()


def carry_out(bench, node, *actions):
    """Run actions in place of the node's guard, each on a new survey."""

    def work(guard):
        for action in actions:
            own = guard.own.read()
            guard.survey.begin()
            servers, sentinels = guard.survey.collect(1)
            view = guard.survey.empty_view(1)._replace(servers=servers, sentinels=sentinels)
            guard.actions.run(action, view, own)

    bench.in_place_of_guard(node, work)


def test_idle_master_gets_a_mark_only_if_it_has_lost_it(bench):
    master = bench.nodes[0]
    bench.world.is_idle = True
    bench.run(1)
    bench.packets.clear()
    bench.run(3)
    assert not bench.sent(master, MARK)
    faults.flush_functions(master)
    master.redis.changes = 0  # as after a snapshot
    assert bench.run_until(lambda: master.redis.data.mark) < 0.5


def test_busy_master_gets_several_marks_a_second(bench):
    bench.run(2)
    assert len(bench.sent(bench.nodes[0], MARK)) > 5


@pytest.mark.parametrize("fault", [faults.wait, faults.hang])
def test_limit_of_a_full_master_is_lifted_once_a_second(bench, fault):
    master, *replicas = bench.nodes
    faults.fill_up(master)
    for replica in replicas:
        fault(replica)
    bench.run(4)
    master.redis.changes += 1  # a write without a mark
    bench.packets.clear()
    bench.run(5)
    assert 3 <= len(bench.sent(master, LIFT)) <= 5


def test_mark_that_is_refused_for_another_reason_is_logged(bench):
    faults.fill_disk(master := bench.nodes[0])
    master.redis.changes += 1
    bench.run_until(lambda: bench.sent(master, "^retrying after an error: MISCONF"))


@pytest.mark.parametrize("timing", range(8))
def test_full_sync_that_outlasts_the_first_mark_raises_no_alarm(start, timing, monkeypatch):
    monkeypatch.setattr(redis_server, "SMALL_COPY_S", ATTACH_S + 0.06)
    bench = start(hands_over=True, timing=timing)
    master, *replicas = bench.nodes
    faults.rewrite_file(master)
    master.redis.is_rewriting = True  # so its file does not show its tail
    faults.fill_disk(master)
    bench.run_until(lambda: any(replica.redis.is_master for replica in replicas))
    master.redis.propagate()  # a hello message, after which the other replica needs a full sync
    bench.run_until(lambda: master.redis.is_linked)
    assert master.kept_files.writes
    assert not master.kept_files.alarms


def test_replica_lifts_no_limit_while_it_copies(start):
    bench = start(is_large=True)
    faults.fill_up(bench.nodes[0])
    faults.crash_all(bench.nodes[0])
    for node in bench.nodes:
        faults.boot(node)
    bench.pause_s()
    assert 1 <= len(bench.sent(bench.nodes[1], LIFT) + bench.sent(bench.nodes[2], LIFT)) <= 2


@pytest.mark.parametrize("fault", [faults.wait, faults.fill_up])
def test_replica_writes_the_first_mark_of_a_term(start, fault):
    bench = start(hands_over=True)
    old, new, replica = bench.nodes
    fault(old)
    bench.before(old, "REPLICAOF NO ONE", lambda: faults.hang_guard(new))
    faults.crash(old)
    bench.pause_s()
    assert Mark.parse(new.redis.data.mark).master_id == new.redis.run_id
    bench.run(0.5)
    assert bool(bench.sent(replica, LIFT)) is (fault is faults.fill_up)


@pytest.mark.parametrize(("risk", "joins"), [(Risk.UNCONFIRMED, True), (Risk.CONFIRMED, False)])
def test_confirmed_writes_that_cannot_be_kept_are_not_replaced(bench, risk, joins):
    master, replica, _ = bench.nodes
    replica.kept_files.has_room = False
    with suppress(OSError):
        carry_out(bench, replica, Action(Step.JOIN, target=master.address, risk=risk))
    assert bool(bench.sent(replica, JOIN)) is joins


def test_join_without_a_risk_keeps_no_files(bench):
    master, replica, _ = bench.nodes
    carry_out(bench, replica, Action(Step.JOIN, target=master.address))
    assert not replica.kept_files.writes


def test_same_data_are_kept_once(bench):
    master, replica, _ = bench.nodes
    faults.hang(master)
    join = Action(Step.JOIN, target=master.address, risk=Risk.CONFIRMED)
    carry_out(bench, replica, join, join)
    assert len(replica.kept_files.alarms) == 1


def test_guard_forgets_the_marks_that_a_copy_has_replaced(start):
    """Otherwise it would report its server as newer than the master."""
    bench = start(hands_over=True)
    old, master, replica = bench.nodes
    faults.hand_over(old)  # the old master is then a witness for the new one
    bench.run(1)
    bench.world.is_idle = True
    bench.run(0.5)
    ahead = Mark.parse(master.redis.data.mark)._replace(term=99)
    replica.redis.append(replica.redis.data.with_mark(str(ahead)))
    bench.run(0.5)
    replica.redis.history = "its own"
    replica.redis.follow(None)
    bench.run_until(lambda: replica.redis.is_linked)
    bench.run(0.5)
    assert ",had=None," in bench.sent(replica, "SETNAME redis-ha-guard:")[-1].text


def test_copy_that_runs_is_not_begun_again(bench):
    master, replica, _ = bench.nodes
    carry_out(bench, replica, Action(Step.COPY, target=master.address))
    assert not bench.sent(replica, JOIN)


def test_report_has_no_tail_when_the_server_joins(bench):
    replica = bench.nodes[1]
    names = bench.before(replica, JOIN, lambda: [one.name for one in replica.redis.streams])
    faults.crash(replica)
    replica.start_redis()
    bench.run_until(lambda: names)
    assert any("state=joining" in name and ",tail=-1," in name for name in names[0])


def test_join_goes_on_if_a_hand_over_closes_its_connection(bench):
    master, replica, _ = bench.nodes
    replica.redis.follow(None)
    bench.before(replica, JOIN, replica.redis.drop_clients)
    carry_out(bench, replica, Action(Step.JOIN, target=master.address))
    assert replica.redis.is_linked


def test_slow_handshake_gets_more_time(bench):
    master, replica, _ = bench.nodes
    faults.tilt_sentinels(master)
    faults.hang(master)
    carry_out(bench, replica, *[Action(Step.JOIN, target=master.address)] * 2)
    released, held = bench.sent(replica, JOIN), bench.sent(replica, "masteruser held")
    assert [round(end.at_s - begin.at_s) for begin, end in zip(released, held, strict=True)] == [
        1,
        2,
    ]


def test_handshake_that_succeeds_does_not_lengthen_the_next_release(bench):
    master, replica, _ = bench.nodes
    bench.before(replica, "masteruser held", lambda: faults.hang(master))
    bench.world.is_idle = True
    bench.run(0.5)
    carry_out(bench, replica, *[Action(Step.JOIN, target=master.address)] * 2)
    released, held = bench.sent(replica, JOIN)[1], bench.sent(replica, "masteruser held")[1]
    assert round(held.at_s - released.at_s) == 1


def test_announcement_ends_the_failover_of_a_leader_that_replaces_the_server(bench):
    old, new, other = bench.nodes
    for node in (new, other):
        faults.kill_guard(node)
    faults.hang_guard(old)
    faults.force_failover(other)
    bench.run_until(lambda: other.sentinel.named is not old)
    carry_out(bench, old, Action(Step.ANNOUNCE))
    assert bench.names == {old}


def test_guard_asks_for_a_failover_if_its_announcement_is_ignored(start):
    bench = start(sentinels="ignore")
    faults.tilt_sentinels(old := bench.nodes[0])
    faults.empty_disk(old)
    old.start_redis()
    bench.run_until(lambda: any(bench.sent(node, "SENTINEL FAILOVER") for node in bench.nodes))


@pytest.mark.parametrize(("down_s", "forgets"), [(1, False), (60, True)])
def test_replica_forgets_a_downtime_for_which_sentinel_refuses_it(bench, down_s, forgets):
    _, replica, other = bench.nodes
    for node in (replica, other):
        faults.kill_guard(node)
        node.redis.follow(None)
        node.redis.settings["replica-priority"] = "0"
    bench.run(2.5)
    replica.redis.link_down_s = bench.clock.now - down_s
    carry_out(bench, replica, Action(Step.ASK, target=replica.sentinel.name))
    assert (replica.redis.link_down_s is None) is forgets


def test_replica_keeps_its_role_while_the_failover_that_it_asked_for_runs(bench):
    replica = bench.nodes[1]
    replica.redis.follow(None)
    replica.redis.link_down_s = bench.clock.now - 60
    carry_out(bench, replica, Action(Step.ASK, target=replica.sentinel.name))
    assert not bench.sent(replica, "REPLICAOF")


@pytest.mark.parametrize(("is_demoted", "replicas"), [(True, 0), (False, 2)])
def test_former_master_drops_its_replicas(bench, is_demoted, replicas):
    master = bench.nodes[0]
    if is_demoted:
        master.redis.follow(None)
    carry_out(bench, master, Action(Step.WAIT))
    assert len(master.redis.links) == replicas


def test_guard_remembers_a_mark_as_soon_as_it_has_written_it(bench):
    """The master may crash and lose that mark before the guard's next look."""
    master = bench.nodes[0]
    stored = Mark.parse(master.redis.data.mark)
    mark = stored._replace(term=stored.term + 1)

    def lead(guard):
        own = guard.own.read()
        guard.actions.run(Action(Step.LEAD, mark=mark), guard.survey.empty_view(1), own)
        return guard.reporter.memory.latest

    assert bench.in_place_of_guard(master, lead) == mark


@pytest.mark.parametrize(("sentinels", "wakes"), [({}, True), ({"sentinels": "ignore"}, False)])
def test_replicas_keep_their_link_if_the_announcement_is_ignored(start, sentinels, wakes):
    bench = start(**sentinels)
    replica = bench.nodes[1]
    carry_out(bench, replica, Action(Step.END_FAILOVER))
    assert bool(bench.sent(replica, "CLIENT KILL TYPE master")) is wakes
