"""Injections, series of drills, and failed drills."""

from collections.abc import Callable
from pathlib import Path

import pytest

from redis_ha import faults, recover
from redis_ha.cluster.reading import query
from redis_ha.drill import run as drill_run
from redis_ha.drill.evidence import ClusterMember
from redis_ha.drill.plan import DrillPlan, machine_facts, series_plans
from redis_ha.drill.record import Drill
from redis_ha.errors import InventoryError, NotApplicable, RedisHaError, TimedOut
from redis_ha.faults import FAULTS
from redis_ha.nodes.environment import Environment
from redis_ha.optional.typo3.role import Typo3
from redis_ha.roles.redis import Redis
from tests.unit import builders
from tests.unit.faults import doubles


def test_injection_has_nodes_and_settings_of_drill(tmp_path: Path) -> None:
    built = builders.folders(tmp_path)
    strike = DrillPlan("kill", tmp_path, min_replicas=0).injection(builders.scene(built, "kill"))
    assert (strike.master, strike.targets, strike.spared) == (
        "redis1",
        ("redis1",),
        ("redis2", "redis3"),
    )
    assert strike.members == (
        ClusterMember("redis1", 1, 50),
        ClusterMember("redis2", 1, 75),
        ClusterMember("redis3", 1, 100),
    )
    assert (strike.down_after_s, strike.quorum, strike.min_replicas, strike.max_lag_s) == (
        *(2.0, 2, 0, 1),
    )


@pytest.mark.parametrize("name", faults.FAULTS)
def test_injection_has_properties_of_fault(name: str, tmp_path: Path) -> None:
    fault = faults.named(name)
    strike = DrillPlan(name, tmp_path).injection(builders.scene(builders.folders(tmp_path), name))
    assert (strike.is_silent, strike.cuts, strike.leads_to) == (
        *(fault.is_silent, fault.is_partition, fault.leads_to),
    )
    assert strike.takes_redis == ("redis" in fault.affects)
    assert strike.takes_sentinels == ("sentinel" in fault.affects)


@pytest.mark.parametrize(
    ("fault", "power_takes_caches", "lost"),
    [("power", True, True), ("power", False, False), ("kill", True, False)],
)
def test_power_cut_may_lose_disk_cache(
    fault: str, power_takes_caches: bool, lost: bool, tmp_path: Path
) -> None:
    built = builders.folders(tmp_path)
    doubles.powered(built, loses_cache=power_takes_caches)
    assert DrillPlan(fault, tmp_path).injection(builders.scene(built, fault)).loses_cache is lost


def test_plan_has_settings_of_drill(tmp_path: Path) -> None:
    topology = builders.folders(tmp_path).topology
    assert DrillPlan("kill", tmp_path).settings(topology)["min_replicas_to_write"] == 1
    assert (
        DrillPlan("kill", tmp_path, min_replicas=0).settings(topology)["min_replicas_to_write"] == 0
    )


def test_settings_name_the_mode_of_the_site_if_its_pages_are_requested(tmp_path: Path) -> None:
    topology = builders.folders(tmp_path).topology.with_tables(Typo3(mode="sentinel"))
    assert "typo3_mode" not in DrillPlan("kill", tmp_path).settings(topology)
    plan = DrillPlan("kill", tmp_path, clients=("typo3-page",))
    assert plan.settings(topology)["typo3_mode"] == "sentinel"


def test_machine_facts_are_complete() -> None:
    assert machine_facts().keys() >= {"system", "cores", "python"}


@pytest.fixture
def environment(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Environment:
    monkeypatch.setattr(query, "read_snapshot", lambda _: builders.snapshot())
    return builders.folders(tmp_path)


def test_fault_list_is_parsed_with_targets(environment: Environment) -> None:
    names = "kill, partition:minority,sentinel-kill:redis1:26379"
    plans = series_plans(environment, names, 3, Path("folder"))
    assert [(plan.fault, plan.spec, plan.rounds) for plan in plans] == [
        ("kill", "master", 3),
        ("partition", "minority", 3),
        ("sentinel-kill", "redis1:26379", 3),
    ]
    assert plans[2].name == "sentinel-kill-redis1-26379"


def test_all_drills_of_series_have_same_load(environment: Environment) -> None:
    plans = series_plans(environment, "kill,hang", 1, Path(), compare="kill", load=0.2)
    assert [plan.load for plan in plans] == [0.2] * 3


def test_all_leaves_out_faults_that_lose_writes_or_cannot_be_undone(
    environment: Environment,
) -> None:
    names = [plan.fault for plan in series_plans(environment, "all", 1, Path())]
    assert set(FAULTS) - set(names) == {"sentinel-failover", "upgrade", "restore"}


def test_all_leaves_out_cold_start_if_power_cut_clears_cache(
    environment: Environment,
) -> None:
    doubles.powered(environment, loses_cache=True)
    assert "cold-start" in [plan.fault for plan in series_plans(environment, "all", 1, Path())]
    environment = environment.with_tables(Redis(appendfsync="everysec"))
    names = [plan.fault for plan in series_plans(environment, "all", 1, Path())]
    assert set(FAULTS) - set(names) == {"sentinel-failover", "upgrade", "restore", "cold-start"}
    (plan,) = series_plans(environment, "cold-start", 1, Path())
    assert plan.fault == "cold-start"


def test_only_drills_with_expected_failover_are_compared(environment: Environment) -> None:
    plans = series_plans(
        environment, "kill,kill:replica,hang,switchover", 2, Path(), compare="kill"
    )
    assert [plan.name for plan in plans] == [
        *("kill-master", "kill-replica", "hang-master", "switchover-master"),
        "kill-master-min-replicas-0",
    ]


@pytest.mark.parametrize(
    ("words", "error", "message"),
    [
        ("kill,fire", RedisHaError, "unknown fault `fire`"),
        ("", RedisHaError, "--faults: specify at least one"),
        ("kill:redis9", InventoryError, "no node `redis9`"),
        ("kill:web1", RedisHaError, "--target: `web1` has no redis"),
    ],
)
def test_invalid_fault_list_is_refused(
    words: str, error: type[Exception], message: str, environment: Environment
) -> None:
    with pytest.raises(error, match=message):
        series_plans(environment, words, 1, Path())


def test_compared_fault_must_be_in_series(environment: Environment) -> None:
    with pytest.raises(RedisHaError, match=r"^--compare: hang: not among --faults$"):
        series_plans(environment, "kill", 1, Path(), compare="kill,hang")


def test_series_continues_after_failed_drill(
    environment: Environment, monkeypatch: pytest.MonkeyPatch
) -> None:
    healed: list[str] = []
    errors = {"hang": NotApplicable("no means"), "host": TimedOut("not healthy")}

    def run(environment: Environment, plan: DrillPlan, on_round: object, **_: object) -> Drill:
        if plan.fault in errors:
            raise errors[plan.fault]
        return drill_run.not_run(environment, plan, "", applicable=True)

    def heal(environment: Environment, log: Callable[[str], None]) -> None:
        healed.append("all")

    monkeypatch.setattr(drill_run, "run_drill", run)
    monkeypatch.setattr(recover, "heal", heal)
    plans = series_plans(environment, "kill,hang,host,kill", 1, Path())
    drills = list(drill_run.run_series(environment, plans, print))
    assert [drill.fault for drill in drills] == ["kill", "hang", "host", "kill"]
    assert [str(drill.verdict) for drill in drills[1:3]] == ["not applicable", "unknown"]
    assert [drill.fails for drill in drills[1:3]] == [False, True]
    assert healed == ["all"]


def test_series_stops_if_healing_fails(
    environment: Environment, monkeypatch: pytest.MonkeyPatch
) -> None:
    def fail(*_: object, **__: object) -> None:
        raise TimedOut("redis2 does not answer")

    monkeypatch.setattr(drill_run, "run_drill", fail)
    monkeypatch.setattr(recover, "heal", fail)
    lines: list[str] = []
    plans = series_plans(environment, "kill,hang,host", 1, Path())
    drills = list(drill_run.run_series(environment, plans, lines.append))
    reasons = [drill.reason for drill in drills]
    assert reasons == ["redis2 does not answer", drill_run.NOT_STARTED, drill_run.NOT_STARTED]
    assert [drill.fails for drill in drills] == [True] * 3
    assert lines == ["redis2 does not answer"]
