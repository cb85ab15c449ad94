"""Differences that clients would notice after a failover."""

from typing import Any

import pytest

from redis_ha.cluster.reading import logs
from redis_ha.cluster.state import RedisState
from redis_ha.verdict import differences
from tests.unit.builders import redis_view, snapshot

DEFAULT = "user default on #00 ~* &* +@all"
SHOP = "user shop on #11 ~shop:* resetchannels -@all +@read"
SETTINGS = {"notify-keyspace-events": "AKE", "timeout": "0", "masteruser": "", "dir": "/a"}
HOUR_S = 3600


def node(name: str, role: str = "replica", **changes: Any) -> RedisState:
    defaults = {
        "users": (DEFAULT, SHOP),
        "settings": SETTINGS,
        "clock_s": 1000.0,
        "server": "Redis",
        "version": "8.0.2",
    }
    return redis_view(name, role, **(defaults | changes))


def findings(master: dict[str, Any], second: dict[str, Any], third: dict[str, Any]) -> list[str]:
    """Return the findings for three nodes with these differences."""
    nodes = [node("redis1", "master", **master), node("redis2", **second), node("redis3", **third)]
    return [
        f"{finding.severity} {finding.setting}: {finding.now}"
        for finding in differences.node_differences(snapshot(nodes))
    ]


IGNORED: dict[str, dict[str, Any]] = {
    "no difference": {},
    "same value in another format": {"settings": SETTINGS | {"notify-keyspace-events": "KEA"}},
    "setting of a single node": {"settings": SETTINGS | {"dir": "/b"}},
    "setting that only some servers have": {"settings": {"timeout": "0"}},
    "clock slightly behind": {"clock_s": 1000 - logs.APART_S / 2},
    "node without data": {"users": (), "settings": {}, "clock_s": None, "version": None},
    "node that is never promoted": {"users": (DEFAULT,), "clock_s": 0.0, "priority": 0},
}


@pytest.mark.parametrize("second", IGNORED.values(), ids=IGNORED)
def test_irrelevant_difference_is_ignored(second: dict[str, Any]) -> None:
    assert findings({}, second, {}) == []


def test_defaults_of_another_version_are_not_compared() -> None:
    newer = {"version": "8.2.0", "settings": SETTINGS | {"timeout": "9"}}
    assert findings({}, newer, {}) == [
        "risky version: Redis 8.0.2 on the master redis1, Redis 8.2.0 on redis2"
    ]


@pytest.mark.parametrize(("version", "can_upgrade"), [("8.2.0", True), ("9.0.0", False)])
def test_upgrade_is_no_advice_during_a_major_upgrade(version: str, can_upgrade: bool) -> None:
    master, replica = node("redis1", "master"), node("redis2", "replica", version=version)
    (finding,) = differences.version_difference(master, [replica])
    assert (" upgrade`" in finding.better) is can_upgrade


OTHER_PASSWORD = SHOP.replace("#11", "#22")
OTHER_RIGHTS = SHOP.replace("+@read", "+@write")


@pytest.mark.parametrize(
    ("master", "second", "expected"),
    [
        ({}, {"users": (DEFAULT,)}, "wrong user shop: on the master redis1, not on redis2"),
        (
            {"users": (DEFAULT,)},
            {"users": (DEFAULT,)},
            "risky user shop: on redis3, not on the master redis1",
        ),
        (
            {},
            {"users": (DEFAULT, OTHER_PASSWORD)},
            "wrong user shop: password mismatch between redis1 and redis2",
        ),
        (
            {},
            {"users": (DEFAULT, OTHER_RIGHTS)},
            "wrong user shop: rights mismatch between redis1 and redis2",
        ),
        (
            {},
            {"settings": SETTINGS | {"notify-keyspace-events": ""}},
            "risky notify-keyspace-events: redis1 AKE, redis2 (empty)",
        ),
        (
            {},
            {"settings": SETTINGS | {"masteruser": "a-secret"}},
            "risky masteruser: differs between redis1, redis2",
        ),
        (
            {},
            {"clock_s": 1000.0 + HOUR_S},
            "wrong clock: redis2's clock is 3600 s ahead of redis1's",
        ),
        (
            {},
            {"clock_s": 1000.0 - HOUR_S},
            "risky clock: redis2's clock is 3600 s behind redis1's",
        ),
    ],
)
def test_difference_is_reported(
    master: dict[str, Any], second: dict[str, Any], expected: str
) -> None:
    assert findings(master, second, {}) == [expected]


def test_ignored_settings_are_left_out() -> None:
    other = node("redis2", settings=SETTINGS | {"timeout": "9"})
    nodes = [node("redis1", "master"), other, node("redis3")]
    assert [finding.setting for finding in differences.node_differences(snapshot(nodes))] == [
        "timeout"
    ]
    assert differences.node_differences(snapshot(nodes), {"timeout"}) == []


def test_nodes_without_a_master_are_not_compared() -> None:
    nodes = [node("redis1"), node("redis2", users=(DEFAULT,))]
    assert differences.node_differences(snapshot(nodes)) == []
