from itertools import combinations, pairwise
from random import Random
from typing import Any

import pytest

from redis_ha.drill.record import Drill, Round, parse_drill
from redis_ha.report import drill_charts
from redis_ha.report.charts import PAGE_WIDTH
from redis_ha.report.drill_charts import Timeline
from tests import drills
from tests.drills import one_round
from tests.unit.report.boxes import Box


def drill(*times_s: float | None) -> Drill:
    return parse_drill(drills.drill([one_round(Random(1), rto_s=time_s) for time_s in times_s]))


def test_dot_plot_has_a_dot_for_each_round_that_recovered() -> None:
    chart = drill_charts.dot_plot(drill(3.1, None, 3.4))
    assert chart is not None
    assert len(chart.dots) == 2
    assert chart.dots[0].x < chart.dots[1].x
    assert {label.mark.kind for label in chart.labels} == {"median", "predicted"}


def test_equal_times_are_stacked_without_overlap() -> None:
    chart = drill_charts.dot_plot(drill(*[3.2] * 10))
    assert chart is not None
    heights = sorted(dot.y for dot in chart.dots)
    assert all(upper + 2 * drill_charts.RADIUS <= lower for upper, lower in pairwise(heights))
    assert heights[0] - drill_charts.RADIUS >= chart.top
    assert drill_charts.stack_dots([0, 5, 20, 21, 22]) == [0, 1, 0, 1, 2]


def test_no_dot_plot_without_interruption_or_recovery() -> None:
    assert drill_charts.dot_plot(drill(0, 0)) is None
    assert drill_charts.dot_plot(drill(None)) is None


def test_predicted_band_covers_all_rounds() -> None:
    rounds = [one_round(Random(1), band_s=band) for band in ([2.9, 3.9], [3.0, 4.2], None)]
    assert drill_charts.predicted_band_s(parse_drill(drills.drill(rounds))) == (2.9, 4.2)
    assert drill_charts.predicted_band_s(parse_drill(drills.old_record())) is None


def timeline(**changes: Any) -> Timeline:
    (result,) = parse_drill(drills.drill([one_round(Random(1), **changes)])).rounds
    return drill_charts.timeline(result)


ROUNDS = [result for record in drills.twenty() for result in parse_drill(record).rounds]


@pytest.mark.parametrize("result", ROUNDS, ids=map(str, range(len(ROUNDS))))
def test_labels_fit_into_the_timeline(result: Round) -> None:
    chart = drill_charts.timeline(result)
    boxes = [Box.of(label, chart.top) for label in chart.labels]
    assert not any(box.overlaps(other) for box, other in combinations(boxes, 2))
    assert all(box.right <= PAGE_WIDTH and 0 <= box.top < box.bottom <= chart.top for box in boxes)


def test_timeline_labels_every_phase() -> None:
    kinds = [label.mark.kind for label in timeline().labels]
    assert kinds.count("phase") == 5
    assert {"fault", "write", "predicted", "healed"} <= set(kinds)


def test_no_first_write_without_interruption() -> None:
    (result,) = parse_drill(drills.drill([drills.uninterrupted(Random(1))])).rounds
    labels = drill_charts.timeline(result).labels
    assert "write" not in {label.mark.kind for label in labels}


def test_lost_writes_have_a_lane_for_each_kind_of_client() -> None:
    losses = [
        {"from_s": 0.1, "to_s": 0.5, "count": 12, "node": "redis1", "client": "naive"},
        {"from_s": 0.6, "to_s": 0.6, "count": 1, "node": "redis1", "client": "naive"},
        {"from_s": 0.1, "to_s": 0.5, "count": 3, "node": "redis1", "client": "role"},
    ]
    gap, naive, role = timeline(losses=losses).lanes
    assert (gap.kind, naive.text, role.text) == ("gap", "13 lost", "3 lost")
    assert (naive.name, len(naive.bars)) == ("naive", 2)
    assert all(bar.width >= 2 for bar in naive.bars)
    assert len({lane.y for lane in (gap, naive, role)}) == 3


def test_long_names_of_lanes_are_shortened() -> None:
    loss = {"from_s": 0.1, "to_s": 0.5, "count": 1, "client": "a very long kind of client"}
    assert len(timeline(losses=[loss]).lanes[1].name) <= drill_charts.NAME_LENGTH


def test_timeline_without_measurements_has_only_labels() -> None:
    chart = timeline(series=None, gaps=[])
    assert (chart.throughput, chart.latency, chart.lanes) == (None, None, ())
    assert len(chart.labels) > 5


def test_late_convergence_does_not_stretch_the_timeline() -> None:
    assert not any("healthy" in label.mark.text for label in timeline(converged_s=58.0).labels)


def test_timeline_of_an_empty_round() -> None:
    (result,) = parse_drill(drills.drill([{"verdict": "unknown"}])).rounds
    assert [label.mark.text for label in drill_charts.timeline(result).labels] == ["fault"]


def test_failed_writes_are_on_top_of_acknowledged_ones() -> None:
    series = {"from_s": 0, "step_s": 0.1, "acknowledged": [10, 20], "failed": [10]}
    throughput = timeline(series=series).throughput
    assert throughput is not None
    paths = dict(throughput.paths)
    assert paths["failed"].split("V")[1:3] != paths["acknowledged"].split("V")[1:3]
    assert paths["failed"].split("V")[2] == paths["acknowledged"].split("V")[2]
    assert paths["failed"].endswith(f"V{throughput.bottom:g}Z")
