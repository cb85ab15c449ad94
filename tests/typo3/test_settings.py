"""The printed settings with the classes of a real TYPO3."""

import json
import subprocess
from pathlib import Path
from typing import Any

import pytest
import redis as library

from redis_ha import inventory
from redis_ha.optional.typo3 import settings as typo3_settings
from redis_ha.optional.typo3.versions import (
    LIFETIMES,
    LOCK_OPTIONS,
    OPTIONS,
    VERSIONS,
    Typo3Version,
)
from tests.php.servers import ADDRESS, Server
from tests.typo3.conftest import PASSWORD, Site
from tests.typo3.printed_settings import write_settings

PROGRAMS = Path(__file__).parent
NOT_OPTIONS = {"cache", "logger", "authenticationFromWorkaroundPasswordArray"}
"""Setters of a cache backend that set no option."""
TYPES = {"int": int, "bool": bool, "string": str}
USERS = {"": PASSWORD, "typo3": "another-password"}
"""The default user and a named one, each with its own password."""
EACH_VERSION = pytest.mark.parametrize("version", VERSIONS.values(), ids=VERSIONS)


def run_php(program: str, *arguments: object) -> dict[str, Any]:
    command = ("php", "-d", "display_errors=stderr", str(PROGRAMS / program), *map(str, arguments))
    result = subprocess.run(command, capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stderr + result.stdout
    return dict(json.loads(result.stdout))


def keys(redis: Server, database: int) -> dict[str, int]:
    """Return the remaining lifetime of each key of a database, in seconds."""
    with library.Redis(
        host=ADDRESS, port=redis.port, password=PASSWORD, db=database, decode_responses=True
    ) as client:
        return {key: client.ttl(key) for key in client.scan_iter()}


@pytest.fixture
def named_user(redis: Server) -> None:
    with redis.client as client:
        client.acl_setuser(
            "typo3",
            enabled=True,
            passwords=["+another-password"],
            keys=["*"],
            commands=["+@all"],
            reset=True,
            reset_passwords=True,
        )


@pytest.mark.needs("TYPO3")
@pytest.mark.usefixtures("named_user")
@pytest.mark.parametrize("user", USERS, ids=["default", "named"])
@EACH_VERSION
def test_caches_sessions_and_locks_use_redis(
    version: Typo3Version, user: str, site: Site, redis: Server, tmp_path: Path
) -> None:
    path = write_settings(version, redis, tmp_path, user=user)
    (tmp_path / "redis-password").write_text(f"{USERS[user]}\n")
    report = run_php("settings.php", site(version.name), path)
    assert report["version"] == version.name
    assert report["lock"] is True
    assert {kind: session["data"] for kind, session in report["sessions"].items()} == {
        "BE": "BE",
        "FE": "FE",
    }
    databases = typo3_settings.databases(inventory.load("default"))
    assert report["moved"].keys() == set(version.caches)
    for name, cache in report["moved"].items():
        assert cache["entry"] == {"cache": name}
        assert cache["database"] == databases[name]
        lifetimes = keys(redis, databases[name])
        assert set(lifetimes) == {"identData:entry", "identTags:entry", "tagIdents:tag"}
        expected = 365 * 86400 if LIFETIMES[name] == 0 else LIFETIMES[name] or 3600
        assert expected - 60 < lifetimes["identData:entry"] <= expected
    sessions = keys(redis, databases["sessions"])
    assert len(sessions) == 2
    assert all("typo3_ses_" in key for key in sessions)


@pytest.mark.needs("TYPO3")
@EACH_VERSION
def test_each_movable_cache_uses_redis(
    version: Typo3Version, site: Site, redis: Server, tmp_path: Path
) -> None:
    path = write_settings(version, redis, tmp_path, caches=version.movable)
    report = run_php("settings.php", site(version.name), path)
    assert report["moved"].keys() == set(version.movable)
    assert {name for name in LIFETIMES if name in report["defaults"]} == set(version.movable)


@pytest.mark.needs("TYPO3")
@EACH_VERSION
def test_caches_use_files_without_the_password_file(
    version: Typo3Version, site: Site, redis: Server, tmp_path: Path
) -> None:
    path = write_settings(version, redis, tmp_path)
    (tmp_path / "redis-password").unlink()
    entries = run_php("caches.php", site(version.name), path)
    assert entries == dict.fromkeys(version.caches, "content")


@pytest.mark.needs("TYPO3")
@EACH_VERSION
def test_lifetimes_are_the_defaults_of_typo3(
    version: Typo3Version, site: Site, redis: Server, tmp_path: Path
) -> None:
    path = write_settings(version, redis, tmp_path)
    report = run_php("settings.php", site(version.name), path)
    defaults = {name: report["defaults"][name] for name in LIFETIMES if name in report["defaults"]}
    assert defaults == {name: LIFETIMES[name] for name in defaults}
    assert set(version.caches) <= defaults.keys()


@pytest.mark.needs("TYPO3")
@EACH_VERSION
def test_known_options_are_those_of_the_classes(version: Typo3Version, site: Site) -> None:
    report = run_php("options.php", site(version.name))
    options = {name: kind for name, kind in report["cache"].items() if name not in NOT_OPTIONS}
    assert options.keys() == version.options.keys()
    assert set(report["session"]) == version.session_options.keys()
    assert set(report["locks"]) | {"disabled"} == set(LOCK_OPTIONS)
    types = {name: TYPES[kind] for name, kind in options.items() if kind in TYPES}
    assert types == {name: version.options[name] for name in types}
    strict = version.options.keys() - set(version.lenient)
    assert (types.keys() >= strict - {"password"}) == (version.name == "14.3")
    assert OPTIONS.keys() <= options.keys()
