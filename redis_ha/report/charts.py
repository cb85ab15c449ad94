"""Scales, paths and labels of charts."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from itertools import pairwise
from math import ceil, floor, log10

PAGE_WIDTH = 960.0
"""Width of a chart that fills the page."""


@dataclass(frozen=True)
class Tick:
    """A position on an axis and its label."""

    at: float
    text: str


@dataclass(frozen=True)
class Scale:
    """A linear scale: the value `low` is at the position `start`, `high` at `end`."""

    low: float
    high: float
    start: float
    end: float

    def __call__(self, value: float) -> float:
        """Return the position of a value; values outside are at the nearest end."""
        share = (min(max(value, self.low), self.high) - self.low) / (self.high - self.low)
        return round(self.start + share * (self.end - self.start), 1)

    def holds(self, value: float) -> bool:
        """Return True if a value is on the scale."""
        return self.low <= value <= self.high

    def ticks(self, count: int) -> list[Tick]:
        """Return ticks at round values, about as many as requested."""
        step = round_up((self.high - self.low) / count)
        first, last = ceil(self.low / step - 1e-6), floor(self.high / step + 1e-6)
        values = (number * step for number in range(first, last + 1))
        return [Tick(self(value), f"{round(value, 6):,g}") for value in values]


@dataclass(frozen=True)
class LogScale:
    """A logarithmic scale."""

    exponents: Scale

    @classmethod
    def over(cls, values: Sequence[float], start: float, end: float) -> LogScale:
        """Return a scale from one power of ten to another that has all values."""
        logs = [log10(value) for value in values]
        low = floor(min(logs, default=0))
        return cls(Scale(low, max(ceil(max(logs, default=1)), low + 1), start, end))

    def __call__(self, value: float) -> float:
        """Return the position of a value."""
        return self.exponents(log10(value)) if value > 0 else self.exponents.start

    def ticks(self) -> list[Tick]:
        """Return a tick for each power of ten."""
        powers = range(round(self.exponents.low), round(self.exponents.high) + 1)
        return [Tick(self.exponents(power), f"{10.0**power:,g}") for power in powers]


def round_up(value: float) -> float:
    """Return the next of the round numbers 1, 2, 5, 10, 20 and so on."""
    power: float = 10 ** floor(log10(value))
    for factor in (1, 2, 5):
        if value <= factor * power * (1 + 1e-9):
            return factor * power
    return 10 * power


def columns_path(edges: Sequence[float], tops: Sequence[float], base: float) -> str:
    """Return the outline of adjacent columns as an SVG path."""
    if not tops:
        return ""
    columns = (f"V{top:g}H{edge:g}" for top, edge in zip(tops, edges[1:], strict=False))
    return f"M{edges[0]:g} {base:g}{''.join(columns)}V{base:g}Z"


def steps_path(edges: Sequence[float], heights: Sequence[float | None]) -> str:
    """Return a line with a step for each height as an SVG path; None interrupts it."""
    parts = []
    steps = zip(pairwise(edges), heights, [None, *heights], strict=False)
    for (left, right), height, previous in steps:
        if height is not None:
            parts.append(f"{f'M{left:g} ' if previous is None else 'V'}{height:g}H{right:g}")
    return "".join(parts)


CHARACTER = 6.9
"""Upper bound for the average width of a character, in the font size of labels."""
LINE_HEIGHT = 15.0
INDENT = 3.0
"""Distance from the line of a label to its text."""
GAP = 6.0


@dataclass(frozen=True)
class Mark:
    """A value to label on an axis."""

    x: float
    text: str
    kind: str


@dataclass(frozen=True)
class Label:
    """A mark whose text is above the chart, on one of several levels."""

    mark: Mark
    level: int

    @property
    def right(self) -> float:
        return self.mark.x + INDENT + CHARACTER * len(self.mark.text)

    def y(self, top: float) -> float:
        """Return the baseline of the text above a chart that begins at `top`."""
        return top - self.level * LINE_HEIGHT - 4


def place_labels(marks: Iterable[Mark]) -> list[Label]:
    """Return the labels from left to right, without overlaps.

    The text is to the right of its line. If two labels are too close, the left one is higher, so
    that no line crosses a text.
    """
    labels: list[Label] = []
    for mark in sorted(marks, key=lambda mark: mark.x, reverse=True):
        right = Label(mark, 0).right + GAP
        levels = [label.level for label in labels if label.mark.x < right]
        labels.append(Label(mark, max(levels, default=-1) + 1))
    return labels[::-1]


def labels_height(labels: list[Label]) -> float:
    """Return the height of all labels."""
    return LINE_HEIGHT * (max((label.level for label in labels), default=-1) + 1)
