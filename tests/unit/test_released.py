"""Whatever was released is still there: commands, records, inventories, variables, roles."""

import json
from copy import deepcopy
from typing import Any

import pytest

from redis_ha.report import compare
from tests import released

KEPT = released.CHECKOUT / "tests/golden/released/drill"
"""A drill that the first release recorded."""
RELEASED = json.loads(released.FILE.read_text(encoding="utf-8"))


@pytest.fixture(scope="module")
def now() -> dict[str, Any]:
    return released.interface()


@pytest.mark.parametrize("part", RELEASED)
def test_released_interface_still_exists(part: str, now: dict[str, Any]) -> None:
    assert RELEASED[part]
    assert list(released.missing(RELEASED[part], now[part])) == []


def test_words_that_need_no_name_keep_their_order(now: dict[str, Any]) -> None:
    for name, task in RELEASED["tasks"].items():
        assert now["tasks"][name]["words"][: len(task["words"])] == task["words"], name


def test_removed_or_changed_interface_is_reported() -> None:
    now = deepcopy(RELEASED)
    del now["tasks"]["status"]["options"]["--json"]
    now["tasks"]["up"]["options"]["--provider"]["default"] = "docker"
    now["exit statuses"]["CheckFailed"] = 3
    now["inventory keys"].remove("redis.port")
    assert list(released.missing(RELEASED, now)) == [
        "tasks: status: options: --json",
        "tasks: up: options: --provider: default: auto, now docker",
        "exit statuses: CheckFailed: 1, now 3",
        "inventory keys: redis.port",
    ]
    assert list(released.missing(RELEASED, {**RELEASED, "more": ["x"]})) == []


def test_a_name_that_roles_cannot_use_is_reported() -> None:
    assert not released.role_can_use("cluster.state", "Snapshots")
    assert not released.role_can_use("nodes", "Node.adress")


def test_a_record_of_the_first_release_is_read_and_judged_alike() -> None:
    row = compare.read_series(KEPT)
    (review,) = row.rechecks
    assert (review.recorded.lost, review.recorded.verdict) == (0, "valid")
    assert (review.today.lost, review.today.verdict, row.is_valid) == (0, "valid", True)
