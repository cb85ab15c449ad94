from dataclasses import replace
from pathlib import Path

import pytest

from redis_ha import faults, inventory
from redis_ha.drill.evidence import ClusterMember
from redis_ha.drill.expected import Expected, expected_result, remaining_sentinels, stops_s
from redis_ha.drill.plan import DrillPlan
from redis_ha.errors import NotApplicable
from redis_ha.inventory import Inventory
from tests.unit import builders
from tests.unit.builders import changed
from tests.unit.saved_round import INJECTION


def nodes(count: int, min_replicas: int = 1, quorum: int = 2) -> Inventory:
    """Return an inventory with `count` nodes and a Sentinel on each; redis1 is the first master."""
    default = inventory.load("default")
    specs = tuple(
        changed(default.node("redis1"), name=f"redis{number}", host=10 + number, priority=number)
        for number in range(1, count + 1)
    )
    return changed(
        default,
        nodes=specs,
        redis=changed(default.redis, min_replicas_to_write=min_replicas),
        sentinel=changed(default.sentinel, quorum=quorum),
    )


TARGETS = ("master", "replica", "replicas", "majority", "all")
"""Of redis1 (the master), redis2 (which Sentinel prefers) and redis3: redis1; redis2; redis2 and
redis3; redis1 and redis2; all three."""
REFUSED = "-"
"""The fault is not possible on this target."""
EFFECTS = {
    **dict.fromkeys(("kill", "crash", "hang", "replicas-gone", "disk-full"), "takes Redis"),
    **dict.fromkeys(("host", "power", "cold-start"), "takes the node"),
    **dict.fromkeys(
        ("partition", "partition-groups", "partition-in", "partition-out", "partition-web"),
        "cuts the node off",
    ),
    **dict.fromkeys(("sentinel-kill", "sentinel-hang", "partition-sentinel"), "takes Sentinel"),
    "flap": "flaps",
    "loss": "loses packets",
    **dict.fromkeys(("switchover", "rolling-restart", "setting-restart", "upgrade"), "planned"),
    **dict.fromkeys(("setting", "restore"), "planned, the master stays"),
    "sentinel-failover": "forced",
}
"""The effect of each fault, which determines the expected result."""

# Derived by hand from the remaining nodes: do the Sentinels have a majority and the quorum, and
# does the master have enough replicas for writes?
EXPECTED_RESULTS: dict[tuple[int, int], dict[str, str]] = {
    (2, 1): {
        "takes Redis": "failover stays refuses outage outage",
        "takes the node": "failover stays refuses outage outage",
        "cuts the node off": "failover stays failover stays stays",
        "loses packets": "either stays either either either",
    },
    (2, 0): {
        "takes Redis": "failover stays stays failover outage",
        "takes the node": "failover stays stays outage outage",
        "cuts the node off": "failover stays failover stays stays",
        "loses packets": "either stays either either either",
    },
    (2, 2): {
        "takes Redis": "outage refuses refuses outage outage",
        "takes the node": "outage refuses refuses outage outage",
        "cuts the node off": "outage refuses outage refuses stays",
        "loses packets": "either stays either either either",
    },
    (3, 1): {
        "takes Redis": "failover stays refuses outage outage",
        "takes the node": "outage stays refuses outage outage",
        "cuts the node off": "refuses stays refuses stays stays",
        "loses packets": "either stays stays either either",
    },
    (3, 0): {
        "takes Redis": "failover stays stays failover outage",
        "takes the node": "outage stays stays outage outage",
        "cuts the node off": "stays stays stays stays stays",
        "loses packets": "either stays stays either either",
    },
}
"""The expected result for each of `TARGETS`, by quorum and min-replicas-to-write."""
CONSTANT_RESULTS = {
    "takes Sentinel": "stays stays stays stays stays",
    "flaps": "either stays stays either either",
    "planned": "switchover - - switchover switchover",
    "planned, the master stays": "stays - - stays stays",
    "forced": "failover - - failover failover",
}
"""The expected results that do not depend on these settings."""


def test_every_fault_has_expected_results() -> None:
    assert EFFECTS.keys() == faults.FAULTS.keys()
    assert {effect: len(row.split()) for effect, row in CONSTANT_RESULTS.items()} == dict.fromkeys(
        CONSTANT_RESULTS, 5
    )


@pytest.mark.parametrize(
    "settings", EXPECTED_RESULTS, ids=lambda pair: f"quorum {pair[0]} needs {pair[1]}"
)
@pytest.mark.parametrize("fault", EFFECTS)
def test_expected_result_with_three_nodes(
    fault: str, settings: tuple[int, int], tmp_path: Path
) -> None:
    quorum, needed = settings
    built = builders.folders(tmp_path, nodes(3, quorum=quorum))
    row = {**CONSTANT_RESULTS, **EXPECTED_RESULTS[settings]}[EFFECTS[fault]]
    for target, expected in zip(TARGETS, row.split(), strict=True):
        scene = builders.scene(built, fault, target)
        if expected == REFUSED:
            with pytest.raises(NotApplicable, match="it changes the master, which is redis1"):
                faults.inject(fault, scene)
        else:
            strike = DrillPlan(fault, Path(), min_replicas=needed).injection(scene)
            assert expected_result(strike) is Expected(expected), target


def two_nodes(quorum: int = 2) -> Inventory:
    """Return two nodes with two Sentinels each: of four, three are a majority."""
    topology = inventory.load("two-nodes")
    return changed(topology, sentinel=changed(topology.sentinel, quorum=quorum))


def watched(quorum: int = 2) -> Inventory:
    """Return two nodes with Redis alone and three with a Sentinel alone."""
    default = inventory.load("default")
    redis = [changed(node, sentinels=()) for node in nodes(2).nodes]
    watchers = [
        changed(default.node("redis1"), name=f"watcher{number}", host=20 + number, roles=("web",))
        for number in (1, 2, 3)
    ]
    sentinel = changed(default.sentinel, quorum=quorum)
    return changed(default, nodes=(*redis, *watchers), sentinel=sentinel)


OTHER_TOPOLOGIES = [
    (two_nodes(), 0, "kill", "master", "failover"),
    (two_nodes(), 0, "kill", "replica", "stays"),
    (two_nodes(), 0, "kill", "all", "outage"),
    (two_nodes(), 1, "kill", "master", "outage"),
    (two_nodes(), 1, "kill", "replica", "refuses"),
    (two_nodes(quorum=4), 0, "kill", "master", "failover"),
    (two_nodes(), 0, "host", "master", "outage"),
    (two_nodes(), 0, "host", "replica", "stays"),
    (two_nodes(), 1, "host", "replica", "refuses"),
    (two_nodes(), 0, "partition", "master", "either"),
    (two_nodes(), 0, "partition", "replica", "either"),
    (two_nodes(), 1, "partition", "master", "outage"),
    (two_nodes(quorum=3), 0, "partition", "master", "stays"),
    (two_nodes(quorum=3), 1, "partition", "master", "refuses"),
    (two_nodes(), 0, "loss", "replica", "stays"),
    (watched(), 1, "host", "watcher1", "stays"),
    (watched(), 1, "sentinel-kill", "watcher1", "stays"),
    (watched(), 1, "partition", "watcher1", "stays"),
    (watched(), 1, "partition-sentinel", "watcher1", "stays"),
    (watched(), 1, "loss", "watcher1", "stays"),
    (watched(), 0, "host", "master", "failover"),
    (watched(quorum=3), 0, "host", "master", "failover"),
    (watched(), 0, "partition", "master", "failover"),
    (watched(), 1, "partition", "master", "outage"),
    (nodes(3), 1, "host", "redis1:26379", "stays"),
    (nodes(3), 1, "sentinel-kill", "redis1:26379", "stays"),
    (nodes(5), 1, "kill", "minority", "failover"),
    (nodes(5), 1, "partition-groups", "minority", "failover"),
    (nodes(5), 1, "partition-groups", "majority", "either"),
    (nodes(5, quorum=3), 1, "partition-groups", "majority", "stays"),
    (nodes(5, quorum=4), 1, "partition-groups", "minority", "stays"),
    (nodes(5, quorum=4), 0, "host", "minority", "outage"),
]


@pytest.mark.parametrize(
    "case",
    OTHER_TOPOLOGIES,
    ids=[
        f"{len(item[0].nodes)} nodes, quorum {item[0].sentinel.quorum}, needs {item[1]}, "
        f"{item[2]} {item[3]}"
        for item in OTHER_TOPOLOGIES
    ],
)
def test_expected_result_with_other_topologies(
    case: tuple[Inventory, int, str, str, str], tmp_path: Path
) -> None:
    topology, needed, fault, target, expected = case
    scene = builders.scene(builders.folders(tmp_path, topology), fault, target)
    assert expected_result(
        DrillPlan(fault, Path(), min_replicas=needed).injection(scene)
    ) is Expected(expected)


WATCHERS = tuple(ClusterMember(f"watcher{number}", 1, None) for number in (1, 2, 3))
PAIR = (ClusterMember("redis1", 0, 50), ClusterMember("redis2", 0, 75))


def test_isolated_sentinels_start_no_failover() -> None:
    cut = replace(INJECTION, cuts=True, takes_sentinels=True, members=(*PAIR, *WATCHERS))
    assert expected_result(replace(cut, targets=("redis1", "redis2"))) is Expected.STAYS
    assert (
        expected_result(replace(cut, targets=tuple(item.name for item in WATCHERS)))
        is Expected.STAYS
    )
    assert expected_result(replace(cut, targets=("redis1",))) is Expected.OUTAGE


@pytest.mark.parametrize(
    ("cuts", "needed", "expected"),
    [(False, 0, "outage"), (True, 0, "stays"), (True, 1, "refuses")],
)
def test_no_failover_without_promotable_replica(cuts: bool, needed: int, expected: str) -> None:
    members = tuple(replace(item, priority=0) for item in INJECTION.members)
    strike = replace(INJECTION, members=members, cuts=cuts, min_replicas=needed)
    assert expected_result(replace(strike, takes_sentinels=cuts)) is Expected(expected)


@pytest.mark.parametrize(
    ("fault", "left"), [("kill", 3), ("host", 2), ("power", 2), ("partition", 2)]
)
def test_unreachable_sentinels_do_not_count(fault: str, left: int, tmp_path: Path) -> None:
    scene = builders.scene(builders.folders(tmp_path, nodes(3)), fault, "master")
    assert remaining_sentinels(DrillPlan(fault, Path()).injection(scene)) == left


def test_expected_result_uses_settings_of_drill(tmp_path: Path) -> None:
    scene = builders.scene(builders.folders(tmp_path, nodes(3)), "kill", "replicas")
    assert (
        expected_result(DrillPlan("kill", Path(), min_replicas=0).injection(scene))
        is Expected.STAYS
    )


@pytest.mark.parametrize(
    ("fault", "target", "has_handover", "expected_s"),
    [
        ("partition", "master", True, 2.5),
        ("partition", "replicas", True, 2.5),
        ("power", "replicas", True, 2.5),
        ("hang", "replicas", True, 7),
        ("kill", "replicas", True, 3),
        ("partition", "master", False, 7),
    ],
)
def test_master_must_stop_early_only_if_it_loses_the_sentinels_too(
    fault, target, has_handover, expected_s, tmp_path
):
    topology = nodes(3)
    topology = topology.with_tables(
        replace(topology.redis, min_replicas_max_lag=5),
        replace(topology.sentinel, handover=has_handover),
    )
    scene = builders.scene(builders.folders(tmp_path, topology), fault, target)
    assert stops_s(DrillPlan(fault, Path()).injection(scene)) == expected_s
