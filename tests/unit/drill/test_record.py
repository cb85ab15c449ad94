import json
from dataclasses import replace
from random import Random
from typing import Any

import pytest
from pydantic import ValidationError

from redis_ha.drill.checks import Loss
from redis_ha.drill.evidence import CheckResult
from redis_ha.drill.record import Drill, parse_drill
from tests import drills
from tests.unit import builders


def drill(*rounds: dict[str, Any], **changes: Any) -> Drill:
    return parse_drill(drills.drill(rounds or [drills.one_round(Random(1))], **changes))


def test_records_are_read() -> None:
    records = [parse_drill(json.loads(json.dumps(record))) for record in drills.twenty()]
    assert [record.verdict for record in records].count(CheckResult.INVALID) == 3
    assert sum(len(record.rounds) for record in records) == 55


def test_older_record_is_read() -> None:
    old = parse_drill(drills.old_record())
    (only,) = old.rounds
    assert (only.series, only.clients, only.band_s, only.losses) == (None, {}, None, ())
    assert (old.all_settings, old.comparison) == ({"down_after_ms": 2000}, False)


def test_unknown_record_fields_are_ignored() -> None:
    assert drill(weather="good").title == "kill master"


@pytest.mark.parametrize(
    "changes",
    [
        {"clients": {"naive": 3}},
        {"rto_s": float("nan")},
        {"writes": {"lost": -1}},
        {"series": {"from_s": 0, "step_s": 0}},
        {"phases": {"sdown_s": "soon"}},
    ],
)
def test_record_with_invalid_value_is_refused(changes: dict[str, Any]) -> None:
    with pytest.raises(ValidationError):
        drill({**drills.one_round(Random(1)), **changes}, verdict="valid")


def test_record_with_unknown_verdict_is_refused() -> None:
    with pytest.raises(ValidationError, match="verdict"):
        drill(verdict="good")


def test_median_ignores_rounds_without_recovery() -> None:
    times = (3.0, None, 4.0)
    rounds = [drills.one_round(Random(1), rto_s=time) for time in times]
    assert (drill(*rounds).recovery_s, drill(*rounds).unrecovered) == (3.5, 1)


@pytest.mark.parametrize(
    ("changes", "kind", "judged"),
    [
        ({}, "valid", True),
        ({"verdict": "unknown"}, "unknown", True),
        ({"comparison": True}, "comparison", False),
        ({"verdict": "not applicable"}, "not applicable", False),
        ({"verdict": "not applicable", "comparison": True}, "not applicable", False),
    ],
)
def test_verdict_counts_unless_comparison_or_not_applicable(
    changes: dict[str, Any], kind: str, judged: bool
) -> None:
    assert (drill(**changes).kind, drill(**changes).is_judged) == (kind, judged)


def test_verdict_of_drill_is_worst_round() -> None:
    good = builders.drill_round()
    uncertain = builders.drill_round(writes=replace(builders.WRITES, acknowledged=9))
    for rounds, verdict in (
        ((good, good), CheckResult.VALID),
        ((good, uncertain), CheckResult.UNKNOWN),
        ((), CheckResult.UNKNOWN),
    ):
        assert builders.drill(*rounds).verdict is verdict


def test_times_are_rounded_to_milliseconds() -> None:
    round_ = builders.drill_round(rto_s=3.30049, late_phase="visible")
    (record,) = builders.drill(round_).as_json()["rounds"]
    assert (record["rto_s"], record["late_phase"]) == (3.3, "visible")
    assert record["band_s"] == [2.1, 3.6]
    assert record["clients"]["naive"]["first_write_s"] is None
    (gap,) = record["gaps"]
    assert gap | {"from_s": 0.0, "to_s": 3.3, "open": False} == gap


def test_record_is_read_as_written() -> None:
    round_ = builders.drill(builders.drill_round(losses=(Loss(0.1, 0.2, 3, "redis1", "naive"),)))
    assert parse_drill(json.loads(json.dumps(round_.as_json()))) == round_
