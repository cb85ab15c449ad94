"""Each check between a guard's look, its decision and its step."""

import pytest

from redis_ha.guard import rules
from redis_ha.guard.disk import CHOSEN, NOTE
from redis_ha.guard.loop import WITNESS_S, Guard
from redis_ha.guard.mark import Mark
from redis_ha.guard.view import ELECTED, Report
from tests.unit.guard.simulation import faults
from tests.unit.guard.simulation.clock import sleep

pytestmark = pytest.mark.slow

JOIN, PROMOTE = "REPLICAOF 10", "REPLICAOF NO ONE"


@pytest.fixture
def bench(start):
    return start()


def restart(node):
    faults.crash(node)
    node.start_redis()


def report(node):
    return next(filter(None, (Report.parse(stream.name) for stream in node.redis.streams)))


@pytest.mark.parametrize(
    ("stall_s", "fault", "joins"),
    [(1.5, faults.wait, True), (1.5, restart, False), (4.5, faults.wait, False)],
)
def test_old_decision_to_join_counts_only_for_the_same_master(bench, stall_s, fault, joins):
    master, replica, _ = bench.nodes
    stalled = bench.before(replica, "^joining", lambda: fault(master), stall_s=stall_s)
    restart(replica)
    bench.run_until(lambda: stalled)
    assert bool(bench.sent(replica, JOIN)) is joins


@pytest.mark.parametrize(("fault", "resumes"), [(faults.wait, True), (restart, False)])
def test_old_decision_to_resume_counts_only_for_the_same_process(bench, fault, resumes):
    master = bench.nodes[0]
    for node in bench.nodes[1:]:
        bench.before(node, "^waiting", stall_s=3)
    stalled = bench.before(master, "^resuming", lambda: fault(master), stall_s=1.5)
    bench.world.is_idle = True
    bench.run(0.5)
    master.redis.follow(None)
    master.redis.drop_replicas()
    bench.run_until(lambda: stalled)
    assert bool(bench.sent(master, PROMOTE)) is resumes


@pytest.mark.parametrize("number", [0, 1], ids=["master", "replica"])
def test_guard_that_ends_leaves_its_server_held(bench, number):
    node = bench.nodes[number]
    faults.stop_guard(node)
    node.redis.settings["masteruser"] = ""  # as after a handshake that an error has cut short
    bench.run_until(lambda: not node.guard.is_alive)
    assert node.redis.is_held


@pytest.mark.parametrize("hands_over", [True, False])
def test_master_resumes_without_a_full_sync_after_an_outage_of_the_network(start, hands_over):
    bench = start(hands_over=hands_over)
    master, *replicas = bench.nodes
    for node in bench.nodes:
        faults.cut_off(node)
    assert 2 < bench.run_until(lambda: not master.redis.is_master) < 10
    start_s = bench.clock.now
    bench.run(3)
    faults.tilt_sentinels(master)  # otherwise they may fail over before they reach it again
    faults.mend_network(master)
    assert bench.pause_s() < 5
    bench.run_until(lambda: sum(node.redis.is_linked for node in bench.nodes) == len(replicas))
    assert not [text for at_s, text in bench.world.lines if at_s > start_s and "a copy" in text]


def test_master_resumes_when_one_peer_returns_blank(bench):
    master, blank, other = bench.nodes
    faults.reinstall(blank)
    faults.stop_machine(other)
    bench.run_until(lambda: not master.redis.is_master)
    faults.boot(blank)
    assert bench.pause_s() < 5
    assert master.redis.is_master


def lose_replicas(node):
    for other in node.world.nodes[1:]:
        faults.hang_guard(other)
    node.redis.drop_replicas()


@pytest.mark.parametrize(
    ("hands_over", "number", "faults_in_turn", "tries"),
    [
        pytest.param(True, 0, [faults.crash], True, id="crash"),
        pytest.param(False, 0, [faults.crash], False, id="turned off"),
        pytest.param(True, 1, [faults.crash], False, id="replica"),
        pytest.param(True, 0, [lose_replicas, faults.crash], False, id="took no writes"),
        pytest.param(True, 0, [faults.hang], False, id="hang"),
        pytest.param(True, 0, [faults.fill_disk], False, id="refusal"),
    ],
)
def test_only_the_end_of_a_working_master_begins_a_hand_over(
    start, hands_over, number, faults_in_turn, tries
):
    bench = start(hands_over=hands_over)
    node = bench.nodes[number]
    for fault in faults_in_turn:
        fault(node)
        bench.run(1.5)
    assert len(bench.sent(node, "^(handed over|leaving)")) == tries


def test_rewrite_after_loading_hides_no_writes(bench):
    """Otherwise the server might raise a false alarm when it joins."""
    master, *replicas = bench.nodes
    for replica in replicas:
        faults.hang_machine(replica)
    bench.world.write()
    faults.crash(master)
    bench.run(0.2)
    master.start_redis()
    bench.run(2)
    before = report(master)
    faults.rewrite_file(master)
    bench.run(4)
    assert before.is_exact
    assert before.tail > 0
    assert report(master) == before


def test_new_guard_finds_the_mark_that_a_client_has_replaced_in_the_file(bench):
    master, *replicas = bench.nodes
    faults.kill_guard(master)
    mark = master.redis.data.mark
    faults.restore_foreign_mark(master)
    for replica in replicas:
        faults.stop_machine(replica)
    master.start_guard()
    bench.run(1)
    assert (str(report(master).last_mark), report(master).lost_mark) == (mark, None)


def test_server_that_an_operator_has_released_is_held_again(bench):
    replica = bench.nodes[1]
    replica.redis.settings["masteruser"] = ""
    assert bench.run_until(lambda: replica.redis.is_held) < 0.5


@pytest.mark.parametrize("setup", [{"excluded": "redis2"}, {}])
def test_server_that_may_not_become_master_has_priority_0(start, setup):
    bench = start(**setup)
    if not setup:
        faults.maintain(bench.nodes[1])
    bench.run(0.5)
    assert [node.redis.settings["replica-priority"] for node in bench.nodes[1:]] == ["0", "100"]


def test_note_follows_the_marks(bench):
    replica = bench.nodes[1]
    note = replica.files[NOTE]
    assert bench.run_until(lambda: replica.files[NOTE] != note) < 2


def test_clients_of_a_former_master_are_closed_when_no_sentinel_names_it(bench):
    faults.crash(old := bench.nodes[0])
    bench.pause_s()
    bench.run(3)
    old.start_redis()
    bench.world.kept_connection = old.redis, old.redis.client_kills
    bench.run_until(lambda: bench.sent(old, "KILL ID"))


def test_healthy_master_gets_no_surveys_from_its_replicas(bench):
    bench.world.is_idle = True
    bench.run(10)
    master, replica, _ = bench.nodes
    assert bench.sent(replica, "SENTINEL MASTER")
    assert not bench.sent(replica, "CLIENT LIST")
    assert 2 * 2 <= len(bench.sent(master, "CLIENT LIST")) <= 2 * 4


def test_replica_that_copies_lists_all_clients_of_the_master_only_once(start):
    bench = start(is_large=True)
    master, replica, _ = bench.nodes
    faults.empty_disk(replica)
    replica.start_redis()
    bench.run(2.5)
    lists = [one.text for one in bench.sent(replica, "CLIENT LIST") if one.server is master.redis]
    assert len(lists) > 10
    assert sum("LIST ID" not in text for text in lists) <= 1


@pytest.mark.parametrize("change", ["new guard", "no guard", "elected"])
def test_survey_that_lists_only_the_guard_misses_no_change(bench, change):
    master, replica, _ = bench.nodes

    def survey(guard):
        guard.survey.read_server(master.address)
        if change == "elected":  # its guard's next connection even has the same ID
            (number,) = (one.id for one in master.redis.streams if Report.parse(one.name))
            master.redis.drop_clients()
            sleep(0.3)
            next(one for one in master.redis.streams if Report.parse(one.name)).id = number
            guard.system.connect((master.address, 6379), "", 1).name = ELECTED
        else:
            (faults.kill_guard if change == "no guard" else faults.restart_guard)(master)
            sleep(1.5)
        server = guard.survey.read_server(master.address)
        return bool(server.report), server.is_elected

    assert bench.in_place_of_guard(replica, survey) == (change != "no guard", change == "elected")


def test_slow_disk_does_not_delay_a_join(bench):
    for node in bench.nodes:
        node.sync_s = 5
    bench.run(2)
    bench.nodes[0].redis.drop_replicas()
    assert bench.pause_s() < 1


def test_notes_reach_a_slow_disk_in_order(bench):
    node, notes = bench.nodes[1], []
    for sync_s in (3.5, 0):  # a second writer would overtake the first one
        node.sync_s = sync_s
        for _ in range(30):
            bench.run(0.1)
            notes.append(Mark.parse(node.files.get(NOTE)))
    orders = [note.order for note in notes if note]
    assert orders == sorted(orders)
    assert len(set(orders)) > 1


def test_master_that_was_frozen_asks_the_sentinels_at_once(bench):
    master = bench.nodes[0]
    bench.run_until(lambda: bench.sent(master, "SENTINEL MASTER"))
    faults.hang_guard(master)
    bench.run(1.2)
    bench.packets.clear()
    master.guard.thaw()
    assert bench.run_until(lambda: bench.sent(master, "SENTINEL MASTER")) < 0.3


def test_decision_waits_for_a_slow_server(bench):
    """Otherwise the guard would wait for too few servers, again and again."""
    master, replica, slow = bench.nodes
    faults.crash(master)

    def decide(parts):
        guard = Guard(replica.config, parts.system)
        faults.hang(slow)
        bench.clock.after(0.7, slow.redis.thaw)
        guard.tick()
        return guard.action.target

    assert bench.in_place_of_guard(replica, decide) != "too few intact servers are reachable"


def test_closed_connection_to_a_working_master_begins_no_hand_over(start):
    bench = start(hands_over=True)
    master = bench.nodes[0]
    bench.before(master, "INFO server", master.redis.drop_clients)
    bench.run(1.5)
    assert bench.sent(master, "^retrying after an error")
    assert not bench.sent(master, "^(handed over|leaving)")


def test_readers_of_a_replica_keep_their_connections_while_its_master_is_silent(bench):
    master, replica, _ = bench.nodes
    faults.tilt_sentinels(master)
    faults.hang(master)
    bench.world.is_idle = True
    bench.world.kept_connection = replica.redis, replica.redis.client_kills
    bench.run(4)
    assert bench.sent(replica, "CLIENT LIST")
    assert not bench.sent(replica, "KILL ID")


@pytest.mark.parametrize("frozen", [0, 3], ids=["Sentinels name it", "none answers"])
def test_clients_of_a_former_master_stay_while_they_might_come_back(bench, frozen):
    old, new, _ = bench.nodes
    bench.world.is_idle = True
    for node in bench.nodes:
        faults.kill_guard(node)
    for node in bench.nodes[:frozen]:
        node.sentinel.is_frozen = True
    new.redis.promote()
    old.redis.follow(None)

    def follow_another(parts):
        guard = Guard(old.config, parts.system)
        guard.tick()
        old.redis.follow(new)
        bench.world.kept_connection = old.redis, old.redis.client_kills
        guard.tick()

    bench.in_place_of_guard(old, follow_another)
    assert not bench.sent(old, "KILL ID")


def test_master_that_loses_a_replica_surveys_at_once_and_as_long_as_it_has_a_rival(bench):
    master, rival, _ = bench.nodes
    bench.run_until(lambda: bench.sent(master, "SENTINEL MASTER"))
    bench.run(0.2)
    faults.kill_guard(rival)
    rival.redis.promote()
    bench.run(0.5)
    bench.packets.clear()
    assert bench.run_until(lambda: bench.sent(master, "SENTINEL MASTER")) < 0.3


def test_leader_gets_its_time_in_each_of_its_failovers(start):
    """The former master's guard saw that leader last at the end of the failover before."""
    bench = start(min_replicas=0, excluded="redis3")
    first, second, _ = bench.nodes
    for new in (second, first, second):
        faults.force_failover(first)
        bench.run(4)
        assert bench.names == {new}


def test_chosen_server_is_a_candidate_although_it_is_excluded(start):
    bench = start(excluded="redis2")
    master, chosen, _ = bench.nodes
    chosen.files[CHOSEN] = ""
    faults.hang(master)
    restart(chosen)
    assert bench.run_until(lambda: bench.sent(chosen, "replica-priority 1")) < 5


@pytest.fixture
def view_after(bench, monkeypatch):
    """Return what redis2's guard sees some time after a first look. The master has crashed."""
    views, decide = [], rules.decide
    monkeypatch.setattr(rules, "decide", lambda view: views.append(view) or decide(view))
    master, replica, _ = bench.nodes
    faults.tilt_sentinels(master)
    faults.crash(master)
    bench.run(0.3)

    def look_again(seconds, change=lambda _: None, looks=1):
        def work(parts):
            guard = Guard(replica.config, parts.system)
            guard.tick()
            for _ in range(looks):
                sleep(seconds)
                change(replica.redis)
                guard.tick()
            return [view for view in views if view.address == replica.address][-1]

        return bench.in_place_of_guard(replica, work)

    return look_again


@pytest.mark.parametrize(("seconds", "counts"), [(0.1, True), (WITNESS_S, False)])
def test_witness_counts_only_for_less_time_than_a_reboot_takes(view_after, seconds, counts):
    assert bool(view_after(seconds).last_witnesses) is counts


def test_waits_begin_again_with_a_new_role(view_after):
    assert view_after(0.5, lambda redis: redis.promote()).waited_s < 0.1


def test_waits_begin_again_when_the_server_loads(view_after):
    assert view_after(0.5, lambda redis: setattr(redis, "loaded_s", 10**6)).waited_s < 0.1


def test_successor_is_not_overdue_while_it_may_not_act(view_after):
    view = view_after(0.1, looks=10)
    assert view.overdue_s < 0.3 < view.waited_s
