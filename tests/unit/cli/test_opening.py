"""The node whose page is opened."""

from pathlib import Path

import pytest

from redis_ha.cli import pages
from redis_ha.errors import CheckFailed, RedisHaError
from redis_ha.nodes.environment import Environment
from tests.unit.builders import folders, program


class Units:
    """Units of a node; only the named ones run."""

    def __init__(self, *running: str) -> None:
        self._running = running

    def is_active(self, unit: str) -> bool:
        return unit in self._running


def web_environment(tmp_path: Path, *running: str) -> Environment:
    environment = folders(tmp_path)
    environment.node("web1").units = Units(*running)  # type: ignore[assignment]
    return environment


def select(environment: Environment, node: str) -> str:
    return pages.first_node(environment, "web", "site", node, ("nginx", "php")).name


def test_first_or_named_node_is_selected(tmp_path: Path) -> None:
    environment = web_environment(tmp_path, "nginx", "php")
    assert [select(environment, node) for node in ("", "web1")] == ["web1", "web1"]


def test_node_without_role_is_refused(tmp_path: Path) -> None:
    with pytest.raises(RedisHaError, match=r"^no site on `redis1`; nodes with the role web: web1$"):
        select(web_environment(tmp_path, "nginx", "php"), "redis1")


def test_stopped_service_is_refused_with_fix(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setenv("PATH", str(tmp_path / "bin"))
    for name in ("nginx", "php-fpm"):
        program(tmp_path / "bin", name, "")
    message = "^web1: the site is not running; `./inv provision.web` starts it$"
    with pytest.raises(CheckFailed, match=message):
        select(web_environment(tmp_path, "nginx"), "")


def test_service_without_its_programs_gets_the_advice_of_up(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setattr("redis_ha.tool.SYSTEM_FOLDERS", ())
    with pytest.raises(CheckFailed, match=r"apt-get install .* nginx-light .*\n  `./inv up`$"):
        select(web_environment(tmp_path), "")
