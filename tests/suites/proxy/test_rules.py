"""When the proxy takes a server as the master, gives it up, and lets clients wait."""

import re
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from pathlib import Path

import pytest

from redis_ha.cluster.changing import wait
from redis_ha.guard import drain
from redis_ha.guard.server import client_fields
from redis_ha.proxy import notices
from redis_ha.wait import now_s, pause_until, wait_until
from tests import servers
from tests.suites.support import applications
from tests.suites.support.bare_proxy import NETWORK, NODES, REDIS_PORT, BareProxy
from tests.suites.support.local_set import started
from tests.suites.support.lost_machine import frozen
from tests.suites.support.proxy_writers import Connection
from tests.suites.support.raw_client import RawClient
from tests.suites.support.slow_network import delayed

SENTINELS = tuple(f"sentinel-{name}" for name in NODES)
STALL_S = 1.0
"""The time for several health checks."""
PASSWORDS = {
    "spaces": "pass word",
    "quotes": "\"two\" 'kinds'",
    "dollars": "$HOME ${PATH}",
    "backslashes": "back\\slash\\n",
    "comment": "#1 %d",
    "non-ASCII": "Zoë\u20ac",
}
TLS_NETWORK = 108
KEYS = 2000
SLOW_LOADING = """
enable-debug-command yes
key-load-delay 2000
loading-process-events-interval-bytes 1024
"""
"""Settings with which Redis needs 2 ms per key to load its data."""

pytestmark = pytest.mark.timeout(120)


@pytest.fixture
def bare(tmp_path: Path) -> Iterator[BareProxy]:
    with BareProxy(tmp_path) as bare:
        bare.start()
        yield bare


def subscriber(bare: BareProxy) -> RawClient:
    """Return a connection that cannot move, so that it shows when the proxy gives up its master."""
    client = bare.raw()
    client.call("SUBSCRIBE news")
    return client


def assert_closed(client: RawClient) -> None:
    assert client.read_to_end() == b""


def test_late_checks_close_nothing(bare: BareProxy) -> None:
    client = subscriber(bare)
    for stalled in (("redis1",), SENTINELS, ("proxy",)):
        with bare.frozen(*stalled):
            pause_until(now_s() + STALL_S)
        assert b"pong" in client.call("PING")
        assert bare.client().server == bare.address("redis1")


def test_a_healthy_proxy_logs_each_result_once(bare: BareProxy) -> None:
    bare.wait_for(lambda status: status.votes == {"redis1": 3} and len(status.writable) == 3)
    log = bare.log.read_text()
    pause_until(now_s() + STALL_S)
    assert "forwarding to redis1" in log
    assert bare.log.read_text() == log


def test_a_new_connection_waits_for_a_late_master(bare: BareProxy) -> None:
    with ThreadPoolExecutor() as pool:
        with bare.frozen("redis1"):
            bare.wait_for(lambda status: status.is_late)
            waiting = pool.submit(bare.client)
            bare.wait_for(lambda status: status.connections == 1)
        assert waiting.result().server == bare.address("redis1")


def tell_proxy(bare: BareProxy, message: str) -> None:
    """Send a message of a planned hand-over, as soon as the proxy listens."""
    with bare.redis("redis1") as master:
        command = ("PUBLISH", drain.CHANNEL + bare.address("redis1"), message)
        wait_until(lambda: int(master.send(*command)), what="the proxy listens", timeout_s=30)


def test_a_handover_that_dies_delays_requests_briefly(bare: BareProxy, time_limit) -> None:
    def delay_s(message: str) -> float:
        start_s = now_s()
        tell_proxy(bare, message)
        wait_until(lambda: f": {message}" in bare.log.read_text(), what=message, timeout_s=30)
        assert connection.send("INCR", "n")
        return now_s() - start_s

    connection = bare.client()
    held_s, closed_s = delay_s(drain.HOLD), delay_s(drain.CLOSE)
    assert min(held_s, closed_s) > 0.7
    time_limit(held_s + closed_s, 3)


def test_key_names_cannot_imitate_the_messages(bare: BareProxy) -> None:
    channel = drain.CHANNEL + bare.address("redis1")
    words = ("message", channel, drain.CLOSE)
    message = "*3\r\n" + "".join(f"${len(word)}\r\n{word}\r\n" for word in words)
    connection = bare.client()
    with bare.redis("redis1") as master:
        subscribers = wait_until(
            lambda: master.send("CLIENT", "LIST", "TYPE", "pubsub").splitlines(),
            what="the proxy listens",
            timeout_s=30,
        )
        listener = client_fields(subscribers[-1])["id"]
        master.send("CLIENT", "TRACKING", "ON", "REDIRECT", listener, "BCAST")
        for key in (drain.CLOSE, message, f"\r\n{message}"):
            master.send("SET", key, "value")
        pause_until(now_s() + STALL_S)
    assert connection.send("PING") == "PONG"
    assert "planned change" not in bare.log.read_text()


def test_a_minority_of_sentinels_changes_nothing(bare: BareProxy) -> None:
    connection = bare.client()
    bare.name_master("redis2", "redis3")
    bare.wait_for(lambda status: status.votes == {"redis1": 2, "redis2": 1})
    assert connection.send("PING") == "PONG"
    assert bare.client().server == bare.address("redis1")


def test_a_silent_master_loses_its_clients_when_most_sentinels_name_another(
    bare: BareProxy,
) -> None:
    connection = subscriber(bare)
    with ThreadPoolExecutor() as pool, bare.frozen("redis1", "sentinel-redis1"):
        bare.wait_for(lambda status: status.is_late)
        waiting = pool.submit(bare.client)
        bare.wait_for(lambda status: status.connections == 2)
        bare.name_master("redis2", "redis2", "redis3")
        assert waiting.result().server == bare.address("redis2")
        assert_closed(connection)


def test_a_server_that_is_no_master_loses_its_clients(bare: BareProxy) -> None:
    connection = subscriber(bare)
    with bare.redis("redis1") as master:
        master.send("REPLICAOF", bare.address("redis2"), "6379")
    bare.wait_for(lambda status: status.master is None)
    assert_closed(connection)


def test_a_master_that_lacks_its_replica_loses_its_clients(tmp_path: Path) -> None:
    with BareProxy(tmp_path, min_replicas=1) as bare:
        bare.start(
            redis1="min-replicas-to-write 1\nmin-replicas-max-lag 60\nrepl-diskless-sync-delay 0",
            redis2=f"replicaof {bare.address('redis1')} 6379\nmasterauth {bare.password}",
        )
        connection = subscriber(bare)
        bare.kill("redis2")
        bare.wait_for(lambda status: status.master is None)
        assert_closed(connection)


def test_a_master_that_needs_no_replicas_any_more_keeps_its_clients(tmp_path: Path) -> None:
    """`up` changes the servers before the proxies."""
    with BareProxy(tmp_path, min_replicas=1) as bare:
        bare.start_replicated()
        client = subscriber(bare)
        bare.client().send("CONFIG", "SET", "min-replicas-to-write", "0")
        assert client.is_silent()


def test_without_a_master_commands_wait_and_idle_connections_stay(bare: BareProxy) -> None:
    bare.reload(grace_s=1)
    busy, idle = bare.raw(), bare.raw()
    bare.name_master("redis2", "redis1")
    bare.name_master("redis3", "redis2")
    bare.wait_for(lambda status: status.master is None)
    busy.send("INCR n")
    assert_closed(busy)
    assert_closed(bare.enter_context(closing(RawClient((bare.node.address, REDIS_PORT)))))
    with bare.admin("redis1") as master:
        assert drain.listeners(master)  # the monitor must not report the proxy as dead
    bare.name_master("redis1", *NODES)
    bare.wait_for(lambda status: status.master == "redis1")
    assert idle.call("INCR n") == b":1\r\n"


def test_proxy_that_may_not_subscribe_stays_visible_to_the_monitor(bare: BareProxy) -> None:
    with bare.admin("redis1") as master:
        master.call("ACL", "SETUSER", "default", "-subscribe")
        master.call("CLIENT", "KILL", "TYPE", "pubsub")
        pause_until(now_s() + STALL_S)
        assert not drain.listeners(master)
        wait_until(
            lambda: re.search(rf"name={drain.LISTENER} age=[1-9]", master.call("CLIENT", "LIST")),
            what="a connection stays open",
            timeout_s=30,
        )
        master.call("ACL", "SETUSER", "default", "+subscribe")
        wait_until(lambda: drain.listeners(master), what="the proxy listens", timeout_s=30)


def test_reload_repeats_a_refused_subscription_at_once(bare: BareProxy, time_limit) -> None:
    with bare.admin("redis1") as master:
        master.call("ACL", "SETUSER", "default", "-subscribe")
        master.call("CLIENT", "KILL", "TYPE", "pubsub")
        wait_until(lambda: master.call("ACL", "LOG"), what="a refusal", timeout_s=30)
        refused_s = now_s()
        master.call("ACL", "SETUSER", "default", "+subscribe")
        bare.reload()
        wait_until(lambda: drain.listeners(master), what="the proxy listens", timeout_s=30)
        time_limit(now_s() - refused_s, notices.TIMEOUT_S / 2)


@pytest.mark.parametrize(
    ("silent", "quorum", "after_s"),
    [
        pytest.param(("redis1",), "1", 2, id="master that a quorum sees down"),
        pytest.param(("redis1",), "9", 4.5, id="master", marks=pytest.mark.night),
        pytest.param(SENTINELS[:2], "9", 2, id="sentinels", marks=pytest.mark.night),
    ],
)
def test_connections_are_closed_after_a_silence(
    tmp_path: Path, silent: tuple[str, ...], quorum: str, after_s: float, time_limit
) -> None:
    with BareProxy(tmp_path, down_after_ms=2000) as bare:
        bare.start()
        bare.set_in_sentinels("quorum", quorum, "down-after-milliseconds", "1000")
        connection = subscriber(bare)
        with bare.frozen(*silent):
            start_s = now_s()
            bare.wait_for(lambda status: status.master is None)
            took_s = now_s() - start_s
        assert_closed(connection)
        assert took_s > after_s - 1
        time_limit(took_s, after_s + 0.7)
        assert bare.client().server == bare.address("redis1")


@pytest.mark.night
def test_a_long_stall_of_the_proxy_itself_closes_nothing(tmp_path: Path) -> None:
    with BareProxy(tmp_path, down_after_ms=2000) as bare:
        bare.start()
        connection = bare.client()
        with bare.frozen("proxy"):
            pause_until(now_s() + 2.5)
        assert bare.client().send("PING") == connection.send("PING") == "PONG"


@pytest.mark.night
def test_a_series_of_slow_commands_closes_nothing(tmp_path: Path) -> None:
    """Redis accepts a check in one turn of its loop and replies in the next. Each turn is slow."""
    with BareProxy(tmp_path, down_after_ms=2000) as bare, ThreadPoolExecutor() as pool:
        bare.start(redis1="enable-debug-command yes")
        kept, first, second = (bare.client() for _ in range(3))

        def sleep(connection: Connection, gap_s: float) -> None:
            for _ in range(3):
                pause_until(now_s() + gap_s)  # it arrives while the other's command is running
                assert connection.send("DEBUG", "SLEEP", "1.2") == "OK"

        list(pool.map(sleep, (first, second), (0.2, 0.5)))
        assert kept.send("PING") == "PONG"


@pytest.mark.night
def test_a_tls_handshake_with_a_silent_master_ends_with_the_failover(
    tmp_path: Path, time_limit
) -> None:
    server, tables = servers.SERVERS[-1], applications.PROXY_NODE + applications.ACCESS["tls"]
    server.provide()  # the bundled one has no TLS
    with started(tmp_path / "handshake.toml", TLS_NETWORK, tables, server.variables) as nodes:
        environment = nodes.environment
        address = environment.node("web1").address, REDIS_PORT
        with frozen(environment.node(str(wait.wait_settled(environment).master))):
            start_s = now_s()
            with suppress(ConnectionError):  # but no timeout
                Connection(address, environment.secrets.redis, timeout_s=12).close()
            time_limit(now_s() - start_s, 3.7)


@pytest.mark.night
def test_slow_tls_handshakes_with_the_sentinels_close_nothing(tmp_path: Path) -> None:
    """Each takes longer than the interval of the checks, as it does for a busy proxy."""
    server, tables = servers.SERVERS[-1], applications.PROXY_NODE + applications.ACCESS["tls"]
    server.provide()
    with started(tmp_path / "slow.toml", TLS_NETWORK, tables, server.variables) as nodes:
        environment = nodes.environment
        address = environment.node("web1").address, REDIS_PORT
        connection = Connection(address, environment.secrets.redis)
        with closing(connection), delayed(environment, round_trip_s=0.3):
            pause_until(now_s() + 5)
            assert connection.send("PING") == "PONG"


def test_the_proxy_listens_on_its_extra_address(tmp_path: Path) -> None:
    address = f"{NETWORK}.99"
    with BareProxy(tmp_path, extra_address=address) as bare:
        bare.start()
        assert bare.client(address).server == bare.client().server == bare.address("redis1")


@pytest.mark.parametrize("address", ["192.0.2.1", "2001:db8::1"])
def test_the_proxy_starts_before_the_machine_has_its_extra_address(
    tmp_path: Path, address: str
) -> None:
    with BareProxy(tmp_path, extra_address=address) as bare:
        bare.start()
        assert bare.client().send("PING") == "PONG"


def test_the_proxy_needs_two_open_files_for_each_connection(tmp_path: Path) -> None:
    with BareProxy(tmp_path, max_connections=1500) as bare:
        bare.start_proxy("prlimit", "--nofile=3000")
        assert bare.processes["proxy"].wait(30) == 2
        assert "cannot start: it needs 3200 open files" in bare.log.read_text()
        bare.start_proxy("prlimit", "--nofile=1024:3200")
        bare.wait_for(lambda status: status.is_ready)


@pytest.mark.parametrize("password", PASSWORDS.values(), ids=PASSWORDS)
def test_the_proxy_accepts_passwords_with_special_characters(tmp_path: Path, password: str) -> None:
    with BareProxy(tmp_path, password=password) as bare:
        bare.start_redis("redis1")
        bare.start_proxy()
        bare.wait_for(lambda status: status.is_ready and status.writable == {"redis1"})


def test_the_proxy_ignores_a_master_that_loads_its_data(tmp_path: Path) -> None:
    with BareProxy(tmp_path) as bare:
        bare.start_redis("redis1", SLOW_LOADING)
        with bare.redis("redis1") as client:
            client.send("DEBUG", "POPULATE", str(KEYS))
            client.send("SAVE")
        bare.kill("redis1")
        bare.start_proxy()
        bare.wait_for(lambda status: status.is_ready)
        bare.start_redis("redis1", SLOW_LOADING)
        with bare.redis("redis1") as client:
            pause_until(now_s() + STALL_S)
            status = wait_until(bare.status, what="the proxy", timeout_s=30)
            assert "loading:1" in client.send("INFO", "persistence")
            assert status.writable == frozenset()
        bare.wait_for(lambda status: status.writable == {"redis1"})
