"""The pauses between full syncs that do not fit on the disk."""

import pytest

from redis_ha.guard.backoff import SyncBackoff


def attempts(backoff, *, syncs_each=1, seconds=600):
    """Try once a second, and return how many attempts are allowed."""
    count = 0
    for now_s in range(seconds):
        count += backoff.allows("first", count * syncs_each, 0, now_s)
    return count


def test_failing_syncs_slow_down_to_one_a_minute():
    assert attempts(SyncBackoff()) == 16


def test_each_failed_sync_of_an_attempt_lengthens_the_pause():
    assert [attempts(SyncBackoff(), syncs_each=count, seconds=30) for count in (1, 3)] == [6, 3]


def test_failed_handshake_is_repeated_at_once():
    assert attempts(SyncBackoff(), syncs_each=0) == 600


@pytest.mark.parametrize(
    ("run_id", "free_mib", "was_linked", "is_allowed"),
    [
        ("first", 0, False, False),
        ("first", 1, False, True),
        ("second", 0, False, True),
        ("first", 0, True, True),
    ],
)
def test_free_space_a_new_master_or_a_link_ends_the_pause(run_id, free_mib, was_linked, is_allowed):
    backoff = SyncBackoff()
    syncs = attempts(backoff)
    if was_linked:
        backoff.reset()
    assert backoff.allows(run_id, syncs, free_mib, 600) == is_allowed
