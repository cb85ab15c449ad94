"""The content of a report: a matrix of all drills, figures by client, and totals."""

from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import NamedTuple

from redis_ha.drill.evidence import CheckResult, worst
from redis_ha.drill.record import Drill, FigureValue
from redis_ha.report import phrases
from redis_ha.report.figures import Figures
from redis_ha.report.load import RECORDS, DrillFile


@dataclass(frozen=True)
class MatrixColumn:
    """A provider, and how inventory and settings differ from most drills."""

    provider: str
    variant: str

    @property
    def title(self) -> str:
        return f"{self.provider}, {self.variant}" if self.variant else self.provider


@dataclass(frozen=True)
class MatrixCell:
    """All drills of one fault in one column, with their numbers in the report."""

    drills: tuple[tuple[int, Drill], ...] = ()

    @property
    def result(self) -> Drill | None:
        """Return the drills that could run as one, with the rounds of all; None without any."""
        drills = [drill for _, drill in self.drills if drill.is_applicable]
        rounds = tuple(result for drill in drills for result in drill.rounds)
        return replace(drills[0], rounds=rounds) if drills else None

    @property
    def kind(self) -> str:
        """Return the verdict, or why there is none."""
        if not self.result:
            return "not applicable" if self.drills else "not run"
        verdicts = [drill.verdict for _, drill in self.drills if drill.is_judged]
        return worst(verdicts) if verdicts else "comparison"

    @property
    def reason(self) -> str:
        """Return why the drills did not run."""
        return ", ".join(dict.fromkeys(drill.reason or "" for _, drill in self.drills))


@dataclass(frozen=True)
class Matrix:
    """The verdicts of all drills; a row for each fault and target has a cell for each column."""

    columns: list[MatrixColumn]
    rows: dict[str, list[MatrixCell]]


def build_matrix(drills: Sequence[Drill]) -> Matrix:
    """Return the matrix; drills are numbered from 1 in the given order."""
    cells: dict[tuple[str, MatrixColumn], list[tuple[int, Drill]]] = defaultdict(list)
    for number, (drill, column) in enumerate(zip(drills, matrix_columns(drills), strict=True), 1):
        cells[drill.title, column].append((number, drill))
    columns = sorted({column for _, column in cells}, key=lambda column: column.title)
    rows = {
        drill.title: [MatrixCell(tuple(cells.get((drill.title, column), ()))) for column in columns]
        for drill in drills
    }
    return Matrix(columns, rows)


def matrix_columns(drills: Sequence[Drill]) -> list[MatrixColumn]:
    """Return the column of each drill."""
    usual = usual_settings(drills)
    inventories = Counter(drill.inventory for drill in drills if drill.inventory)
    usual_inventory = inventories.most_common(1)[0][0] if inventories else None
    columns = []
    for drill in drills:
        unusual = {
            name: value for name, value in drill.all_settings.items() if value != usual[name]
        }
        inventory = drill.inventory if drill.inventory != usual_inventory else None
        variant = ", ".join(filter(None, (inventory, phrases.settings_text(unusual))))
        columns.append(MatrixColumn(drill.provider, variant))
    return columns


def drill_titles(drills: Sequence[Drill]) -> list[str]:
    """Return a title for each drill: fault, target and column."""
    columns = zip(drills, matrix_columns(drills), strict=True)
    return [f"{drill.title} on {column.title}" for drill, column in columns]


def usual_settings(drills: Sequence[Drill]) -> dict[str, FigureValue]:
    """Return the most common value of each setting."""
    values: dict[str, Counter[FigureValue]] = defaultdict(Counter)
    for drill in drills:
        for name, value in drill.all_settings.items():
            values[name][value] += 1
    return {name: counter.most_common(1)[0][0] for name, counter in values.items()}


def client_figures(drill: Drill) -> list[Figures]:
    """Return the figures of each kind of client; the first one decides the verdict."""
    kinds = {kind for result in drill.rounds for kind in result.clients}
    known = [kind for kind in phrases.CLIENTS if kind in kinds]
    return [
        Figures(
            kind, tuple(result.clients[kind] for result in drill.rounds if kind in result.clients)
        )
        for kind in (*known, *sorted(kinds.difference(known)))
    ]


def compare_by_fault(drills: Sequence[Drill]) -> list[tuple[str, list[Figures]]]:
    """Return the clients of each drill that had third-party clients, with its title."""
    return [
        (title, client_figures(drill))
        for drill, title in zip(drills, drill_titles(drills), strict=True)
        if drill.clients
    ]


def without_safety(drill: Drill, others: Sequence[Drill]) -> Drill | None:
    """Return the same drill with `min-replicas-to-write 0`, if there is one."""
    if not drill.is_judged or not drill.all_settings.get(phrases.MIN_REPLICAS):
        return None
    unsafe = (
        other
        for other in others
        if other.comparison
        and other.is_applicable
        and other.all_settings.get(phrases.MIN_REPLICAS) == 0
        and _setup(other) == _setup(drill)
    )
    return next(unsafe, None)


def _setup(drill: Drill) -> tuple[object, ...]:
    safety = (phrases.MIN_REPLICAS, "min_replicas_max_lag")
    settings = {name: value for name, value in drill.all_settings.items() if name not in safety}
    return (drill.title, drill.provider, drill.inventory, settings)


def safety_costs(safe: Drill, fast: Drill) -> list[tuple[Figures, Figures]]:
    """Return the results of each kind of client that is in both drills."""
    others = {client.kind: client for client in client_figures(fast)}
    return [
        (client, others[client.kind]) for client in client_figures(safe) if client.kind in others
    ]


class Table(NamedTuple):
    """A table for all forms of the report. `>` before a heading marks a column of numbers."""

    title: str
    headings: Sequence[str]
    rows: Sequence[Sequence[str]]


@dataclass(frozen=True)
class WebResults:
    """The results of web clients over all rounds.

    Args:
        kind: the kind of client.
        counts: by the keys of `phrases.VISITORS` or `phrases.EDITS`.
    """

    kind: str
    counts: Mapping[str, int | None]

    @property
    def cells(self) -> list[str]:
        """Return the counts as text."""
        counts = self.counts.values()
        return [phrases.NONE if count is None else phrases.number_of(count) for count in counts]


def web_tables(drill: Drill) -> Iterator[Table]:
    """Yield the results of visitors and of edits in a TYPO3 site, if there were any."""
    if visitors := visitor_results(drill):
        headings = ("client", *_number_headings(phrases.VISITORS))
        rows = [[client.kind, *client.cells] for client in visitors]
        mode = drill.all_settings.get("typo3_mode")
        place = drill.all_settings.get("site", "the web node")
        title = f"Visitors of {place}" + (f', typo3.mode "{mode}"' if mode else "")
        yield Table(title, headings, rows)
    if edits := edit_results(drill):
        yield Table("Edits of the TYPO3 site", _number_headings(phrases.EDITS), [edits.cells])


def _number_headings(names: Mapping[str, str]) -> tuple[str, ...]:
    """Return headings of numbers, with a line break after the first word."""
    return tuple(">" + name.replace(" ", "\n", 1) for name in names.values())


def visitor_results(drill: Drill) -> list[WebResults]:
    """Return the results of each kind of client that requests pages."""
    results = []
    for client in client_figures(drill):
        pages = [figures.pages for figures in client.rounds if figures.pages]
        locks = [figures.locks for figures in client.rounds if figures.locks]
        if pages:
            counts = {
                "requests": sum(sum(page.statuses.values()) for page in pages),
                "errors": sum(page.errors for page in pages),
                "most_errors": max(page.errors for page in pages),
                "late_errors": sum(page.late_errors for page in pages),
                "logged_out": sum(page.logged_out for page in pages),
                "went_back": sum(page.went_back for page in pages),
                "doubled": sum(lock.doubled for lock in locks) if locks else None,
            }
            if client.kind == phrases.SITE_PAGE:  # these visitors have no sessions
                counts |= {"logged_out": None, "went_back": None}
            results.append(WebResults(client.kind, counts))
    return results


def edit_results(drill: Drill) -> WebResults | None:
    """Return the results of the edits of a TYPO3 site; None without edits."""
    clients = [figures for client in client_figures(drill) for figures in client.rounds]
    edits = [figures.edits for figures in clients if figures.edits]
    if not edits:
        return None
    counts = {
        "saved": sum(edit.saved for edit in edits),
        "edits_lost": sum(edit.lost for edit in edits),
        "outdated": sum(figures.pages.outdated for figures in clients if figures.pages),
        "stale": sum(len(edit.stale) for edit in edits),
        "unserved": sum(len(edit.unserved) for edit in edits),
    }
    return WebResults("typo3-editor", counts)


def typical_round(drill: Drill) -> int:
    """Return the number of a round that is not valid, else of the one nearest to the median."""

    def rank(number: int) -> tuple[bool, float]:
        result = drill.rounds[number - 1]
        return result.verdict is CheckResult.VALID, abs(
            (result.rto_s or 0) - (drill.recovery_s or 0)
        )

    return min(range(1, len(drill.rounds) + 1), key=rank)


def lead_drill(files: Sequence[DrillFile]) -> Drill | None:
    """Return the drill that opens a report.

    That is one that failed, else the newest. A series begins with its usual `kill`.
    """
    drills = [file.drill for file in files if file.drill.is_judged and file.drill.rounds]
    drills.sort(key=lambda drill: drill.started or "", reverse=True)
    if not all(file.path.match(RECORDS) for file in files):
        drills.sort(key=lambda it: (it.fault != "kill", it.settings.get("handover") is False))
    return min(drills, key=lambda drill: not drill.fails, default=None)


@dataclass(frozen=True)
class Summary:
    """The totals of a report."""

    drills: tuple[Drill, ...]

    @property
    def judged(self) -> list[Drill]:
        return [drill for drill in self.drills if drill.is_judged]

    @property
    def verdict(self) -> CheckResult:
        """Return the worst verdict that counts; `unknown` without any."""
        return worst([drill.verdict for drill in self.judged])

    @property
    def rounds(self) -> int:
        return sum(len(drill.rounds) for drill in self.judged)

    @property
    def acknowledged(self) -> int:
        return sum(drill.acknowledged for drill in self.judged)

    @property
    def lost(self) -> int:
        """Return the number of lost writes, not counting comparisons."""
        return sum(drill.lost for drill in self.judged)

    @property
    def sentence(self) -> str:
        """Return the number of drills by verdict, the worst first."""
        if not self.judged:
            return "No drill has a verdict that counts."
        counts = Counter(drill.kind for drill in self.drills)
        order = ("invalid", "unknown", "valid", "comparison", "not applicable")
        labels = {"comparison": "only for comparison"}
        verdicts = ", ".join(
            f"{counts[kind]} {labels.get(kind, kind)}" for kind in order if counts[kind]
        )
        return f"{phrases.count_of(len(self.drills), 'drill')}: {verdicts}."

    @property
    def span(self) -> str:
        """Return the start times of the first and the last drill."""
        times = sorted(drill.started for drill in self.drills if drill.started)
        return " to ".join(dict.fromkeys((times[0], times[-1]))) if times else ""

    @property
    def facts(self) -> list[tuple[str, str]]:
        """Return versions, providers, inventories, machines and modes of the TYPO3 site.

        Each has all its values.
        """
        values: dict[str, dict[str, None]] = defaultdict(dict)
        for drill in self.drills:
            for version in drill.versions:
                values[drill.server][version] = None
            place = {
                "provider": drill.provider,
                "inventory": drill.inventory or None,
                "typo3.mode": drill.all_settings.get("typo3_mode"),
            }
            for name, value in (place | drill.environment).items():
                if value is not None:
                    values[name.replace("_", "-")][str(value)] = None
        return [(name, ", ".join(texts)) for name, texts in values.items()]
