"""Which rounds of the ordinary day's search the rule covers, and what the seeds draw."""

from dataclasses import replace

import pytest

from redis_ha.guard.timing import Timing
from tests.suites.support import disturbances
from tests.suites.support.disturbances import (
    COMMANDS,
    MASTER,
    OUTAGE,
    PAUSE,
    STALL,
    Round,
    Step,
    short_outage_s,
)
from tests.suites.support.drawn_day import Observed, Outcome
from tests.suites.support.everyday_clients import Harm

SHIPPED, PATIENT = Timing(2, 5), Timing(5, 5)


def harmed(kind, seconds, timing=SHIPPED, round_trip_s=0.0, **observed):
    round_ = Round((Step(kind, MASTER, seconds),), round_trip_s)
    seen = Observed(**{"length_s": seconds, "ping_s": seconds, **observed})
    return Outcome(round_, timing, seen, {"proxy": Harm(closed=1)})


@pytest.mark.parametrize(
    "outcome",
    [
        harmed(STALL, 1.5),
        harmed(STALL, 1.3, round_trip_s=0.15),
        harmed(OUTAGE, 1.0, ping_s=2.1),
        harmed(OUTAGE, 1.5, Timing(2.5, 5), ping_s=2.4),
        harmed(OUTAGE, 2.4, PATIENT, round_trip_s=0.05),
    ],
    ids=str,
)
def test_harm_in_a_short_disturbance_is_a_violation(outcome):
    assert outcome.is_violation
    assert not replace(outcome, harms={"proxy": Harm()}).is_violation


@pytest.mark.parametrize(
    ("outcome", "excuse"),
    [
        (harmed(STALL, 1.0, length_s=1.6), "lasted too long"),
        (harmed(STALL, 1.0, lag_s=0.6), "lasted too long"),
        (harmed(COMMANDS, 1.0, ping_s=2.0), "ping"),
        (harmed(OUTAGE, 1.3, ping_s=2.1), "ping"),
        (harmed(OUTAGE, 1.2, was_down=True), "quorum"),
        (harmed(OUTAGE, 2.5, PATIENT), "outage"),
        (harmed(OUTAGE, 1.0, round_trip_s=0.15), "round trip"),
    ],
    ids=str,
)
def test_the_rule_does_not_cover_a_longer_disturbance(outcome, excuse):
    assert excuse in outcome.excuse
    assert not outcome.is_violation


@pytest.mark.parametrize("timing", [SHIPPED, PATIENT])
def test_seeds_draw_every_kind_of_step_within_the_limits(timing):
    rounds = [disturbances.draw_round(seed, timing) for seed in range(200)]
    steps = [step for round_ in rounds for step in round_.steps]
    assert {step.kind for step in steps} == {STALL, PAUSE, OUTAGE, COMMANDS}
    assert max(step.after_s + step.seconds for step in steps) < timing.short_stall_s
    assert max(one for round_ in rounds for one in round_.outages_s) < short_outage_s(timing)
    assert rounds[7] == disturbances.draw_round(7, timing)
