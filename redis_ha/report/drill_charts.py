"""Charts of drills: the recovery times of all rounds, and the timeline of one round."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from math import ceil
from textwrap import shorten

from redis_ha.drill.evidence import middle
from redis_ha.drill.history import Series
from redis_ha.drill.record import Drill, Round
from redis_ha.report import charts, phrases

LEFT, RIGHT = 24.0, charts.PAGE_WIDTH - 136.0
RADIUS = 6.0
MIN_HEIGHT = 46.0
MARGIN_S = 0.2
"""The minimum time before the first dot and after the last."""


@dataclass(frozen=True)
class Dot:
    """The recovery time of a round."""

    x: float
    y: float
    verdict: str
    title: str


@dataclass(frozen=True)
class DotPlot:
    """The recovery times of a drill."""

    height: float
    top: float
    bottom: float
    labels: tuple[charts.Label, ...]
    band: tuple[float, float] | None
    dots: tuple[Dot, ...]
    ticks: tuple[charts.Tick, ...]
    radius: float = RADIUS
    width: float = charts.PAGE_WIDTH
    left: float = LEFT
    right: float = RIGHT


def dot_plot(drill: Drill) -> DotPlot | None:
    """Return the chart; None if no round was interrupted, or none recovered."""
    times_s = drill.recoveries_s
    if not any(times_s):
        return None
    band_s = predicted_band_s(drill)
    predictions_s = [result.predicted_s for result in drill.rounds]
    predicted_s = middle([time_s for time_s in predictions_s if time_s is not None])
    values_s = [*times_s, *(band_s or ()), *([predicted_s] if predicted_s else [])]
    low_s, high_s = min(values_s), max(values_s)
    margin_s = max(MARGIN_S, 0.08 * (high_s - low_s))
    x = charts.Scale(max(0.0, low_s - margin_s), high_s + margin_s, LEFT, RIGHT)
    labels = charts.place_labels(
        charts.Mark(x(time_s), f"{kind} {time_s:.2f} s", kind)
        for time_s, kind in ((drill.recovery_s, "median"), (predicted_s, "predicted"))
        if time_s is not None
    )
    top = charts.labels_height(labels) + 6
    levels = stack_dots([x(time_s) for time_s in times_s])
    bottom = top + max(MIN_HEIGHT, (max(levels) + 1) * 2 * RADIUS + 12)
    recovered = [
        (number, result)
        for number, result in enumerate(drill.rounds, 1)
        if result.rto_s is not None
    ]
    dots = (
        Dot(
            x(time_s),
            bottom - RADIUS - 6 - level * 2 * RADIUS,
            result.verdict,
            f"round {number}: {phrases.with_unit(time_s)}, {result.verdict}",
        )
        for (number, result), time_s, level in zip(recovered, times_s, levels, strict=True)
    )
    return DotPlot(
        height=bottom + 36,
        top=top,
        bottom=bottom,
        labels=tuple(labels),
        band=(x(band_s[0]), x(band_s[1])) if band_s else None,
        dots=tuple(dots),
        ticks=tuple(x.ticks(8)),
    )


def predicted_band_s(drill: Drill) -> tuple[float, float] | None:
    """Return the range of all predictions."""
    bands_s = [result.band_s for result in drill.rounds if result.band_s]
    if not bands_s:
        return None
    return min(low_s for low_s, _ in bands_s), max(high_s for _, high_s in bands_s)


def stack_dots(positions: list[float]) -> list[int]:
    """Return a level for each dot, so that none overlap."""
    levels: list[int] = []
    for number, position in enumerate(positions):
        occupied = {
            level
            for other, level in zip(positions[:number], levels, strict=True)
            if abs(other - position) < 2 * RADIUS
        }
        levels.append(next(level for level in range(number + 1) if level not in occupied))
    return levels


TIMELINE_LEFT, TIMELINE_RIGHT = 112.0, charts.PAGE_WIDTH - 128.0
BEFORE_S, AFTER_S = 0.5, 0.5
"""The minimum time before and after the fault."""
THROUGHPUT_HEIGHT, LATENCY_HEIGHT, LANE_HEIGHT, SPACE = 120.0, 96.0, 18.0, 12.0
MIN_WIDTH = 2.0
NAME_LENGTH = 14
"""The longest name of a lane in characters."""


@dataclass(frozen=True)
class Period:
    """A period as a rectangle."""

    x: float
    width: float
    title: str

    @classmethod
    def between(cls, x: charts.Scale, from_s: float, to_s: float, name: str) -> Period:
        """Return the rectangle for a period on a time scale."""
        left, right = x(from_s), x(to_s)
        title = f"{name}, {from_s:.2f} s to {to_s:.2f} s"
        return cls(left, round(max(right - left, MIN_WIDTH), 1), title)


@dataclass(frozen=True)
class Lane:
    """Periods of one kind, and their total."""

    y: float
    kind: str
    name: str
    text: str
    bars: tuple[Period, ...]


@dataclass(frozen=True)
class Panel:
    """A part of the timeline with its own vertical scale.

    Args:
        paths: kind and SVG path, in the order of drawing.
    """

    top: float
    bottom: float
    ticks: tuple[charts.Tick, ...]
    paths: tuple[tuple[str, str], ...]


@dataclass(frozen=True)
class Timeline:
    """The timeline of a round: throughput, gaps, lost writes, latency."""

    height: float
    top: float
    bottom: float
    labels: tuple[charts.Label, ...]
    fault: Period | None
    throughput: Panel | None
    latency: Panel | None
    lanes: tuple[Lane, ...]
    ticks: tuple[charts.Tick, ...]
    width: float = charts.PAGE_WIDTH
    left: float = TIMELINE_LEFT
    right: float = TIMELINE_RIGHT


def timeline(result: Round) -> Timeline:
    """Return the timeline of a round."""
    events = _events(result)
    x = _time_scale(result, [at_s for at_s, name, _ in events if name != "healthy"])
    labels = charts.place_labels(
        charts.Mark(x(at_s), name if name == "fault" else f"{name} {at_s:.2f} s", kind)
        for at_s, name, kind in events
        if x.holds(at_s)
    )
    top = y = charts.labels_height(labels) + 6
    throughput = latency = None
    if result.series:
        throughput = _throughput(result.series, x, y)
        y += THROUGHPUT_HEIGHT + SPACE
    lanes = _lanes(result, x, y)
    y += LANE_HEIGHT * len(lanes) + (SPACE if lanes else 0)
    if result.series and any((*result.series.median_ms, *result.series.worst_ms)):
        latency = _latency(result.series, x, y)
        y += LATENCY_HEIGHT + 4
    healed_s = result.healed_s
    return Timeline(
        height=y + 36,
        top=top,
        bottom=y,
        labels=tuple(labels),
        fault=None if healed_s is None else Period.between(x, 0, healed_s, "fault"),
        throughput=throughput,
        latency=latency,
        lanes=lanes,
        ticks=tuple(x.ticks(10)),
    )


def _events(result: Round) -> list[tuple[float, str, str]]:
    """Return time, name and kind of each event with a label."""
    phases, predicted = result.phases, result.predicted_phases
    events = [
        (0.0, "fault", "fault"),
        *((getattr(phases, key), name, "phase") for key, name in phrases.STEPS.items()),
        (phases.first_write_s, "first write", "write"),
        (predicted.first_write_s if predicted else result.predicted_s, "predicted", "predicted"),
        (result.healed_s, "healed", "healed"),
        (result.converged_s, "healthy", "healed"),
    ]
    return [(at_s, name, kind) for at_s, name, kind in events if at_s is not None]


def _time_scale(result: Round, events_s: Iterable[float]) -> charts.Scale:
    """Return a scale for all events and measurements."""
    series = result.series
    starts_s = [-BEFORE_S, *([series.from_s] if series else [])]
    ends_s = [series.to_s] if series else [gap.to_s for gap in result.gaps]
    last_s = max(AFTER_S, *events_s, *ends_s)
    return charts.Scale(min(starts_s), last_s, TIMELINE_LEFT, TIMELINE_RIGHT)


def _throughput(series: Series, x: charts.Scale, top: float) -> Panel:
    """Return the writes per second, with failed ones on top of acknowledged ones."""
    bottom = top + THROUGHPUT_HEIGHT
    size = max(len(series.acknowledged), len(series.failed))
    acknowledged, failed = (
        [count / series.step_s for count in (*counts, *([0] * (size - len(counts))))]
        for counts in (series.acknowledged, series.failed)
    )
    total = [good + bad for good, bad in zip(acknowledged, failed, strict=True)]
    highest = max([*total, 1])
    step = charts.round_up(highest / 4)
    y = charts.Scale(0, step * ceil(highest / step), bottom, top)
    edges = _edges(series, size, x)
    paths = tuple(
        (kind, charts.columns_path(edges, [y(rate) for rate in rates], bottom))
        for kind, rates in (("failed", total), ("acknowledged", acknowledged))
    )
    return Panel(top, bottom, tuple(y.ticks(4)), paths)


def _latency(series: Series, x: charts.Scale, top: float) -> Panel:
    """Return the milliseconds per write."""
    bottom = top + LATENCY_HEIGHT
    values = [value for value in (*series.median_ms, *series.worst_ms) if value]
    y = charts.LogScale.over(values, bottom, top)
    paths = []
    for kind, times_ms in (("worst", series.worst_ms), ("median", series.median_ms)):
        heights = [None if time_ms is None else y(time_ms) for time_ms in times_ms]
        paths.append((kind, charts.steps_path(_edges(series, len(times_ms), x), heights)))
    return Panel(top, bottom, tuple(y.ticks()), tuple(paths))


def _edges(series: Series, size: int, x: charts.Scale) -> list[float]:
    """Return the positions at which measuring periods begin and end."""
    return [x(series.from_s + number * series.step_s) for number in range(size + 1)]


def _lanes(result: Round, x: charts.Scale, top: float) -> tuple[Lane, ...]:
    """Return a lane for gaps, and one for each kind of client that lost writes."""
    lanes = []
    if gaps := result.gaps:
        bars = tuple(Period.between(x, gap.from_s, gap.to_s, "no write") for gap in gaps)
        longest = phrases.with_unit(max(gap.seconds for gap in gaps))
        text = f"{longest} or more" if any(gap.open for gap in gaps) else longest
        lanes.append(Lane(top, "gap", "no writes", text, bars))
    for client in dict.fromkeys(loss.client for loss in result.losses):
        losses = [loss for loss in result.losses if loss.client == client]
        bars = tuple(
            Period.between(x, loss.from_s, loss.to_s, f"{loss.count:,} lost{_on(loss.node)}")
            for loss in losses
        )
        y = top + LANE_HEIGHT * len(lanes)
        name = shorten(client, NAME_LENGTH, placeholder="…")
        text = f"{sum(loss.count for loss in losses):,} lost"
        lanes.append(Lane(y, "lost", name, text, bars))
    return tuple(lanes)


def _on(node: str | None) -> str:
    """Return where writes were lost. The clients of a proxy do not know that."""
    return f" on {node}" if node else ""
