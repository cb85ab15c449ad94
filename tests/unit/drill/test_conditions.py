"""A drill says when its times cannot be compared with others."""

from types import SimpleNamespace

import pytest

from redis_ha.drill import conditions
from redis_ha.report import phrases


@pytest.mark.parametrize(("runnable", "is_busy"), [(1, False), (3, False), (9, True)])
def test_machine_is_busy_if_processes_wait_for_a_core(runnable, is_busy, tmp_path, monkeypatch):
    monkeypatch.setattr("os.cpu_count", lambda: 2)
    monkeypatch.setattr(conditions, "LOADAVG", tmp_path / "loadavg")
    conditions.LOADAVG.write_text(f"5.00 5.00 5.00 {runnable}/300 1234\n")
    notes = conditions.notes([], conditions.competing_processes(), None)
    assert ("too busy for reliable times" in "".join(notes)) is is_busy


def test_only_a_load_that_the_drill_has_reduced_is_reported():
    drills = [SimpleNamespace(rounds=[SimpleNamespace(load_share=0.2)])]
    assert "used 20% of the full load" in "".join(conditions.notes(drills, 0, None))
    assert [*conditions.notes(drills, 0, 0.2)] == []


def test_terminal_shows_the_same_time_as_the_report_of_the_record():
    assert phrases.resumed_text(5.4252) == phrases.resumed_text(5.425)
