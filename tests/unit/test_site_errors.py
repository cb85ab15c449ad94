"""The limit on errors in the drills of a site through the proxy can say no."""

from redis_ha.drill.history import Operation, Outcome
from tests.suites.support.site_drills import most_running


def request(from_s: float, to_s: float, outcome: Outcome = Outcome.FAILED) -> Operation:
    return Operation("typo3-page-1", "/", from_s, to_s, outcome)


def test_requests_that_one_closing_ends_are_allowed() -> None:
    assert most_running([request(0, 3), request(1, 3.1), request(2, 3.2)]) == 3


def test_requests_that_fail_one_after_the_other_are_not() -> None:
    served = request(5, 6, Outcome.ACKNOWLEDGED)
    assert most_running([request(0, 1), request(2, 3), request(3.5, 4), served]) == 1
