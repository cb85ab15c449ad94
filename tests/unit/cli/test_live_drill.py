"""The progress of a drill on a terminal and in a pipe."""

import io
from dataclasses import replace
from types import SimpleNamespace
from typing import cast

import pytest
from rich.console import Console

from redis_ha.cli import drill_tables
from redis_ha.drill.timeline import Phases, RoundMonitor, RoundStatus

BEFORE = RoundStatus("waiting until every client writes", None, Phases(), 12, 0, 0)
DURING = RoundStatus("the fault is active", 2.25, Phases(sdown_s=2.1, odown_s=2.2), 1000, 20, 3)
AFTER = replace(DURING, stage="healing", phases=Phases(2.1, 2.2, 2.3, 2.4, 3.2, 3.3))


def test_status_before_fault_is_one_line() -> None:
    assert list(drill_tables.live_lines(BEFORE).values()) == ["waiting until every client writes …"]


def test_phase_lines_repeat_no_counter() -> None:
    assert list(drill_tables.live_lines(DURING).values()) == [
        "+0.00 s fault",
        "+2.10 s s-down",
        "+2.20 s o-down",
        "the fault is active …",
    ]


def test_phases_are_in_order_of_time() -> None:
    visible_first = replace(AFTER, phases=Phases(promoted_s=2.4, visible_s=0.3))
    names = list(drill_tables.live_lines(visible_first))
    assert names == ["fault", "visible", "promoted", "healing"]


@pytest.mark.parametrize("status", [BEFORE, DURING, AFTER])
def test_live_view_fits_80_columns(status: RoundStatus) -> None:
    console = Console(file=io.StringIO(), width=80, no_color=True)
    with console.capture() as shown:
        console.print(drill_tables.live_view("partition-groups minority", status))
    lines = shown.get().splitlines()
    assert max(map(len, lines)) <= 80
    words = " ".join(lines).split()
    assert {"fault", "s-down", "o-down", "elected", "promoted", "visible", "first"} <= set(words)
    assert f"{status.confirmed:,} writes confirmed" in lines[-1]


def test_pipe_gets_no_line_twice(capsys: pytest.CaptureFixture[str]) -> None:
    statuses = iter([BEFORE, DURING, DURING, *[AFTER] * 1000])
    monitor = SimpleNamespace(title="kill master", status=lambda: next(statuses))
    with drill_tables.LiveDrill("kill master") as shown:
        shown.begin(cast(RoundMonitor, monitor))
        for _ in range(4):
            shown._refresh()
        shown.end("redis1 -> redis2: valid")
    lines = capsys.readouterr().err.splitlines()
    assert lines[0] == "kill master …"
    assert lines[-1] == "  redis1 -> redis2: valid"
    heads = [line.strip() for line in lines]
    assert len(heads) == len(set(heads))
    assert {"+0.00 s fault", "+3.30 s first write", "healing …"} <= set(heads)
