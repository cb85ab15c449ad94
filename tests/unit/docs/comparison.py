"""What the pages show of the comparison with Sentinel alone: one row for each fault.

`comparison.md` beside this file is the table that `nox -s comparison` has written to `reports/`.
Run this module to copy the rows of a new run into it.
"""

from pathlib import Path

from redis_ha.report import REPORTS
from tests.unit.docs.pages import CELLS
from tests.unit.docs.reference_run import table

MEASURED = Path(__file__).with_suffix(".md")
FIGURES = ("pause", "lost", "unconfirmed")
KEPT = "a kept connection writes again"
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


def headline(measured: str) -> str:
    """Return the README's table."""
    figures = {
        guards["fault"]: (
            f"{guards['pause']} s",
            f"{plain['pause']} s",
            guards["lost"],
            plain["lost"],
        )
        for guards, plain in _faults(measured)
    }
    sets = ("redis-ha", "Sentinel alone")
    head = ("fault", *(f"{figure} with {name}" for figure in ("pause", "lost") for name in sets))
    return table(head, "lrrrr", [(name, *figures[fault]) for fault, name in HEADLINE.items()])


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
    return (
        f"{table(('fault', *columns), 'l' + 'r' * len(columns), cells)}\n"
        f"The client that keeps its connection wrote again after every fault{exceptions}.\n"
    )


def merged(old: str, new: str) -> str:
    """Return the old table with the rows of the new one. Each fault has two lines."""
    lines = (old + new).splitlines(keepends=True)
    pairs = zip(lines[::2], lines[1::2], strict=True)
    return "".join({_cells(first)[0]: first + second for first, second in pairs}.values())


def _faults(measured: str) -> list[tuple[dict[str, str], dict[str, str]]]:
    head, _, *lines = (_cells(line) for line in measured.splitlines())
    rows = [dict(zip(head, line, strict=True)) for line in lines]
    return [*zip(rows[::2], rows[1::2], strict=True)]


def _cells(line: str) -> list[str]:
    return [cell.strip() for cell in CELLS.split(line)[1:-1]]


if __name__ == "__main__":
    MEASURED.write_text(merged(MEASURED.read_text(), (REPORTS / MEASURED.name).read_text()))
