"""PHP sessions in Redis: what applications and visitors get in each situation."""

import json
import re
import socket
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager
from pathlib import Path
from threading import Event
from urllib.parse import unquote

import pytest
import redis

from redis_ha.wait import wait_until
from tests.php import servers
from tests.php.servers import NOWHERE, TIMEOUT_S, Pair, Server, Site
from tests.php.visits import (
    SHORT_DEADLINE_S,
    count,
    demoted,
    full,
    is_unavailable,
    isolated,
    left_ms,
    running_request,
    stopped,
    visitor,
)
from tests.unit import resp

LIFETIME_MS = 600_000
ATTEMPTS = 3
OF_FPM = re.compile(r"\[.*?\] (NOTICE|WARNING): ")
"""The start of a line that php-fpm itself logs, at any time."""


FAILURES: dict[str, Callable[[Server], AbstractContextManager[None]]] = {
    "stopped": stopped,
    "OOM": full,
    "READONLY": demoted,
    "NOREPLICAS": isolated,
}


def test_keys_are_those_of_the_documentation(site: Site, pair: Pair) -> None:
    cookie = visitor(site)
    with pair.master.client as client:
        assert client.get(f"session:{cookie}") == b"count|i:1;"
        assert LIFETIME_MS * 0.9 < left_ms(client, cookie) <= LIFETIME_MS
        assert not client.exists(f"session-lock:{cookie}")
    assert [count(site.get("counter", cookie)) for _ in range(3)] == [2, 3, 4]


@pytest.mark.parametrize("failure", FAILURES)
def test_unreadable_session_gives_503_and_stays(site: Site, pair: Pair, failure: str) -> None:
    cookie = visitor(site)
    site.configure(read_timeout_s=SHORT_DEADLINE_S)
    with FAILURES[failure](pair.master):
        response = site.get("counter", cookie)
    assert is_unavailable(response), response
    pair.sync()
    site.configure()
    assert count(site.get("counter", cookie)) == 2


@pytest.mark.parametrize("failure", FAILURES)
def test_unwritable_session_gives_503_and_releases_its_lock(
    site: Site, pair: Pair, failure: str
) -> None:
    cookie = visitor(site)
    site.configure(read_timeout_s=SHORT_DEADLINE_S)
    with running_request(site, cookie) as finish, FAILURES[failure](pair.master):
        response = finish()
    assert is_unavailable(response), response
    pair.sync()
    site.configure(lock_wait_s=0)
    assert count(site.get("counter", cookie)) == 2


def test_failure_logs_one_line(site: Site, pair: Pair) -> None:
    cookie = visitor(site)
    site.configure(read_timeout_s=SHORT_DEADLINE_S)
    before = len(site.log().splitlines())
    with isolated(pair.master):
        site.get("counter", cookie)
    (line,) = (line for line in site.log().splitlines()[before:] if not OF_FPM.match(line))
    assert line.endswith(
        f"redis-ha: a session could not be read: 127.0.0.1:{pair.master.port} answers NOREPLICAS"
    )


def test_unconfirmed_session_gives_503(site: Site, pair: Pair) -> None:
    cookie = visitor(site)
    site.configure(read_timeout_s=SHORT_DEADLINE_S)
    with stopped(pair.replica):
        assert is_unavailable(site.get("counter", cookie))
        site.configure(confirm_replicas=0)
        assert site.get("counter", cookie).status == 200
    assert "0 of 1 required replicas confirmed the write" in site.log()


def test_parallel_requests_of_a_visitor_lose_no_write(site: Site) -> None:
    cookie = visitor(site)
    with ThreadPoolExecutor() as pool:
        responses = list(pool.map(lambda _: site.get("counter", cookie, pause="0.05"), range(12)))
    assert sorted(map(count, responses)) == list(range(2, 14))


def test_lock_of_another_machine_gives_503_after_the_wait(site: Site, pair: Pair) -> None:
    cookie = visitor(site)
    site.configure(lock_wait_s=0.3)
    with pair.master.client as client:
        client.set(f"session-lock:{cookie}", "elsewhere", px=LIFETIME_MS)
        assert is_unavailable(site.get("counter", cookie))
        assert client.get(f"session-lock:{cookie}") == b"elsewhere"
        client.delete(f"session-lock:{cookie}")
    assert count(site.get("counter", cookie)) == 2


def test_lock_of_a_killed_request_is_removed_without_a_wait(site: Site, pair: Pair) -> None:
    cookie = visitor(site)
    with pytest.raises(ConnectionError):
        site.get("counter", cookie, do="die")
    with pair.master.client as client:
        process = Path("/proc", client.get(f"session-lock:{cookie}").decode().split(":")[2])
    wait_until(lambda: not process.exists(), what="php-fpm reaps its child", timeout_s=TIMEOUT_S)
    site.configure(lock_wait_s=0)
    assert count(site.get("counter", cookie)) == 2


def test_lock_of_a_killed_php_fpm_is_removed(site: Site, pair: Pair, tmp_path: Path) -> None:
    cookie = visitor(site)
    with servers.served(tmp_path, pair.master) as other, running_request(other, cookie) as finish:
        other.kill()
        with pytest.raises(ConnectionError):
            finish()
    assert is_locked(pair, cookie)
    assert count(site.get("counter", cookie)) == 2


@pytest.mark.parametrize("part", ["host", "PID namespace"])
def test_lock_of_another_host_or_container_stays(site: Site, pair: Pair, part: str) -> None:
    cookie = visitor(site)
    site.configure(lock_wait_s=0.3)
    namespace = Path("/proc/self/ns/pid").readlink().name[5:-1]
    tokens = {
        "host": f"elsewhere:{namespace}:999999999:ab",
        "PID namespace": f"{socket.gethostname()}:1:999999999:ab",
    }
    with pair.master.client as client:
        client.set(f"session-lock:{cookie}", tokens[part], px=LIFETIME_MS)
        assert is_unavailable(site.get("counter", cookie))
        client.delete(f"session-lock:{cookie}")


def locks(client: redis.Redis) -> list[bytes]:
    return [
        key for key in client.scan_iter("session-lock:*") if not re.search(b":saved:|<expiry>", key)
    ]


def is_locked(pair: Pair, cookie: str) -> bool:
    with pair.master.client as client:
        return bool(client.exists(f"session-lock:{cookie}"))


def test_session_create_id_keeps_the_lock(site: Site, pair: Pair) -> None:
    cookie = visitor(site)
    with running_request(site, cookie, do="create_id") as finish:
        assert is_locked(pair, cookie)
        site.configure(lock_wait_s=0.1)
        assert is_unavailable(site.get("counter", cookie))
        assert count(finish()) == 2
    assert count(site.get("counter", cookie)) == 3
    with pair.master.client as client:
        assert not locks(client)


def test_exception_in_the_application_releases_the_lock(site: Site, pair: Pair) -> None:
    cookie = visitor(site)
    assert site.get("counter", cookie, do="fail").status == 500
    with pair.master.client as client:
        assert not client.exists(f"session-lock:{cookie}")
    assert count(site.get("counter", cookie)) == 3


def test_expired_lock_does_not_overwrite_another_request(site: Site, pair: Pair) -> None:
    cookie = visitor(site)
    site.configure(lock_lifetime_s=0.1)
    with pair.master.client as client, running_request(site, cookie) as finish:
        site.configure()
        assert count(site.get("counter", cookie)) == 2
        assert is_unavailable(finish())
        assert client.get(f"session:{cookie}") == b"count|i:2;"


def test_expired_lock_without_other_request_saves(site: Site, pair: Pair) -> None:
    cookie = visitor(site)
    with pair.master.client as client, running_request(site, cookie) as finish:
        client.delete(f"session-lock:{cookie}")
        assert count(finish()) == 2
    assert count(site.get("counter", cookie)) == 3


def test_closed_connection_is_reopened(site: Site, pair: Pair) -> None:
    cookie = visitor(site)
    with pair.master.client as client, running_request(site, cookie) as finish:
        client.client_kill_filter(_type="normal", skipme=True)
        assert count(finish()) == 2
    assert count(site.get("counter", cookie)) == 3


def test_unknown_cookie_is_replaced_and_leaves_no_lock(site: Site, pair: Pair) -> None:
    response = site.get("counter", "planted")
    assert count(response) == 1
    assert response.cookie() not in (None, "planted")
    with pair.master.client as client:
        assert not client.exists("session:planted", "session-lock:planted")


def test_unchanged_session_is_extended_but_not_written(site: Site, pair: Pair) -> None:
    cookie = visitor(site)
    with pair.master.client as client:
        client.pexpire(f"session:{cookie}", LIFETIME_MS // 2)
        with running_request(site, cookie, do="unchanged") as finish:
            client.set(f"session:{cookie}", "count|i:7;")
            assert finish().status == 200
        assert client.get(f"session:{cookie}") == b"count|i:7;"
        assert left_ms(client, cookie) > LIFETIME_MS * 0.9
        assert not client.exists(f"session-lock:{cookie}")


def test_empty_session_keeps_its_cookie(site: Site) -> None:
    cookie = site.get("counter", do="unchanged").cookie()
    assert cookie
    assert site.get("counter", cookie, do="unchanged").cookie() is None


@pytest.mark.parametrize("is_deleted", [False, True])
def test_regenerated_id_keeps_the_data(site: Site, pair: Pair, is_deleted: bool) -> None:
    cookie = visitor(site)
    action = "regenerate_and_delete" if is_deleted else "regenerate"
    new_cookie = site.get("counter", cookie, do=action).cookie()
    assert new_cookie not in (None, cookie)
    assert count(site.get("counter", new_cookie or "")) == 3
    with pair.master.client as client:
        assert client.exists(f"session:{cookie}") == (not is_deleted)
        assert not locks(client)


def test_failed_write_after_a_new_id_keeps_the_old_cookie(site: Site, pair: Pair) -> None:
    cookie = visitor(site)
    site.configure(read_timeout_s=SHORT_DEADLINE_S)
    with running_request(site, cookie, do="log_in") as finish, isolated(pair.master):
        response = finish()
    assert is_unavailable(response), response
    assert response.cookie("language") == "de"
    site.configure()
    assert count(site.get("counter", cookie)) == 3


def test_unconfirmed_write_sends_the_new_id_if_the_old_session_is_deleted(
    site: Site, pair: Pair
) -> None:
    cookie = visitor(site)
    site.configure(read_timeout_s=3 * SHORT_DEADLINE_S)
    with running_request(site, cookie, do="log_in,delete_old") as finish, stopped(pair.replica):
        response = finish()
    assert response.status == 503
    pair.sync()
    site.configure()
    assert count(site.get("counter", response.cookie() or "")) == 3


def test_session_is_destroyed_on_a_full_master(site: Site, pair: Pair) -> None:
    cookie = visitor(site)
    with running_request(site, cookie, do="destroy") as finish, full(pair.master):
        assert finish().status == 200
    assert count(site.get("counter", cookie)) == 1


def test_destroyed_session_is_deleted_with_its_lock(site: Site, pair: Pair) -> None:
    cookie = visitor(site)
    site.get("counter", cookie, do="destroy")
    with pair.master.client as client:
        assert not client.exists(f"session:{cookie}", f"session-lock:{cookie}")
    assert count(site.get("counter", cookie)) == 1


def test_unconfirmed_destroy_gives_503(site: Site, pair: Pair) -> None:
    cookie = visitor(site)
    site.configure(read_timeout_s=SHORT_DEADLINE_S)
    with stopped(pair.replica):
        assert is_unavailable(site.get("counter", cookie, do="destroy"))


@pytest.mark.parametrize("action", ["read_and_close", "abort"])
def test_session_that_is_only_read_releases_its_lock(site: Site, pair: Pair, action: str) -> None:
    cookie = visitor(site)
    assert count(site.get("counter", cookie, do=action)) == 2
    with pair.master.client as client:
        assert not client.exists(f"session-lock:{cookie}")
    assert count(site.get("counter", cookie)) == 2


@pytest.mark.parametrize("action", ["read_and_close", "abort"])
def test_session_that_is_only_read_is_extended(site: Site, pair: Pair, action: str) -> None:
    cookie = visitor(site)
    with pair.master.client as client:
        client.pexpire(f"session:{cookie}", LIFETIME_MS // 2)
        assert site.get("counter", cookie, do=action).status == 200
        assert left_ms(client, cookie) > LIFETIME_MS * 0.9


def test_session_reset_reads_with_the_same_lock(site: Site) -> None:
    cookie = visitor(site)
    site.get("counter", cookie, do="reset")
    assert count(site.get("counter", cookie)) == 2


def test_session_can_be_opened_twice_in_a_request(site: Site) -> None:
    cookie = visitor(site)
    site.get("counter", cookie, do="twice")
    assert count(site.get("counter", cookie)) == 3


def test_changes_in_shutdown_functions_are_saved(site: Site) -> None:
    cookie = visitor(site)
    site.get("counter", cookie, do="mark")
    assert json.loads(site.get("counter", cookie).body)["marked"] is True


def test_failure_after_the_page_was_sent_is_logged(site: Site, pair: Pair) -> None:
    cookie = visitor(site)
    site.configure(read_timeout_s=SHORT_DEADLINE_S)
    with running_request(site, cookie, do="flush") as finish, isolated(pair.master):
        assert count(finish()) == 2
    assert "(after the page had been sent)" in site.log()
    site.configure()
    assert count(site.get("counter", cookie)) == 2


def test_application_can_set_its_own_handler(site: Site) -> None:
    assert json.loads(site.get("own").body) == {"from": "own"}


def test_application_can_wrap_the_handler(site: Site, pair: Pair) -> None:
    response = site.get("wrapped")
    assert count(response) == 1
    assert count(site.get("wrapped", response.cookie() or "")) == 2
    with pair.master.client as client:
        assert client.get(f"session:{response.cookie()}") == b";2:i|tnuoc"


def test_application_can_use_files(site: Site, pair: Pair) -> None:
    cookie = site.get("wants_files").cookie()
    assert cookie
    assert count(site.get("wants_files", cookie)) == 2
    with pair.master.client as client:
        assert not client.exists(f"session:{cookie}")


def test_application_can_catch_the_exception(site: Site, pair: Pair) -> None:
    cookie = visitor(site)
    site.configure(read_timeout_s=SHORT_DEADLINE_S)
    with isolated(pair.master):
        response = site.get("catches", cookie)
    assert response.status == 200
    assert "NOREPLICAS" in response.body
    site.configure()
    assert count(site.get("counter", cookie)) == 2


def test_file_handler_without_a_path_logs_an_error(site: Site) -> None:
    site.get("files")
    assert f"open({NOWHERE}" in site.log()


def test_missing_settings_give_503_and_a_log_entry(site: Site) -> None:
    cookie = visitor(site)
    site.path.unlink()
    assert is_unavailable(site.get("counter", cookie))
    assert f"cannot be read: {site.path}" in site.log()


def test_password_is_not_in_output_or_log(site: Site, pair: Pair) -> None:
    password = pair.master.password
    dump = site.get("secrets", visitor(site))
    assert dump.status == 200
    assert "REDIS_HA_SESSIONS" in dump.body, "phpinfo() is missing"
    site.configure(password=f"{password}-old")
    refused = site.get("counter", "a" * 32)
    site.configure(port=1, read_timeout_s=SHORT_DEADLINE_S)
    unreachable = site.get("counter", "a" * 32)
    assert [refused.status, unreachable.status] == [503, 503]
    for text in (dump.body, refused.body, unreachable.body, site.log()):
        assert password not in text


def test_parallel_visitors_have_separate_counters(site: Site) -> None:
    cookies = [visitor(site) for _ in range(5)]

    def visit(cookie: str) -> list[int]:
        return [count(site.get("counter", cookie)) for _ in range(10)]

    with ThreadPoolExecutor() as pool:
        assert list(pool.map(visit, cookies)) == [list(range(2, 12))] * 5


def test_sessions_return_after_a_restart_of_redis(site: Site, pair: Pair) -> None:
    cookie = visitor(site)
    site.configure(read_timeout_s=SHORT_DEADLINE_S)
    with stopped(pair.master):
        assert is_unavailable(site.get("counter", cookie))
    pair.sync()
    site.configure()
    assert count(site.get("counter", cookie)) == 2


@pytest.mark.parametrize("answered", ["", "AUTH"], ids=["always", "after login"])
def test_silent_server_gives_503_after_one_timeout(site: Site, answered: str) -> None:
    has_ended = Event()
    logins = []

    def answer(command: list[str]) -> bytes:
        if command[0] == "AUTH":
            logins.append(command)
        if command[0] != answered:
            has_ended.wait()
        return resp.OK

    with resp.served(answer) as port:
        site.configure(port=port, read_timeout_s=1.0, connect_timeout_s=1.0)
        try:
            assert site.get("counter", "a" * 32).status == 503
        finally:
            has_ended.set()
        wait_until(lambda: logins, what="a login", timeout_s=TIMEOUT_S)
    # The replies of a pipeline share the timeout, so there is time for the attempts of one command.
    assert len(logins) <= (ATTEMPTS if answered else 1)


@pytest.mark.parametrize(
    ("setting", "lifetime_s"),
    [("9223372036854775807", 2**31 - 1), ("9" * 30, 2**31 - 1), ("64k", 65536)],
)
def test_long_lifetimes_are_kept(site: Site, pair: Pair, setting: str, lifetime_s: int) -> None:
    cookie = visitor(site)
    for action in ("", "unchanged", "read_and_close"):
        assert site.get("counter", cookie, do=action, gc_maxlifetime=setting).status == 200
        with pair.master.client as client:
            assert left_ms(client, cookie) / 1000 == pytest.approx(lifetime_s, abs=TIMEOUT_S)
        assert not is_locked(pair, cookie)


@pytest.mark.parametrize(
    "setting",
    [
        *(f"gc_maxlifetime={value}" for value in ("0", "-1", "-9223372036854775808", "", "never")),
        *("sid_length=256", "sid_bits_per_character=6", "gc_probability=1000", "lazy_write=0"),
        *("serialize_handler=php_serialize", "use_strict_mode=0", "cookie_lifetime=2147483647"),
    ],
)
def test_extreme_settings_give_a_page(site: Site, pair: Pair, setting: str) -> None:
    name, _, value = setting.partition("=")
    response = site.get("counter", "", **{name: value})
    assert count(response) == 1
    assert not is_locked(pair, unquote(response.cookie() or ""))
