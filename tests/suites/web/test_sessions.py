"""PHP sessions on two web nodes: visitors stay logged in during failovers."""

import json
import re
import urllib.request
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import replace
from statistics import median

import pytest

from redis_ha import faults
from redis_ha.cluster.changing import wait
from redis_ha.cluster.reading import logs, query
from redis_ha.cluster.reading.client import redis_client, send
from redis_ha.faults import target as faults_target
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.optional.proxy import service as proxy_service
from redis_ha.optional.proxy.role import ROLE as PROXY
from redis_ha.optional.web import service as web_service
from redis_ha.optional.web.role import ROLE as WEB
from redis_ha.optional.web.role import Web
from redis_ha.provision import apply
from redis_ha.templates import PROJECT
from redis_ha.wait import now_s, pause_until, wait_until
from tests.suites.conftest import SaveRecord
from tests.suites.support import visitors
from tests.suites.support.visitors import Response, Visitor, Visits, visiting

SESSION_ERROR = re.compile(r"redis-ha: a session .*")
PAGES = ("builtin.php", "counter.php", "plain.php")
ROOT = "/srv/site/public"
BEFORE_S = AFTER_S = 1.5
TIMEOUT_S = 15
"""The time limit for a page after a failover, which is much shorter."""
FAULTS = ("switchover", "kill", "hang")
REQUESTS = 150
LOCK_WAIT_S = 5.0
"""The time limit for a request that finds an abandoned lock; the lock itself lasts longer."""


@pytest.fixture(scope="module")
def urls(environment: Environment) -> Iterator[list[str]]:
    """Provision both web nodes with the pages of these tests; return their URLs."""
    apply.provision(environment, [PROXY, WEB], print, print)
    nodes = environment.nodes_with("web")
    files = {name: (PROJECT / "tests/php/site" / name).read_bytes() for name in PAGES}
    with ExitStack() as stack:
        for node in nodes:
            install_pages(node, files)
            stack.callback(remove_pages, node)
        yield [stack.enter_context(web_service.tunnel(environment, node)) for node in nodes]


def install_pages(node: Node, files: dict[str, bytes]) -> None:
    with node.upload(files) as folder:
        sources = [f"{folder}/{name}" for name in files]
        node.run("install", "-m", "0644", *sources, node.path(ROOT), sudo=True)


def remove_pages(node: Node) -> None:
    node.run("rm", "-f", *(node.path(f"{ROOT}/{name}") for name in PAGES), sudo=True)


@pytest.fixture(autouse=True)
def _healthy(environment: Environment) -> None:
    wait.wait_healthy(environment)


def visitor(urls: list[str]) -> Visitor:
    """Return a visitor who has a session."""
    visitor_ = Visitor("counter.php")
    wait_until(
        lambda: visitor_.visit(urls[0]).count, what="a page with a session", timeout_s=TIMEOUT_S
    )
    return visitor_


def make_target(environment: Environment, fault: str, target: str = "") -> faults_target.Target:
    kind = faults.named(fault)
    master = str(query.read_snapshot(environment).master)
    return faults_target.make_target(environment, target or kind.target, kind.affects, master)


def has_new_master(environment: Environment, old: str) -> bool:
    """Return whether the Sentinels name another master.

    The role of the promoted replica changes a second earlier. If the old master returns within this
    second, the proxy uses it again, and disconnects its clients once more.
    """
    return query.read_snapshot(environment).named_master() not in (None, old)


def session_errors(environment: Environment) -> Counter[str]:
    """Return the errors of the session handler in PHP's log, with their counts."""
    lines = logs.merge_logs(logs.log_sources(environment, "web"), 10_000)
    return Counter(match[0] for _, line in lines if (match := SESSION_ERROR.search(line)))


def wait_for_page(visits: Visits, since_s: float) -> float:
    """Wait for a page that was requested after a time; return the seconds from then to its end."""

    def find_page() -> Response | None:
        pages = (
            response for response in visits.responses if response.at_s >= since_s and response.count
        )
        return next(pages, None)

    page = wait_until(find_page, what="a page with a session", timeout_s=TIMEOUT_S)
    assert page
    return page.at_s + page.took_s - since_s


@pytest.mark.timeout(300)
@pytest.mark.usefixtures("quick_sentinels")
@pytest.mark.parametrize("fault", FAULTS)
def test_visitors_keep_their_sessions_during_a_failover(
    environment: Environment, urls: list[str], save_record: SaveRecord, fault: str
) -> None:
    target, errors = make_target(environment, fault), session_errors(environment)
    with visiting(urls, "counter.php") as visits:
        pause_until(now_s() + BEFORE_S)
        with faults.inject(fault, target):
            wait_until(
                lambda: has_new_master(environment, target.master),
                what="another master",
                timeout_s=60,
                interval_s=0.2,
            )
        page_s = wait_for_page(visits, now_s())
        pause_until(now_s() + AFTER_S)
    results = visits.as_json() | {"log": dict(session_errors(environment) - errors)}
    save_record("sessions", {"fault": fault, **results}, f"{fault}: {json.dumps(results)}")
    assert page_s < TIMEOUT_S
    assert (visits.logged_out, visits.steps_back) == (0, 0)
    assert visits.errors == [], results


@pytest.mark.timeout(300)
@pytest.mark.usefixtures("quick_sentinels")
def test_without_redis_pages_first_wait_and_then_fail_at_once(
    environment: Environment, urls: list[str], save_record: SaveRecord
) -> None:
    visitor_ = visitor(urls)
    grace_s = proxy_service.grace_s(environment.topology)
    with faults.inject("kill", make_target(environment, "kill", "all")) as at_s:
        first = visitor_.visit(urls[0])
        assert (first.status, first.retry_after, first.cookie) == (503, "2", None)
        assert first.took_s < grace_s + 15
        pause_until(at_s + grace_s + 2)
        refused = [visitor_.visit(url) for url in urls for _ in range(5)]
        static = [visitors.load(url, "plain.php") for url in urls for _ in range(5)]
    assert {(response.status, response.cookie) for response in refused} == {(503, None)}
    assert {response.status for response in static} == {200}
    assert environment.secrets.redis not in first.body + "".join(
        response.body for response in refused
    )
    wait.wait_healthy(environment)
    page = wait_until(
        lambda: visitor_.visit(urls[0]),
        accept=lambda response: bool(response.count),
        what="a page",
        timeout_s=TIMEOUT_S,
    )
    save_record(
        "sessions",
        {
            "fault": "all",
            "held_s": first.took_s,
            "refused_s": [response.took_s for response in refused],
        },
        f"all down: held {first.took_s:.2f} s, then refused within "
        f"{median(response.took_s for response in refused):.3f} s",
    )
    assert median(response.took_s for response in refused) < grace_s / 2
    assert page.count == 2
    assert (visitor_.logged_out, visitor_.steps_back) == (0, 0)


def test_two_web_nodes_share_sessions_and_locks(urls: list[str]) -> None:
    visitor_ = visitor(urls)
    with ThreadPoolExecutor() as pool:
        responses = pool.map(
            lambda number: visitors.load(
                urls[number % 2], "counter.php?pause=0.05", visitor_.cookie
            ),
            range(10),
        )
    assert sorted(response.count or 0 for response in responses) == list(range(2, 12))


def test_the_next_request_takes_over_the_lock_of_a_killed_request(urls: list[str]) -> None:
    visitor_ = visitor(urls)
    killed = visitors.load(urls[0], "counter.php?do=die", visitor_.cookie)
    assert killed.status == 502
    next_page = visitor_.visit(urls[0])
    assert (next_page.count, next_page.took_s < LOCK_WAIT_S) == (2, True)


def test_pages_fail_if_sessions_cannot_be_written(
    environment: Environment, urls: list[str], save_record: SaveRecord
) -> None:
    """The result with the handler of php-redis is only recorded."""
    own, php_redis = visitor(urls), Visitor("builtin.php")
    assert php_redis.visit(urls[0]).count == 1
    node = environment.node(str(query.read_snapshot(environment).master))
    with redis_client(environment, node) as client:
        send(client, "CONFIG", "SET", "min-replicas-to-write", "3")
        try:
            statuses = {
                visitor_.page: visitor_.visit(urls[0]).status for visitor_ in (own, php_redis)
            }
        finally:
            send(client, "CONFIG", "SET", "min-replicas-to-write", "1")
    save_record("sessions", {"fault": "NOREPLICAS", **statuses}, f"NOREPLICAS: {statuses}")
    assert statuses["counter.php"] == 503
    assert own.visit(urls[0]).count == 2


def wait_for_handler(urls: list[str], handler: str) -> None:
    """Wait until php-fpm has reloaded its settings: `provision` only sends it the signal."""

    def has_handler(url: str) -> bool:
        response = visitors.load(url, "counter.php")
        return bool(response.count) and json.loads(response.body)["handler"] == handler

    wait_until(lambda: all(map(has_handler, urls)), what="the handler", timeout_s=TIMEOUT_S)


def test_sessions_remain_after_a_change_of_the_session_handler(
    environment: Environment, urls: list[str]
) -> None:
    settings = replace(environment.topology.table(Web), sessions="php-redis")
    changed = replace(environment, topology=environment.topology.with_tables(settings))
    visitor_ = visitor(urls)
    apply.provision(changed, [WEB], print, print)
    try:
        wait_for_handler(urls, "redis")
        with_php_redis = [visitor_.visit(url) for url in urls]
    finally:
        apply.provision(environment, [WEB], print, print)
    wait_for_handler(urls, "user")
    with_own_handler = [visitor_.visit(url) for url in urls]
    assert [response.count for response in (*with_php_redis, *with_own_handler)] == [2, 3, 4, 5]
    handlers = [
        json.loads(response.body)["handler"] for response in (*with_php_redis, *with_own_handler)
    ]
    assert handlers == ["redis", "redis", "user", "user"]


def test_the_overhead_of_a_session_is_measured(urls: list[str], save_record: SaveRecord) -> None:
    times_ms: dict[str, list[float]] = {page: [] for page in PAGES}
    cookies: dict[str, str | None] = dict.fromkeys(PAGES)
    for _ in range(REQUESTS):
        for page in PAGES:
            response = visitors.load(urls[0], page, cookies[page])
            assert response.status == 200  # an error would be faster
            cookies[page] = response.cookie or cookies[page]
            times_ms[page].append(1000 * response.took_s)
    p50 = {page: round(median(times), 3) for page, times in times_ms.items()}
    overhead_ms = {
        page: round(p50[page] - p50["plain.php"], 3) for page in ("counter.php", "builtin.php")
    }
    save_record(
        "sessions",
        {"p50_ms": p50, "over_plain_ms": overhead_ms},
        f"over a page without session: {overhead_ms} ms",
    )


def test_logs_have_no_passwords(environment: Environment, urls: list[str]) -> None:
    passwords = [environment.secrets.redis, environment.secrets.sentinel]
    logs_ = {
        (role, source.name): source.node.run(*source.command(10_000, follow=False)).stdout
        for role in ("web", "proxy", "redis", "sentinel")
        for source in logs.log_sources(environment, role)
    }
    assert any("redis-ha: " in text for (role, _), text in logs_.items() if role == "web")
    with_password = [
        name for name, text in logs_.items() if any(password in text for password in passwords)
    ]
    assert with_password == []
    for url in urls:
        with urllib.request.urlopen(f"{url}plain.php", timeout=10) as response:
            assert response.status == 200
