"""Recorded results of `memory`: the table of purposes, and charts."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

from pydantic import TypeAdapter, ValidationError

from redis_ha.memory.model import Memory, recommend
from redis_ha.memory.scan import PurposeMemory
from redis_ha.report import load
from redis_ha.report.charts import CHARACTER, INDENT, Scale, Tick
from redis_ha.report.load import DrillFile
from redis_ha.report.model import Table
from redis_ha.text import KIB, MIB, in_mib, mib, printable, problem_text

RECORDS = "memory-*.json"
ROWS = 24
"""The number of purposes in charts and in the terminal."""


def purpose_table(record: Memory, rows: int | None = None) -> Table:
    """Return a row for each purpose, the largest first.

    Args:
        rows: the maximum number of rows; None for all.
    """
    return Table(
        "Memory by purpose",
        (">db", "purpose", "kind", ">keys", ">MiB", ">±\n%", ">no TTL\n%", ">median\nTTL h"),
        [
            [
                str(purpose.database),
                printable(purpose.name),
                printable(purpose.kind) or "-",
                f"{purpose.keys:,}",
                in_mib(purpose.bytes),
                f"{purpose.error * 100:.1f}",
                f"{purpose.without_ttl / purpose.keys * 100:.0f}" if purpose.keys else "-",
                "-" if purpose.ttl_median_s is None else f"{purpose.ttl_median_s / 3600:,.1f}",
            ]
            for purpose in record.purposes[:rows]
        ],
    )


@dataclass(frozen=True)
class MemoryFile:
    """A record and its file."""

    path: Path
    record: Memory


RECORD = TypeAdapter(Memory)


def read(path: Path) -> MemoryFile:
    """Read a record.

    Raises:
        RedisHaError: the file is damaged or not a record of `memory`.
    """
    try:
        return MemoryFile(path, RECORD.validate_python(load.read_json(path)))
    except ValidationError as error:
        raise load.damaged_file(path, problem_text(error, lambda _: [])) from None


def newest_records(drills: Sequence[DrillFile]) -> list[MemoryFile]:
    """Return the newest memory record of each environment that some drills ran in.

    It is in the folder of their records; for the drills of a series, also in its parent.

    Raises:
        RedisHaError: a record of `memory` there is damaged.
    """
    folders = {drill.path.parent for drill in drills}
    folders |= {folder.parent for folder in folders if folder.name.startswith("drill-")}
    paths = (path for folder in folders for path in folder.glob(RECORDS))
    newest: dict[tuple[str, str | None], MemoryFile] = {}
    for path in sorted(paths, key=lambda path: path.stem.rpartition("-")[2]):
        file = read(path)
        newest[file.record.provider, file.record.inventory] = file
    environments = {(file.drill.provider, file.drill.inventory) for file in drills}
    return [file for key, file in sorted(newest.items(), key=str) if key in environments]


WIDTH = 340.0
"""The width of a phone, so that charts need no scrolling there."""
MARGIN = 12.0
ROW_HEIGHT, BAR_HEIGHT, LIMIT_HEIGHT, AXIS_HEIGHT = 34.0, 12.0, 16.0, 36.0
NAME_LENGTH = 33
"""The longest name next to a figure in characters."""


@dataclass(frozen=True)
class Bar:
    """A bar with a name and a figure above.

    Args:
        y: its upper edge.
        left, right: its ends.
        fixed: the end of the part that cannot be evicted, which begins on the left.
    """

    name: str
    figure: str
    title: str
    y: float
    left: float
    fixed: float
    right: float


@dataclass(frozen=True)
class Limit:
    """A limit as a vertical line with a text on one side."""

    x: float
    y: float
    text: str
    kind: str
    is_left: bool


@dataclass(frozen=True)
class BarChart:
    """Horizontal bars on one scale."""

    bars: tuple[Bar, ...]
    ticks: tuple[Tick, ...]
    bottom: float
    limits: tuple[Limit, ...] = ()
    zero: float = MARGIN
    bar_height: float = BAR_HEIGHT
    width: float = WIDTH
    left: float = MARGIN
    right: float = WIDTH - MARGIN

    @property
    def height(self) -> float:
        return self.bottom + AXIS_HEIGHT


def usage_chart(record: Memory) -> BarChart:
    """Return the used memory with the current and the recommended `maxmemory`."""
    used, current = record.server.counted, record.server.maxmemory
    better = recommend(record).maxmemory
    x = _scale([used / MIB, current / MIB, better / MIB])
    sizes = [(better, "recommended")] if better != current else []
    sizes += [(current, "maxmemory")] if current else []
    limits = []
    for number, (size, kind) in enumerate(sizes, 1):
        text = f"{kind} {mib(size)}"
        position = x(size / MIB)
        is_left = position > INDENT + CHARACTER * len(text)
        limits.append(Limit(position, LIMIT_HEIGHT * number - 4, text, kind, is_left))
    y = LIMIT_HEIGHT * len(limits) + ROW_HEIGHT - BAR_HEIGHT
    name = f"used {mib(used)}"
    title = f"{name}, of which {mib(record.fixed)} cannot be evicted"
    bar = Bar(name, "", title, y, x(0), x(record.fixed / MIB), x(used / MIB))
    return BarChart((bar,), tuple(x.ticks(4)), y + BAR_HEIGHT + 6, tuple(limits))


def purposes_chart(record: Memory) -> BarChart | None:
    """Return a bar for the memory of each purpose; None without keys."""
    if not record.purposes:
        return None
    x = _scale([purpose.bytes / MIB for purpose in record.purposes])
    bars = []
    for y, purpose in _rows(record.purposes):
        size, fixed = purpose.bytes, record.fixed_size(purpose)
        figure = mib(size)
        title = f"{_title(purpose)}: {figure}, of which {mib(fixed)} cannot be evicted"
        ends = x(0), x(fixed / MIB), x(size / MIB)
        bars.append(Bar(_short_title(purpose), figure, title, y, *ends))
    return BarChart(tuple(bars), tuple(x.ticks(4)), ROW_HEIGHT * len(bars) + 6)


def growth_chart(record: Memory) -> BarChart | None:
    """Return a bar for the growth of each purpose; None after a single measurement."""
    rates = {
        purpose: purpose.bytes_a_minute / KIB
        for purpose in record.purposes
        if purpose.bytes_a_minute is not None
    }
    if not rates:
        return None
    x = _scale(rates.values())
    bars = []
    for y, purpose in _rows(rates):
        figure = f"{rates[purpose]:+,.1f} KiB/min"
        title = f"{_title(purpose)}: {figure}, {purpose.keys_a_minute or 0:+,.0f} keys/min"
        left, right = sorted((x(0), x(rates[purpose])))
        bars.append(Bar(_short_title(purpose), figure, title, y, left, left, right))
    return BarChart(tuple(bars), tuple(x.ticks(4)), ROW_HEIGHT * len(bars) + 6, zero=x(0))


def _scale(values: Iterable[float]) -> Scale:
    """Return a scale with all values and zero."""
    low, high = min(0.0, *values), max(0.0, *values)
    return Scale(low, high if high > low else low + 1.0, MARGIN, WIDTH - MARGIN)


def _rows(purposes: Iterable[PurposeMemory]) -> Iterator[tuple[float, PurposeMemory]]:
    """Yield the first purposes with the upper edges of their bars."""
    for number, purpose in zip(range(1, ROWS + 1), purposes, strict=False):
        yield ROW_HEIGHT * number - BAR_HEIGHT, purpose


def _title(purpose: PurposeMemory) -> str:
    """Return database, purpose and kind of key."""
    words = (f"db {purpose.database}", purpose.name, purpose.kind)
    return printable(" ".join(filter(None, words)))


def _short_title(purpose: PurposeMemory) -> str:
    title = _title(purpose)
    return title if len(title) <= NAME_LENGTH else f"{title[: NAME_LENGTH - 1]}…"
