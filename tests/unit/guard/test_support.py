"""The deadlines of the fence."""

import pytest

from redis_ha.guard.support import Link, Opinion, Patience, Stall, follow_link, supported_until

NOW_S, PATIENCE = 100, Patience(2)
FINE = Opinion(NOW_S, reached_s=NOW_S, names_it=True, is_down=False, quorum=2, down_after_s=2)
SLOW = FINE._replace(asked_s=NOW_S - 1.2, reached_s=NOW_S - 1.5)
SILENT = FINE._replace(asked_s=NOW_S - 2.1, reached_s=NOW_S - 2.1)
WAITING = FINE._replace(reached_s=NOW_S - 2.1)
DOWN, ELSEWHERE = FINE._replace(is_down=True), FINE._replace(names_it=False)


def is_supported(opinions, patience=PATIENCE):
    return supported_until(opinions, len(opinions), patience) > NOW_S


@pytest.mark.parametrize(
    ("opinions", "quorum", "expected"),
    [
        pytest.param([FINE, FINE, SILENT], 2, True, id="one is silent"),
        pytest.param([FINE, SLOW, SLOW], 2, True, id="slow replies"),
        pytest.param([FINE, SILENT, SILENT], 3, False, id="most are silent"),
        pytest.param([FINE, ELSEWHERE, ELSEWHERE], 3, False, id="most name another"),
        pytest.param([FINE, DOWN, DOWN], 2, False, id="a quorum finds it down"),
        pytest.param([FINE, DOWN, DOWN], 3, True, id="no quorum finds it down"),
        pytest.param([FINE, WAITING, WAITING], 2, False, id="a quorum is about to"),
        pytest.param([FINE] * 3 + [SILENT, DOWN], 2, False, id="a quorum below the majority"),
        pytest.param([FINE] * 3 + [SILENT, DOWN], 3, True, id="five with a quorum of 3"),
        pytest.param([FINE, FINE, SILENT, SILENT], 3, False, id="half are no majority"),
        pytest.param([FINE, DOWN, DOWN], 4, True, id="a quorum that is never reached"),
    ],
)
def test_support_of_the_sentinels(opinions, quorum, expected):
    assert is_supported([opinion._replace(quorum=quorum) for opinion in opinions]) is expected


def test_sentinel_that_has_never_answered_is_silent():
    assert supported_until([FINE] * 3, 5, PATIENCE) < NOW_S
    assert supported_until([], 3, PATIENCE) < NOW_S


def test_busy_master_loses_the_support_of_silent_sentinels_earlier():
    busy, answering = Patience(2, lead_s=1), SLOW._replace(asked_s=NOW_S)
    assert not is_supported([FINE, SLOW, SLOW], busy)
    assert is_supported([FINE, answering, answering], busy)


@pytest.mark.parametrize(
    ("stall", "expected"),
    [
        pytest.param(Stall(NOW_S - 2, NOW_S - 0.3), True, id="it has just ended"),
        pytest.param(Stall(NOW_S - 2, NOW_S - 0.5), False, id="half a second later"),
        pytest.param(Stall(NOW_S - 0.6, NOW_S), False, id="they were overdue before it"),
    ],
)
def test_sentinels_get_time_after_a_stall_of_the_guard(stall, expected):
    assert is_supported([FINE, SILENT, SILENT], Patience(2, stalls=[stall])) is expected


BEHIND = Link(since_s=0, alive_s=NOW_S - 5, acked=7, lag=1, received=7, sent=9)
IDLE = BEHIND._replace(sent=7)


@pytest.mark.parametrize(
    ("before", "acked", "lag", "received", "silent_s"),
    [
        pytest.param(None, 7, 9, None, 0, id="a new link gets time"),
        pytest.param(BEHIND, 7, 1, 7, 5, id="no news"),
        pytest.param(BEHIND, 7, 1, None, 5, id="no news and no report"),
        pytest.param(BEHIND, 8, 1, 7, 0, id="a new offset"),
        pytest.param(BEHIND, 7, 0, 7, 0, id="a shorter lag"),
        pytest.param(BEHIND, 8, 4, 7, 3, id="old news after a stall of the guard"),
        pytest.param(BEHIND, 7, 1, 8, 0, id="it receives data"),
        pytest.param(BEHIND, 7, 2, 8, 5, id="it receives data, but its acknowledgements are lost"),
        pytest.param(IDLE, 7, 1, 7, 0, id="idle, and the lag always reads 1"),
        pytest.param(IDLE, 7, 1, None, 1, id="the same without a report"),
        pytest.param(IDLE, 7, 2, 7, 5, id="idle and cut off"),
    ],
)
def test_silence_of_a_link(before, acked, lag, received, silent_s):
    link = follow_link(before, {"offset": str(acked), "lag": str(lag)}, received, 9, NOW_S)
    assert NOW_S - link.alive_s == silent_s
