from itertools import combinations
from random import Random

import pytest

from redis_ha.report.charts import (
    LINE_HEIGHT,
    Label,
    LogScale,
    Mark,
    Scale,
    columns_path,
    labels_height,
    place_labels,
    round_up,
    steps_path,
)
from tests.unit.report.boxes import Box


def test_scale_limits_values_to_its_ends() -> None:
    x = Scale(-1, 3, 100, 500)
    assert [x(-1), x(0), x(3), x(-9), x(9)] == [100, 200, 500, 100, 500]


@pytest.mark.parametrize(
    ("low", "high", "texts"),
    [
        (-1.5, 6.4, ["-1", "0", "1", "2", "3", "4", "5", "6"]),
        (2.9, 3.4, ["2.9", "3", "3.1", "3.2", "3.3", "3.4"]),
        (0, 4000, ["0", "500", "1,000", "1,500", "2,000", "2,500", "3,000", "3,500", "4,000"]),
    ],
)
def test_ticks_have_round_values(low: float, high: float, texts: list[str]) -> None:
    assert [tick.text for tick in Scale(low, high, 0, 1).ticks(8)] == texts


def test_logarithmic_scale_begins_and_ends_at_powers_of_ten() -> None:
    y = LogScale.over([0.4, 37], 100, 0)
    assert [tick.text for tick in y.ticks()] == ["0.1", "1", "10", "100"]
    assert (y(0.1), y(100), y(0)) == (100, 0, 100)
    assert len(LogScale.over([1.0], 100, 0).ticks()) == 2


@pytest.mark.parametrize(("value", "rounded"), [(0.07, 0.1), (1, 1), (1.2, 2), (3, 5), (700, 1000)])
def test_round_up(value: float, rounded: float) -> None:
    assert round_up(value) == pytest.approx(rounded)


def test_paths() -> None:
    assert columns_path([0, 10, 20], [5, 7], 9) == "M0 9V5H10V7H20V9Z"
    assert columns_path([0], [], 9) == ""
    assert steps_path([0, 10, 20, 30], [4, None, 6]) == "M0 4H10M20 6H30"
    assert steps_path([0, 10, 20], [4, 5]) == "M0 4H10V5H20"


def labels(*positions: float) -> list[Label]:
    return place_labels(Mark(x, f"o-down {x:.2f}", "phase") for x in positions)


def line_crosses_text(label: Label, other: Label) -> bool:
    return label.level > other.level and other.mark.x < label.mark.x < other.right


POSITIONS = {
    "far apart": (0.0, 200.0, 400.0),
    "phases of a failover": (112.0, 318.0, 326.0, 332.0, 348.0, 430.0, 431.0, 432.0),
    "equal": (50.0,) * 9,
    "random": tuple(Random(4).uniform(0, 700) for _ in range(60)),
}


@pytest.mark.parametrize("positions", POSITIONS.values(), ids=POSITIONS)
def test_labels_and_their_lines_do_not_overlap(positions: tuple[float, ...]) -> None:
    placed = labels(*positions)
    assert len(placed) == len(positions)
    for label, other in combinations(placed, 2):
        assert not Box.of(label, 300).overlaps(Box.of(other, 300))
        assert not line_crosses_text(label, other)
        assert not line_crosses_text(other, label)


def test_labels_are_higher_only_if_they_are_close() -> None:
    distant = labels(0.0, 200.0, 400.0)
    assert [label.level for label in distant] == [0, 0, 0]
    assert labels_height(distant) == LINE_HEIGHT
    assert [label.level for label in labels(10.0, 12.0, 14.0)] == [2, 1, 0]
    assert (labels(), labels_height([])) == ([], 0)
