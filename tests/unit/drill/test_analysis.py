"""Verdict and recovery time."""

from dataclasses import replace

import pytest

from redis_ha.drill.analysis import Analysis
from redis_ha.drill.checks import Loss, SplitBrain
from redis_ha.drill.evidence import CheckResult, Injection
from redis_ha.drill.expected import Expected
from redis_ha.drill.history import History
from redis_ha.drill.record import Round
from tests.unit.builders import WRITES, drill, drill_round, figures, operation
from tests.unit.saved_round import FAULT_S, INJECTION, failover_evidence, operations

FINE = drill_round()


def with_writes(**changes: int) -> Round:
    return drill_round(writes=replace(WRITES, **changes))


VERDICTS = {
    "fine": (FINE, CheckResult.VALID),
    "lost writes": (with_writes(lost=1), CheckResult.INVALID),
    "a naive client on the old master": (
        drill_round(overlap=SplitBrain(1, 0.001)),
        CheckResult.VALID,
    ),
    "problems in the end": (drill_round(problems=("redis1 is down",)), CheckResult.INVALID),
    "too few writes": (with_writes(acknowledged=9), CheckResult.UNKNOWN),
    "a loss and too few": (with_writes(acknowledged=9, lost=1), CheckResult.INVALID),
    "a naive client's loss": (
        drill_round(
            clients={"sentinel": figures(), "naive": figures(replace(WRITES, lost=900))},
            losses=(Loss(0.1, 2.0, 900, "redis1", "naive"),),
        ),
        CheckResult.VALID,
    ),
    "out of the band": (drill_round(late_phase="visible"), CheckResult.VALID),
}


@pytest.mark.parametrize(("round_", "verdict"), VERDICTS.values(), ids=VERDICTS)
def test_verdict_depends_on_writes_and_problems(round_: Round, verdict: CheckResult) -> None:
    assert round_.verdict is verdict
    (record,) = drill(round_).as_json()["rounds"]
    assert record["verdict"] == str(verdict)


PLANNED = replace(INJECTION, leads_to="switchover")
OF_A_REPLICA = replace(INJECTION, targets=("redis2",))


@pytest.mark.parametrize(
    ("strike", "expected", "moves", "rto_s", "is_predicted"),
    [
        (INJECTION, Expected.FAILOVER, True, 3.0, True),
        (PLANNED, Expected.SWITCHOVER, True, 3.01, True),
        (OF_A_REPLICA, Expected.STAYS, False, 3.0, False),
    ],
    ids=["another node's first write", "the stall", "the end of the last gap"],
)
def test_recovery_time_depends_on_expected_result(
    strike: Injection, expected: Expected, moves: bool, rto_s: float, is_predicted: bool
) -> None:
    analysis = Analysis(failover_evidence(strike=strike), History(operations()))
    assert (analysis.expected, analysis.moves) == (expected, moves)
    assert analysis.rto_s == pytest.approx(rto_s)
    assert (analysis.predicted is not None) is is_predicted


def test_no_recovery_without_write_on_another_node() -> None:
    analysis = Analysis(
        failover_evidence(), History([operation(FAULT_S - 1), operation(FAULT_S + 5)])
    )
    assert (analysis.rto_s, analysis.phases.first_write_s) == (None, None)
