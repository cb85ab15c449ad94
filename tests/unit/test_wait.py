from itertools import count, islice
from threading import current_thread

import pytest

from redis_ha.errors import TimedOut
from redis_ha.wait import pause_until, poll, ticks, wait_until


class Clock:
    """A clock that only sleeping moves. It ignores threads that earlier tests have left."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch) -> None:
        self.now_s, self._thread = 100.0, current_thread()
        monkeypatch.setattr("time.monotonic", lambda: self.now_s)
        monkeypatch.setattr("time.sleep", self.sleep)

    def sleep(self, seconds: float) -> None:
        if current_thread() is self._thread:
            self.now_s += seconds


@pytest.fixture
def clock(monkeypatch: pytest.MonkeyPatch) -> Clock:
    return Clock(monkeypatch)


def test_accepted_result_is_returned(clock: Clock) -> None:
    numbers = count()
    values = wait_until(
        lambda: next(numbers), accept=lambda n: n == 3, what="three", timeout_s=5, interval_s=0.5
    )
    assert (values, clock.now_s) == (3, 101.5)


def test_first_accepted_result_needs_no_sleep(clock: Clock) -> None:
    assert wait_until(lambda: "there", what="it is there", timeout_s=0) == "there"
    assert clock.now_s == 100


def test_timeout_has_the_condition_and_the_last_result(clock: Clock) -> None:
    numbers = count()
    with pytest.raises(
        TimedOut, match=r"^timed out after 2 s; expected: a quorum; last seen: 4 votes$"
    ):
        wait_until(
            lambda: next(numbers),
            accept=lambda n: n > 10,
            show=lambda n: f"{n} votes",
            what="a quorum",
            timeout_s=2,
            interval_s=0.5,
        )


def test_error_of_the_probe_is_raised(clock: Clock) -> None:
    def probe() -> bool:
        raise ValueError("broken")

    with pytest.raises(ValueError, match="broken"):
        wait_until(probe, what="never", timeout_s=5)


def test_ticks_have_a_constant_interval(clock: Clock) -> None:
    values = []
    for at_s in islice(ticks(1.0), 3):
        values.append(at_s)
        clock.sleep(0.75)
    assert values == [100, 101, 102]


def test_missed_ticks_are_skipped(clock: Clock) -> None:
    values = []
    for at_s in islice(ticks(1.0), 4):
        values.append(at_s)
        if len(values) == 1:
            clock.sleep(10)
    assert values == [100, 110, 110, 111]


def test_pause_ends_at_its_time(clock: Clock) -> None:
    pause_until(101.5)
    pause_until(99)
    assert clock.now_s == 101.5


@pytest.mark.parametrize(("expected", "result", "at_s"), [(1, 1, 100.5), (9, 2, 101)])
def test_last_result_is_returned_after_the_timeout(
    expected: int, result: int, at_s: float, clock: Clock
) -> None:
    numbers = count()
    value = poll(lambda: next(numbers), accept=lambda n: n == expected, timeout_s=1, interval_s=0.5)
    assert (value, clock.now_s) == (result, at_s)
