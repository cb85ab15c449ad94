"""`upgrade` installs newer packages node by node, and stops at a node with a broken package."""

import re
from collections.abc import Iterator

import pytest

from redis_ha import report
from redis_ha.cluster.changing import restart, wait
from redis_ha.cluster.judging import health
from redis_ha.cluster.reading import query
from redis_ha.concurrency import for_each
from redis_ha.drill import run as drill_run
from redis_ha.drill.plan import DrillPlan
from redis_ha.errors import CheckFailed, NotApplicable
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.provision import upgrade
from redis_ha.provision.scripts import StepResult
from tests.suites.conftest import SaveRecord
from tests.suites.support.machines import repack
from tests.suites.support.server_settings import file_differences, query_all
from tests.suites.support.stalls import stalled
from tests.suites.support.writes_under_load import under_load

pytestmark = [pytest.mark.night, pytest.mark.usefixtures("quick_sentinels")]
USER = "application"


@pytest.fixture(scope="module")
def nodes(environment: Environment) -> Iterator[list[Node]]:
    """Return the Redis nodes; the packages of the distribution are installed again afterwards."""
    yield environment.redis_nodes
    repack(environment.redis_nodes, "undo")
    restart.restart_all(environment)
    query_all(environment, "ACL", "DELUSER", USER)
    query_all(environment, "CONFIG", "REWRITE")


def versions(nodes: list[Node]) -> dict[str, str]:
    words = ("dpkg-query", "-W", "-f", "${Version}", "redis-server")
    results = for_each(nodes, lambda node: node.run(*words))
    return {name: result.stdout for name, result in results.items()}


def run_upgrade(environment: Environment, steps: list[StepResult]) -> None:
    upgrade.run(environment, upgrade.pending(environment), steps.append, print)


@pytest.mark.timeout(900)
def test_upgrade_changes_the_master_last_and_loses_no_write(
    environment: Environment, nodes: list[Node], save_record: SaveRecord
) -> None:
    before, old_versions = wait.wait_settled(environment), versions(nodes)
    repack(nodes, "offer", "+ha1")
    query_all(environment, "ACL", "SETUSER", USER, "on", "nopass", "+@read")  # in memory only
    steps: list[StepResult] = []
    writes = under_load(environment, lambda: run_upgrade(environment, steps), "upgrade")
    save_record("upgrade", {"writes": vars(writes)})
    assert (writes.lost, writes.verdict) == (0, "valid")
    assert all(USER in users for users in query_all(environment, "ACL", "USERS"))
    assert versions(nodes) == {name: f"{version}+ha1" for name, version in old_versions.items()}
    replicas = [view.name for view in before.replicas]
    assert list(dict.fromkeys(step.node for step in steps)) == [*replicas, before.master]
    assert {step.step for step in steps if step.result == "changed"} >= {"packages", "redis"}
    after = query.read_snapshot(environment)
    assert health.diagnose(after) == []
    assert after.master != before.master


@pytest.mark.timeout(900)
@pytest.mark.parametrize(("role", "suffix"), [("master", "+ha1.0.1"), ("replica", "+ha1.0.2")])
def test_upgrade_waits_for_stalled_servers(environment, nodes, role, suffix):
    wait.wait_settled(environment)
    repack(nodes, "offer", suffix)
    todo, lines = upgrade.pending(environment), []

    def run():
        with stalled(environment, role):
            upgrade.run(environment, todo, lambda _: None, lines.append)

    writes = under_load(environment, run, "upgrade-stall")
    assert (writes.lost, writes.verdict) == (0, "valid")
    steps = [match[0] for line in lines if (match := re.search("is back|was down|switched", line))]
    assert steps == ["is back", "is back", "switched", "is back"]


@pytest.mark.timeout(900)
def test_a_drill_with_the_fault_upgrade(
    environment: Environment, nodes: list[Node], light_load: float
) -> None:
    repack(nodes, "offer", "+ha1.1")
    plan = DrillPlan("upgrade", report.HISTORIES, rounds=3, load=light_load)
    drill = drill_run.run_drill(environment, plan)
    assert (drill.verdict, drill.expected) == ("valid", "switchover")
    (round_,) = drill.rounds
    assert len(round_.switchovers) == 1
    with pytest.raises(NotApplicable, match="no newer packages for any node"):
        drill_run.run_drill(environment, plan)


def test_upgrade_without_newer_packages_changes_nothing(
    environment: Environment, nodes: list[Node]
) -> None:
    master = query.read_snapshot(environment).master
    assert upgrade.pending(environment) == {}
    steps: list[StepResult] = []
    upgrade.run(environment, {}, steps.append, print)
    assert steps == []
    assert query.read_snapshot(environment).master == master
    assert file_differences(environment) == []


@pytest.mark.timeout(900)
@pytest.mark.parametrize(("defect", "suffix"), [("postinst", "+ha2"), ("binary", "+ha4")])
def test_upgrade_stops_at_a_broken_package_and_continues_with_a_fixed_one(
    environment: Environment, nodes: list[Node], defect: str, suffix: str
) -> None:
    before, old_versions = wait.wait_settled(environment), versions(nodes)
    first = environment.node(before.replicas[0].name)
    others = [node for node in nodes if node is not first]
    repack([first], "offer", suffix, defect)
    repack(others, "offer", suffix)
    steps: list[StepResult] = []
    with pytest.raises(
        CheckFailed, match=f"^stopped at {first.name}: .*; left unchanged: "
    ) as error:
        run_upgrade(environment, steps)
    assert all(node.name in str(error.value) for node in others)
    assert {step.node for step in steps} == {first.name}
    assert versions(others) == {node.name: old_versions[node.name] for node in others}
    assert query.read_snapshot(environment).master == before.master

    repack(others, "withdraw")
    repack([first], "offer", f"{suffix}.1")
    run_upgrade(environment, steps)
    after = query.read_snapshot(environment)
    assert (health.diagnose(after), after.master) == ([], before.master)
    assert versions([first])[first.name].endswith(f"{suffix}.1")
