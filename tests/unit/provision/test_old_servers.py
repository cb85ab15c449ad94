"""Servers that are too old are refused."""

from dataclasses import replace
from pathlib import Path

import pytest

from redis_ha.cluster import processes, query
from redis_ha.cluster.state import Snapshot
from redis_ha.errors import Diagnosis, UnsupportedVersion
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.provision import apply, plan
from redis_ha.provision.scripts import ScriptRun
from redis_ha.version import Version
from tests.unit.builders import NAMES, folders, redis_view, sentinel_view, snapshot

OLD = Version("Redis", "6.0.16")
DOWN = snapshot(
    [redis_view(name, "down", link=None, follows=None) for name in NAMES],
    [sentinel_view(name, master=None, error=Diagnosis("down")) for name in NAMES],
)


@pytest.fixture
def prepared(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """Return the nodes that were prepared; none is ever configured."""
    names: list[str] = []

    def prepare(run: ScriptRun, node: Node) -> None:
        names.append(node.name)

    monkeypatch.setattr(ScriptRun, "_prepare", prepare)
    monkeypatch.setattr(ScriptRun, "configure", pytest.fail)
    return names


def provision(tmp_path: Path) -> None:
    apply.provision(folders(tmp_path), plan.required_roles()[:2], lambda step: None)


def test_old_running_server_is_refused_before_any_change(
    prepared: list[str], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    old = redis_view("redis2", version="6.0.16", server="Redis")
    state = snapshot([redis_view("redis1", "master"), old, redis_view("redis3")])
    monkeypatch.setattr(query, "read_snapshot", lambda environment: state)
    with pytest.raises(
        UnsupportedVersion, match=r"^Redis 6\.0\.16 on redis2; this needs Redis 7\.0 or "
    ):
        provision(tmp_path)
    assert prepared == []


def test_old_installed_server_is_refused_before_its_start(
    prepared: list[str], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def installed(environment: Environment, state: Snapshot) -> dict[str, Version]:
        assert (sorted(prepared), state) == (sorted(NAMES), DOWN)
        return {"redis1": OLD, "redis3": replace(OLD, number="7.0.15")}

    monkeypatch.setattr(query, "read_snapshot", lambda environment: DOWN)
    monkeypatch.setattr(processes, "installed_versions", installed)
    with pytest.raises(UnsupportedVersion, match=r"^Redis 6\.0\.16 on redis1; this needs "):
        provision(tmp_path)
