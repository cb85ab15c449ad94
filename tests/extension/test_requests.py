"""The extension in a site that is not ideal: wrong settings, fatal errors, long jobs, updates."""

import base64
import json
import os
import re
import shutil
import signal
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest
import redis

from redis_ha.optional.typo3 import extension
from redis_ha.optional.typo3.composer import run_composer
from redis_ha.wait import DAY_S, wait_until
from tests.earlier_releases import in_turn
from tests.extension.installation import Administrator, log_in
from tests.extension.redis_set import RedisSet
from tests.extension.releases import build_release, earlier_release, printed_by
from tests.extension.web_site import Pool, made, pool
from tests.manual.reader import blocks
from tests.php.servers import ADDRESS, Server
from tests.unit.docs.pages import page as manual_page

pytestmark = [pytest.mark.night, pytest.mark.needs("TYPO3"), pytest.mark.needs("MariaDB")]

PATIENT = {"connectTimeoutS": 10.0, "readTimeoutS": 10.0}
DATABASES = {"sessions": 2, "locks": 3, "hash": 4, "pages": 5, "rootline": 6}
SESSIONS = "*typo3_ses_*"
FIRST_RELEASE, SECOND_RELEASE = "0.2", "0.3"
"""The first two that have the extension."""
FIRST_RIGHTS = "~* +@read +@write +@connection +eval +info +time +config|get"
"""The ACL rules in the manual of the first release."""
Start = Callable[[], Server]


@pytest.fixture(autouse=True)
def _forget_web_servers(site: Path) -> None:
    """Remove the notes of other tests' pools, which `redis:status` would compare."""
    with pool(site) as web:
        web.act("forgetWebServers")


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


def reuses_connection(web: Pool, server: Server) -> bool:
    """Return whether a cached page needs no new connection."""
    assert web.is_cached(1)
    with server.client as client:
        before = client.info("stats")["total_connections_received"]
        web.story(1)
        return client.info("stats")["total_connections_received"] == before


def wait_for_lock(web: Pool) -> None:
    wait_until(lambda: web.act("isLockFree"), what="the lock is free", timeout_s=60)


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
        data = [key for key in keys(sessions, 0) if not key.startswith("redis-sentinel:sites")]
        assert data == keys(sessions, 0, SESSIONS) != []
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
        (key,) = client.keys(SESSIONS)
        old = json.dumps(json.loads(client.get(key)) | {"ses_tstamp": 1})
        for first in range(0, 150_000, 10_000):
            client.mset({f"{key}{number}": old for number in range(first, first + 10_000)})

        assert web.act("collectSessions", timeout_s=300) < 1_000_000

        assert len(client.keys(SESSIONS)) == 1
        assert member.session()[0] == "visitor"


def test_the_sessions_of_one_user_end_among_many(site: Path, start: Start) -> None:
    server = start()
    with pool(site, on(server)) as web, database(server, 2) as client:
        member = web.member()
        (key,) = client.keys(SESSIONS)
        own = json.loads(client.get(key))
        other = own | {"ses_userid": own["ses_userid"] + 1, "ses_data": "x" * 1000}
        for first in range(0, 100_000, 10_000):
            names = (f"other{number}" for number in range(first, first + 10_000))
            client.mset({key + name: json.dumps(other | {"ses_id": name}) for name in names})

        web.act("endSessions", own["ses_userid"], timeout_s=300)

        assert len(client.keys(SESSIONS)) == 100_000
        assert member.session()[0] != "visitor"


def test_a_command_frees_a_full_redis_of_sessions_that_have_ended(site: Path, start: Start) -> None:
    server = start()
    with pool(site, on(server)) as web, database(server, 2) as client:
        member = web.member()
        (key,) = client.keys(SESSIONS)
        ended = json.loads(client.get(key)) | {"ses_tstamp": int(time.time()) - 30 * DAY_S}
        client.mset({f"{key}{number}": json.dumps(ended) for number in range(50_000)})
        with server.configured(maxmemory="8mb", maxmemory_policy="volatile-ttl"):
            with pytest.raises(redis.OutOfMemoryError):
                client.set("another", "session")

            assert "frontend: 50000" in web.typo3("redis:sessions")

            assert (member.session()[0], client.ttl(key)) == ("visitor", -1)
            web.member()


def test_a_command_ends_all_sessions_of_the_site_or_fails(site: Path, start: Start) -> None:
    server = start()
    with pool(site, on(server)) as web, pool(site, on(server, prefix="other_")) as other:
        member, neighbour = web.member(), other.member()

        assert "frontend: 1" in web.typo3("redis:sessions", "--all")

        assert keys(server, 2) == keys(server, 2, "other_*")
        assert member.session()[0] != "visitor"
        assert neighbour.session()[0] == "visitor"
        server.stop()
        assert "Sessions are not available" in web.typo3("redis:sessions", "--all", status=1)


@pytest.mark.parametrize(
    ("action", "users"),
    [
        ("logOut", {"old": 0, "new": 0, "backuserid": None}),
        ("logIn", {"old": 7, "new": 7, "backuserid": None}),
        ("switchUser", {"old": 0, "new": 8, "backuserid": 7}),
    ],
)
def test_no_order_of_parallel_requests_undoes_a_change_of_user(
    site: Path, start: Start, action: str, users: dict[str, Any]
) -> None:
    with pool(site, on(start())) as web:
        assert web.act("inParallel", action, 200, timeout_s=300) == [{"seed": 0} | users]


def test_a_site_works_without_commonly_disabled_functions(site: Path, start: Start) -> None:
    functions = "getmypid,posix_getpid,posix_geteuid,gethostname,error_log,sys_get_temp_dir,tempnam"
    with pool(site, on(start()), php=("-d", f"disable_functions={functions}")) as web:
        assert web.member().session()[0] == "visitor"
        assert web.edit(1) in web.story(1)
        assert web.act("isLockFree")
        wait_until(lambda: web.act("webServers") == 1, what="it is noted", timeout_s=60)


def test_sessions_take_any_bytes(site: Path, start: Start) -> None:
    encoded = base64.b64encode(bytes(range(256))).decode()
    with pool(site, on(start())) as web:
        assert web.act("saveInSession", encoded) == encoded


@pytest.mark.parametrize(
    ("change", "shown"),
    [
        ({"cachePrefix": "18_"}, "hash: database 4, prefix `18_`"),
        ({"prefix": "shop_"}, "sessions: database 2, prefix `shop_`"),
        ({"databases": DATABASES | {"pages": 9}}, "pages: database 9, no prefix"),
    ],
    ids=["cachePrefix", "prefix", "databases"],
)
def test_the_status_names_a_web_server_with_other_keys(
    site: Path, start: Start, change: dict[str, Any], shown: str
) -> None:
    server = start()
    with pool(site, on(server)) as web, pool(site, on(server, **change)) as other:
        web.story(1)
        wait_until(
            lambda: re.search("Web servers +1", web.typo3("redis:status")),
            what="the first server is noted",
            timeout_s=60,
        )

        other.story(1)

        wait_until(lambda: web.act("webServers") == 2, what="both are noted", timeout_s=60)
        assert shown in web.typo3("redis:status", status=1)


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

        wait_for_lock(web)


@pytest.mark.parametrize("rights", ["", FIRST_RIGHTS], ids=["subscribed", "first rights"])
def test_a_lock_ends_with_a_fatal_error(site: Path, start: Start, rights: str) -> None:
    with pool(site, on(start(), rights, lockLifetimeS=3600)) as web:
        assert web.timed("action.php?name=dieWithLock")[0] == 500
        assert "Allowed memory size" in (web.folder / "php.log").read_text()

        wait_for_lock(web)


@pytest.mark.parametrize("is_file", [False, True], ids=["Redis", "file"])
def test_a_background_program_keeps_no_lock(site: Path, start: Start, is_file: bool) -> None:
    with pool(site, on(start(), oneWebServer=is_file, lockLifetimeS=3600)) as web:
        assert web.timed("action.php?name=dieBeforeProgram")[0] == 500
        try:
            wait_for_lock(web)
        finally:
            os.kill(int((site / "var/program.pid").read_text()), signal.SIGKILL)


@pytest.mark.parametrize("rights", ["", FIRST_RIGHTS], ids=["Redis", "only the file"])
def test_forked_workers_leave_their_parent_alone(site: Path, start: Start, rights: str) -> None:
    settings = on(start(), rights, oneWebServer=bool(rights))
    with pool(site, settings) as web, web.job("forkWithLock") as job:
        assert not web.act("isLockFree")
        assert job.communicate("\n")[0] == "true"


def test_a_low_priority_leaves_locks_to_files(site: Path, start: Start) -> None:
    server = start()
    with pool(site, on(server, lockPriority=10)) as web, web.job("holdLock"):
        assert not web.act("isLockFree")
        assert keys(server, 3) == []


def test_an_update_from_the_first_release_logs_no_user_out(
    site: Path, start: Start, tmp_path: Path
) -> None:
    settings = on(start(), FIRST_RIGHTS, oneWebServer=True, prefix="shop_", minReplicas=1)
    with pool(earlier_release(site, tmp_path, FIRST_RELEASE), settings) as old:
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


@pytest.mark.parametrize("is_printed_anew", [False, True], ids=["its settings", "new settings"])
@pytest.mark.parametrize("release", in_turn("0.5.0"))
def test_an_update_keeps_sessions_and_with_its_settings_pages(
    site: Path, start: Start, tmp_path: Path, release: str, is_printed_anew: bool
) -> None:
    server = start()
    settings = printed_by(release, server, tmp_path)
    with pool(earlier_release(site, tmp_path, release), printed=settings) as old:
        member = old.member()
        old.edit(1)
        page = made(old.story(1))

    has_new_prefix = is_printed_anew and "redis-ha cache prefix" not in settings
    if is_printed_anew:
        settings = printed_by("HEAD", server, tmp_path)
    with pool(site, printed=settings) as new:
        member.base = new.user().base
        assert member.session() == ("visitor", 2)
        assert (made(new.story(1)) == page) != has_new_prefix
        assert new.edit(1) in new.story(1)
        if has_new_prefix:  # the old pool has another port, so it counts as another web server
            assert "hash: database 4, no prefix" in new.typo3("redis:status", status=1)
            new.act("forgetWebServers")
        new.typo3("redis:status")


def test_an_update_reaches_a_running_php_fpm(
    site: Path, start: Start, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    server, packages = start(), tmp_path / "artifacts"
    ignored = shutil.ignore_patterns("pool-*", "var")
    copy = shutil.copytree(site, tmp_path / "site", symlinks=True, ignore=ignored)
    project = copy / "composer.json"
    project.write_text(project.read_text().replace(str(site / "packages"), str(packages)))
    build_release("0.8.0", tmp_path, packages)
    settings = printed_by("HEAD", server, tmp_path)
    with pool(copy, printed=settings, php=("-dopcache.revalidate_freq=0",), children=1) as web:
        monkeypatch.setenv("POOL", web.folder.name)  # Composer starts TYPO3 14
        run_composer(copy, "remove", extension.PACKAGE)
        run_composer(copy, "require", f"{extension.PACKAGE}:>=0.7")
        member = web.member()
        assert not reuses_connection(web, server)

        monkeypatch.setattr(extension, "__version__", "99.0.0")
        extension.build(packages)
        run_composer(copy, "update", extension.PACKAGE)
        web.typo3("cache:flush")

        assert reuses_connection(web, server)
        assert member.session() == ("visitor", 2)


def test_a_visitor_without_a_cookie_gets_the_login_form_without_redis(
    site: Path, start: Start
) -> None:
    settings = on(server := start())
    settings["servers"]["failoverWaitS"] = 0.5
    with pool(site, settings) as web:
        member = web.member()
        server.stop()

        assert 'type="password"' in web.user().load("members")
        assert web.user().request("postcard")[0] == 200
        assert Administrator(web.address).request("typo3/login")[0] == 200
        assert member.request("members")[0] == 503
        with pytest.raises(AssertionError, match="503"):
            web.member()


def test_updating_a_session_that_was_never_stored_stores_nothing(site: Path, start: Start) -> None:
    server = start()
    with pool(site, on(server)) as web:
        assert web.act("updateNewSession", "answer") == "answer"
    assert keys(server, 2, SESSIONS) == []


def test_editors_and_visitors_stay_logged_in_after_typo3s_own_backend(
    site: Path, start: Start, tmp_path: Path
) -> None:
    server = start()
    backend = r"TYPO3\CMS\Core\Session\Backend\RedisSessionBackend"
    sessions = {
        kind: {"backend": backend, "options": core_options(server) | {"database": number}}
        for kind, number in {"BE": 0, "FE": 3}.items()
    }
    with pool(site, variables={"SYS": {"session": sessions}}, php=("-dopcache.enable=0",)) as web:
        member, editor = web.member(), Administrator(web.address)
        log_in(editor)

        (local,) = blocks(manual_page("docs/moving.md"), "php")
        (web.folder / "redis.local.php").write_text(local)
        (web.folder / "redis.php").write_text(printed_by("HEAD", server, tmp_path))
        (web.folder / "settings.json").write_text('{"calls": [], "variables": []}')

        assert member.session() == ("visitor", 2)
        assert "/typo3/logout" in editor.load("typo3/")
        assert "sessions 0, sessions 3" in web.typo3("redis:status")
        assert web.typo3("redis:sessions", "--all").count(": 1") == 2


def test_a_long_outage_stalls_a_quiet_site_once(
    site: Path, redis_set: RedisSet, time_limit: Callable[[float, float], None]
) -> None:
    def burst_s() -> float:
        start_s = time.monotonic()
        with ThreadPoolExecutor(6) as threads:
            assert {status for status, _ in threads.map(member.request, ["members"] * 6)} == {503}
        return time.monotonic() - start_s

    with pool(site, {"servers": redis_set.settings}) as web:
        member = web.member()
        redis_set.stop()
        first_s = burst_s()
        time.sleep(20)
        second_s = burst_s()
    assert second_s < 7 < first_s
    time_limit(second_s, 2.0)


def test_large_entries_are_read_back_and_the_master_stays(site: Path, redis_set: RedisSet) -> None:
    with pool(site, {"servers": redis_set.settings}) as web:
        member = web.member()
        for number in range(5):
            assert web.act("storeLarge", f"large{number}", 30) == web.act(
                "digest", f"large{number}"
            )
            assert member.session()[0] == "visitor"
    with redis_set.first.client as client:
        assert client.role()[0] == b"master"
        assert client.info("replication")["connected_slaves"] == 2


def test_old_and_new_web_servers_share_sessions_pages_and_locks(
    site: Path, start: Start, tmp_path: Path
) -> None:
    server = start()
    settings = on(server, prefix="shop_")
    with (
        pool(earlier_release(site, tmp_path, SECOND_RELEASE), settings) as old,
        pool(site, settings) as new,
        pool(site, on(server, prefix="staging_")) as staging,
    ):
        assert "redis:sessions" not in old.typo3("list")
        member = old.member()
        for count, web in enumerate((new, old, new), 2):
            member.base = web.user().base
            assert member.session() == ("visitor", count)
        for one, other in ((old, new), (new, old)):
            assert one.edit(1) in other.story(1)
            with one.job("holdLock"):
                assert not other.act("isLockFree")
            wait_for_lock(other)

        with new.job("holdLock"):
            assert staging.act("isLockFree")
            assert not old.act("isLockFree")
            with staging.job("holdLock") as job:
                job.kill()
            wait_for_lock(staging)
            assert not old.act("isLockFree")
        with staging.job("holdLock"):
            wait_for_lock(new)
