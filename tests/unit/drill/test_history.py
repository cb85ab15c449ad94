"""Operations and intervals."""

import csv
import io

import pytest

from redis_ha.drill.history import (
    COLUMNS,
    LONGEST_S,
    History,
    Operation,
    Outcome,
    per_interval,
    to_row,
)
from tests.unit.builders import operation


def history_lines(operations: list[Operation]) -> list[str]:
    """Return the lines of the history file for these operations."""
    text = io.StringIO()
    rows = csv.writer(text)
    rows.writerow(COLUMNS)
    rows.writerows(to_row(op) for op in operations)
    return text.getvalue().splitlines(keepends=True)


def test_history_file_is_read_as_written() -> None:
    operations = [
        operation(1.25, took_s=0.5),
        Operation("naive-1", "key", 1.0, 2.0, Outcome.FAILED, None, 'READONLY, "really"'),
    ]
    history = History()
    lines = history_lines(operations)
    history.read(lines[:2])
    history.read(lines[2:])
    assert list(history) == operations


def test_history_selects_operations_by_kind() -> None:
    writes = [operation(1), operation(2, client="naive-1", outcome=Outcome.FAILED)]
    reads = [
        operation(3, client="reader-1", outcome=Outcome.STALE),
        operation(4, client="reader-1", outcome=Outcome.FRESH),
    ]
    unanswered = operation(5, client="reader-1", outcome=Outcome.FAILED)
    history = History([*writes, *reads, unanswered])
    assert history.writes() == writes
    assert history.writes("naive") == writes[1:]
    assert history.reads() == reads
    assert history.kinds() == ["sentinel", "naive"]
    assert len(history) == 5


def test_pages_of_site_are_no_writes() -> None:
    write, page = operation(1), operation(2, None, Outcome.FAILED, client="typo3-page-1")
    history = History([write, page])
    assert history.writes() == [write]
    assert history.writes("typo3-page") == [page]
    assert history.kinds() == ["sentinel", "typo3-page"]
    assert history.last_failure() == page


@pytest.mark.parametrize(
    ("operations", "key"),
    [
        ([operation(1, "redis2"), operation(7, "redis2"), operation(6, "redis2")], "at:6"),
        ([operation(6, "redis1"), operation(7, "redis3")], "at:7"),
        ([operation(6, "redis2", Outcome.FAILED)], None),
        ([operation(6, "redis2", Outcome.INDETERMINATE)], None),
        ([operation(5, "redis2")], "at:5"),
        ([operation(6, "redis2", client="naive-1"), operation(7, "redis2")], "at:7"),
        ([], None),
    ],
    ids=[
        *("the earliest, not before", "not on the old master", "not when refused"),
        *("not without an answer", "at the moment", "not another kind", "none"),
    ],
)
def test_first_write_on_another_node_is_found(operations: list[Operation], key: str | None) -> None:
    first = History(operations).acknowledged_elsewhere("redis1", 5, {"sentinel"})
    assert (first and first.key) == key


def test_write_sent_before_given_time_is_ignored() -> None:
    history = History([operation(6, took_s=2), operation(7), operation(8, client="role-1")])
    first = history.acknowledged_after(5)
    assert first is not None
    assert first.key == "at:7"
    assert history.acknowledged_after(7.5, {"sentinel"}) is None


def test_writes_are_grouped_by_end_time() -> None:
    series = per_interval(
        [
            operation(9.85, took_s=0.001),
            operation(9.86, took_s=0.003),
            operation(9.87, took_s=0.010),
            operation(10.02, outcome=Outcome.FAILED),
            operation(10.15, outcome=Outcome.INDETERMINATE),
            operation(10.19, took_s=0.25),
        ],
        since_s=10.0,
    )
    assert (series.from_s, series.step_s) == (-0.2, 0.1)
    assert series.acknowledged == (3, 0, 0, 1)
    assert series.failed == (0, 0, 1, 1)
    assert [ms and round(ms) for ms in series.median_ms] == [3, None, None, 250]
    assert [ms and round(ms) for ms in series.worst_ms] == [10, None, None, 250]


def test_no_intervals_without_writes() -> None:
    assert per_interval([], 10.0).acknowledged == ()


def test_number_of_intervals_is_limited() -> None:
    series = per_interval([operation(0), operation(10 * LONGEST_S)], since_s=0.0)
    assert len(series.acknowledged) == int(LONGEST_S * 10) + 1
    assert sum(series.acknowledged) == 1
