"""The package in a real TYPO3: installed with Composer or in classic mode, then used by people."""

import re
from pathlib import Path

import pytest

from redis_ha.optional.typo3 import extension
from tests.extension.installation import install, log_in
from tests.php.servers import ADDRESS, Server

SETTINGS = """<?php
$server = ['server' => '{address}:{port}', 'password' => '{password}'];
\\RedisHa\\Typo3Sentinel\\Setup::apply($server);
$GLOBALS['TYPO3_CONF_VARS']['SYS']['trustedHostsPattern'] = '.*';
$GLOBALS['TYPO3_CONF_VARS']['SYS']['locking']['redis'] = ['password' => 'shown-by-core'];
"""
"""The second password is one that TYPO3 would show."""


def links(page: str) -> dict[str, str]:
    """Return the addresses of the backend modules that a page links to, by their names."""
    found = re.findall(r'"(/typo3/module/[\w/]+)(\?token=\w+)', page)
    return {path.rpartition("/")[2]: path + token for path, token in found}


def text_of(page: str) -> str:
    return " ".join(re.sub(r"<[^>]+>", " ", page).split())


@pytest.mark.needs("TYPO3")
@pytest.mark.timeout(300)
@pytest.mark.parametrize(
    ("version", "is_classic"),
    [
        pytest.param("12.4", False, marks=pytest.mark.night),
        ("13.4", True),
        ("14.3", False),
        pytest.param("14.3", True, marks=pytest.mark.night),
    ],
    ids=["12.4", "13.4-classic", "14.3", "14.3-classic"],
)
def test_an_administrator_sees_redis_and_no_password(
    version: str, is_classic: bool, tmp_path: Path
) -> None:
    extension.build(tmp_path / "packages")
    redis = Server(tmp_path / "redis", "a-password")
    redis.start()
    try:
        site = install(tmp_path / "site", version, tmp_path / "packages", is_classic=is_classic)
        settings = SETTINGS.format(address=ADDRESS, port=redis.port, password=redis.password)
        (site.folder / site.settings / "additional.php").write_text(settings)
        site.run("cache:flush")

        assert f"{ADDRESS}:{redis.port}" in site.run("redis:status")
        with site.served() as user:
            modules = links(log_in(user))
            report = user.load(modules["reports"])
            if status := links(report).get("status"):  # TYPO3 14 shows an overview first
                report = user.load(status)
            report, shown = text_of(report), text_of(user.load(modules["config"]))

        assert f"Master {ADDRESS}:{redis.port}" in report
        assert "Circuit breaker closed" in report
        assert "redis password = ******" in shown
        assert redis.password not in shown
        assert "shown-by-core" not in shown
    finally:
        redis.stop()
