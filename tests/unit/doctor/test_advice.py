"""Advice that can be followed, and the buffers of the replication."""

from dataclasses import replace
from pathlib import Path

import pytest

from redis_ha.doctor import rules, run, server_rules
from redis_ha.text import MIB
from tests.unit.builders import on_machines, redis_view, snapshot
from tests.unit.doctor.clusters import DOWN, cluster, file_of


def test_different_values_get_one_advice() -> None:
    settings = cluster(down_after_ms=600_000)
    first, *others = settings.sentinels
    settings = replace(settings, sentinels=(replace(first, down_after_ms=5000), *others))
    assert {finding.better for finding in rules.check_settings(settings)} >= {"2000 everywhere"}
    assert not any("600000" in finding.better for finding in rules.check_settings(settings))


@pytest.mark.parametrize(("now", "notes"), [(1000, 0), (2000, 1), (2499, 1), (2500, 0)])
def test_down_after_that_misses_short_outages(now: int, notes: int) -> None:
    assert len([*rules.short_outages(cluster(down_after_ms=now))]) == notes


def test_only_production_servers_get_a_note_on_short_outages(environment) -> None:
    usual = run.examine_settings(environment, None)
    (note,) = {*run.examine_settings(on_machines(environment), None)} - {*usual}
    assert (note.setting, note.severity, note.better) == ("down-after-milliseconds", "note", "2500")


def test_hostname_on_own_nodes_needs_no_refused_setting(environment) -> None:
    file: Path = file_of(environment, "redis2", "redis")
    file.write_text(f"{file.read_text()}replica-announce-ip db2\n")
    findings = {one.setting: one.better for one in run.examine_settings(environment, DOWN)}
    assert "provision" in findings["resolve-hostnames"]


@pytest.mark.parametrize(
    ("backlog", "memory", "limits", "settings"),
    [
        (32 * MIB, 256 * MIB, "268435456 67108864 60", []),
        (MIB, 0, "0 0 0", []),
        (MIB // 2, 4 * MIB, "0 0 0", []),
        (16384, 256 * MIB, "0 0 0", ["repl-backlog-size"]),
        (32 * MIB, 24 * MIB, "0 0 0", ["repl-backlog-size"]),
        (MIB, 0, "268435456 65536 60", ["client-output-buffer-limit"]),
    ],
)
def test_buffers_of_the_replication(backlog: int, memory: int, limits: str, settings) -> None:
    node = redis_view(
        "redis1",
        info={"repl_backlog_size": backlog, "maxmemory": memory},
        settings={"client-output-buffer-limit": f"normal 0 0 0 slave {limits} pubsub 1 1 1"},
    )
    assert [one.setting for one in server_rules.check_running(snapshot([node]))] == settings


def test_backlog_on_own_nodes_needs_no_refused_setting(environment) -> None:
    node = redis_view("redis1", info={"repl_backlog_size": 16384, "maxmemory": 256 * MIB})
    findings = {
        one.setting: one.better for one in run.examine_settings(environment, snapshot([node]))
    }
    assert "provision" in findings["repl-backlog-size"]
