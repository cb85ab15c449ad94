"""Sessions and their locks expire on time, but a full Redis does not evict them."""

import socket
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from functools import partial
from itertools import pairwise
from pathlib import Path
from select import select
from socketserver import BaseRequestHandler, ThreadingTCPServer
from threading import Thread

import pytest
import redis

from redis_ha.wait import wait_until
from tests import earlier_releases
from tests.php import servers
from tests.php.servers import ADDRESS, Pair, Server, Site
from tests.php.visits import INDEX, count, is_unavailable, left_ms, running_request, visitor

ROOM = 2 << 20


@pytest.fixture
def client(pair: Pair) -> Iterator[redis.Redis]:
    """Return a client of an empty master that evicts keys beyond 2 MiB more."""
    with pair.master.client as client:
        memory = partial(client.info, "memory")
        client.flushall()
        with pair.master.configured(maxmemory_policy="volatile-ttl", repl_backlog_size="16kb"):
            wait_until(
                lambda: memory()["mem_replication_backlog"] < ROOM / 10, what="a trim", timeout_s=60
            )
            with pair.master.configured(maxmemory=str(memory()["used_memory"] + ROOM)):
                yield client
        client.flushall()


@pytest.fixture
def old_site(site: Site, folder: Path, tmp_path: Path) -> Iterator[Site]:
    """Return a web server with the handler of 0.11.0, whose keys have a TTL."""
    php = earlier_releases.check_out("0.11.0", tmp_path, "php") / "php"
    (own := folder / f"old-{time.monotonic_ns()}").mkdir()
    with servers.running_fpm(own, site.settings, php=php) as old:
        yield old


def short_visit(site: Site, cookie: str = "") -> str:
    """Return the cookie of a session that expires in a second."""
    response = site.get("counter", cookie, gc_maxlifetime="1")
    assert count(response)
    return response.cookie() or cookie


def test_full_cache_evicts_no_session_and_no_lock(site: Site, client: redis.Redis) -> None:
    first, *others = (visitor(site) for _ in range(200))
    with running_request(site, first) as finish:
        for number in range(3 * ROOM // 10_000):
            client.set(f"cache:{number}", "x" * 10_000, ex=3600)
            client.wait(1, 0)
        assert client.info("stats")["evicted_keys"]
        assert client.exists(f"session-lock:{first}")
        assert count(finish()) == 2
    assert {count(site.get("counter", cookie)) for cookie in others} == {2}


def test_expired_session_ends_behind_many_others(site: Site, client: redis.Redis) -> None:
    cookie = short_visit(site)
    client.zadd(INDEX, {f"session:{number}": 1 for number in range(1000)})
    time.sleep(1.1)
    response = site.get("counter", cookie)
    assert (count(response), response.cookie() in (None, cookie)) == (1, False)


def test_lock_of_a_lost_web_server_expires(site: Site, other_site: Site) -> None:
    cookie = visitor(site)
    site.configure(lock_lifetime_s=0.5)
    with running_request(site, cookie) as finish:
        assert count(other_site.get("counter", cookie)) == 2
        assert is_unavailable(finish())


def test_flood_is_refused_and_its_memory_comes_back(site: Site, client: redis.Redis) -> None:
    cookie, flood = visitor(site), []
    while (response := site.get("large", lifetime="3")).status == 200:
        flood.append(f"session:{response.cookie()}")
        assert len(flood) < 1000
    assert (is_unavailable(response), len(flood) > 10) == (True, True)
    with suppress(redis.OutOfMemoryError):  # the last bytes, so that even a lock is refused
        for number in range(ROOM):
            client.set(f"job:{number}", "x" * 100)
    time.sleep(3.1)
    assert count(site.get("counter", cookie)) == 2
    assert not client.exists(*flood)
    assert not {*map(str.encode, flood)} & {*client.zrange(INDEX, 0, -1)}


def test_old_handler_shares_sessions(site: Site, old_site: Site, client: redis.Redis) -> None:
    cookie = visitor(old_site)
    assert [count(one.get("counter", cookie)) for one in (site, old_site, site)] == [2, 3, 4]
    assert left_ms(client, cookie) > 500_000
    for holder, waiter in ((site, old_site), (old_site, site)):
        waiter.configure(lock_wait_s=0.2)
        with running_request(holder, cookie):
            assert is_unavailable(waiter.get("counter", cookie))


def test_last_handler_sets_the_lifetime(site: Site, old_site: Site, client: redis.Redis) -> None:
    extended, shortened = short_visit(site), visitor(site)
    assert old_site.get("counter", extended, do="unchanged").status == 200
    short_visit(old_site, shortened)
    time.sleep(1.1)
    visitor(site)
    assert [client.exists(f"session:{one}") for one in (extended, shortened)] == [1, 0]
    assert count(site.get("counter", extended)) == 2


@contextmanager
def counting(site: Site, server: Server) -> Iterator[list[str]]:
    """Lead a site through a relay, and yield the list of the senders of all that it passes on."""
    senders: list[str] = []

    class Relay(BaseRequestHandler):
        def handle(self) -> None:
            with socket.create_connection((ADDRESS, server.port)) as upstream, suppress(OSError):
                ways = {self.request: ("site", upstream), upstream: ("server", self.request)}
                while data := (source := select([*ways], [], [])[0][0]).recv(2**16):
                    senders.append(ways[source][0])
                    ways[source][1].sendall(data)

    with ThreadingTCPServer((ADDRESS, 0), Relay) as relay:
        relay.daemon_threads = True
        Thread(target=relay.serve_forever).start()
        site.configure(port=relay.server_address[1])
        try:
            yield senders
        finally:
            site.configure()
            relay.shutdown()


def test_request_takes_no_more_round_trips_than_with_a_ttl(
    site: Site, old_site: Site, pair: Pair
) -> None:
    def round_trips(web: Site, action: str) -> int:
        cookie = "" if action == "begin" else visitor(web)
        with counting(web, pair.master) as senders:
            assert web.get("counter", cookie, do=action).status == 200
        return [*pairwise(senders)].count(("site", "server"))

    for action in ("begin", "change", "unchanged", "log_in", "destroy"):
        assert 0 < round_trips(site, action) <= round_trips(old_site, action), action
