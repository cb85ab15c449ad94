"""What the pages show of the comparison with Sentinel alone: one row for each fault.

`comparison.md` and `ordinary.md` beside this file are the tables that `nox -s comparison` has
written to `reports/`. Run this module to copy the rows of a new run into them.
"""

import textwrap
from collections import defaultdict
from pathlib import Path

from redis_ha.report import REPORTS
from tests.unit.docs.pages import CELLS
from tests.unit.docs.reference_run import table

MEASURED = Path(__file__).with_suffix(".md")
ORDINARY = MEASURED.with_name("ordinary.md")
LINE_LENGTH = 100
Row = dict[str, str]
FIGURES = ("pause", "lost", "unconfirmed")
KEPT = "a kept connection writes again"
ORDINARY_TITLE = "The ordinary clients lost this many of their acknowledged writes:"
HEADLINE = {
    "`kill`": "the master crashes",
    "`switchover`": "a planned change of master",
    "`hang`": "the master hangs",
    "`partition`": "the master is cut off",
    "`kill` while the replica with the newest data is in maintenance": (
        "the master crashes while the best replica is in maintenance"
    ),
}
"""The faults in the README, and their names there."""


def headline(measured: str, ordinary: str) -> str:
    """Return the README's table: the pauses of confirmed writes, and losses of ordinary clients."""
    pauses = {sets[0]["fault"]: [f"{one['pause']} s" for one in sets] for sets in _faults(measured)}
    runs = _runs_by_fault(ordinary)
    rows = [(name, *pauses[fault], *map(_loss, runs[fault])) for fault, name in HEADLINE.items()]
    sets = ("redis-ha", "Sentinel alone")
    head = ("fault", *(f"{figure} with {name}" for figure in ("pause", "lost") for name in sets))
    return table(head, "lrrrr", rows)


def summary(measured: str) -> str:
    """Return both sets side by side."""
    faults = _faults(measured)
    columns = [f"{name}: {kind}" for name in FIGURES for kind in ("guards", "plain")]
    cells = [
        (sets[0]["fault"], *(one[name] for name in FIGURES for one in sets)) for sets in faults
    ]
    stranded = [
        f"{sets[0]['fault']} ({one['set']})" for sets in faults for one in sets if one[KEPT] == "no"
    ]
    exceptions = f", except these: {'; '.join(stranded)}" if stranded else ", on both sets"
    sentence = f"The client that keeps its connection wrote again after every fault{exceptions}."
    return (
        f"{table(('fault', *columns), 'l' + 'r' * len(columns), cells)}\n"
        f"{textwrap.fill(sentence, LINE_LENGTH)}\n"
    )


def ordinary_summary(ordinary: str) -> str:
    """Return the losses of the ordinary clients, summed over all servers."""
    head = ("fault", "servers", "rounds", "lost: proxy", "lost: plain")
    rows = [
        (
            fault,
            _servers(proxy),
            str(_total(proxy, "rounds")),
            *map(_loss, (proxy, plain)),
            *(str(_total(runs, "shared locks")) for runs in (proxy, plain)),
        )
        for fault, (proxy, plain) in _runs_by_fault(ordinary).items()
    ]
    return table((*head, "shared locks: proxy", "shared locks: plain"), "llrrrrr", rows)


def _runs_by_fault(ordinary: str) -> dict[str, tuple[list[Row], list[Row]]]:
    """Return the lines of each fault: those with the proxy, and those of the plain set."""
    runs: dict[str, tuple[list[Row], list[Row]]] = defaultdict(lambda: ([], []))
    for proxy, plain in _faults(ordinary):
        runs[proxy["fault"]][0].append(proxy)
        runs[proxy["fault"]][1].append(plain)
    return dict(runs)


def _servers(runs: list[Row]) -> str:
    return "; ".join(sorted(run["server"] for run in runs))


def _total(runs: list[Row], column: str) -> int:
    return sum(int(run[column]) for run in runs)


def _loss(runs: list[Row]) -> str:
    return f"{_total(runs, 'lost'):,} of {_total(runs, 'acknowledged'):,}"


def merged(old: str, new: str) -> str:
    """Return the old table with the rows of the new one. Each fault has two lines.

    The first two cells identify them: the fault, and the server if the table has that column.
    """
    lines = (old + new).splitlines(keepends=True)
    pairs = zip(lines[::2], lines[1::2], strict=True)
    return "".join({tuple(_cells(first)[:2]): first + second for first, second in pairs}.values())


def _faults(measured: str) -> list[tuple[Row, Row]]:
    head, _, *lines = (_cells(line) for line in measured.splitlines())
    rows = [dict(zip(head, line, strict=True)) for line in lines]
    return [*zip(rows[::2], rows[1::2], strict=True)]


def _cells(line: str) -> list[str]:
    return [cell.strip() for cell in CELLS.split(line)[1:-1]]


if __name__ == "__main__":
    for path in (MEASURED, ORDINARY):
        path.write_text(merged(path.read_text(), (REPORTS / path.name).read_text()))
