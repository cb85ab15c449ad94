"""What docs/results.md shows of the comparison with Sentinel alone: one row for each fault.

`comparison.md` beside this file is the table that `nox -s comparison` has written to `reports/`.
"""

from pathlib import Path

from tests.unit.docs.pages import CELLS
from tests.unit.docs.reference_run import table

MEASURED = Path(__file__).with_suffix(".md")
FIGURES = ("pause", "lost", "unconfirmed", "changes")
KEPT = "a kept connection writes again"


def summary(measured: str) -> str:
    """Return both sets side by side."""
    head, _, *lines = (_cells(line) for line in measured.splitlines())
    rows = [dict(zip(head, line, strict=True)) for line in lines]
    faults = [*zip(rows[::2], rows[1::2], strict=True)]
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


def _cells(line: str) -> list[str]:
    return [cell.strip() for cell in CELLS.split(line)[1:-1]]
