from random import Random

import pytest

from redis_ha.drill.record import parse_drill
from redis_ha.drill.timeline import VOTE, Event
from redis_ha.report import phrases
from tests.drills import drill, one_round
from tests.unit.builders import drill_round


@pytest.mark.parametrize(
    ("rto_s", "text"), [(3.274, "3.27 s"), (0, "no interruption"), (None, "no recovery")]
)
def test_recovery_text(rto_s: float | None, text: str) -> None:
    record = parse_drill(drill([one_round(Random(1), rto_s=rto_s)]))
    assert phrases.recovery_text(record) == text


@pytest.mark.parametrize(
    ("changes", "text"),
    [
        ({}, "redis1 → redis2"),
        ({"new_master": "redis1"}, "redis1 stays"),
        ({"new_master": None}, "redis1 → none"),
        ({"old_master": None, "new_master": None}, "– → none"),
    ],
)
def test_masters_text(changes: dict[str, str | None], text: str) -> None:
    (result,) = parse_drill(drill([{**one_round(Random(1)), **changes}])).rounds
    assert phrases.masters_text(result) == text


@pytest.mark.parametrize(
    ("changes", "text"),
    [
        ({}, ""),
        ({"load_share": 1.0, "ping_s": 0.001}, ""),
        (
            {"load_share": 0.046, "ping_s": 0.0142},
            "Load: 5% of the full load, response time 14 ms.",
        ),
        ({"load_share": 0.5}, "Load: 50% of the full load."),
    ],
)
def test_load_text_is_empty_for_the_full_load(changes: dict[str, float], text: str) -> None:
    record = parse_drill(drill([{**one_round(Random(1)), **changes}, one_round(Random(2))]))
    assert phrases.load_text(record.rounds) == text


def test_figures_have_units_and_separators() -> None:
    assert phrases.count_of(1, "round") == "1 round"
    assert phrases.count_of(1200, "round") == "1,200 rounds"
    assert (phrases.seconds(None), phrases.with_unit(0.5)) == ("–", "0.50 s")


SPLIT_VOTE = tuple(Event(2.2, name, VOTE, f"{name} 5") for name in ("redis2", "redis3"))


@pytest.mark.parametrize(
    ("changes", "text"),
    [
        ({"events": SPLIT_VOTE}, ""),
        ({"late_phase": "sdown_s"}, "s-down"),
        ({"late_phase": "sdown"}, "s-down"),
        ({"late_phase": "other"}, "other"),
        ({"late_phase": "elected", "elections": 2}, "elected, 2 elections"),
        ({"late_phase": "promoted", "events": SPLIT_VOTE}, "promoted, split vote"),
    ],
)
def test_outlier_text(changes: dict[str, object], text: str) -> None:
    assert phrases.outlier_text(drill_round(**changes)) == text


def test_stale_reads_text() -> None:
    assert phrases.stale_reads_text(None) == ["–"] * 4
    (result,) = parse_drill(drill([one_round(Random(1))])).rounds
    assert phrases.stale_reads_text(result.stale_reads) == ["1,200", "0", "3", "0.004"]


def test_command_repeats_a_drill_with_its_load() -> None:
    full, light = (drill([one_round(Random(1)) | {"load_share": share}]) for share in (1, 0.2))
    assert "--load" not in phrases.command_line(parse_drill(full))
    assert " --load 0.2 " in phrases.command_line(parse_drill(light))
