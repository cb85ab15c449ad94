"""Changes between two snapshots of a cluster."""

import pytest

from redis_ha.cli import status
from redis_ha.cluster.state import Snapshot
from redis_ha.errors import Diagnosis
from tests.unit.builders import after_failover, changed, redis_view, sentinel_view, snapshot


def with_redis(**values: object) -> Snapshot:
    first, second, third = snapshot().nodes
    return changed(snapshot(), nodes=(first, second, changed(third, **values)))


def with_sentinel(**values: object) -> Snapshot:
    first, *others = snapshot().sentinels
    return changed(snapshot(), sentinels=(changed(first, **values), *others))


CASES = {
    "nothing": (snapshot(), []),
    "a replica that is down": (
        with_redis(role="down", link=None),
        ["redis3: replica -> down"],
    ),
    "a link that broke": (
        with_redis(link="down"),
        ["redis3: link to its master up -> down"],
    ),
    "a refusal": (
        with_redis(refusal=Diagnosis("takes no writes", "redis3")),
        ["redis3: takes no writes"],
    ),
    "a Sentinel that refuses": (
        with_sentinel(
            error=Diagnosis("denies a right", "Sentinel redis1:26379"),
            refusal=Diagnosis("denies a right", "Sentinel redis1:26379"),
        ),
        ["Sentinel redis1:26379: denies a right"],
    ),
    "a Sentinel that is gone": (
        with_sentinel(error=Diagnosis("does not answer", "Sentinel redis1:26379")),
        ["Sentinel redis1:26379: does not answer"],
    ),
    "another master": (
        with_sentinel(master="redis2"),
        ["Sentinel redis1:26379: now reports redis2 as master instead of redis1"],
    ),
    "tilt": (with_sentinel(is_in_tilt=True), ["Sentinel redis1:26379: is in TILT"]),
    "no quorum": (with_sentinel(quorum_ok=False), ["Sentinel redis1:26379: cannot reach a quorum"]),
}


@pytest.mark.parametrize(("after", "changes"), CASES.values(), ids=CASES)
def test_each_change_is_one_line(after: Snapshot, changes: list[str]) -> None:
    assert list(status.changes_between(snapshot(), after)) == changes


def test_the_end_of_a_problem_is_reported() -> None:
    changes = status.changes_between(CASES["a Sentinel that is gone"][0], snapshot())
    assert list(changes) == ["Sentinel redis1:26379: answers again"]
    changes = status.changes_between(CASES["a refusal"][0], snapshot())
    assert list(changes) == ["redis3: accepts commands again"]


def test_a_failover_shows_servers_and_sentinels() -> None:
    changes = list(status.changes_between(snapshot(), after_failover()))
    assert "redis2: replica -> master" in changes
    assert "Sentinel redis3:26379: now reports redis2 as master instead of redis1" in changes
    assert redis_view("redis1").name in " ".join(changes)
    assert sentinel_view("redis1").name in " ".join(changes)
