"""An environment with a TYPO3 site whose packages are not available."""

import re
import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import pytest

from redis_ha.optional.typo3.provision import REPOSITORY_VARIABLE
from tests.contract.conftest import SUBNET, one_node
from tests.contract.inv import Inv, Result

WEB_NODE = """
[[nodes]]
name = "web1"
host = 21
roles = ["proxy", "web", "typo3"]
"""
SITE_PATHS = ("etc/redis-ha/typo3", "var/lib/redis-ha/site", "srv/site/config", "srv/site/vendor")
SETTINGS = "<?php return ['SYS' => ['session' => ['FE' => %s]]];\n"
UNUSED_ADDRESS = f"'hostname' => '127.12.{SUBNET}.99', 'port' => '9', 'database' => 2"
WRONG_SESSION = f"['backend' => 'RedisSessionBackend', 'options' => [{UNUSED_ADDRESS}]]"
"""The port is text, which is wrong. No server answers at the address."""


@dataclass(frozen=True)
class SitelessEnvironment:
    """An environment without the packages of its site, and the result of `up`."""

    inv: Inv
    up: Result

    @property
    def web1(self) -> Path:
        return self.inv.folder / "web1"


@pytest.fixture(scope="module")
def environment(tmp_path_factory: pytest.TempPathFactory) -> Iterator[SitelessEnvironment]:
    folder = tmp_path_factory.mktemp("siteless")
    path = folder / "siteless.toml"
    path.write_text(one_node(f"127.12.{SUBNET}.0/24") + WEB_NODE)
    (empty := folder / "empty").mkdir()
    inv = Inv(path, variables={REPOSITORY_VARIABLE: str(empty)})
    try:
        yield SitelessEnvironment(inv, inv("up"))
    finally:
        inv("down", "--purge")


def test_up_starts_the_other_services_and_explains_the_missing_site(
    environment: SitelessEnvironment,
) -> None:
    result = environment.up
    assert result.status == 0, result.err
    assert result.out.startswith("siteless is up (local)\n")
    assert re.search(
        r"^There is no site: .*; retry with `\./inv provision\.\w+`$", result.out, re.MULTILINE
    )
    assert "no site" not in result.err
    assert "the site:" not in result.out
    assert "typo3.open" not in result.out


SOURCES = {
    "empty folder": ("empty", "{folder} contains no packages"),
    "missing folder": ("nosuch", "{folder} is not a folder"),
    "other packages": ("others", "{folder}: has no TYPO3 13.4"),
}


@pytest.mark.parametrize(("name", "reason"), SOURCES.values(), ids=SOURCES)
def test_provision_typo3_without_packages_fails_and_writes_no_files(
    name: str, reason: str, environment: SitelessEnvironment, tmp_path: Path
) -> None:
    (tmp_path / "empty").mkdir()
    (tmp_path / "others").mkdir()
    (tmp_path / "others" / "packages.json").write_text('{"packages": []}')
    source = tmp_path / name
    result = environment.inv("provision.typo3", **{REPOSITORY_VARIABLE: str(source)})
    assert (result.status, result.out) == (2, "")
    # The message shortens a long path, and names a missing program first.
    expected = reason.format(folder="").strip(": ")
    assert expected in result.error or "not installed on this machine" in result.error
    assert not [path for path in SITE_PATHS if (environment.web1 / path).exists()]


def test_provision_works_without_the_site(environment: SitelessEnvironment) -> None:
    result = environment.inv("provision")
    assert result.status == 0, result.err
    assert re.search("^no site: ", result.err, re.MULTILINE)


def check(environment: SitelessEnvironment, *place: str) -> Result:
    return environment.inv("typo3.check", *place, "--json")


def test_typo3_check_of_a_missing_site_fails(environment: SitelessEnvironment) -> None:
    result = check(environment)
    assert (result.status, result.out) == (2, "")
    assert result.error.startswith("redis-ha: web1: ")


@contextmanager
def site_settings(environment: SitelessEnvironment) -> Iterator[None]:
    """Write the site's settings, with a wrong port."""
    system = environment.web1 / "srv" / "site" / "config" / "system"
    system.mkdir(parents=True)
    try:
        (system / "settings.php").write_text(SETTINGS % WRONG_SESSION)
        yield
    finally:
        shutil.rmtree(system.parent)


def test_typo3_check_finds_the_site_by_default_by_address_and_by_folder(
    environment: SitelessEnvironment,
) -> None:
    address = f"http://127.12.{SUBNET}.21:8080/typo3/"
    folder = str(environment.web1 / "srv" / "site")
    with site_settings(environment):
        results = [check(environment, *place) for place in ((), (address,), (folder,))]
    assert len({(result.status, result.out) for result in results}) == 1


@pytest.mark.needs("PHP")
def test_typo3_check_finds_a_wrong_setting(environment: SitelessEnvironment) -> None:
    with site_settings(environment):
        result = check(environment)
    assert result.status == 1
    wrong = {finding["name"] for finding in result.record if finding["severity"] == "wrong"}
    assert "sessions FE: port" in wrong


@pytest.mark.parametrize("address", ["http://127.0.0.1:9/", "https://shop.example/", "http://[::1"])
def test_typo3_check_of_another_address_names_the_accepted_places(
    address: str, environment: SitelessEnvironment
) -> None:
    result = check(environment, address)
    assert (result.status, result.out) == (2, "")
    assert "settings are not visible through HTTP" in result.error
    assert "ssh://[USER@]HOST[:PORT]/PATH" in result.error
