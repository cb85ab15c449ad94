from dataclasses import replace
from itertools import pairwise

import pytest

from redis_ha.cluster.judging.failover_time import FailoverInputs
from redis_ha.drill.expected import predict_switchover, prediction_of
from redis_ha.drill.timeline import Phases


def failover_inputs(
    silent: bool, sentinels: int, min_replicas: int, down_after_ms: int = 2000, quorum: int = 2
) -> FailoverInputs:
    return FailoverInputs(
        down_after_s=down_after_ms / 1000,
        quorum=quorum,
        is_silent=silent,
        sentinels_left=sentinels,
        min_replicas=min_replicas,
    )


CRASH = failover_inputs(False, 3, 1)


@pytest.mark.parametrize(
    ("down_after_ms", "inputs", "seconds"),
    [
        (1000, failover_inputs(False, 3, 0), 2.20),
        (1000, CRASH, 2.27),
        (2000, CRASH, 3.27),
        (2000, failover_inputs(False, 2, 1), 3.27),
        (1000, failover_inputs(True, 3, 0), 2.80),
        (2000, failover_inputs(True, 3, 1), 3.87),
        (2000, failover_inputs(True, 2, 1), 4.04),
        (400, failover_inputs(True, 3, 1), 1.97),
    ],
    ids=[
        *("no replica needed", "a crash", "later down", "a crash of a host", "a hang"),
        *("a hang, later down", "a machine gone", "pings as often as down-after"),
    ],
)
def test_prediction_depends_on_settings_and_fault(
    down_after_ms: int, inputs: FailoverInputs, seconds: float
) -> None:
    prediction = prediction_of(replace(inputs, down_after_s=down_after_ms / 1000))
    assert prediction.first_write_s == pytest.approx(seconds, abs=0.005)
    assert prediction.low_s < prediction.first_write_s < prediction.high_s


def test_loading_master_is_detected_by_next_info() -> None:
    prediction = prediction_of(replace(CRASH, reboot_s=2.0))
    assert CRASH.down_after_s < prediction.low_s + 1
    assert prediction.first_write_s > prediction_of(CRASH).first_write_s
    assert prediction.high_s < CRASH.down_after_s + 5


def test_a_higher_quorum_waits_for_later_pings() -> None:
    every = [
        prediction_of(failover_inputs(True, 3, 1, quorum=quorum)).first_write_s
        for quorum in (1, 2, 3)
    ]
    assert [round(after - before, 2) for before, after in pairwise(every)] == [
        0.25,
        0.25,
    ]


def test_predicted_phases_are_in_order() -> None:
    times = list(vars(prediction_of(CRASH).phases).values())
    assert times == sorted(times)
    assert times[0] == pytest.approx(2.1)


def test_predicted_stall_of_switchover() -> None:
    assert predict_switchover().first_write_s == pytest.approx(0.33)
    assert predict_switchover().high_s == pytest.approx(1.3)


PREDICTED = prediction_of(CRASH)
ON_TIME = PREDICTED.phases


@pytest.mark.parametrize(
    ("phases", "phase"),
    [
        (ON_TIME, None),
        (Phases(2.1, 2.2, 2.3, 2.4, 3.2, 3.6), None),
        (Phases(2.1, 2.2, 2.3, 2.4, 3.2, 9.0), "first_write"),
        (Phases(2.1, 2.2, 8.2, 8.4, 9.2, 9.3), "elected"),
        (Phases(6.1, 6.2, 6.3, 6.4, 7.2, 7.3), "sdown"),
        (Phases(None, None, None, 7.0, 7.8, 7.9), "promoted"),
        (Phases(0.1, 0.2, 0.3, 0.4, 1.2, 1.3), "sdown"),
    ],
    ids=[
        *("on time", "within the band", "late clients", "a late election", "found late"),
        *("phases not seen", "early"),
    ],
)
def test_outlier_phase_is_named(phases: Phases, phase: str | None) -> None:
    assert PREDICTED.late_phase(phases, phases.first_write_s) == phase


def test_switchover_is_compared_by_stall() -> None:
    late = Phases(elected_s=40.0, promoted_s=40.1, visible_s=41.0, first_write_s=41.1)
    assert predict_switchover().late_phase(late, recovery_s=1.1) is None
    assert predict_switchover().late_phase(late, recovery_s=2.0) == "elected"
    assert predict_switchover().late_phase(Phases(), recovery_s=2.0) is None
