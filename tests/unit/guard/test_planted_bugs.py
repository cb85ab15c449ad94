"""The simulation finds each of these bugs, with a sequence that the real guard passes."""

import pytest

from redis_ha.guard import (
    actions,
    compare,
    heir,
    link,
    loop,
    memory,
    recovery,
    rules,
    support,
    terms,
)
from redis_ha.guard.election import Election
from redis_ha.guard.mark import Mark
from redis_ha.guard.risk import Risk
from redis_ha.guard.server import OwnServer
from redis_ha.guard.view import ServerView
from tests.unit.guard.simulation.sequences import play_saved
from tests.unit.guard.simulation.world import Violation

pytestmark = pytest.mark.slow

LOST, OUTAGE = r"the confirmed write \d+ is lost\n", "none confirms a write"


def never_an_alarm(patch):
    risk_of_copy = rules.risk_of_copy

    def milder(*arguments):
        risk = risk_of_copy(*arguments)
        return Risk.UNCONFIRMED if risk is Risk.CONFIRMED else risk

    patch(rules, "risk_of_copy", milder)


def files_are_not_kept(patch):
    patch(rules, "risk_of_copy", lambda *_: Risk.NOTHING)


def hand_over_although_a_replica_is_missing(patch):
    after_crash = heir.after_crash

    def careless(view, *rest):
        return after_crash(view._replace(size=len(view.servers) + 1, min_replicas=0), *rest)

    patch(heir, "after_crash", careless)


def hand_over_to_a_replica_that_lags(patch):
    patch(heir, "_offset", lambda server: 0)


def hand_over_without_votes(patch):
    patch(Election, "win", lambda election: None)


def note_lags_by_300_s(patch):
    patch(memory, "NOTE_LAG_S", 300)


def every_server_counts_as_intact(patch):
    patch(ServerView, "is_intact", property(lambda server: not server.is_loading))


def recovery_never_ends(patch):
    patch(recovery.Recovery, "update", lambda *_: None)


def may_lead_ignores_newer_marks(patch):
    patch(compare, "has_newer", lambda view, server: False)


def replica_joins_any_master(patch):
    patch(rules, "may_lead", lambda view, master: True)


def takes_over_60_s_late(patch):
    patch(rules, "SENTINEL_S", 60)


def loop_never_holds_its_server(patch):
    patch(OwnServer, "hold", lambda own: None)


def mark_has_no_term(patch):
    patch(Mark, "order", property(lambda mark: (mark.time_ms,)))


def equal_marks_are_equal_data(patch):
    patch(compare, "_covers_tail", lambda one, other: True)


def full_master_gets_no_mark(patch):
    patch(actions, "write_mark_when_full", lambda *_: None)
    patch("redis_ha.guard.server.write_mark_when_full", lambda *_: None)


def foreign_mark_is_adopted(patch):
    patch(memory.Memory, "_is_new", lambda self, server, mark: mark != self.latest)
    patch(terms, "_remembered_mark", lambda view, master: None)


def clients_stay_connected(patch):
    patch("redis_ha.guard.server.DROP_CLIENTS", [("CLIENT", "LIST")])
    patch(OwnServer, "drop_applications", lambda own: None)


def every_link_counts(patch):
    patch(
        ServerView, "is_replica_of", lambda one, two: one.is_linked and one.follows == two.address
    )


def data_are_not_passed_on(patch):
    patch(compare, "source", lambda view: None)


def dead_link_is_kept(patch):
    patch(link.LinkWatch, "is_dead", lambda *_: False)


def master_is_not_fenced(patch):
    patch(support, "supported_until", lambda *_: float("inf"))


def guard_releases_its_server_at_its_end(patch):
    def release(guard):
        guard._own.connection.call("CONFIG", "SET", "masteruser", "")

    patch(loop.Guard, "end", release)


def cut_off_master_keeps_its_role(patch):
    patch(rules, "_may_be_replaced", lambda view, own: False)


@pytest.mark.parametrize(
    ("plant", "sequence", "violation"),
    [
        (never_an_alarm, "limits/power-cut-and-a-stale-replica", "without an alarm"),
        (files_are_not_kept, "limits/power-cut-and-a-stale-replica", "kept no files"),
        (hand_over_although_a_replica_is_missing, "only-an-absent-replica-has-all-writes", "lacks"),
        (hand_over_to_a_replica_that_lags, "preferred-replica-lags", "lacks"),
        (hand_over_without_votes, "planned-hand-over", "without the votes"),
        (note_lags_by_300_s, "old-disk-and-a-stale-replica", LOST),
        (every_server_counts_as_intact, "old-disk-and-a-stale-replica", LOST),
        (recovery_never_ends, "limits/power-cut-and-a-stale-replica", OUTAGE),
        (may_lead_ignores_newer_marks, "sentinels-name-an-earlier-master", LOST),
        (replica_joins_any_master, "freeze-of-three-seconds", LOST),
        (takes_over_60_s_late, "sentinels-leave-tilt", OUTAGE),
        (loop_never_holds_its_server, "freeze-of-three-seconds", LOST),
        (mark_has_no_term, "clock-of-the-new-master-is-behind", LOST),
        (equal_marks_are_equal_data, "writes-after-the-last-mark", LOST),
        (full_master_gets_no_mark, "full-set-and-two-crashes", LOST),
        (foreign_mark_is_adopted, "foreign-mark", OUTAGE),
        (every_link_counts, "link-to-a-master-that-has-rebooted", "is lost"),
        (clients_stay_connected, "long-hang", "READONLY for good"),
        (data_are_not_passed_on, "newest-replica-in-maintenance", OUTAGE),
        (dead_link_is_kept, "firewall-forgets-connections", OUTAGE),
        (master_is_not_fenced, "master-is-cut-off", "beside its successor"),
        (guard_releases_its_server_at_its_end, "guards-restart-in-a-failover", LOST),
        (cut_off_master_keeps_its_role, "master-stays-cut-off", "serves old data"),
    ],
    ids=lambda value: getattr(value, "__name__", ""),
)
def test_simulation_finds_a_planted_bug(plant, sequence, violation, monkeypatch):
    plant(monkeypatch.setattr)
    with pytest.raises(Violation, match=violation):
        play_saved(sequence)


@pytest.mark.parametrize(
    "name", ["power-cut-and-a-stale-replica", "copy-is-no-proof", "report-from-before-a-copy"]
)
def test_loss_within_the_limits_is_counted_and_raises_the_alarm(name):
    assert +play_saved(f"limits/{name}").outcomes == {"lost: unnoticed": 1}


def test_loss_before_the_guard_has_seen_a_mark_raises_the_alarm():
    assert +play_saved("limits/crash-with-a-busy-disk").outcomes == {"lost: unwritten": 1}


def test_alarm_without_a_loss_is_counted_as_false():
    run = play_saved("limits/master-with-extra-writes-returns-too-late")
    assert +run.outcomes == {"false alarm": 1}
