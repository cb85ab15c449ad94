"""The extension's classes under php-fpm: an import, overlapping flushes, and a crowd of workers.

`--extension COMMIT` runs these tests with an earlier release, and `-s` shows their figures.
"""

import itertools
import os
import sys
import time
from collections import Counter
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, contextmanager
from pathlib import Path
from threading import Event
from typing import Any

import pytest

from redis_ha.cluster.changing import wait
from redis_ha.cluster.reading.client import redis_client
from redis_ha.operations.connect import application_access
from tests.earlier_releases import check_out
from tests.php import fastcgi
from tests.php.fastcgi import Response
from tests.php.servers import ADDRESS, PHP, Server, Site, redis_pair, running_fpm
from tests.servers import SERVERS
from tests.suites.support.bare_sets import provided
from tests.suites.support.local_set import LocalSet, started

pytestmark = [pytest.mark.night, pytest.mark.timeout(900)]

PAGE = Path(__file__).with_name("pressure.php")
WORKERS = 60
CGROUPS = Path("/sys/fs/cgroup")
Serve = Callable[[dict[str, Any], int], AbstractContextManager[Site]]


@pytest.fixture
def serve(request: pytest.FixtureRequest, tmp_path: Path) -> Serve:
    """Return a function that runs php-fpm for some servers, with a number of workers."""
    php = PHP
    if commit := request.config.getoption("--extension", ""):
        php = check_out(commit, tmp_path, "php") / "php"
    return lambda servers, workers: running_fpm(
        *(tmp_path, {"php": str(php), "servers": servers}, f"pm.max_children = {workers}"),
        php=php,
        has_opcache=True,
    )


@pytest.fixture
def master(tmp_path: Path) -> Iterator[Server]:
    with redis_pair(tmp_path) as pair:
        yield pair.master


@pytest.fixture
def web(serve: Serve, master: Server) -> Iterator[Site]:
    login = {"server": f"{ADDRESS}:{master.port}", "password": master.password}
    with serve(login | {"connectTimeoutS": 30.0, "readTimeoutS": 30.0}, 4) as site:
        yield site


@pytest.fixture(scope="module")
def tls_set(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LocalSet]:
    inventory = tmp_path_factory.mktemp("set") / "pressure.toml"
    variables = provided(SERVERS[0])  # the bundled server has no TLS
    with started(inventory, 93, "[access]\ntls = true\n", variables) as nodes:
        yield nodes


def servers_of(nodes: LocalSet) -> dict[str, Any]:
    access = application_access(nodes.environment)
    return {
        "sentinels": access.sentinel_endpoints,
        "user": access.redis.user,
        "password": access.redis.password,
        "sentinelUser": access.sentinel.user,
        "sentinelPassword": access.sentinel.password,
        "tls": {"cafile": str(access.ca)},
    }


def act(web: Site, action: str, first: int = 0, last: int = 0) -> Response:
    return fastcgi.request(web.folder / "site.sock", PAGE, f"do={action}&{first=}&{last=}")


@contextmanager
def repeating(send: Callable[[], Response], threads: int, pause_s: float) -> Iterator[list[str]]:
    """Send requests during a block. Yield the error of each, which is empty for a success."""
    errors, has_ended = [], Event()

    def repeat() -> None:
        while not has_ended.wait(pause_s):
            response = send()
            errors.append("" if response.status == 200 else f"{response.status} {response.body}")

    with ThreadPoolExecutor(threads) as executor:
        futures = [executor.submit(repeat) for _ in range(threads)]
        try:
            yield errors
        finally:
            has_ended.set()
    for future in futures:
        future.result()


@contextmanager
def quarter_of_a_core(pid: int) -> Iterator[None]:
    """Limit a process with a control group of version 1 or 2."""
    is_v1 = (CGROUPS / "cpu").is_dir()
    group = (CGROUPS / "cpu" if is_v1 else CGROUPS) / f"redis-ha-test-{pid}"
    group.mkdir()
    try:
        (group / ("cpu.cfs_quota_us" if is_v1 else "cpu.max")).write_text("25000")
        (group / ("cpu.shares" if is_v1 else "cpu.weight")).write_text("10000")  # and no less
        (group / "cgroup.procs").write_text(str(pid))
        yield
    finally:
        for member in (group / "cgroup.procs").read_text().split():
            (group.parent / "cgroup.procs").write_text(member)
        group.rmdir()


def script_p99_s(server: Server) -> float:
    with server.client as client:
        return client.info("latencystats")["latency_percentiles_usec_eval"]["p99"] / 1e6


def report(text: str) -> None:
    sys.stdout.write(f"\n{text} (load {os.getloadavg()[0]:.1f})\n")


def test_an_import_leaves_room_for_sessions(web: Site, master: Server, time_limit) -> None:
    with master.client as client:
        client.config_set("maxmemory", "64mb", "maxmemory-policy", "volatile-ttl")
        with repeating(lambda: act(web, "visit"), 1, 0.05) as errors:
            for first in range(0, 1_000_000, 50_000):
                assert act(web, "flushTags", first, first + 49_999).status == 200
                assert not any(errors)
        size = sum(client.memory_usage(key, samples=0) for key in client.scan_iter())
    script_s = script_p99_s(master)
    report(f"marks: {size / 1e6:.2f} MB; {len(errors)} sessions; p99 of scripts {script_s:.3f} s")
    assert (size < 5e6, set(errors)) == (True, {""})
    assert "without Redis" not in web.log()
    time_limit(script_s, 0.1)


def test_overlapping_flushes_leave_no_stale_page(web: Site, master: Server, time_limit) -> None:
    with master.client as client:
        client.eval("for n = 1, 300000 do redis.call('SET', 'other:' .. n, n) end", 0)
    act(web, "store")
    start = time.monotonic()
    act(web, "flush")
    flush_s, stale = time.monotonic() - start, []
    for number in range(200):
        act(web, "store")
        pages = itertools.count(1)
        with (
            repeating(lambda pages=pages: act(web, "store", *[next(pages)] * 2), 1, 0.02) as errors,
            ThreadPoolExecutor() as threads,
        ):
            first = threads.submit(act, web, "flush")
            time.sleep(flush_s * (number % 10) / 10)
            assert (act(web, "flush").status, first.result().status) == (200, 200)
        act(web, "store")
        assert (act(web, "count").body, any(errors)) == ("1", False)
        act(web, "flushTags", 0, len(errors))
        stale.append(int(act(web, "count", 0, len(errors)).body))
    report(f"stale pages in {sum(map(bool, stale))} of {len(stale)} rounds")
    assert not any(stale)
    assert "without Redis" not in web.log()
    time_limit(script_p99_s(master), 0.1)


def test_a_worker_keeps_its_connection_at_maxclients(serve: Serve, tls_set: LocalSet) -> None:
    environment = tls_set.environment
    node = environment.node(wait.wait_healthy(environment).master)
    servers = servers_of(tls_set) | {"readTimeoutS": 30.0, "failoverWaitS": 1.0}
    with serve(servers, 1) as web, redis_client(environment, node) as client:
        assert act(web, "visit").status == 200
        limit = client.config_get("maxclients")["maxclients"]
        client.config_set("maxclients", 1)
        try:
            assert (act(web, "lock").body, act(web, "visit").status) == ("[true,true]", 200)
            client.client_kill_filter(user="app")
            assert "maxclients" in act(web, "visit").body
        finally:
            client.config_set("maxclients", limit)


@pytest.mark.needs("root")
def test_a_crowd_of_workers_does_not_overload_a_new_master(serve: Serve, tls_set: LocalSet) -> None:
    environment, failures, failovers = tls_set.environment, [], 0
    with serve(servers_of(tls_set), WORKERS) as web:
        for _ in range(10):
            target = environment.node(wait.wait_healthy(environment).replicas[0].name)
            with redis_client(environment, target) as client:
                tls_set.run("switchover", target.name)
                before = client.info()
                with (
                    quarter_of_a_core(before["process_id"]),
                    repeating(lambda: act(web, "visit"), WORKERS, 0.2) as errors,
                ):
                    time.sleep(3)
            failovers += wait.wait_healthy(environment).master != target.name
            failures.append(Counter(filter(None, errors)))
            with redis_client(environment, target) as client:
                key = "total_connections_received"
                connections = client.info()[key] - before[key]
            report(f"{failures[-1].total()} of {len(errors)} failed; {connections} connections")
    report(f"503 in {sum(map(bool, failures))} of 10 rounds; {failovers} further failovers")
    assert (sum(failures, Counter()), failovers) == ({}, 0)
