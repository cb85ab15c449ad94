"""Replicas that sync each write keep up with a master that does not."""

from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
import redis

from redis_ha.cluster.changing import wait
from redis_ha.cluster.reading.client import send
from redis_ha.guard.catch_up import PAUSE, SYNCS_S
from redis_ha.wait import now_s, pause_until, wait_until
from tests.servers import SERVERS
from tests.suites.conftest import SUMMARY
from tests.suites.support import applications, ordinary_day
from tests.suites.support.bare_sets import provided
from tests.suites.support.everyday_clients import Route, server_route
from tests.suites.support.local_set import started
from tests.suites.support.slow_disks import slow_sync_library

pytestmark = [pytest.mark.night, pytest.mark.timeout(300)]

NETWORK = 165
SYNC_S, LONG_SYNC_S = 0.005, 0.5
LAG_S = 3.0
"""Shorter than the proxy's grace period. All servers share the processors, so some lag remains."""
SETS = {
    "plain": (SERVERS[0], "plain"),
    **{f"{server.name}-tls": (server, "tls") for server in SERVERS},
}


@pytest.fixture(scope="module")
def long_syncs(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Return a file. While it exists, each sync takes LONG_SYNC_S more."""
    return tmp_path_factory.mktemp("long-syncs") / "flag"


@pytest.fixture(scope="module", params=SETS)
def routes(
    request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory, long_syncs: Path
) -> Iterator[list[Route]]:
    """Return the routes to the master and its replicas, all of which have slow disks."""
    (server, access), folder = SETS[request.param], tmp_path_factory.mktemp("disks")
    flag = folder / "slow"
    libraries = (
        slow_sync_library(folder, flag, SYNC_S),
        slow_sync_library(long_syncs.parent, long_syncs, LONG_SYNC_S),
    )
    variables = {**provided(server), "LD_PRELOAD": " ".join(libraries)}
    inventory = folder / "catch-up.toml"
    with started(inventory, NETWORK, applications.ACCESS[access], variables) as nodes:
        snapshot = wait.wait_healthy(nodes.environment)
        servers = (*snapshot.masters, *snapshot.replicas)
        routes = [server_route(nodes.environment, one.name, "redis") for one in servers]
        with routes[0].client() as master:
            wait_until(lambda: not syncs_always(master), what="it relies on replicas", timeout_s=30)
        flag.touch()
        yield routes
        flag.unlink()


def syncs_always(client: redis.Redis) -> bool:
    return client.config_get("appendfsync") == {"appendfsync": "always"}


def separate_writes(route: Route, duration_s: float = 3) -> None:
    """Send 1,000 writes a second."""
    start_s = now_s()
    with route.client() as client:
        for number in range(int(1000 * duration_s)):
            pause_until(start_s + number / 1000)
            client.incr("counter")


def bulk_load(route: Route) -> None:
    ordinary_day.load(100, route)


@pytest.mark.parametrize("write", [separate_writes, bulk_load])
def test_replicas_confirm_soon_after_a_load(
    routes: list[Route], write: Callable[[Route], None], request: pytest.FixtureRequest, time_limit
) -> None:
    with routes[0].client() as master:
        full_syncs = master.info("stats")["sync_full"]
        write(routes[0])
        start_s = now_s()
        master.set("last", 1)
        confirmations, lag_s = master.wait(2, 8000), now_s() - start_s
        assert (confirmations, master.info("stats")["sync_full"]) == (2, full_syncs)
    request.config.stash.setdefault(SUMMARY, []).append(f"{request.node.name}: {lag_s:.2f} s")
    time_limit(lag_s, LAG_S)
    for route in routes[1:]:
        with route.client() as replica:
            assert syncs_always(replica)


@pytest.mark.parametrize(("appendfsync", "waits"), [("always", True), ("everysec", False)])
def test_paused_replica_reads_on_and_confirms_only_after_a_sync(
    routes: list[Route], long_syncs: Path, appendfsync: str, waits: bool
) -> None:
    with routes[0].client() as master, routes[1].client() as replica:
        send(replica, *PAUSE)
        master.set("paused", 1)
        offset = master.info("replication")["master_repl_offset"]
        assert master.wait(2, 500) == 1
        assert replica.info("replication")["slave_read_repl_offset"] >= offset
        with routes[1].connection() as connection:
            commands = [("CONFIG", "SET", "appendfsync", appendfsync), ("CLIENT", "UNPAUSE")]
            connection.connect()
            long_syncs.touch()
            start_s = now_s()
            # In one packet, or the guard could restore the setting between the two.
            connection.send_packed_command(connection.pack_commands(commands))
            confirmations, delay_s = master.wait(2, 3000), now_s() - start_s
            long_syncs.unlink()
        wait_until(lambda: syncs_always(replica), what="the guard restores it", timeout_s=10)
    assert (confirmations, delay_s > LONG_SYNC_S) == (2, waits)


def test_replica_that_hangs_is_not_left_paused(routes: list[Route]) -> None:
    with routes[0].client() as master, routes[1].client() as replica, ThreadPoolExecutor() as pool:
        full_syncs = master.info("stats")["sync_full"]
        writer = pool.submit(separate_writes, routes[0], 2)
        pause_until(now_s() + 1)
        with ordinary_day.paused(replica.info("server")["process_id"]):
            pause_until(now_s() + SYNCS_S + 1.5)
        writer.result()
        master.set("last", 1)
        assert (master.wait(2, 8000), master.info("stats")["sync_full"]) == (2, full_syncs)
        wait_until(lambda: not open_pauses(replica), what="each pause has ended", timeout_s=1)


def open_pauses(client: redis.Redis) -> int:
    calls = {name: stats["calls"] for name, stats in client.info("commandstats").items()}
    return calls.get("cmdstat_client|pause", 0) - calls.get("cmdstat_client|unpause", 0)
