"""Compare two sets of drills, and check recorded drills again."""

from __future__ import annotations

import csv
from collections import defaultdict
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, replace
from math import inf, isfinite
from pathlib import Path
from typing import Literal

from pydantic import ValidationError

from redis_ha import archive
from redis_ha.drill import evidence, record
from redis_ha.drill.analysis import analyze
from redis_ha.drill.evidence import SEVERITY, CheckResult, Evidence, middle, worst
from redis_ha.drill.history import History
from redis_ha.drill.record import Drill, FigureValue, Round
from redis_ha.errors import RedisHaError
from redis_ha.input_files import TooLarge, require_few_values
from redis_ha.report import load, model, phrases
from redis_ha.text import problem_text

Trend = Literal["better", "worse", "same"]
SHARE, SECONDS = 0.1, 0.1
"""Smaller differences are noise: a tenth of the old value, or a tenth of a second."""


@dataclass(frozen=True)
class DrillKind:
    """The properties that two drills must share to be compared."""

    fault: str
    target: str
    provider: str
    comparison: bool
    settings: tuple[tuple[str, FigureValue], ...]

    @classmethod
    def of(cls, drill: Drill) -> DrillKind:
        """Return the kind of a drill."""
        settings = tuple(sorted(drill.all_settings.items()))
        return cls(drill.fault, drill.target, drill.provider, drill.comparison, settings)

    def matches(self, other: DrillKind) -> bool:
        """Return True if both are equal in all settings that both records have."""
        settings, others = dict(self.settings), dict(other.settings)
        common = settings.keys() & others.keys()
        return replace(self, settings=()) == replace(other, settings=()) and all(
            settings[name] == others[name] for name in common
        )


@dataclass(frozen=True)
class FigureChange:
    """A figure before and after."""

    name: str
    before: str
    after: str
    word: Trend


WEB_COUNTS = {
    **{key: phrases.VISITORS[key] for key in ("errors", "logged_out", "went_back", "doubled")},
    **{key: phrases.EDITS[key] for key in ("edits_lost", "stale")},
}
DECISIVE = {
    *("verdict", "median recovery", "lost writes"),
    *(name for key, name in WEB_COUNTS.items() if key != "errors"),
}
"""Figures that make a drill worse."""


@dataclass(frozen=True)
class Pair:
    """The figures of one kind of drill in both sets."""

    title: str
    comparison: bool
    changes: tuple[FigureChange, ...]

    @property
    def reasons(self) -> list[str]:
        """Return the decisive figures that are worse; a comparison has none."""
        return [
            f"{self.title}: {change.name} {change.before} before, {change.after} now"
            for change in self.changes
            if change.word == "worse" and change.name in DECISIVE and not self.comparison
        ]


@dataclass(frozen=True)
class Comparison:
    """Two sets of drills."""

    pairs: tuple[Pair, ...]
    only_before: tuple[str, ...]
    only_after: tuple[str, ...]

    @property
    def reasons(self) -> list[str]:
        """Return why the second set is worse; nothing if it is not."""
        return [reason for pair in self.pairs for reason in pair.reasons]

    def number(self, trend: Trend) -> int:
        """Return the number of figures with this trend."""
        return sum(change.word == trend for pair in self.pairs for change in pair.changes)


def compare_runs(before: Sequence[Drill], after: Sequence[Drill]) -> Comparison:
    """Compare the drills that are in both sets, without those that were not applicable."""
    old, new = _group_drills(before), _group_drills(after)
    pairs = dict(_pair_kinds(old, new))
    drills = [*before, *after]
    titles = {
        DrillKind.of(drill): f"{title} (comparison)" if drill.comparison else title
        for drill, title in zip(drills, model.drill_titles(drills), strict=True)
    }
    return Comparison(
        tuple(
            Pair(titles[kind], kind.comparison, tuple(_figure_changes(old[kind], new[other])))
            for kind, other in pairs.items()
        ),
        tuple(titles[kind] for kind in old if kind not in pairs),
        tuple(titles[kind] for kind in new if kind not in pairs.values()),
    )


def _group_drills(drills: Sequence[Drill]) -> dict[DrillKind, list[Drill]]:
    groups = defaultdict(list)
    for drill in drills:
        if drill.is_applicable:
            groups[DrillKind.of(drill)].append(drill)
    return groups


def _pair_kinds(
    old: Collection[DrillKind], new: Collection[DrillKind]
) -> Iterator[tuple[DrillKind, DrillKind]]:
    """Yield the kinds of both sets that match: equal ones, or one with fewer known settings."""
    others = [kind for kind in new if kind not in old]
    for kind in old:
        if kind in new:
            yield kind, kind
        elif other := next(filter(kind.matches, others), None):
            others.remove(other)
            yield kind, other


@dataclass(frozen=True)
class Figure:
    """A result that should be small.

    Args:
        value: None if it is not known, infinite for a missing recovery.
        noise: smaller differences do not count as a change.
    """

    text: str
    value: float | None
    noise: float = 0.0

    def trend(self, later: Figure) -> Trend:
        """Return the change to a later result."""
        old, new = self.value, later.value
        if old is None or new is None or old == new:
            return "same"
        if isfinite(old) and abs(new - old) <= max(SHARE * old, self.noise) + 1e-9:
            return "same"
        return "worse" if new > old else "better"


def time_figure(time_s: float | None) -> Figure:
    """Return a time as a figure."""
    known_s = None if time_s == inf else time_s
    return Figure(phrases.with_unit(known_s), time_s, noise=SECONDS)


def _figures(drills: Sequence[Drill]) -> dict[str, Figure]:
    """Return the results of all drills of one kind by their names."""
    rounds = [result for drill in drills for result in drill.rounds]
    recoveries_s = [inf if result.rto_s is None else result.rto_s for result in rounds] or [inf]
    gaps_s = [result.longest_gap_s for result in rounds if result.longest_gap_s is not None]
    verdict, lost = worst([drill.verdict for drill in drills]), sum(drill.lost for drill in drills)
    figures = {
        "verdict": Figure(verdict, SEVERITY.index(verdict)),
        "median recovery": time_figure(middle(recoveries_s)),
        "worst recovery": time_figure(max(recoveries_s)),
        "stall": time_figure(max(gaps_s, default=None)),
        "lost writes": Figure(phrases.number_of(lost), lost / max(1, len(rounds))),
    }
    web_results = [
        results.counts
        for drill in drills
        for results in (*model.visitor_results(drill), model.edit_results(drill))
        if results
    ]
    for key, name in WEB_COUNTS.items():
        counts = [count for result in web_results if (count := result.get(key)) is not None]
        if counts:
            per_round = sum(counts) / max(1, len(rounds))
            figures[name] = Figure(f"{per_round:g}", per_round, noise=1 if key == "errors" else 0)
    return figures


def _figure_changes(old: Sequence[Drill], new: Sequence[Drill]) -> Iterator[FigureChange]:
    later = _figures(new)
    for name, figure in _figures(old).items():
        if name in later:
            trend = figure.trend(later[name])
            yield FigureChange(name, figure.text, later[name].text, trend)


@dataclass(frozen=True)
class Recheck:
    """A drill as recorded, and as this release judges its evidence."""

    recorded: Drill
    today: Drill

    @property
    def differs(self) -> bool:
        """Return True if a verdict differs from the recorded one."""
        recorded, today = (
            [drill.verdict, *(result.verdict for result in drill.rounds)]
            for drill in (self.recorded, self.today)
        )
        return recorded != today

    def changes(self, number: int) -> list[str]:
        """Return the fields of a round that differ from the record."""
        if self.today.rounds[number].evidence is None:  # it could not be checked
            return ["verdict", "problems"]
        recorded, today = (
            drill.as_json()["rounds"][number] for drill in (self.recorded, self.today)
        )
        for kind, figures in recorded["clients"].items():
            if figures["refusals"] is None and kind in today["clients"]:  # an older record
                today["clients"][kind]["refusals"] = None
        return [key for key, value in today.items() if value != recorded[key]]


@dataclass(frozen=True)
class DrillSeries:
    """Recorded drills that were checked again."""

    rechecks: tuple[Recheck, ...]

    @property
    def differing(self) -> list[Recheck]:
        return [recheck for recheck in self.rechecks if recheck.differs]

    @property
    def today(self) -> model.Summary:
        return model.Summary(tuple(recheck.today for recheck in self.rechecks))

    @property
    def is_valid(self) -> bool:
        """Return True if all drills that count are valid, and all verdicts are as recorded."""
        return self.today.verdict is CheckResult.VALID and not self.differing


def read_series(source: Path) -> DrillSeries:
    """Read the records of a folder or a file, and check them again.

    Raises:
        RedisHaError: there are no records, or one is damaged.
    """
    folder = source.parent if source.is_file() else source
    return DrillSeries(
        tuple(Recheck(drill, _check_drill(drill, folder)) for drill in load.read_drills(source))
    )


def _check_drill(drill: Drill, folder: Path) -> Drill:
    rounds = tuple(_check_round(result, folder) for result in drill.rounds)
    verdict = record.drill_verdict(rounds, reason=drill.reason, applicable=drill.is_applicable)
    return replace(drill, rounds=rounds, verdict=verdict)


def _check_round(recorded: Round, folder: Path) -> Round:
    """Return the results from evidence and history; the verdict is unknown without them."""
    try:
        return analyze(_read_evidence(recorded, folder), _read_history(recorded, folder))
    except TooLarge:
        raise
    except RedisHaError as error:
        return Round(verdict=CheckResult.UNKNOWN, problems=(str(error),))


def _read_evidence(recorded: Round, folder: Path) -> Evidence:
    path = _evidence_path(folder, recorded.evidence, "evidence")
    content = archive.read_packed(path)
    require_few_values(path, content)
    try:
        return evidence.from_bytes(content)
    except ValidationError as error:
        raise load.damaged_file(path, problem_text(error, lambda _: [])) from None


def _read_history(recorded: Round, folder: Path) -> History:
    path, history = _evidence_path(folder, recorded.history, "history"), History()
    try:
        history.read(archive.read_packed(path).decode().splitlines())
    except (ValueError, csv.Error) as error:
        raise load.damaged_file(path, str(error)) from None
    return history


def _evidence_path(folder: Path, name: str | None, kind: str) -> Path:
    if name is None:
        raise RedisHaError(f"the record has no {kind} file, so it cannot be checked")
    path = load.find_evidence(folder, name)
    if path is None:
        raise RedisHaError(f"{name}: the {kind} is missing, so the round cannot be checked")
    return path
