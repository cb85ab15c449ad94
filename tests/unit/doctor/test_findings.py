"""Findings about the inventory and the nodes."""

from pathlib import Path

import pytest

from redis_ha.cluster.state import Snapshot
from redis_ha.doctor import run as doctor
from redis_ha.errors import ProviderError
from redis_ha.finding import Finding, Severity
from redis_ha.nodes.environment import Environment
from redis_ha.optional.web import service as web_service
from redis_ha.provision import files
from tests.unit.builders import (
    folders,
    make_folders,
    redis_view,
    snapshot,
)
from tests.unit.doctor.clusters import DOWN, file_of


def findings(
    environment: Environment, snapshot: Snapshot | None = DOWN
) -> set[tuple[str, str, str]]:
    return {
        (finding.setting, finding.now, finding.where)
        for finding in doctor.examine_settings(environment, snapshot)
    }


BUDGET = ("client.retry_budget_ms", "not known", "inventory, nodes")


def test_rendered_files_have_the_findings_of_the_inventory(environment: Environment) -> None:
    assert findings(environment) == {BUDGET}


def test_edited_file_is_reported(environment: Environment) -> None:
    file = file_of(environment, "redis2", "redis")
    file.write_text(file.read_text().replace("volatile-ttl", "allkeys-lru"))
    assert findings(environment) == {
        BUDGET,
        ("maxmemory-policy", "allkeys-lru (redis2)", "nodes"),
        (
            "maxmemory-policy",
            "redis1 volatile-ttl, redis2 allkeys-lru, redis3 volatile-ttl",
            "nodes",
        ),
    }


def test_missing_file_is_reported(environment: Environment) -> None:
    file_of(environment, "redis3", "sentinel").unlink()
    assert ("files", "missing on redis3", "nodes") in findings(environment)


def test_nodes_without_files_have_no_findings(tmp_path: Path) -> None:
    running = folders(tmp_path)
    make_folders(running)
    assert findings(running) == {(*BUDGET[:2], "inventory")}


def test_only_the_inventory_is_checked_if_nothing_runs(environment: Environment) -> None:
    assert findings(environment, None) == {(*BUDGET[:2], "inventory")}


def test_nearly_reached_limit_is_reported(
    environment: Environment,
) -> None:
    full = redis_view("redis1", "master", info={"maxclients": 100, "connected_clients": 99})
    state = snapshot([full, *DOWN.nodes[1:]])
    expected = ("maxclients", "99 of 100 in use on redis1", "nodes")
    assert expected in findings(environment, state)


def test_findings_of_roles_are_reported(
    environment: Environment, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(web_service, "found_on", lambda node: 5)
    assert ("default_socket_timeout", "5 (web1)", "nodes") in findings(environment)


def test_unreadable_nodes_are_reported(
    environment: Environment, monkeypatch: pytest.MonkeyPatch
) -> None:
    def unreadable(_: object) -> dict[str, str | None]:
        raise ProviderError("redis1: no SSH")

    monkeypatch.setattr(files, "read_configs", unreadable)
    assert ("nodes", "not read", "nodes") in findings(environment)


def test_finding_has_the_fields_of_a_diagnosis() -> None:
    finding = Finding("port", Severity.WRONG, "0", "6379", "no server has it", node="web1")
    diagnosis = finding.of("pages").diagnosis
    assert (diagnosis.node, diagnosis.fix) == ("web1", "6379")
    assert diagnosis.problem == "pages: port: 0; no server has it"
