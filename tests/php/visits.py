"""Requests to the pages in `site/`, and the failures of Redis that they meet."""

import json
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, contextmanager
from secrets import token_hex

import redis

from redis_ha.wait import wait_until
from tests import bare_server
from tests.php.fastcgi import Response
from tests.php.servers import TIMEOUT_S, Server, Site

SHORT_DEADLINE_S = 1.0
"""The handler's deadline in tests whose outage never ends by itself."""
INDEX = "session-lock:<expiry>"


def count(response: Response) -> int:
    assert response.status == 200, response
    return int(json.loads(response.body)["count"])


def visitor(site: Site) -> str:
    """Return the cookie of a new visitor, whose counter is 1."""
    response = site.get("counter")
    assert count(response) == 1
    cookie = response.cookie()
    assert cookie
    return cookie


def left_ms(client: redis.Redis, cookie: str) -> float:
    """Return the time until a session that the handler has used last expires."""
    assert client.pttl(f"session:{cookie}") == -1
    seconds, microseconds = client.time()
    return client.zscore(INDEX, f"session:{cookie}") - 1000 * seconds - microseconds // 1000


def is_unavailable(response: Response) -> bool:
    """Return whether a response is a 503 that keeps the cookie."""
    return (
        response.status == 503
        and int(response.headers["Retry-After"]) > 0
        and response.cookie() is None
        and "count" not in response.body
    )


@contextmanager
def running_request(
    site: Site, cookie: str, page: str = "counter", **query: str
) -> Iterator[Callable[[], Response]]:
    """Start a request, which keeps its session open. Yield a function that lets it end."""
    gate = site.folder / f"gate-{token_hex(4)}"

    def finish() -> Response:
        gate.unlink()
        return request.result()

    with ThreadPoolExecutor() as pool:
        request = pool.submit(lambda: site.get(page, cookie, gate=str(gate), **query))
        try:
            wait_until(gate.exists, what="an open session", timeout_s=TIMEOUT_S, interval_s=0.01)
            yield finish
        finally:
            gate.unlink(missing_ok=True)


@contextmanager
def stopped(server: Server) -> Iterator[None]:
    server.stop()
    try:
        yield
    finally:
        server.start()


def frozen(server: Server) -> AbstractContextManager[None]:
    assert server.process
    return bare_server.frozen(server.process)


@contextmanager
def demoted(server: Server) -> Iterator[None]:
    with server.client as client:
        client.replicaof(server.client.connection_pool.connection_kwargs["host"], 1)
        try:
            yield
        finally:
            client.replicaof("NO", "ONE")


def full(server: Server) -> AbstractContextManager[None]:
    return server.configured(maxmemory="1mb", maxmemory_policy="noeviction")


def isolated(server: Server) -> AbstractContextManager[None]:
    return server.configured(min_replicas_to_write="2")


def wait_for_clients(server: Server, *commands: str, number: int = 1) -> None:
    """Wait until so many connections have sent one of these commands last."""
    with server.client as client:
        wait_until(
            lambda: sum(entry["cmd"] in commands for entry in client.client_list()) >= number,
            what=f"{number} connections after {commands}",
            timeout_s=TIMEOUT_S,
            interval_s=0.01,
        )
