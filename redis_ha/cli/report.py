"""Tasks that evaluate, report and compare recorded drills."""

from __future__ import annotations

from dataclasses import asdict
from pathlib import Path
from typing import TYPE_CHECKING, Any

from rich.text import Text

from redis_ha.cli.effects import read_only
from redis_ha.cli.options import Option, whole
from redis_ha.cli.output import coloured, print_json, say, short_path, show, table, verdict
from redis_ha.cli.task import TaskGroup, task
from redis_ha.errors import CheckFailed, RedisHaError
from redis_ha.places import CMD
from redis_ha.report import phrases

if TYPE_CHECKING:
    from collections.abc import Iterator

    from rich.table import Table

    from redis_ha.report.compare import Comparison, DrillSeries, FigureChange, Recheck

NAMED_DRILLS = 3
"""How many drills an error message lists."""


def _path(value: str) -> Path:
    return Path(value).expanduser()  # a shell leaves the tilde in `--output=~/reports`


@task(
    TaskGroup.TEST,
    help={
        "folder": Option(
            "a directory with records and evidence of drills, or a single record",
            None,
            "none: it has to be named",
        ),
        "json": "print the verdicts instead of a table",
    },
    words=("folder",),
)
@read_only()
def judge(folder: str = "", json: bool = False) -> None:
    """Check recorded drills again: `judge FOLDER`.

    Exit status 1 if a verdict is not valid, or differs from the recorded one.
    """
    from redis_ha.report import compare

    if not folder:
        raise RedisHaError(f"specify a directory: `{CMD} judge reports`")
    series = compare.read_series(_path(folder))
    result = _series_result(series)
    if json:
        print_json([_as_record(recheck) for recheck in series.rechecks])
    else:
        verdict(result, good=series.is_valid)
        show(verdicts(series))
        for line in verdict_differences(series):
            say(line)
    if not series.is_valid:
        raise CheckFailed(result)


def _series_result(series: DrillSeries) -> str:
    """Return the result in one line; it lists the first drills whose verdict has changed."""
    if series.is_valid:
        return f"valid, as recorded: {series.today.sentence}"
    differing = [_difference_line(recheck) for recheck in series.differing]
    if not differing:
        return f"{series.today.verdict}: {series.today.sentence}"
    others = len(differing) - NAMED_DRILLS
    return "; ".join(differing[:NAMED_DRILLS] + ([f"{others} more"] if others > 0 else []))


def _difference_line(recheck: Recheck) -> str:
    recorded, today = recheck.recorded, recheck.today
    return (
        f"{_fault_name(recheck)} {recorded.target}: {recorded.verdict} as recorded, "
        f"{today.verdict} today{f': {phrases.lost_text(today)}' if today.acknowledged else ''}"
    )


def _as_record(recheck: Recheck) -> dict[str, Any]:
    recorded, today = recheck.recorded, recheck.today
    return {
        **{name: getattr(recorded, name) for name in ("fault", "target", "provider", "comparison")},
        "recorded": recorded.verdict,
        "today": today.verdict,
        "acknowledged": today.acknowledged,
        "lost": today.lost,
        "changes": [list(recheck.changes(number)) for number in range(len(today.rounds))],
    }


def verdicts(series: DrillSeries) -> Table:
    """Return a row for each round: the recorded verdict and today's."""
    rows: list[tuple[object, ...]] = []
    for recheck in series.rechecks:
        recorded, today = recheck.recorded, recheck.today
        name = (_fault_name(recheck), recorded.target, recorded.provider)
        if not today.rounds:
            both = coloured(recorded.verdict), coloured(today.verdict)
            rows.append((*name, None, None, None, *both))
        for number, (old, new) in enumerate(zip(recorded.rounds, today.rounds, strict=True), 1):
            counts = (new.writes.acknowledged, new.writes.lost) if new.evidence else (None, None)
            both = coloured(old.verdict), coloured(new.verdict)
            rows.append((*name, number, *counts, *both))
    headings = ("fault", "target", "provider", ">round", ">confirmed", ">lost")
    return table("Recorded verdicts and today's", (*headings, "recorded", "today"), rows)


def verdict_differences(series: DrillSeries) -> Iterator[str]:
    """Yield a line for each round whose result differs from the recorded one."""
    for recheck in series.rechecks:
        for number, result in enumerate(recheck.today.rounds):
            if changes := recheck.changes(number):
                problems = f" ({'; '.join(result.problems)})" if "problems" in changes else ""
                name = f"{_fault_name(recheck)} {recheck.today.target}, round {number + 1}"
                times = _changed_phases(recheck, number) if "phases" in changes else ""
                yield f"{name}: differs from the record: {', '.join(changes)}{times}{problems}"


def _changed_phases(recheck: Recheck, number: int) -> str:
    recorded, today = (
        {name: phrases.with_unit(vars(phases)[key]) for key, name in phrases.PHASES.items()}
        for phases in (recheck.recorded.rounds[number].phases, recheck.today.rounds[number].phases)
    )
    return "".join(
        f" ({name} {recorded[name]}, today {today[name]})"
        for name in recorded
        if recorded[name] != today[name]
    )


def _fault_name(recheck: Recheck) -> str:
    return recheck.recorded.fault + (" (comparison)" if recheck.recorded.comparison else "")


@task(
    TaskGroup.TEST,
    help={
        "from_": Option(
            "a directory with drill records, or a single record",
            None,
            "the newest row of drills, else reports/failover-*.json",
            "PATH",
        ),
        "output": Option("the directory for the report", None, "where the records are", "FOLDER"),
    },
    words=("from_",),
)
def write_report(from_: str = "", output: str = "") -> None:
    """Report recorded drills as HTML, Markdown and JUnit.

    The files are report.html, report.md and report.junit.xml.
    """
    from redis_ha import report
    from redis_ha.report import load

    source = _path(from_) if from_ else load.newest_series(report.REPORTS)
    folder = source.parent if source.is_file() else source
    for path in report.write_report(load.record_files(source), _path(output) if output else folder):
        say(str(short_path(path)))


@task(
    TaskGroup.TEST,
    help={
        "from_": Option("a record, or a directory with records", None, "those of `report`", "PATH"),
        "round_": Option("the round", None, "the one with the median time", "N", whole(1, 1000)),
        "output": Option("the picture", None, "beside the record", "FILE"),
    },
    words=("from_",),
)
def draw_timeline(from_: str = "", round_: int | None = None, output: str = "") -> None:
    """Draw the timeline of a recorded drill as an SVG file."""
    from redis_ha import report
    from redis_ha.report import load

    source = _path(from_) if from_ else load.newest_series(report.REPORTS)
    files = load.record_files(source)
    say(str(short_path(report.write_picture(files, round_, _path(output) if output else None))))


@task(
    TaskGroup.TEST,
    help={
        "before": Option("a directory or a record", None, "none: it has to be named"),
        "after": Option("a later directory or record", None, "none: it has to be named"),
        "json": "print the record instead of a table",
    },
    words=("before", "after"),
)
@read_only()
def compare_reports(before: str = "", after: str = "", json: bool = False) -> None:
    """Compare recorded drills: `report.compare BEFORE AFTER`.

    Exit status 1 if something is worse.
    """
    from redis_ha.report import compare, load

    if not (before and after):
        raise RedisHaError(
            f"specify two directories or records: `{CMD} report.compare BEFORE AFTER`"
        )
    comparison = compare.compare_runs(
        load.read_drills(_path(before)), load.read_drills(_path(after))
    )
    if not comparison.pairs:
        raise RedisHaError(f"{before} and {after} have no drill in common")
    if comparison.reasons:
        result = f"worse: {'; '.join(comparison.reasons)}"
    else:
        trends: tuple[compare.Trend, ...] = ("better", "worse", "same")
        counts = ", ".join(f"{comparison.number(trend)} {trend}" for trend in trends)
        result = f"not worse: {counts}"
    if json:
        print_json(asdict(comparison))
    else:
        verdict(result, good=not comparison.reasons)
        show(show_differences(comparison))
        for place, titles in ((before, comparison.only_before), (after, comparison.only_after)):
            for title in titles:
                say(f"only in {place}: {title}")
    if comparison.reasons:
        raise CheckFailed(result)


def show_differences(comparison: Comparison) -> Table:
    """Return a row for each drill with its figures before and after."""
    names = [change.name for change in comparison.pairs[0].changes]
    rows = ([pair.title, *map(_change_cell, pair.changes)] for pair in comparison.pairs)
    return table("Before and after", ("drill", *names), rows)


def _change_cell(change: FigureChange) -> Text:
    both = change.before if change.before == change.after else f"{change.before} → {change.after}"
    return Text.assemble(both, " ", coloured(change.word))


TASKS = {"make": write_report, "timeline": draw_timeline, "compare": compare_reports}
