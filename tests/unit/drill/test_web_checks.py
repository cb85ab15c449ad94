"""Edits, session locks and pages of web clients."""

from dataclasses import replace

import pytest

from redis_ha.drill.checks import CLOCK_S, Edits, Locks, Pages, edits, locks, pages
from redis_ha.drill.history import Operation, Outcome
from redis_ha.drill.web_history import LOGGED_OUT, OLD_TEXT, WENT_BACK, EditedPage
from tests.unit.builders import operation


def key(story: int, number: int) -> str:
    return f"redis-ha:drill:ab12:typo3-editor-1:{story}.{number}"


def edit(story: int, number: int, outcome: Outcome = Outcome.ACKNOWLEDGED) -> Operation:
    return operation(float(number), None, outcome, client="typo3-editor-1", key=key(story, number))


def shown(story: int, record: int | None, page: int | None) -> EditedPage:
    """Return a page by the numbers of the edits in its record and on the page; None for none."""
    record_text, page_text = (
        None if number is None else key(story, number) for number in (record, page)
    )
    return EditedPage(record_text, page_text)


SAVED = [edit(1, 1), edit(2, 2), edit(1, 3)]


def test_current_pages_are_not_stale() -> None:
    edited_pages = {"/story-1": shown(1, 3, 3), "/story-2": shown(2, 2, 2)}
    assert edits(SAVED, edited_pages) == Edits(saved=3)


def test_a_page_that_shows_an_older_edit_is_stale() -> None:
    edited_pages = {"/story-1": shown(1, 3, 1), "/story-2": shown(2, 2, None)}
    assert edits(SAVED, edited_pages) == Edits(saved=3, stale=("/story-1", "/story-2"))


def test_edits_newer_than_record_are_lost() -> None:
    edited_pages = {"/story-1": shown(1, None, None), "/story-2": shown(2, 2, 2)}
    assert edits(SAVED, edited_pages).lost == 2
    assert edits(SAVED, {"/story-1": shown(1, 1, 1)}).lost == 1


def test_unacknowledged_edit_is_never_lost() -> None:
    attempted = [edit(1, 1), edit(1, 2, Outcome.INDETERMINATE)]
    assert edits(attempted, {"/story-1": shown(1, 2, 2)}) == Edits(saved=1)
    assert edits(attempted, {"/story-1": shown(1, 1, 1)}) == Edits(saved=1)


def test_page_older_than_record_is_stale_despite_failed_edit() -> None:
    attempted = [edit(1, 1), edit(1, 2, Outcome.INDETERMINATE)]
    assert edits(attempted, {"/story-1": shown(1, 2, 1)}).stale == ("/story-1",)


def test_page_that_is_not_served_is_not_stale() -> None:
    result = edits(SAVED, {"/story-1": EditedPage(key(1, 3), None, served=False)})
    assert (result.stale, result.unserved, result.lost) == ((), ("/story-1",), 0)


def hold(lock: str, holder: str, from_s: float, to_s: float) -> Operation:
    return Operation(holder, f"drill:{lock}:{holder}.1", from_s, to_s, Outcome.HELD, "redis1")


FIRST, SECOND = "php-lock-1", "php-lock-2"
CONSECUTIVE = [hold("lock-1", FIRST, 1.0, 2.0), hold("lock-1", SECOND, 2.01, 3.0)]


def test_consecutive_holders_are_no_overlap() -> None:
    assert locks(CONSECUTIVE) == Locks(holds=2)
    assert locks(reversed(CONSECUTIVE)) == Locks(holds=2)
    assert locks([]) == Locks()


def test_locks_of_two_sessions_are_no_overlap() -> None:
    holds = [hold("lock-1", FIRST, 1.0, 2.0), hold("lock-2", SECOND, 1.0, 2.0)]
    assert locks(holds) == Locks(holds=2)


@pytest.mark.parametrize(
    ("from_s", "to_s", "overlap_s"),
    [(1.5, 2.5, 0.5), (1.2, 1.4, 0.2), (1.0, 2.0, 1.0), (0.5, 3.0, 1.0)],
    ids=["the end of the first", "within the first", "the same time", "around the first"],
)
def test_overlapping_holders_are_counted(from_s: float, to_s: float, overlap_s: float) -> None:
    result = locks([*CONSECUTIVE[:1], hold("lock-1", SECOND, from_s, to_s)])
    assert (result.holds, result.doubled) == (2, 1)
    assert result.doubled_s == pytest.approx(overlap_s)


def test_every_overlap_with_long_holder_counts() -> None:
    result = locks([hold("lock-1", FIRST, 0.0, 9.0), *CONSECUTIVE])
    assert (result.holds, result.doubled) == (3, 2)


def test_overlap_below_clock_precision_is_ignored() -> None:
    holds = [hold("lock-1", FIRST, 1.0, 2.0), hold("lock-1", SECOND, 2.0 - CLOCK_S / 2, 3.0)]
    assert locks(holds) == Locks(holds=2)


FAULT_S = 100.0


def page(at_s: float, error: str | None = None, outcome: Outcome | None = None) -> Operation:
    """Return a page that ended `at_s` after the fault; without an error it was served."""
    default = {None: Outcome.ACKNOWLEDGED, "refused": Outcome.FAILED}.get(error)
    result = outcome or default or Outcome.INDETERMINATE
    return replace(operation(FAULT_S + at_s, outcome=result, client="php-session-1"), error=error)


def test_served_pages_have_no_errors() -> None:
    assert pages([page(-1), page(1), page(4)], FAULT_S, 3.0) == Pages(statuses={"200": 3})


def test_failed_pages_are_counted_by_status() -> None:
    requests = [page(-1, "503"), page(1, "503"), page(2, "502"), page(3, "refused"), page(3.4)]
    result = pages(requests, FAULT_S, 3.0)
    assert result.statuses == {"200": 1, "502": 1, "503": 2, "refused": 1}
    assert (result.errors, result.last_error_s, result.late_errors) == (4, 3.0, 0)


def test_errors_after_first_write_are_late() -> None:
    requests = [page(3.5, "503"), page(3.51, "503"), page(9.0, "500")]
    assert pages(requests, FAULT_S, 3.0).late_errors == 2
    assert pages(requests, FAULT_S, None).late_errors == 0


def test_error_before_fault_is_not_last_error() -> None:
    result = pages([page(-1, "503"), page(1)], FAULT_S, 3.0)
    assert (result.errors, result.last_error_s) == (1, None)


def test_served_pages_with_wrong_session_are_counted() -> None:
    good = Outcome.ACKNOWLEDGED
    requests = [page(1, LOGGED_OUT, good), page(2, WENT_BACK, good), page(3, WENT_BACK, good)]
    result = pages(requests, FAULT_S, 3.0)
    assert (result.logged_out, result.went_back, result.errors) == (1, 2, 0)
    assert result.statuses == {"200": 3}


def test_served_pages_with_old_text_are_counted() -> None:
    result = pages([page(1), page(2, OLD_TEXT, Outcome.ACKNOWLEDGED)], FAULT_S, 3.0)
    assert (result.outdated, result.errors) == (1, 0)
