"""A long step gets a bar on a terminal, and lines in a log."""

import pytest
from rich.console import Console

from redis_ha import progress
from redis_ha.cli import long_steps
from redis_ha.wait import wait_until


@pytest.fixture
def steps(monkeypatch):
    monkeypatch.setattr(progress, "SHOWN_AFTER_S", 0)
    monkeypatch.setattr(long_steps, "REFRESH_S", 0.01)
    monkeypatch.setattr(long_steps, "LOG_INTERVAL_S", 0.01)
    return long_steps.LongSteps()


def rendered(steps):
    console = Console(width=80)
    with console.capture() as capture:
        console.print(steps)
    return capture.get()


def test_short_step_is_not_shown(monkeypatch):
    monkeypatch.setattr(progress, "SHOWN_AFTER_S", 600)
    with progress.step("redis1", "loading"):
        assert progress.current() == []


@pytest.mark.parametrize(("total", "has_bar"), [(4, True), (0, False)])
def test_terminal_has_a_bar_if_the_total_is_known(steps, total, has_bar):
    lines = []
    with progress.step("redis1", "loading", total) as update:
        update(2)
        with steps.followed(lines.append, is_terminal=True):
            text = wait_until(lambda: rendered(steps).strip(), what="a row", timeout_s=30)
    assert text.startswith("redis1: loading")
    assert ("━" in text, "50%" in text, lines) == (has_bar, has_bar, [])


def test_log_gets_lines(steps):
    lines = []
    with progress.step("redis1", "loading", 4), steps.followed(lines.append, is_terminal=False):
        wait_until(lambda: lines, what="a line", timeout_s=30)
    assert lines[0] == "redis1: loading, 0%"
