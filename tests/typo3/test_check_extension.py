"""The check of a real TYPO3 with the extension `redis_sentinel`."""

import shutil
from collections.abc import Callable, Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from redis_ha.finding import Severity
from redis_ha.optional.typo3 import extension
from redis_ha.optional.typo3.check import php
from redis_ha.optional.typo3.check.site_rules import check_typo3
from redis_ha.wait import wait_until
from tests.extension.installation import HERE, Site, install
from tests.php.servers import ADDRESS, TIMEOUT_S, Server
from tests.php.typo3 import printed_settings

pytestmark = pytest.mark.needs("TYPO3")

APPLY = """
\\RedisHa\\Typo3Sentinel\\Setup::apply(['server' => '{address}:{server.port}',
    'password' => '{server.password}', 'connectTimeoutS' => {timeout}, 'readTimeoutS' => {timeout},
    ], {arguments});
"""
OF_THE_SETUP = {
    *("scheduler: garbage of caches", "scheduler: redis:sessions"),
    *("settings.php", "TYPO3", "web servers"),
}
"""Findings that do not depend on Redis."""
Check = Callable[..., dict[str, Severity]]


@pytest.fixture(scope="module", params=["12.4", "13.4", "13.4-classic", "14.3"])
def typo3(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Site:
    folder = tmp_path_factory.mktemp("site")
    version, _, classic = request.param.partition("-")
    extension.build(folder / "packages")
    return install(folder / "site", version, folder / "packages", is_classic=bool(classic))


def started(folder: Path, policy: str) -> Iterator[Server]:
    server = Server(
        folder, f"of-{folder.name}", ("--maxmemory", "1gb", "--maxmemory-policy", policy)
    )
    server.start()
    yield server
    server.stop()


@pytest.fixture
def caches(tmp_path: Path) -> Iterator[Server]:
    yield from started(tmp_path / "caches", "volatile-ttl")


@pytest.fixture
def sessions(tmp_path: Path) -> Iterator[Server]:
    yield from started(tmp_path / "sessions", "noeviction")


def apply(server: Server, arguments: str = "") -> str:
    return APPLY.format(address=ADDRESS, server=server, timeout=TIMEOUT_S, arguments=arguments)


@pytest.fixture
def check(typo3: Site) -> Iterator[Check]:
    """Return a function that checks the site with some code in `additional.php`."""

    def severities(code: str, command: str = "php") -> dict[str, Severity]:
        path = typo3.folder / typo3.settings / "additional.php"
        path.write_text(f"<?php {code}")
        path.chmod(0o640)
        findings = check_typo3(php.local_php(typo3.folder, php.Php(command)))
        assert not any(secret in str(findings) for secret in ("of-caches", "of-sessions"))
        return {
            each.setting: each.severity for each in findings if each.setting not in OF_THE_SETUP
        }

    yield severities
    for note in typo3.folder.glob("**/var/redis-fallback-*"):
        note.unlink()


def test_good_settings_have_no_finding_and_nothing_is_written(check: Check, caches: Server) -> None:
    assert check(apply(caches)) == {}
    with caches.client as client:
        assert not client.info("keyspace")


@pytest.mark.parametrize("name", ["hash", "locks", "sessions"])
def test_every_database_is_tried(name: str, check: Check, caches: Server) -> None:
    parts = "sessions BE, sessions FE" if name == "sessions" else name
    code = apply(caches, f"['pages' => 5, '{name}' => 16]")
    assert check(code) == {f"{parts}: database": Severity.WRONG}


def test_policy_memory_and_apcu_are_judged(check: Check, caches: Server) -> None:
    code, address = apply(caches, "['pages' => 5]"), f"{ADDRESS}:{caches.port}"
    with caches.configured(maxmemory_policy="allkeys-lru"):
        assert check(code) == {f"{address}: maxmemory-policy": Severity.WRONG}
    with caches.configured(maxmemory="1"):
        assert check(code) == {"pages: server": Severity.WRONG}
    assert check(code, "php -d apc.enabled=0") == {"extension apcu": Severity.RISKY}


def test_each_set_is_judged_by_its_purpose(check: Check, caches: Server, sessions: Server) -> None:
    code = apply(sessions, "['sessions' => 5, 'locks' => 3]")
    code += apply(caches, "['pages' => 5], cachePrefix: 'release:[2]'")
    assert check(code) == {}
    assert check(code.replace(caches.password, "an-old-one")) == {"pages: password": Severity.WRONG}
    with sessions.configured(maxmemory_policy="allkeys-lru"):
        assert check(code) == {f"{ADDRESS}:{sessions.port}: maxmemory-policy": Severity.WRONG}


def test_missing_variable_is_no_wrong_password(check: Check, caches: Server) -> None:
    code = apply(caches).replace(f"'{caches.password}'", "(string)getenv('REDIS_PASSWORD')")
    assert check(code) == {"environment: REDIS_PASSWORD": Severity.RISKY}


@pytest.mark.parametrize("mode", ["proxy", "sentinel"])
def test_an_import_without_the_password_leaves_no_stale_page(
    typo3: Site, check: Check, caches: Server, mode: str, tmp_path: Path
) -> None:
    hosts = "$GLOBALS['TYPO3_CONF_VARS']['SYS']['trustedHostsPattern'] = '.*';"
    settings = printed_settings(caches, mode, tmp_path).removeprefix("<?php") + hosts
    importer = replace(typo3, program=(shutil.copy(HERE / "import.php", typo3.folder),))
    password, status = tmp_path / "redis-password", 0 if mode == "sentinel" else 1
    assert check(settings)["Redis"] is Severity.WRONG
    assert "works without Redis" in typo3.run("cache:flush", status=status)

    password.write_text(caches.password)
    findings = check(settings)
    assert (Severity.WRONG in findings.values(), findings["a command"]) == (False, Severity.RISKY)
    importer.run("First title")
    with typo3.served() as user:
        assert "First title" in user.load("")
        password.unlink()
        output = importer.run("Second title", status=status)
        password.write_text(caches.password)

        assert ("caches in Redis are not flushed" in output) is (mode == "proxy")
        # A web server reads the generations once a second.
        wait_until(lambda: "Second title" in user.load(""), what="the new title", timeout_s=10)


def test_a_flush_of_typo3s_own_backend_fails_without_redis(
    typo3: Site, check: Check, caches: Server, tmp_path: Path
) -> None:
    (tmp_path / "redis-password").write_text(caches.password)
    check(printed_settings(caches, "proxy", tmp_path).removeprefix("<?php"))
    caches.stop()

    assert "takes no connection" in typo3.run("cache:flush", status=1)
