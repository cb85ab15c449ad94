"""The guard's rules lose no confirmed write in the simulation, and simpler ones do."""

from collections import Counter

import pytest

from redis_ha.guard import compare, heir, rules
from redis_ha.guard.memory import Memory
from redis_ha.guard.rules import NEVER, Action, Step
from redis_ha.guard.view import Server
from tests.unit.guard import simulation
from tests.unit.guard.simulation import Violation

SEQUENCES, HANDOVER_SEQUENCES = 600, 300


def search(count):
    for seed in range(count):
        simulation.run(seed, Counter())


def test_no_sequence_violates_a_check():
    search(SEQUENCES)


def search_with_handover(count):
    outcomes = Counter()
    for seed in range(count):
        simulation.run(seed, outcomes, simulation.HANDOVER_FAULTS, hands_over=True)
    return outcomes


def test_no_sequence_with_handovers_violates_a_check():
    assert search_with_handover(HANDOVER_SEQUENCES)["handed over"] > HANDOVER_SEQUENCES / 10


def test_simulation_finds_a_handover_to_a_replica_that_lags(monkeypatch):
    monkeypatch.setattr(heir, "_offset", lambda server: 0)
    with pytest.raises(Violation, match="a guard chose a replica without write"):
        search_with_handover(HANDOVER_SEQUENCES)


@pytest.mark.parametrize(
    "seed",
    [
        pytest.param(15343, id="a rewritten file shows fewer writes"),
        pytest.param(15334, id="a guard misses the mark before FUNCTION FLUSH"),
        pytest.param(1765, id="a replica still rewrites its copy of another master"),
        pytest.param(7926, id="a copy of the former master ends during a decision"),
        pytest.param(1514, id="Sentinel promotes older data than a successor has"),
        pytest.param(36217, id="the first mark of a reign follows a later one"),
        pytest.param(92207, id="the same for a master that is promoted again"),
    ],
)
def test_hard_sequence_loses_nothing(seed):
    outcomes = Counter()
    simulation.run(seed, outcomes)
    assert not outcomes


@pytest.mark.parametrize(
    "seed",
    [
        pytest.param(4250, id="a rewritten file hides writes"),
        pytest.param(1569, id="the data have no mark"),
        pytest.param(1924, id="two reigns have the same number"),
    ],
)
def test_loss_within_the_limits_raises_the_alarm(seed):
    outcomes = Counter()
    simulation.run(seed, outcomes)
    assert outcomes["lost: unnoticed"]
    assert not outcomes["lost without an alarm"]


def test_loss_of_a_rival_reign_raises_the_alarm_two_masters_later():
    outcomes = Counter()
    simulation.run(88003, outcomes, simulation.HANDOVER_FAULTS, hands_over=True)
    assert (outcomes["lost: unnoticed"], outcomes["lost without an alarm"]) == (1, 0)


def test_loss_by_a_wrong_comparison_raises_the_alarm():
    outcomes = Counter()
    simulation.run(33466, outcomes)
    assert outcomes == {"lost: rewritten": 1}


@pytest.mark.parametrize(
    "seed",
    [
        pytest.param(28692, id="two replicas write the same first mark"),
        pytest.param(32411, id="a hand-over follows FUNCTION FLUSH"),
        pytest.param(52320, id="two masters of one epoch without a guarantee"),
        pytest.param(65911, id="replicas leave a rival master before their tails are known"),
        pytest.param(75240, id="a server is promoted just before its guard lets it join"),
        pytest.param(42530, id="a master resumes while the leader of a failover is down"),
    ],
)
def test_hard_sequence_with_handover_violates_no_check(seed):
    simulation.run(seed, Counter(), simulation.HANDOVER_FAULTS, hands_over=True)


def newer_server_deposes_the_master(monkeypatch):
    """The set goes back to a server that returns with writes that the master lacks."""
    covers = compare.covers

    def by_parent(one, other):
        mark, own = one.mark, other.mark
        if mark and own and own.reign == mark.parent_reign and own.time_ms > mark.parent_ms:
            return False
        if mark and own and mark.reign == own.parent_reign and mark.time_ms > own.parent_ms:
            return True
        return covers(one, other)

    def as_master(view, own, real=rules._as_master):
        is_behind = not all(by_parent(own, other) for other in view.servers)
        return Action(Step.STEP_DOWN, NEVER) if is_behind else real(view, own)

    monkeypatch.setattr(compare, "covers", by_parent)
    monkeypatch.setattr(rules, "_as_master", as_master)


def every_server_counts_as_intact(monkeypatch):
    monkeypatch.setattr(Server, "is_intact", property(lambda server: not server.is_loading))


def mark_has_no_reign(monkeypatch):
    monkeypatch.setattr(compare.Mark, "order", property(lambda mark: (mark.time_ms,)))


def mark_starts_again_after_function_flush(monkeypatch):
    def lead(view, own):
        mark = compare.next_mark(view, own)
        is_flushed = own.mark and not own.loaded
        return Action(Step.LEAD, mark=mark._replace(reign=0, time_ms=0) if is_flushed else mark)

    monkeypatch.setattr(rules, "_lead", lead)
    monkeypatch.setattr(Memory, "_is_new", lambda memory, server, mark: server.is_running)


def equal_marks_are_equal_data(monkeypatch):
    monkeypatch.setattr(compare, "_covers_tail", lambda one, other: True)


def replica_joins_any_master(monkeypatch):
    """So it is without holds, or with a hold only at the start. It loses writes in a stall."""
    monkeypatch.setattr(rules, "may_lead", lambda view, master: True)


def failovers_overlap(monkeypatch):
    """The guard asks while a Sentinel still runs one, and does not correct the Sentinels."""

    def any_sentinel(view, own):
        return next((one.name for one in view.sentinels if not one.replaces), "")

    monkeypatch.setattr(rules, "_sentinel_to_ask", any_sentinel)
    monkeypatch.setattr(rules, "_correct_sentinel", lambda view, own: None)


def guard_never_asks_for_a_failover(monkeypatch):
    monkeypatch.setattr(rules, "_sentinel_to_ask", lambda view, own: "")


@pytest.mark.parametrize(
    ("simplify", "faults", "violation"),
    [
        (newer_server_deposes_the_master, "cut_off mend_network", "is lost"),
        (every_server_counts_as_intact, "lag empty_disk crash boot", "is lost"),
        (mark_has_no_reign, "cut_off cut_all_power boot_with_wrong_clock boot", "is lost"),
        (mark_starts_again_after_function_flush, "flush_functions lag restart", "is lost"),
        (equal_marks_are_equal_data, "kill_guard lag restart wake", "is lost"),
        (replica_joins_any_master, "lag hang wake", "is lost"),
        (failovers_overlap, "lag hang wake", "up asks"),
        (guard_never_asks_for_a_failover, "tilt_sentinels crash", "no master takes writes"),
    ],
)
def test_simulation_finds_the_fault_of_a_simpler_rule(simplify, faults, violation, monkeypatch):
    faults = [getattr(simulation, name) for name in faults.split()]

    def has_it(seed):
        try:
            simulation.run(seed, Counter(), faults)
        except Violation as error:
            return violation in str(error).splitlines()[0]
        return False

    with monkeypatch.context() as patch:
        simplify(patch)
        seed = next(filter(has_it, range(SEQUENCES)), None)
    assert seed is not None
    simulation.run(seed, Counter(), faults)


def test_violation_names_the_seed_and_the_steps(monkeypatch):
    replica_joins_any_master(monkeypatch)
    with pytest.raises(Violation, match=r"(?s)^seed \d+ \(\d nodes.*redis\d confirms write"):
        search(SEQUENCES)
