"""A real TYPO3 with the printed settings in the weeks after its start: copies, pools, restores."""

import re
import shutil
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from redis_ha.finding import Finding, Severity
from redis_ha.optional.typo3 import extension
from redis_ha.optional.typo3.check import php
from redis_ha.optional.typo3.check.site_rules import check_typo3
from tests.extension.installation import HERE, Site, install
from tests.extension.releases import printed_by
from tests.php.servers import TIMEOUT_S, Server
from tests.php.typo3 import printed_settings

pytestmark = [pytest.mark.night, pytest.mark.needs("TYPO3"), pytest.mark.timeout(600)]

ADDITIONAL = """<?php
$GLOBALS['TYPO3_CONF_VARS']['SYS']['trustedHostsPattern'] = '.*';
$GLOBALS['TYPO3_CONF_VARS']['DB']['Connections']['Default']['path'] = __DIR__ . '/site.sqlite';
require __DIR__ . '/redis.php';
"""


@pytest.fixture(scope="module")
def installed(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Site:
    folder = tmp_path_factory.mktemp("installed")
    extension.build(folder / "packages")
    version = request.config.getoption("--typo3", "13.4")
    site = install(folder / "site", version, folder / "packages", is_classic=False)
    (database,) = site.folder.glob("var/sqlite/*.sqlite")
    database.rename(site.folder / site.settings / "site.sqlite")
    shutil.copy(HERE / "import.php", site.folder)
    return site


@pytest.fixture
def server(tmp_path: Path) -> Server:
    return Server(tmp_path / "redis", "a-password")


@pytest.fixture
def live(installed: Site, server: Server, tmp_path: Path) -> Iterator[Site]:
    (tmp_path / "redis-password").write_text(server.password)
    site = copy(installed, tmp_path / "live")
    patient = f"'connectTimeoutS' => {TIMEOUT_S}, 'readTimeoutS' => {TIMEOUT_S}, 'server' =>"
    settings = printed_settings(server, "sentinel", tmp_path).replace("'server' =>", patient)
    file(site, "redis.php").write_text(settings)
    file(site, "additional.php").write_text(ADDITIONAL)
    server.start()
    yield site
    server.stop()


def file(site: Site, name: str) -> Path:
    return site.folder / site.settings / name


def copy(site: Site, folder: Path) -> Site:
    """Copy a site with its database."""
    shutil.copytree(site.folder, folder, symlinks=True)
    shutil.rmtree(folder / "var", ignore_errors=True)
    return replace(site, folder=folder)


def edit(site: Site, title: str) -> None:
    replace(site, program=("import.php",)).run(title)


def home_page(site: Site, *php_options: str) -> str:
    with site.served(*php_options) as user:
        return user.load("")


def status(site: Site, expected: int) -> str:
    return " ".join(site.run("redis:status", status=expected).split())


def findings(site: Site) -> dict[str, Finding]:
    return {finding.setting: finding for finding in check_typo3(php.local_php(site.folder))}


def test_a_staging_copy_is_reported_until_it_has_its_own_prefix(live: Site, tmp_path: Path) -> None:
    edit(live, "Published")
    assert "Published" in home_page(live)
    staging = copy(live, tmp_path / "staging")
    edit(staging, "Draft")
    assert "Draft" in home_page(staging)

    assert findings(live)["another site"].is_wrong
    assert re.search(
        f"Another site uses the keys of sessions, pages .*{staging.folder} ", status(live, 1)
    )
    assert str(live.folder) in findings(staging)["another site"].why

    file(staging, "redis.local.php").write_text("<?php return ['prefix' => 'staging_'];")
    for site in (staging, live):
        site.run("cache:flush")
    assert "Draft" in home_page(staging)
    assert "Published" in home_page(live)
    assert "Other sites none" in status(live, 0)
    assert "another site" not in findings(live) | findings(staging)


@pytest.mark.parametrize(("release", "is_read"), [("0.5.0", False), ("0.6.0", True)])
def test_a_local_file_takes_effect_or_is_an_error(
    live: Site, server: Server, tmp_path: Path, release: str, is_read: bool
) -> None:
    file(live, "redis.php").write_text(printed_by(release, server, tmp_path))
    assert "Keys no prefix in databases: locks 3, sessions 2, " in status(live, 0)
    staging = copy(live, tmp_path / "staging")
    (shared := tmp_path / "shared.php").write_text("<?php return ['prefix' => 'staging_'];")
    file(staging, "redis.local.php").symlink_to(shared)

    shown = status(staging, 0 if is_read else 1)

    assert ("Keys prefix staging_ in databases: locks 3, sessions 2, " in shown) == is_read
    assert ("redis.local.php is not read" in shown) != is_read
    assert ("redis.local.php" in findings(staging)) != is_read


def test_the_advice_clears_a_former_release_after_an_import(live: Site, tmp_path: Path) -> None:
    release = copy(live, tmp_path / "release")
    dump = file(release, "site.sqlite").rename(tmp_path / "dump")
    file(release, "site.sqlite").symlink_to(file(live, "site.sqlite"))
    status(live, 0)
    shutil.copyfile(dump, file(live, "site.sqlite"))

    assert re.search("a former release .* run redis:status in that folder", status(release, 1))
    assert "a former release" in findings(release)["another site"].why

    status(live, 0)
    assert "Other sites none" in status(release, 0)


def test_the_next_release_in_another_folder_is_the_same_site(live: Site, tmp_path: Path) -> None:
    release = copy(live, tmp_path / "release")
    file(release, "site.sqlite").unlink()
    file(release, "site.sqlite").symlink_to(file(live, "site.sqlite"))
    for site in (live, release):
        home_page(site)
    for site in (live, release):
        assert "Other sites none" in status(site, 0)
        assert "another site" not in findings(site)


def test_a_restored_database_needs_only_a_flush(live: Site) -> None:
    edit(live, "Before the dump")
    dump = file(live, "site.sqlite").read_bytes()
    edit(live, "After the dump")
    assert "After the dump" in home_page(live)

    file(live, "site.sqlite").write_bytes(dump)
    live.run("cache:flush")

    assert "another site" not in findings(live)
    assert "Other sites none" in status(live, 0)
    assert "Before the dump" in home_page(live)


def test_a_web_server_with_open_basedir_is_reported(live: Site) -> None:
    assert "Web servers none seen" in status(live, 0)
    assert findings(live)["web servers"].severity is Severity.NOTE

    home_page(live, "-d", f"open_basedir={live.folder}:{HERE}")

    assert re.search("A web request worked without Redis .* open_basedir is", status(live, 1))
    finding = findings(live)["a web request"]
    assert (finding.is_wrong, "redis-password; open_basedir is" in finding.why) == (True, True)

    home_page(live, "-d", "apc.enabled=0")

    assert "Web servers 1" in status(live, 0)
    assert not {"a web request", "web servers"} & set(findings(live))


def test_the_check_itself_leaves_no_note(live: Site, tmp_path: Path) -> None:
    live.run("cache:flush")
    (tmp_path / "redis-password").unlink()
    assert findings(live)["Redis"].is_wrong
    assert not list(live.folder.glob("var/redis-*"))


def test_a_misspelled_cache_is_named(live: Site) -> None:
    settings = file(live, "redis.php")
    settings.write_text(settings.read_text().replace("'pages' => 5", "'page' => 5"))
    assert "Cache page no cache has this name" in status(live, 1)


def test_a_site_without_the_scheduler_is_reported(live: Site) -> None:
    finding = findings(live)["scheduler: redis:sessions"]
    assert (finding.severity, finding.now) == (Severity.RISKY, "no task")
