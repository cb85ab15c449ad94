"""The times that follow from `down-after-milliseconds` and the lag."""

import pytest

from redis_ha.guard.timing import Timing
from tests.suites.support.disturbances import short_outage_s


@pytest.mark.parametrize(
    ("timing", "stall_s", "outage_s", "fenced_s", "unfenced_s"),
    [
        pytest.param(Timing(2, 5), 1.5, 1.5, 2.5, 7, id="shipped"),
        pytest.param(Timing(5, 6), 4.5, 3, 5.5, 8, id="a longer down-after"),
        pytest.param(Timing(10, 3), 2, 1.5, 5, 5, id="the lag is the limit"),
        pytest.param(Timing(1, 1), 0, 0, 2.5, 3, id="below 2 s"),
    ],
)
def test_times_of_a_set(timing, stall_s, outage_s, fenced_s, unfenced_s):
    assert (timing.short_stall_s, short_outage_s(timing)) == (stall_s, outage_s)
    assert (timing.stop_s(is_fenced=True), timing.stop_s(is_fenced=False)) == (fenced_s, unfenced_s)
