"""The report in GitHub's Markdown, as the summary of a CI job."""

import re
from collections.abc import Iterable, Iterator, Sequence
from html import escape

from redis_ha.drill.record import Drill, Round
from redis_ha.report import model, phrases
from redis_ha.report.model import MatrixCell

SPECIAL = re.compile(r"([\\`*_{}\[\]()#!|~@])")
WRITES = {"confirmed": "acknowledged", **{name: name for name in phrases.WRITES[2:-1]}}
"""The fields of `Writes` by their headings."""
ROUND = (
    *("round", "verdict", "master", *phrases.STEPS.values()),
    *("recovery", "predicted", "outlier", *WRITES, "problems"),
)


def render(drills: Sequence[Drill]) -> str:
    """Return the report."""
    summary = model.Summary(tuple(drills))
    parts = [
        "# redis-ha drills",
        f"**{_sign(summary.verdict)}** · {_text(summary.sentence)}",
        f"{phrases.count_of(summary.rounds, 'round')}, {phrases.number_of(summary.acknowledged)} "
        f"confirmed writes, **{phrases.number_of(summary.lost)} lost**."
        + "".join(
            f" {f'{route}without'.capitalize()} `WAIT`: {losses}."
            for route, losses, _ in phrases.without_wait(summary.judged)
        ),
        " · ".join(f"{_text(name)} {_text(value)}" for name, value in summary.facts),
        _matrix(drills),
        *_client_comparison(drills),
        *map(_drill, drills, model.drill_titles(drills)),
    ]
    return "\n\n".join(parts) + "\n"


def _matrix(drills: Sequence[Drill]) -> str:
    matrix = model.build_matrix(drills)
    headings = ["fault and target", *(column.title for column in matrix.columns)]
    return _table(
        headings, ([_text(title), *map(_cell, row)] for title, row in matrix.rows.items())
    )


def _client_comparison(drills: Sequence[Drill]) -> Iterator[str]:
    """Yield the comparison of clients, if a drill had third-party clients."""
    rows = [
        [
            _text(title),
            _text(client.kind),
            phrases.gap_text(client),
            *map(phrases.number_of, (client.errors, *map(client.total, ("acknowledged", "lost")))),
        ]
        for title, clients in model.compare_by_fault(drills)
        for client in clients
    ]
    if rows:
        yield _table(["drill", *phrases.COMPARED], rows)


def _cell(cell: MatrixCell) -> str:
    if not cell.drills:
        return "not run"
    result = cell.result
    if not result:
        return f"{_sign(cell.kind)}: {_text(cell.reason)}"
    lost = f", **{phrases.number_of(result.lost)} lost**" if result.lost else ""
    lost += phrases.proxy_loss_text(result.lost_through_proxy)
    unrecovered = f", {result.unrecovered} without recovery" if result.unrecovered else ""
    rounds = phrases.count_of(len(result.rounds), "round")
    return f"{_sign(cell.kind)}, {phrases.recovery_text(result)}, {rounds}{unrecovered}{lost}"


def _drill(drill: Drill, title: str) -> str:
    """Return a drill with its rounds, expanded if something is wrong."""
    summary = f"{_html(title)}: {_sign(drill.kind)}"
    if not drill.is_applicable:
        return _details(summary, _text(drill.reason or ""))
    summary += f", {phrases.recovery_text(drill)}, {phrases.count_of(drill.lost, 'write')} lost"
    summary += phrases.proxy_loss_text(drill.lost_through_proxy)
    parts = [_text(drill.reason)] if drill.reason else []
    parts.append(_table(ROUND, map(_round, range(1, len(drill.rounds) + 1), drill.rounds)))
    parts += map(_text, _notes(drill))
    for table in model.web_tables(drill):
        headings = [heading.removeprefix(">") for heading in table.headings]
        parts.append(_table(headings, (map(_text, row) for row in table.rows)))
    is_open = drill.kind not in ("valid", "comparison")
    text = "\n\n".join(parts)
    return _details(f"{summary}{phrases.unknown_text(drill.unknown)}", text, is_open=is_open)


def _notes(drill: Drill) -> Iterator[str]:
    """Yield why guards did not hand over, and the errors that each kind of client got."""
    for number, result in enumerate(drill.rounds, 1):
        if result.declined:
            yield f"In round {number} {phrases.declined_text(result)}."
    yield from (f"Note: {line}." for line in phrases.proxy_obstacles([drill]))
    texts = {client.kind: phrases.refusals_text(client) for client in model.client_figures(drill)}
    if refusals := "; ".join(f"{kind} {text}" for kind, text in texts.items() if text):
        yield f"Refused writes: {refusals}."


def _details(summary: str, text: str, *, is_open: bool = False) -> str:
    state = " open" if is_open else ""
    return f"<details{state}><summary>{summary}</summary>\n\n{text}\n\n</details>"


def _round(number: int, result: Round) -> list[str]:
    return [
        str(number),
        _sign(result.verdict),
        _text(phrases.masters_text(result)),
        *(phrases.seconds(getattr(result.phases, key)) for key in phrases.STEPS),
        phrases.round_text(result),
        phrases.seconds(result.predicted_s),
        _text(phrases.outlier_text(result)),
        *(phrases.number_of(getattr(result.writes, name)) for name in WRITES.values()),
        _text("; ".join(result.problems)),
    ]


def _table(headings: Sequence[str], rows: Iterable[Iterable[str]]) -> str:
    """Return a table; the cells are Markdown already."""
    lines = [[_text(heading) for heading in headings], ["---"] * len(headings), *rows]
    return "\n".join(f"| {' | '.join(line)} |" for line in lines)


def _sign(kind: str) -> str:
    return f"{phrases.SIGNS[kind]} {kind}"


def _text(text: str) -> str:
    """Escape Markdown and HTML, and put the text on one line."""
    return SPECIAL.sub(r"\\\1", _html(text))


def _html(text: str) -> str:
    return escape(" ".join(text.split()), quote=False)
