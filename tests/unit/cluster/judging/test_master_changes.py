"""`events` has one line for each change of master, with its cause."""

import pytest

from redis_ha.cluster.judging.master_changes import CAUSES, find_changes
from redis_ha.cluster.reading.logs import SentinelEvent

MASTER = "master m redis1 6379"
SWITCH = "30 redis2 +switch-master m redis1 6379 redis2 6379"
VOTE = "29 redis2 +vote-for-leader abc 1"


def changes(*lines: str) -> list[tuple[str, str, str]]:
    """Each line has the second, the observer, the event and its detail."""
    events = []
    for line in sorted(lines, key=lambda line: int(line.split()[0])):
        second, observer, event, detail = line.split(" ", 3)
        at = f"2026-01-01T10:{int(second) // 60:02}:{int(second) % 60:02}.000"
        events.append(SentinelEvent(at, observer, event, detail, detail))
    found = find_changes(events, lambda address, _: address)
    return [(change.old, change.new, change.cause) for change in found]


@pytest.mark.parametrize(
    ("lines", "cause"),
    [
        ([VOTE, "31 redis1 guard-hands hands over"], "guard-hands"),
        ([f"27 redis2 +sdown {MASTER}", f"28 redis2 +try-failover {MASTER}", VOTE], "+sdown"),
        ([f"27 redis2 +sdown {MASTER}", "29 redis2 guard-takes takes over"], "guard-takes"),
        ([f"28 redis2 +try-failover {MASTER}", VOTE], "+try-failover"),
        ([VOTE], "+vote-for-leader"),
        ([f"10 redis2 +sdown {MASTER}", f"11 redis2 -sdown {MASTER}", VOTE], "+vote-for-leader"),
        (["10 redis2 +sdown slave x redis3 6379", VOTE], "+vote-for-leader"),
    ],
)
def test_change_has_its_cause(lines: list[str], cause: str) -> None:
    assert changes(*lines, SWITCH) == [("redis1", "redis2", CAUSES[cause])]


@pytest.mark.parametrize("reply", ["27 redis3", "29 redis2"])
def test_late_reply_of_the_master_does_not_change_the_cause(reply: str) -> None:
    lines = (f"26 redis2 +sdown {MASTER}", f"28 redis2 +try-failover {MASTER}")
    assert changes(*lines, f"{reply} -sdown {MASTER}", SWITCH)[0][2] == CAUSES["+sdown"]


def test_change_that_all_sentinels_log_has_one_line() -> None:
    late = "50 redis1 +switch-master m redis1 6379 redis2 6379"
    assert changes(SWITCH, late) == [("redis1", "redis2", "the logs do not show the cause")]


def test_second_change_does_not_take_the_cause_of_the_first() -> None:
    back = "40 redis3 +switch-master m redis2 6379 redis1 6379"
    found = changes(SWITCH, "31 redis1 guard-hands x", "39 redis3 +vote-for-leader abc 2", back)
    assert [cause for *_, cause in found] == [CAUSES["guard-hands"], CAUSES["+vote-for-leader"]]


def test_slow_command_of_the_old_master_is_named() -> None:
    lines = (f"27 redis2 +sdown {MASTER}", "31 redis1 slow-command KEYS took 5 s")
    assert changes(*lines, SWITCH)[0][2] == f"{CAUSES['+sdown']}; KEYS took 5 s"
