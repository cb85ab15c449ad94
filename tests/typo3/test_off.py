"""The printed steps that remove Redis, run on a real site that was set up with Redis."""

import os
import sqlite3
import subprocess
from contextlib import closing
from pathlib import Path

import pytest

from redis_ha.optional.typo3 import settings as typo3_settings
from redis_ha.optional.typo3.versions import VERSIONS, Typo3Version
from tests.php.servers import Server
from tests.typo3.conftest import Site, empty_settings
from tests.typo3.printed_settings import write_settings

ADDITIONAL = """<?php
if (is_file(__DIR__ . '/redis.php')) {
    require __DIR__ . '/redis.php';
}
"""
SETUP = (
    *("vendor/bin/typo3", "setup", "--no-interaction", "--server-type=other", "--driver=sqlite"),
    *("--project-name=site", "--admin-username=admin", "--admin-email=admin@site.example"),
)
FLUSH = ("vendor/bin/typo3", "cache:flush", "--group", "pages")


def run(folder: Path, *command: str) -> None:
    variables = {"TYPO3_SETUP_ADMIN_PASSWORD": "Un-Passw0rt!", "TYPO3_DB_PASSWORD": "none"}
    env = os.environ | variables
    result = subprocess.run(
        command, cwd=folder, env=env, capture_output=True, text=True, check=False
    )
    assert result.returncode == 0, result.stdout + result.stderr


def tables(folder: Path) -> set[str]:
    (path,) = (folder / "var" / "sqlite").iterdir()
    with closing(sqlite3.connect(path)) as database, database:
        rows = database.execute("SELECT name FROM sqlite_master WHERE type = 'table'").fetchall()
    database.close()
    return {name for (name,) in rows}


@pytest.fixture
def site_with_redis(version: Typo3Version, site: Site, redis: Server, tmp_path: Path) -> Path:
    """Return a site that was set up with the printed settings."""
    folder = site(version.name)
    system = empty_settings(folder)
    (system / "additional.php").write_text(ADDITIONAL)
    path = write_settings(version, redis, tmp_path)
    (system / "redis.php").write_text(path.read_text())
    run(folder, *SETUP)
    return folder


@pytest.mark.needs("TYPO3")
@pytest.mark.parametrize("version", VERSIONS.values(), ids=VERSIONS)
def test_site_works_without_redis_after_the_steps(
    version: Typo3Version, site_with_redis: Path, redis: Server, tmp_path: Path
) -> None:
    expected = {f"cache_{name}" for name in version.caches}
    assert not expected & tables(site_with_redis)
    steps = tmp_path / "redis-off.sh"
    steps.write_text(typo3_settings.removal_script(version))
    run(site_with_redis, "bash", str(steps))
    assert expected <= tables(site_with_redis)
    system = site_with_redis / "config" / "system"
    assert {path.name for path in system.iterdir()} >= {"redis.php.off", "additional.php"}
    assert not (system / "redis.php").exists()
    redis.stop()
    try:
        run(site_with_redis, *FLUSH)
    finally:
        redis.start()
