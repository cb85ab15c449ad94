from dataclasses import replace

import pytest

from redis_ha.cluster.state import Snapshot
from redis_ha.drill.expected import Expected, convergence_problems, expected_successor
from tests.unit.builders import after_failover, redis_view, snapshot

BEFORE = snapshot()
FAILOVER = Expected.FAILOVER
GONE = {"redis1"}
AFTER = after_failover()


def with_priorities(*priorities: int) -> Snapshot:
    nodes = zip(BEFORE.nodes, priorities, strict=True)
    return snapshot([replace(view, priority=priority) for view, priority in nodes])


@pytest.mark.parametrize(
    ("priorities", "successor"),
    [
        ((50, 75, 100), None),
        ((50, 0, 100), "redis3"),
        ((50, 0, 0), None),
    ],
    ids=["either may be", "never 0", "no replica may be"],
)
def test_only_promotable_replica_is_expected_successor(
    priorities: tuple[int, ...], successor: str | None
) -> None:
    assert expected_successor(with_priorities(*priorities), {"redis1"}) == successor


def test_failover_to_expected_node_is_no_problem() -> None:
    assert convergence_problems(BEFORE, AFTER, FAILOVER, GONE) == []


def test_missing_failover_is_a_problem() -> None:
    assert convergence_problems(BEFORE, BEFORE, FAILOVER, GONE) == [
        "redis1 is still master: there was no failover"
    ]


def test_promotion_of_wrong_node_is_a_problem() -> None:
    before = with_priorities(50, 0, 75)
    assert convergence_problems(before, AFTER, FAILOVER, GONE) == [
        "redis2 was promoted, it should be redis3"
    ]


def test_any_replica_may_be_promoted_with_equal_priorities() -> None:
    assert convergence_problems(with_priorities(50, 75, 75), AFTER, FAILOVER, GONE) == []


def test_unhealthy_cluster_is_a_problem() -> None:
    down = redis_view("redis1", "down", link=None, follows=None)
    after = snapshot([down, *AFTER.nodes[1:]], AFTER.sentinels)
    assert convergence_problems(BEFORE, after, FAILOVER, GONE) == ["redis1 is down"]
    nobody = snapshot([redis_view(name) for name in ("redis1", "redis2", "redis3")])
    assert "expected one master, but found 0 (none)" in convergence_problems(
        BEFORE, nobody, FAILOVER, GONE
    )


@pytest.mark.parametrize("expected", [Expected.STAYS, Expected.REFUSES])
def test_unexpected_failover_is_a_problem(expected: Expected) -> None:
    assert convergence_problems(BEFORE, AFTER, expected, {"redis3"}) == [
        "redis2 became master, redis1 should have stayed"
    ]
    assert convergence_problems(BEFORE, BEFORE, expected, {"redis3"}) == []


@pytest.mark.parametrize("expected", [Expected.EITHER, Expected.OUTAGE])
def test_failover_is_optional_if_result_is_open(expected: Expected) -> None:
    assert convergence_problems(BEFORE, AFTER, expected, GONE) == []
    assert convergence_problems(BEFORE, BEFORE, expected, GONE) == []


def test_lost_node_is_no_expected_successor() -> None:
    gone = {"redis1", "redis2"}
    assert convergence_problems(BEFORE, AFTER, FAILOVER, gone) == [
        "redis2 was promoted, it should be redis3"
    ]
