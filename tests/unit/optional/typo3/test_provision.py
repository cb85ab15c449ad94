"""Obstacles, payload and settings of a site."""

import json
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from redis_ha import __version__, inventory
from redis_ha.errors import ConfirmationNeeded
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.optional.typo3 import extension
from redis_ha.optional.typo3 import provision as typo3_provision
from redis_ha.optional.typo3.role import (
    NAME,
    PACKAGE,
    PASSWORD_FILE,
    ROLE,
    SENTINEL_PASSWORD_FILE,
    SYSTEM,
    WATCH,
    WATCH_SETTINGS,
    Typo3,
)
from redis_ha.optional.web import provision as web_provision
from redis_ha.providers import no_log
from redis_ha.provision import files as provision_files
from redis_ha.provision import plan
from redis_ha.secrets import Secrets, generate_password, names
from tests.unit.builders import folders, make_folders

Site = Callable[..., Environment]


@pytest.fixture
def site(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Site:
    """Return a function that creates a local site; all programs and packages are available."""
    monkeypatch.setattr(web_provision, "obstacle", lambda _: None)
    monkeypatch.setattr(typo3_provision, "packages_obstacle", lambda _: None)
    monkeypatch.setattr(typo3_provision, "package_conflict", lambda *_, **__: None)

    def make(**settings: Any) -> Environment:
        built = folders(tmp_path, inventory.load("site").with_tables(Typo3(**settings)))
        make_folders(built)
        return built.with_secrets(Secrets({name: generate_password() for name in names()}))

    return make


def with_installed(environment: Environment, **files: str) -> Environment:
    """Write the state files of an installed site to its node."""
    node = environment.node("web1")
    for path, text in files.items():
        path_on_node = Path(node.path(f"{typo3_provision.STATE_FOLDER}/{path}"))
        path_on_node.parent.mkdir(parents=True, exist_ok=True)
        path_on_node.write_text(f"{text}\n")
    return environment


def machine(environment: Environment, monkeypatch: pytest.MonkeyPatch) -> Node:
    node = environment.node("web1")
    monkeypatch.setattr(type(node), "is_machine", True)
    return node


def payload(environment: Environment, **options: Any) -> dict[str, bytes]:
    nodes = environment.nodes_with(NAME)
    payloads = typo3_provision.payloads(
        environment, nodes, no_log, **{"is_check": False, **options}
    )
    return dict(payloads["web1"])


def test_new_site_has_no_obstacle(site: Site) -> None:
    assert typo3_provision.obstacle(site()) is None
    assert typo3_provision.consent(site(version="14.3")) is None


def test_only_an_installed_site_needs_no_package_source(
    site: Site, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(typo3_provision, "packages_obstacle", lambda version: f"no TYPO3 {version}")
    built = site()
    assert typo3_provision.obstacle(built) == "no TYPO3 13.4"
    monkeypatch.setattr(typo3_provision, "packages_obstacle", lambda _: None)
    monkeypatch.setattr(typo3_provision, "package_conflict", lambda *_, **__: "two do not fit")
    assert typo3_provision.obstacle(built) == "two do not fit"
    digest = payload(built)["digest"].decode().strip()
    assert typo3_provision.obstacle(with_installed(built, digest=digest)) is None


@pytest.mark.parametrize(
    ("installed", "version", "reason"),
    [
        ("13.4", "12.4", "cannot be downgraded to 12.4"),
        ("12.4", "14.3", "upgrade to `13.4` first, then to 14.3"),
        ("12.4", "13.4", None),
        ("13.4", "14.3", None),
        ("14.3", "14.3", None),
    ],
)
def test_upgrade_skips_no_version_and_never_goes_back(
    installed: str, version: str, reason: str | None, site: Site, monkeypatch: pytest.MonkeyPatch
) -> None:
    built = with_installed(site(version=version), version=installed)
    machine(built, monkeypatch)
    obstacle = typo3_provision.obstacle(built)
    assert reason in obstacle if reason and obstacle else obstacle is reason


def test_site_on_sqlite_cannot_be_upgraded(site: Site) -> None:
    obstacle = typo3_provision.obstacle(with_installed(site(), version="12.4"))
    assert "on SQLite" in str(obstacle)
    assert typo3_provision.obstacle(with_installed(site(), version="13.4")) is None


def test_weak_typo3_password_is_refused(site: Site) -> None:
    built = site()
    weak = {**{name: generate_password() for name in names()}, "typo3_editor": "onlysmallletters"}
    built = built.with_secrets(Secrets(weak))
    assert str(typo3_provision.obstacle(built)).startswith(
        "REDIS_HA_TYPO3_EDITOR_PASSWORD: TYPO3 requires"
    )


def test_upgrade_that_ends_sessions_needs_confirmation(site: Site) -> None:
    assert typo3_provision.consent(with_installed(site(version="13.4"), version="12.4")) is None
    built = with_installed(site(version="14.3"), version="13.4")
    with pytest.raises(
        ConfirmationNeeded, match=r"^upgrading TYPO3 from 13 to 14 ends every session.*`--yes`"
    ):
        plan.confirm_impact(built, ROLE, plan.never_confirm)
    plan.confirm_impact(built, ROLE, lambda what: "logged out" in what)
    assert typo3_provision.consent(with_installed(built, version="14.3")) is None


def test_packages_are_sent_only_if_they_have_changed(
    site: Site, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (source := tmp_path / "packages").mkdir()
    (source / "one.zip").write_bytes(b"zip")
    monkeypatch.setenv(typo3_provision.REPOSITORY_VARIABLE, f"{source} https://packages.example")
    built = site()
    node = machine(built, monkeypatch)
    first = payload(built)
    assert first["repositories/0/one.zip"] == b"zip"
    places = json.loads(first["composer.json"])["repositories"]
    assert [repository.get("url") for repository in places] == [
        node.path(PACKAGE),
        f"{typo3_provision.REPOSITORIES}/0",
        "https://packages.example",
        None,
    ]
    always = {"digest", "version", "accounts.json", "password", "config.yaml"}
    assert payload(built, is_check=True).keys() == always
    assert payload(with_installed(built, digest=first["digest"].decode().strip())).keys() == always


def test_local_site_uses_the_package_folder_directly(
    site: Site, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (source := tmp_path / "packages").mkdir()
    (source / "one.zip").write_bytes(b"zip")
    monkeypatch.setenv(typo3_provision.REPOSITORY_VARIABLE, str(source))
    first = payload(site())
    assert not [name for name in first if name.startswith("repositories")]
    assert json.loads(first["composer.json"])["repositories"][1]["url"] == str(source)


def test_digest_changes_with_version_and_packages(site: Site) -> None:
    digests = {
        payload(site(**options))["digest"]
        for options in ({}, {"version": "14.3"}, {"packages": ("b13/distributed-locks",)})
    }
    assert len(digests) == 3
    assert (
        typo3_provision.required(site(packages=("b13/distributed-locks",))).items()
        >= {
            "typo3/cms-core": "13.4.*",
            "redis-ha/site-package": "*",
            "b13/distributed-locks": "*",
        }.items()
    )


def rendered_files(built: Environment) -> dict[str, str]:
    """Return the files of the role that have a template, by path."""
    node = built.node("web1")
    context = provision_files.context_for(built, node, "redis1")
    context = context.with_variables(typo3_provision.variables(built, node, {}))
    return {
        file.path: provision_files.render_file(context, file)
        for file in provision_files.files_for(context, [ROLE])
        if file.file.is_template
    }


def rendered(built: Environment, path: str) -> str:
    return rendered_files(built)[path]


def test_site_that_asks_the_sentinels_has_the_extension_and_its_settings(site: Site) -> None:
    built = site(mode="sentinel")
    files, node = rendered_files(built), built.node("web1")
    settings = files[f"{SYSTEM}/redis.php"]
    for path, password in ((PASSWORD_FILE, "redis"), (SENTINEL_PASSWORD_FILE, "sentinel")):
        assert node.path(path) in settings
        assert files[path] == f"{built.secrets[password]}\n"
    assert "Setup::apply(" in settings
    assert "default_socket_timeout" not in files[f"{SYSTEM}/additional.php"]
    sent = payload(built)
    assert json.loads(sent["repositories/extension/composer.json"])["version"] == __version__
    assert "repositories/extension/Sentinel/Client.php" in sent
    project = json.loads(sent["composer.json"])
    assert project["require"][extension.PACKAGE] == "*"
    folder = node.path(f"{typo3_provision.REPOSITORIES}/extension")
    assert {"type": "path", "url": folder, "options": {"symlink": False}} in project["repositories"]


def test_only_a_site_that_can_lose_flushes_has_the_service_for_stale_pages(site: Site) -> None:
    for mode, is_needed in (("proxy", True), ("direct", True), ("sentinel", False)):
        built = site(mode=mode)
        assert (WATCH in built.node("web1").processes.names) is is_needed
        assert (WATCH_SETTINGS in rendered_files(built)) is is_needed


def test_change_of_the_mode_changes_the_packages(site: Site) -> None:
    digests = {mode: payload(site(mode=mode))["digest"] for mode in ("proxy", "direct", "sentinel")}
    assert digests["proxy"] == digests["direct"] != digests["sentinel"]
    packages = json.loads(payload(site())["composer.json"])["require"]
    assert extension.PACKAGE not in packages


def test_site_settings_use_the_password_file_of_the_node(site: Site) -> None:
    built = site(packages=("b13/distributed-locks",))
    text = rendered(built, f"{SYSTEM}/redis.php")
    assert built.node("web1").path("/etc/redis-ha/typo3/redis-password") in text
    assert "['SYS']['locking']['redis']" in text
    assert built.secrets.redis not in text
    assert "'hostname' => '127.0.0.21'" in text
    assert "'hostname' => '127.0.0.11'" in rendered(
        replace(built, topology=built.topology.with_tables(Typo3(mode="direct"))),
        f"{SYSTEM}/redis.php",
    )


def test_trusted_hosts_are_those_of_the_node(site: Site) -> None:
    text = rendered(site(), f"{SYSTEM}/additional.php")
    assert "$hosts = ['127.0.0.21', '127.0.0.1', 'localhost', 'web1'];" in text
    assert "'0640'" in text
    assert "ini_set('default_socket_timeout', '10')" in text
