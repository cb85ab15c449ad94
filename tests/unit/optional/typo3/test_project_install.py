"""What has to be true before a project is copied."""

import json
from pathlib import Path
from typing import Any

import pytest

from redis_ha import inventory
from redis_ha.errors import InventoryError, RedisHaError
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.optional.typo3 import provision as typo3_provision
from redis_ha.optional.typo3.project import install as project_install
from redis_ha.optional.web import provision as web_provision
from redis_ha.proc import Result
from redis_ha.secrets import Secrets, generate_password, names
from redis_ha.templates import render
from tests.unit.builders import folders, make_folders

INVENTORY = """
extends = "site"
[typo3]
project = "website"
database = "dump.sql"
"""
LOCK = {"packages": [{"name": "typo3/cms-core", "version": "v13.4.22"}]}
PLATFORM = """\
ext-json  8.4.16                                     success
ext-ldap  n/a     acme/login requires ext-ldap (*)   missing
php       8.4.16  acme/site requires php (~8.1.0)    failed
"""


class Fixture:
    """An inventory with a project beside it."""

    def __init__(self, folder: Path) -> None:
        self.folder, self.inventory = folder, folder / "ours.toml"
        site = folder / "website/config/sites/main"
        site.mkdir(parents=True)
        (site / "config.yaml").write_text("base: /")
        (folder / "website/composer.json").write_text("{}")
        (folder / "website/composer.lock").write_text(json.dumps(LOCK))
        (folder / "dump.sql").write_text("CREATE TABLE pages (uid int);\n")
        self.inventory.write_text(INVENTORY)

    def environment(self) -> Environment:
        built = folders(self.folder / "state", inventory.load(str(self.inventory)))
        make_folders(built)
        return built.with_secrets(Secrets({name: generate_password() for name in names()}))

    def obstacle(self) -> str:
        return typo3_provision.obstacle(self.environment()) or ""


@pytest.fixture
def ours(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Fixture:
    monkeypatch.setattr(web_provision, "obstacle", lambda _: None)
    monkeypatch.setattr(project_install, "_require_platform", lambda *_: None)
    fixture = Fixture(tmp_path)
    monkeypatch.setattr(type(fixture.environment().node("web1")), "is_machine", True)
    return fixture


def test_complete_project_has_no_obstacle(ours: Fixture) -> None:
    assert ours.obstacle() == ""


def test_local_nodes_have_no_mariadb(ours: Fixture, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(type(ours.environment().node("web1")), "is_machine", False)
    assert "local nodes have no MariaDB" in ours.obstacle()


@pytest.mark.parametrize(
    ("path", "text", "reason"),
    [
        ("dump.sql", "-- PostgreSQL database dump\n", "typo3.database: {}: expected a MySQL"),
        ("dump.sql", None, "typo3.database: {}: No such file or directory"),
        ("website/composer.lock", None, "no composer.lock"),
        ("website/composer.json", None, "typo3.project: "),
    ],
)
def test_everything_is_checked_before_the_first_change(
    path: str, text: str | None, reason: str, ours: Fixture
) -> None:
    (ours.folder / path).unlink()
    if text is not None:
        (ours.folder / path).write_text(text)
    obstacle = ours.obstacle()
    assert reason.format(ours.folder / path) in obstacle
    assert "\n" not in obstacle


def test_a_new_environment_is_refused_before_its_nodes_exist(ours: Fixture) -> None:
    dump = ours.folder / "dump.sql"
    text = dump.read_text()
    dump.write_text("PGDMP")
    with pytest.raises(RedisHaError, match=r"^typo3\.database: .* expected a MySQL"):
        typo3_provision.require_sources(ours.environment())
    dump.write_text(text)
    typo3_provision.require_sources(ours.environment())
    dump.unlink()  # the copy is there already
    typo3_provision.require_sources(ours.environment())


def test_missing_files_and_scripts_are_named(ours: Fixture) -> None:
    for key, reason in (("files", "No such file"), ("after_import", "No such file")):
        ours.inventory.write_text(f'{INVENTORY}{key} = "nosuch"\n')
        assert f"typo3.{key}: {ours.folder}/nosuch: {reason}" in ours.obstacle()


def test_missing_php_extensions_are_named(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    fixture = Fixture(tmp_path)
    node = fixture.environment().node("web1")

    def run(node: Node, *argv: str, **options: Any) -> Result:
        return Result(argv, 2, PLATFORM)

    monkeypatch.setattr(web_provision, "obstacle", lambda _: None)
    monkeypatch.setattr(type(node), "is_machine", True)
    monkeypatch.setattr(type(node), "run", run)
    expected = "typo3.project: web1 is missing ext-ldap * (found n/a), php ~8.1.0 (found 8.4.16)"
    assert fixture.obstacle() == expected


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        ('project = "a"', "typo3.project: needs `typo3.database`"),
        ('database = "a"', "typo3.database: only for a project of your own"),
        ("scheduler = true", "typo3.scheduler: only for a project of your own"),
        ('project = "a"\ndatabase = "b"\npackages = ["a/b"]', "whose composer.json lists the"),
    ],
)
def test_keys_that_do_not_fit_together_are_refused(text: str, reason: str, tmp_path: Path) -> None:
    path = tmp_path / "ours.toml"
    path.write_text(f'extends = "site"\n[typo3]\n{text}\n')
    with pytest.raises(InventoryError) as caught:
        inventory.load(str(path))
    assert reason in str(caught.value)


def additional(project: str) -> str:
    values = {"timeout_s": 5, "hosts": ("a",), "unlimited": "a"}
    return render("typo3/additional.php.j2", project=project, **values)


def test_settings_of_a_project_come_before_those_of_the_copy() -> None:
    text = additional("website")
    places = [text.index(part) for part in ("/project.php", "'DB'", "'mbox'", "['redis']")]
    assert places == sorted(places)
    assert "'own'" not in text
    assert "project.php" not in additional("")
