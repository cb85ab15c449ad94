"""The extension in a site that is not ideal: wrong settings, fatal errors, long jobs, updates."""

import io
import json
import re
import shutil
import subprocess
import tarfile
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest
import redis

from redis_ha.templates import PROJECT
from redis_ha.typo3 import extension
from redis_ha.wait import wait_until
from tests.extension.redis_set import RedisSet
from tests.extension.web_site import made, pool
from tests.php.servers import ADDRESS, Server

pytestmark = [pytest.mark.needs("TYPO3"), pytest.mark.needs("MariaDB")]

PATIENT = {"connectTimeoutS": 10.0, "readTimeoutS": 10.0}
DATABASES = {"sessions": 2, "locks": 3, "hash": 4, "pages": 5, "rootline": 6}
FIRST_RELEASE = "558b76e"
FIRST_RIGHTS = "~* +@read +@write +@connection +eval +info +time +config|get"
"""The ACL rules in the manual of that release."""
Start = Callable[[], Server]


@pytest.fixture
def start(tmp_path: Path) -> Iterator[Start]:
    """Return a function that starts a single Redis with a password of its own."""
    servers: list[Server] = []

    def start_server() -> Server:
        servers.append(Server(tmp_path / f"redis-{len(servers)}", f"password-{len(servers)}"))
        servers[-1].start()
        return servers[-1]

    yield start_server
    for server in servers:
        server.stop()


def on(server: Server, rights: str = "", **arguments: Any) -> dict[str, Any]:
    """Return arguments of `apply()`; with ACL rules, for a user that has those."""
    servers = {"server": f"{ADDRESS}:{server.port}", "password": server.password} | PATIENT
    if rights:
        with server.client as client:
            client.execute_command("ACL SETUSER site on", f">{server.password}", *rights.split())
        servers["user"] = "site"
    return {"servers": servers, **arguments}


def core_options(server: Server) -> dict[str, Any]:
    return {"hostname": ADDRESS, "port": server.port, "password": server.password}


def database(server: Server, number: int) -> redis.Redis:
    return redis.Redis(ADDRESS, server.port, number, server.password, decode_responses=True)


def keys(server: Server, number: int, pattern: str = "*") -> list[str]:
    with database(server, number) as client:
        return client.keys(pattern)


@pytest.mark.timeout(900)
def test_random_calls_have_the_results_of_typo3s_backends(site: Path, start: Start) -> None:
    server = start()
    with pool(site, on(server)) as web:
        for seed in range(10):
            assert web.act("compare", core_options(server), seed, timeout_s=300) == [], seed


def test_a_missing_database_is_reported_and_ends_no_session(site: Path, start: Start) -> None:
    with pool(site, on(start(), databases=DATABASES | {"hash": 16})) as web:
        member = web.member()
        web.act("flush")
        web.typo3("cache:flush", "--group", "pages")

        assert member.session()[0] == "visitor"
        assert re.search(r"Database 16 +hash .*out of range", web.typo3("redis:status", status=1))


def test_the_status_names_unknown_caches_and_a_missing_apcu(site: Path, start: Start) -> None:
    server = start()
    with pool(site, on(server)) as web:
        web.typo3("redis:status")
        shown = web.typo3("redis:status", status=1, php=("-d", "apc.enabled=0"))
        assert re.search("APCu +off", shown)
    with pool(site, on(server, databases={"page": 5})) as web:
        assert re.search("Cache page +no cache has this name", web.typo3("redis:status", status=1))


def test_a_cache_of_an_extension_is_no_unknown_name(site: Path, start: Start) -> None:
    file = site / "vendor/redis-ha/site-package/ext_localconf.php"
    file.write_text(
        "<?php $GLOBALS['TYPO3_CONF_VARS']['SYS']['caching']['cacheConfigurations']['news'] ??= [];"
    )
    try:
        with pool(site, on(start(), databases={"news": 5})) as web:
            assert re.search("Database 5 +news", web.typo3("redis:status"))
    finally:
        file.unlink()


def test_sessions_and_caches_are_on_separate_servers(site: Path, start: Start) -> None:
    sessions, caches = start(), start()
    first = on(sessions, databases={"sessions": 0, "locks": 1})
    with pool(site, first, on(caches, databases={"pages": 0, "hash": 1, "rootline": 2})) as web:
        member = web.member()
        assert web.is_cached(1)
        assert keys(sessions, 0) == keys(sessions, 0, "typo3_ses_*") != []
        assert keys(caches, 0, "typo3_ses_*") == []
        assert web.typo3("redis:status").count("Master") == 2

        caches.stop()

        assert member.session()[0] == "visitor"


def test_a_cache_with_a_hostname_of_its_own_has_hits(site: Path, start: Start) -> None:
    other = start()
    caches = {"cacheConfigurations": {"pages": {"options": core_options(other)}}}
    with pool(site, on(start()), variables={"SYS": {"caching": caches}}) as web:
        web.edit(1)
        before = made(web.story(1))

        text = web.edit(2)

        assert text in web.story(2)
        assert made(web.story(1)) == before
        assert keys(other, 5, "*identData:*")


def test_two_releases_share_sessions_and_no_caches(site: Path, start: Start) -> None:
    server = start()
    with pool(site, on(server)) as old, pool(site, on(server, cachePrefix="r2_")) as new:
        member = old.member()
        new.edit(1)  # the first flush on a new Redis begins a generation
        before = made(new.story(1))
        assert made(old.story(1)) != before

        old.typo3("cache:flush", "--group", "pages")

        assert made(new.story(1)) == before
        member.base = new.user().base
        assert member.session()[0] == "visitor"


def test_many_old_sessions_are_removed_in_little_memory(site: Path, start: Start) -> None:
    server = start()
    with pool(site, on(server)) as web, database(server, 2) as client:
        member = web.member()
        (key,) = client.keys()
        old = json.dumps(json.loads(client.get(key)) | {"ses_tstamp": 1})
        for first in range(0, 150_000, 10_000):
            client.mset({f"{key}{number}": old for number in range(first, first + 10_000)})

        assert web.act("collectSessions", timeout_s=300) < 1_000_000

        assert client.dbsize() == 1
        assert member.session()[0] == "visitor"


def test_a_flush_in_a_transaction_holds_up_no_editor(site: Path, start: Start) -> None:
    with pool(site, on(start())) as web, web.job("flushInTransaction"):
        assert web.edit(1) in web.story(1)


def test_pages_wait_for_no_row_after_a_failover(site: Path, redis_set: RedisSet) -> None:
    with pool(site, {"servers": redis_set.settings}) as web:
        text = web.edit(1)
        with web.job("holdRegistry"):
            redis_set.first.stop()
            redis_set.wait_writable()

            wait_until(lambda: web.is_cached(1), what="the page is cached", timeout_s=60)
            assert text in web.story(1)


def test_a_lock_outlasts_its_lifetime_and_ends_with_a_kill(site: Path, start: Start) -> None:
    with pool(site, on(start(), lockLifetimeS=1)) as web, web.job("holdLock") as job:
        time.sleep(1.5)
        assert not web.act("isLockFree")

        job.kill()

        wait_until(lambda: web.act("isLockFree"), what="the lock is free", timeout_s=60)


@pytest.mark.parametrize("rights", ["", FIRST_RIGHTS], ids=["subscribed", "first rights"])
def test_a_lock_ends_with_a_fatal_error(site: Path, start: Start, rights: str) -> None:
    with pool(site, on(start(), rights, lockLifetimeS=3600)) as web:
        assert web.timed("action.php?name=dieWithLock")[0] == 500
        assert "Allowed memory size" in (web.folder / "php.log").read_text()

        wait_until(lambda: web.act("isLockFree"), what="the lock is free", timeout_s=60)


def test_a_low_priority_leaves_locks_to_files(site: Path, start: Start) -> None:
    server = start()
    with pool(site, on(server, lockPriority=10)) as web, web.job("holdLock"):
        assert not web.act("isLockFree")
        assert keys(server, 3) == []


@contextmanager
def first_release(site: Path, folder: Path) -> Iterator[None]:
    """Replace the installed extension with that of the first release."""
    command = ("git", "-C", PROJECT, "archive", f"{FIRST_RELEASE}:php", "typo3", "sentinel/src")
    with tarfile.open(fileobj=io.BytesIO(subprocess.check_output(command))) as archive:
        archive.extractall(folder, filter="data")
    installed = site / "vendor" / extension.PACKAGE
    present = installed.rename(folder / "present")
    shutil.copytree(folder / "typo3", installed)
    try:
        yield
    finally:
        shutil.rmtree(installed)
        present.rename(installed)


def test_an_update_from_the_first_release_logs_no_user_out(
    site: Path, start: Start, tmp_path: Path
) -> None:
    settings = on(start(), FIRST_RIGHTS, oneWebServer=True, prefix="shop_", minReplicas=1)
    with first_release(site, tmp_path), pool(site, settings) as old:
        assert "APCu" not in old.typo3("redis:status")
        member = old.member()
        old.edit(1)
        assert old.is_cached(1)

    with pool(site, settings) as new:
        member.base = new.user().base
        assert member.session() == ("visitor", 2)
        assert new.edit(1) in new.story(1)
        assert new.is_cached(1)
        assert "give the user +subscribe" in new.typo3("redis:status")
