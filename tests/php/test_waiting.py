"""A request waits for Redis within one deadline, and repeating its write does no harm."""

import time
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import AbstractContextManager, contextmanager
from functools import partial

import pytest

from redis_ha.wait import wait_until
from tests.php.fastcgi import Response
from tests.php.servers import TIMEOUT_S, Pair, Server, Site
from tests.php.visits import (
    count,
    demoted,
    frozen,
    is_unavailable,
    isolated,
    running_request,
    stopped,
    visitor,
    wait_for_clients,
)
from tests.unit import resp

OUTAGE_S = 1.0
"""Longer than three attempts take."""
DEADLINE_S = 3.0
WAIT_MS = 50
OUTAGES: dict[str, Callable[[Server], AbstractContextManager[None]]] = {
    "stopped": stopped,
    "READONLY": demoted,
    "NOREPLICAS": isolated,
}


def calls(server: Server, command: str) -> int:
    with server.client as client:
        return int(client.info("commandstats").get(f"cmdstat_{command}", {}).get("calls", 0))


def timed(request: Callable[[], Response]) -> tuple[Response, float]:
    start_s = time.monotonic()
    return request(), time.monotonic() - start_s


def disconnect(server: Server) -> None:
    with server.client as client:
        client.client_kill_filter(_type="normal", skipme=True)


@contextmanager
def unconfirmed(pair: Pair, request: Callable[[], Response]) -> Iterator[Future[Response]]:
    """Run a request whose write the replica confirms only after the block."""
    with ThreadPoolExecutor() as pool, frozen(pair.replica):
        response = pool.submit(request)
        wait_for_clients(pair.master, "wait")
        yield response


@pytest.mark.parametrize("outage", OUTAGES)
def test_reads_and_writes_wait_out_an_outage(site: Site, pair: Pair, outage: str) -> None:
    reader, writer = visitor(site), visitor(site)
    with ThreadPoolExecutor() as pool, running_request(site, writer) as finish:
        with OUTAGES[outage](pair.master):
            responses = [pool.submit(site.get, "counter", reader), pool.submit(finish)]
            time.sleep(OUTAGE_S)
            assert not any(response.done() for response in responses)
        assert [count(response.result()) for response in responses] == [2, 2]


def test_busy_replicas_repeat_only_the_wait(site: Site, pair: Pair) -> None:
    cookie = visitor(site)
    site.configure(confirm_timeout_ms=WAIT_MS)
    scripts, waits = calls(pair.master, "eval"), calls(pair.master, "wait")
    with unconfirmed(pair, partial(site.get, "counter", cookie)) as response:
        wait_until(
            lambda: response.done() or calls(pair.master, "wait") > waits + 10,
            what="ten WAITs",
            timeout_s=TIMEOUT_S,
        )
        assert not response.done()
    assert count(response.result()) == 2
    assert calls(pair.master, "eval") == scripts + 2  # the lock and the write


def test_a_new_connection_does_not_confirm_the_write_of_the_old_one(site: Site, pair: Pair) -> None:
    cookie = visitor(site)
    site.configure(confirm_timeout_ms=WAIT_MS)
    with unconfirmed(pair, partial(site.get, "counter", cookie)) as response:
        disconnect(pair.master)
        time.sleep(OUTAGE_S)
        assert not response.done()
    assert count(response.result()) == 2


@pytest.mark.parametrize(
    ("is_new", "first", "second", "result"),
    [
        (False, "start,count", "start,count", b"count|i:3;"),
        (False, "start,count", "start,uncount", b"count|i:1;"),
        (False, "start,count", "start,log_out", None),
        (True, "start_lax,count", "start,log_out", None),
        (False, "start,log_out", "start_lax,count", b"count|i:1;"),
    ],
    ids=["newer", "changed back", "ended", "new and ended", "begun again"],
)
def test_a_repeated_write_keeps_what_a_later_request_did(
    site: Site,
    other_site: Site,
    pair: Pair,
    *,
    is_new: bool,
    first: str,
    second: str,
    result: bytes | None,
) -> None:
    cookie = "new-session" if is_new else visitor(site)
    other_site.configure(confirm_replicas=0)
    with unconfirmed(pair, partial(site.get, "steps", cookie, do=first)) as response:
        assert other_site.get("steps", cookie, do=second).status == 200
        disconnect(pair.master)
    assert response.result().status == 200
    with pair.master.client as client:
        assert client.get(f"session:{cookie}") == result


def test_requests_stay_in_order_if_a_failover_loses_their_lock(site: Site, pair: Pair) -> None:
    cookie = visitor(site)
    with ThreadPoolExecutor() as pool, running_request(site, cookie) as finish:
        with pair.master.client as client:
            client.delete(f"session-lock:{cookie}")
        second = pool.submit(site.get, "counter", cookie)
        time.sleep(OUTAGE_S)
        assert [count(finish()), count(second.result())] == [2, 3]


def test_a_lock_that_a_failover_brings_back_is_removed(site: Site, pair: Pair) -> None:
    """Replicas do not confirm the release of a session that is unchanged."""
    cookie = visitor(site)
    with pair.master.client as client:
        with running_request(site, cookie, do="unchanged") as finish:
            token = client.get(f"session-lock:{cookie}")
            assert finish().status == 200
        client.set(f"session-lock:{cookie}", token, ex=TIMEOUT_S)
    site.configure(lock_wait_s=0)
    assert count(site.get("counter", cookie)) == 2


def test_reading_and_writing_share_one_deadline(site: Site, pair: Pair, time_limit) -> None:
    cookie = visitor(site)
    site.configure(read_timeout_s=DEADLINE_S, confirm_timeout_ms=WAIT_MS)
    with ThreadPoolExecutor() as pool, frozen(pair.replica):
        with isolated(pair.master):
            request = pool.submit(timed, partial(site.get, "counter", cookie))
            time.sleep(0.7 * DEADLINE_S)
        response, took_s = request.result()
    assert is_unavailable(response)
    assert DEADLINE_S <= took_s < 1.7 * DEADLINE_S
    time_limit(took_s, DEADLINE_S + 0.5)


def test_the_work_of_a_page_does_not_count(site: Site, pair: Pair) -> None:
    cookie = visitor(site)
    site.configure(read_timeout_s=DEADLINE_S)
    with ThreadPoolExecutor() as pool, running_request(site, cookie) as finish:
        time.sleep(DEADLINE_S)
        with isolated(pair.master):
            response = pool.submit(finish)
            time.sleep(OUTAGE_S)
        assert count(response.result()) == 2


@pytest.mark.parametrize("server", ["master", "replica"])
def test_a_long_outage_gives_503_quickly_until_a_write_is_confirmed(
    site: Site, pair: Pair, server: str
) -> None:
    request = partial(site.get, "counter", visitor(site))
    site.configure(read_timeout_s=DEADLINE_S, confirm_timeout_ms=WAIT_MS)
    with stopped(getattr(pair, server)):
        (first, first_s), (second, second_s) = timed(request), timed(request)
    assert is_unavailable(first)
    assert is_unavailable(second)
    assert second_s < DEADLINE_S <= first_s
    pair.sync()
    site.configure()
    assert request().status == 200
    with ThreadPoolExecutor() as pool:
        with isolated(pair.master):
            response = pool.submit(request)
            time.sleep(OUTAGE_S)
        assert response.result().status == 200


def test_a_proxy_that_has_stopped_waiting_gives_503_at_once(site: Site) -> None:
    with resp.served(lambda _: None) as port:
        site.configure(port=port)
        response, took_s = timed(partial(site.get, "counter", "a" * 32))
    assert is_unavailable(response)
    assert took_s < TIMEOUT_S


def test_the_error_page_tells_a_locked_session_from_an_outage(site: Site, pair: Pair) -> None:
    cookie = visitor(site)
    with running_request(site, cookie) as finish:
        site.configure(lock_wait_s=0)
        locked = site.get("counter", cookie)
        finish()
    site.configure(read_timeout_s=0.1)
    with stopped(pair.master):
        unreachable = site.get("counter", cookie)
    assert all(map(is_unavailable, (locked, unreachable)))
    assert ("locked" in locked.body, "locked" in unreachable.body) == (True, False)
