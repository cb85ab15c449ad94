"""Scripts of the operator that Sentinels run during a failover."""

from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from redis_ha import report
from redis_ha.cluster.reading import logs
from redis_ha.drill import run
from redis_ha.drill.plan import DrillPlan
from redis_ha.nodes.environment import Environment
from redis_ha.provision import apply, plan
from redis_ha.wait import wait_until
from tests.suites.support.server_settings import file_differences
from tests.suites.support.writes_under_load import LIGHT_LOAD

pytestmark = pytest.mark.night

SCRIPT = """#!/bin/sh
printf '%s\\n' "$*" >>{file}
"""
SCRIPTS = ("notification", "reconfig")
"""Names of the scripts, and of the files in Sentinel's working directory to which they write."""
TIMEOUT_S = 20.0


def provision(environment: Environment) -> None:
    apply.provision(environment, plan.required_roles(), lambda _: None)


@pytest.fixture
def with_scripts(environment: Environment, tmp_path: Path) -> Iterator[Environment]:
    """Configure the Sentinels with a script of each kind; they are removed afterwards."""
    for file in SCRIPTS:
        (tmp_path / f"{file}.sh").write_text(SCRIPT.format(file=file))
    topology = environment.topology
    sentinel = replace(
        topology.sentinel,
        notification_script="notification.sh",
        client_reconfig_script="reconfig.sh",
    )
    changed = replace(topology.with_tables(sentinel), path=tmp_path / "inventory.toml")
    with_scripts = replace(environment, topology=changed)
    provision(with_scripts)
    yield with_scripts
    provision(environment)
    for node in with_scripts.sentinel_nodes:
        files = (node.path(f"{node.layout.config}/{file}") for file in SCRIPTS)
        node.run("rm", "-f", *files, sudo=True)
        node.close()


def script_output(environment: Environment, file: str) -> list[str]:
    """Return the lines that a script has written on all nodes."""
    lines: list[str] = []
    for node in environment.sentinel_nodes:
        path = node.path(f"{node.layout.config}/{file}")
        lines += (node.read(path)[path] or "").splitlines()
    return lines


@pytest.mark.usefixtures("quick_sentinels")
def test_sentinels_run_the_scripts_with_the_arguments_of_a_failover(
    with_scripts: Environment,
) -> None:
    assert file_differences(with_scripts) == []
    for handover in (False, True):
        check_scripts(with_scripts, handover=handover)


def check_scripts(with_scripts: Environment, *, handover: bool) -> None:
    known = len(script_output(with_scripts, "reconfig"))
    plan_ = DrillPlan("kill", report.HISTORIES, load=LIGHT_LOAD, handover=handover)
    (round_,) = run.run_drill(with_scripts, plan_).rounds
    old, new = (
        with_scripts.node(str(name)).address for name in (round_.old_master, round_.new_master)
    )
    port = with_scripts.topology.redis.port
    downs = [
        line for line in script_output(with_scripts, "notification") if line.startswith("+sdown ")
    ]
    assert handover or any(old in line for line in downs)
    arguments = f"start {old} {port} {new} {port}"
    name = with_scripts.topology.sentinel.master_name
    reconfigs = wait_until(
        lambda: script_output(with_scripts, "reconfig"),
        accept=lambda lines: len(lines) >= known + len(with_scripts.sentinel_nodes),
        what="the script of every Sentinel",
        timeout_s=TIMEOUT_S,
    )
    # A leader is an observer too, if the guard announces the new master before it notices that.
    roles = ("observer",) if round_.by_handover else ("observer", "leader")
    calls = sum(reconfigs.count(f"{name} {role} {arguments}") for role in roles)
    assert calls == len(with_scripts.sentinel_nodes), reconfigs
    log = logs.merge_logs(logs.log_sources(with_scripts, "sentinel"), 1000)
    switches = [
        event for event in logs.read_events(with_scripts, log) if event.event == "+switch-master"
    ]
    assert (
        switches[-1].says == f"switched the master from {round_.old_master} to {round_.new_master}"
    )
