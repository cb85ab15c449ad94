"""Predictions and phases of a drill in which a guard changes the master."""

from dataclasses import replace

import pytest

from redis_ha.cli import drill_tables
from redis_ha.drill.analysis import analyze
from redis_ha.drill.expected import Expected, expected_result, predict
from redis_ha.drill.history import History
from redis_ha.drill.timeline import Event, has_handed_over, phase_times
from redis_ha.report import markdown
from tests.unit.builders import drill
from tests.unit.saved_round import INJECTION, failover_evidence, operations

HANDOVER = [
    Event(10.01, "redis1:26379", "+vote-for-leader", "guard-12ab 5"),
    Event(10.02, "redis2", "role", "master"),
    Event(10.03, "redis1:26379", "+switch-master", "mymaster 10.0.0.1 6379 10.0.0.2 6379"),
]
SENTINEL = [Event(13.0, "redis2:26379", "+elected-leader", "master mymaster 10.0.0.1 6379")]


def predicted_s(**changes):
    return predict(replace(INJECTION, **changes), 0).first_write_s


@pytest.mark.parametrize("fault", [{}, {"loads": True}, {"leads_to": "switchover"}])
def test_handover_is_predicted_after_a_crash_and_in_a_switchover(fault):
    fault = {"guards_ask": True, **fault}
    assert predicted_s(hands_over=True, **fault) < 0.2 < predicted_s(**fault)


@pytest.mark.parametrize("fault", [{"is_silent": True}, {"leads_to": "failover"}])
def test_other_faults_keep_their_prediction(fault):
    assert predicted_s(hands_over=True, **fault) == predicted_s(**fault)


def test_guards_replace_a_loading_master_before_the_sentinels_would():
    crash = {"loads": True, "reboot_s": 2.0}
    assert predicted_s(guards_ask=True, **crash) < predicted_s() < predicted_s(**crash)
    asking = {"guards_ask": True, **crash}
    assert (
        INJECTION.down_after_s / 2
        < predicted_s(guards_take_over=True, **asking)
        < predicted_s(**asking)
    )


def test_only_old_evidence_expects_an_outage_without_a_reboot_period():
    crash = replace(INJECTION, loads=True, reboot_s=0)
    assert expected_result(crash) is Expected.OUTAGE
    assert expected_result(replace(crash, guards_ask=True)) is Expected.FAILOVER


def test_phases_begin_with_the_first_vote():
    phases = phase_times(HANDOVER, 10, "redis1", 10.1)
    assert [*vars(phases).values()] == pytest.approx([None, None, 0.01, 0.02, 0.03, 0.1])


def test_votes_alone_are_no_handover():
    assert has_handed_over(HANDOVER, 10)
    assert not has_handed_over(HANDOVER, 11)
    assert not has_handed_over(HANDOVER[:1], 10)
    assert not has_handed_over([*HANDOVER, *SENTINEL], 10)


def test_declined_handover_has_its_reason_and_the_prediction_for_sentinel():
    injection = replace(INJECTION, hands_over=True)
    evidence = failover_evidence(strike=injection, declined="too few Sentinels are reachable")
    result = analyze(evidence, History(operations()))
    assert result.predicted_s == pytest.approx(predicted_s(), abs=0.1)
    line = "the guard did not hand over: too few Sentinels are reachable"
    assert line in drill_tables.drill_notes(drill(result))
    assert line in drill_tables.round_line(result)
    assert line in markdown.render([drill(result)])
