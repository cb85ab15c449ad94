"""The choice of the next master, and the steps back if a switchover fails."""

from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest

from redis_ha import inventory
from redis_ha.cluster.changing import switchover
from redis_ha.cluster.state import IN_SYNC_BYTES, RedisState, SentinelState, UnexpectedServer
from redis_ha.errors import CheckFailed, Diagnosis
from redis_ha.guard.rules import PREFERRED
from tests.unit import builders
from tests.unit.builders import redis_view, snapshot

MASTER, TWO, THREE = snapshot().nodes
FAR = IN_SYNC_BYTES + 1
HOUR_S = 3600
ON_TIME = redis_view("redis1", "master", clock_s=HOUR_S)
AHEAD = redis_view("redis2", clock_s=2.0 * HOUR_S)


@pytest.mark.parametrize(
    ("nodes", "to", "name"),
    [
        ([MASTER, TWO, THREE], None, "redis2"),
        ([MASTER, TWO, THREE], "redis3", "redis3"),
        ([MASTER, redis_view("redis2", priority=0), THREE], None, "redis3"),
        ([ON_TIME, AHEAD, redis_view("redis3", clock_s=HOUR_S - 1.0)], None, "redis3"),
        ([redis_view("redis1", "master", clock_s=2.0 * HOUR_S), AHEAD, THREE], None, "redis2"),
    ],
    ids=["the preferred one", "the one named", "never 0", "not one ahead", "one behind"],
)
def test_preferred_replica_is_chosen(nodes: list[RedisState], to: str | None, name: str) -> None:
    assert switchover._choose_target(snapshot(nodes), to).name == name


@pytest.mark.parametrize(
    ("nodes", "to", "message"),
    [
        ([MASTER, TWO, THREE], "redis1", "redis1 is master already"),
        ([MASTER], None, "no replica can be made master"),
        (
            [MASTER, redis_view("redis2", priority=0), THREE],
            "redis2",
            "redis2 cannot be made master",
        ),
        ([MASTER, redis_view("redis2", "down"), THREE], "redis2", "redis2 cannot be made master"),
        ([MASTER, redis_view("redis2", lag_bytes=FAR), THREE], None, f"redis2 is {FAR} bytes"),
        ([MASTER, redis_view("redis2", link="down"), THREE], None, "redis2 is 0 bytes behind"),
        ([MASTER, redis_view("redis2", is_syncing=True), THREE], None, "redis2 is 0 bytes behind"),
        ([ON_TIME, AHEAD, THREE], "redis2", "redis2's clock is 3600 s ahead .* deletes every key"),
        ([ON_TIME, AHEAD], None, "redis2's clock is 3600 s ahead .* `timedatectl`"),
    ],
    ids=[
        *(
            "the master",
            "no replica",
            "never 0",
            "down",
            "too far behind",
            "without a link",
            "copying",
        ),
        *("its clock ahead", "all clocks ahead"),
    ],
)
def test_node_that_cannot_become_master_is_refused(
    nodes: list[RedisState], to: str | None, message: str
) -> None:
    with pytest.raises(CheckFailed, match=message):
        switchover._choose_target(snapshot(nodes), to)


def test_node_that_the_inventory_excludes_is_refused(tmp_path: Path) -> None:
    topology = inventory.load("default")
    excluded = tuple(
        replace(node, priority=0) if node.name == "redis3" else node for node in topology.nodes
    )
    environment = builders.folders(tmp_path, builders.changed(topology, nodes=excluded))
    with pytest.raises(
        CheckFailed, match=r"^redis3 has `priority = 0` in the inventory, so it cannot"
    ):
        switchover.switch_over(environment, "redis3")


S1, S2, S3 = snapshot().sentinels
BEHIND = replace(S1, epoch=0)


@pytest.mark.parametrize(
    ("sentinels", "expected"),
    [
        ([S1, S2, S3], "redis1:26379"),
        ([replace(S1, master="redis2"), S2, S3], "redis2:26379"),
        ([BEHIND, S2, S3], "redis2:26379"),
        ([replace(S1, is_in_tilt=True), S2, S3], "redis2:26379"),
        ([replace(S1, quorum_ok=False), S2, S3], "redis2:26379"),
        ([replace(S1, master=None, error=Diagnosis("off")), S2, S3], "redis2:26379"),
    ],
    ids=["the first", "another master", "an old epoch", "tilt", "no quorum", "off"],
)
def test_sentinel_that_agrees_with_the_others_gets_the_request(
    sentinels: Sequence[SentinelState],
    expected: str,
) -> None:
    assert snapshot(sentinels=sentinels).agreeing()[0].name == expected


def test_error_if_no_sentinel_agrees(tmp_path: Path) -> None:
    with pytest.raises(CheckFailed, match="the Sentinels do not agree"):
        switchover.ask_sentinel(builders.folders(tmp_path), snapshot(sentinels=[]))


def test_unexpected_server_with_the_best_priority_prevents_a_switchover(tmp_path: Path) -> None:
    server = UnexpectedServer("replica", "10.0.0.9:6379", lives=True, priority=PREFERRED)
    cluster = snapshot(sentinels=[replace(S1, strangers=(server,)), S2, S3])
    with (
        pytest.raises(CheckFailed, match=r"^10\.0\.0\.9:6379 would be promoted"),
        switchover.prefer(builders.folders(tmp_path), cluster, TWO),
    ):
        pytest.fail("the switchover has begun")


@pytest.mark.parametrize(
    ("age_ms", "took_s", "is_moment"),
    [
        (690, 0, False),
        (700, 0, True),
        (749, 0, True),
        (750, 0, False),
        (690, 0.005, True),
        (500, 0.1, True),
    ],
)
def test_slow_sentinel_gets_the_request_earlier(
    age_ms: int, took_s: float, is_moment: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(switchover, "now_s", iter((0, took_s)).__next__)
    assert (
        switchover._is_just_before_next_info(SimpleNamespace(last_info_ms=lambda *_: age_ms), TWO)
        is is_moment
    )
