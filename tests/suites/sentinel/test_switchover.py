"""Switchovers and changes that need one lose no write."""

import pytest

from redis_ha import report
from redis_ha.cluster.changing import switchover, wait
from redis_ha.cluster.judging import health
from redis_ha.cluster.reading import query
from redis_ha.cluster.reading.client import redis_client
from redis_ha.drill import run
from redis_ha.drill.clients import CONFIRMED
from redis_ha.drill.plan import DrillPlan
from redis_ha.errors import CheckFailed
from redis_ha.nodes.environment import Environment
from redis_ha.wait import now_s
from tests.suites.conftest import SaveRecord
from tests.suites.support.output import print_round
from tests.suites.support.server_settings import file_differences

WRITES_PER_ERROR = 200
"""One of so many writes may fail during a live change, as on a busy machine without a change."""


@pytest.mark.timeout(300)
@pytest.mark.parametrize(
    ("fault", "rounds"),
    [
        ("switchover", 2),
        ("rolling-restart", 1),
        pytest.param("setting-restart", 1, marks=pytest.mark.night),
    ],
)
def test_no_client_loses_an_acknowledged_write(
    environment: Environment, save_record: SaveRecord, fault: str, rounds: int, light_load: float
) -> None:
    plan = DrillPlan(fault, report.HISTORIES, rounds=rounds, load=light_load)
    drill = run.run_drill(environment, plan, print_round)
    stalls = [round_.rto_s for round_ in drill.rounds]
    save_record("failover", drill.as_json(), f"{fault}: writers stalled {stalls} s")
    assert drill.verdict == "valid"
    kinds = ["sentinel", "unconfirmed", "naive", "role"]
    kinds += ["proxy"] if environment.nodes_with("proxy") else []
    for round_ in drill.rounds:
        lost = {kind: figures.lost for kind, figures in round_.clients.items()}
        assert lost == dict.fromkeys(kinds, 0)
        assert round_.new_master != round_.old_master
        (switchover_,) = round_.switchovers
        assert (switchover_.old_master, switchover_.new_master) == (
            round_.old_master,
            round_.new_master,
        )
        assert switchover_.again_s[CONFIRMED] is not None
    assert health.diagnose(query.read_snapshot(environment)) == []
    assert file_differences(environment) == []


@pytest.mark.timeout(300)
def test_a_live_change_of_a_setting_does_not_affect_clients(
    environment: Environment, save_record: SaveRecord, light_load: float
) -> None:
    plan = DrillPlan("setting", report.HISTORIES, load=light_load)
    drill = run.run_drill(environment, plan, print_round)
    save_record(
        "failover", drill.as_json(), f"gaps {[round_.longest_gap_s for round_ in drill.rounds]} s"
    )
    assert drill.verdict == "valid"
    for round_ in drill.rounds:
        assert round_.new_master == round_.old_master
        assert round_.switchovers == ()
        for kind, figures in round_.clients.items():
            assert (
                figures.failed + figures.indeterminate <= figures.attempted // WRITES_PER_ERROR
            ), kind
    assert file_differences(environment) == []


@pytest.mark.usefixtures("quick_sentinels")
@pytest.mark.timeout(300)
def test_switchover_to_a_chosen_replica(environment: Environment) -> None:
    before = wait.wait_settled(environment)
    target = max(before.replicas, key=lambda view: view.priority).name
    result = switchover.switch_over(environment, target)
    assert (result.old_master, result.new_master) == (before.master, target)
    assert health.diagnose(query.read_snapshot(environment)) == []


def test_configuration_files_match_after_switchovers(environment: Environment) -> None:
    assert file_differences(environment) == []


def test_switchover_to_the_present_master_fails(environment: Environment) -> None:
    master = query.read_snapshot(environment).master
    with pytest.raises(CheckFailed, match="is master already"):
        switchover.switch_over(environment, master)
    assert query.read_snapshot(environment).master == master


def test_paused_writes_cause_no_failover(environment: Environment) -> None:
    before = wait.wait_settled(environment).master
    with redis_client(environment, environment.node(str(before))) as client:
        switchover._pause_writes(client, switchover.WRITE_PAUSE_S)
    watched_s = 2 * environment.topology.sentinel.down_after_ms / 1000 + switchover.WRITE_PAUSE_S
    after = wait.wait_at_most(environment, lambda now: now.named_master() != before, watched_s)
    assert (after.master, after.named_master()) == (before, before)


@pytest.mark.usefixtures("quick_sentinels")
def test_a_failed_switchover_restores_writes_and_priorities(
    environment: Environment, monkeypatch: pytest.MonkeyPatch
) -> None:
    before = wait.wait_settled(environment)
    last = max(before.replicas, key=lambda view: view.priority)

    def refuse(*_: object) -> None:
        raise CheckFailed("refused, in the middle of it")

    monkeypatch.setattr(switchover, "ask_sentinel", refuse)
    by_sentinel = environment.with_handover(is_on=False)
    with pytest.raises(CheckFailed, match="in the middle"):
        switchover.switch_over(by_sentinel, last.name)  # which had to be preferred first
    with redis_client(environment, environment.node(str(before.master))) as client:
        started_s = now_s()
        client.set("redis-ha:switchover", "1", ex=60)
        assert now_s() - started_s < switchover.PAUSE_S / 2, "writes are still paused"
    for view in before.nodes:
        with redis_client(environment, environment.node(view.name)) as client:
            priority = client.config_get("replica-priority")
            assert priority == {"replica-priority": str(view.running_priority)}
    after = wait.wait_settled(environment)
    assert after.master == before.master
    assert file_differences(environment) == []
