"""The proxy during failovers, switchovers and restarts, with clients that never retry."""

import socket
from collections.abc import Iterator
from contextlib import AbstractContextManager, ExitStack, closing, suppress
from dataclasses import replace
from pathlib import Path

import pytest

from redis_ha import faults, inventory, proc, roles
from redis_ha.cluster.changing import switchover, wait
from redis_ha.cluster.judging import processes
from redis_ha.cluster.reading import logs, query
from redis_ha.cluster.reading.client import all_servers, send, server_connection
from redis_ha.errors import RedisHaError
from redis_ha.faults import target as faults_target
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.optional.proxy import provision as proxy_provision
from redis_ha.optional.proxy import service as proxy_service
from redis_ha.optional.proxy.role import CONFIG, Proxy
from redis_ha.optional.proxy.service import ProxyStatus
from redis_ha.providers import local
from redis_ha.provision import apply, files
from redis_ha.secrets import Secrets
from redis_ha.tool import locate
from redis_ha.wait import now_s, pause_until, wait_until
from tests.suites.conftest import SaveRecord
from tests.suites.support.proxy_writers import (
    KEPT,
    NEW,
    Connection,
    ProxyRecord,
    forwarded,
    writing,
)
from tests.unit.builders import environment as built
from tests.unit.builders import folder_host, make_folders

HOST_LOSS = "host-loss"
"""Stands for the fault that stops a whole node of the provider."""
RECONNECT_S = 5.0
"""The time limit for the first write to a new master; usually 0.2 s."""
DISCONNECT_S = 3.0
"""The time limit for writes to a node that no majority names any more; usually 0.4 s."""
RESTARTS = 12
IDLE_S = 2.0
"""The time for several health checks of the proxy."""
MAX_CLIENTS = 20
"""A test opens so many connections itself, so that a check of the proxy that ends frees none."""
TIME_WAIT = "06"
MAX_TIME_WAIT = 1000
"""More sockets than other programs leave, and far fewer than a check every 15 ms would."""
KEYS = 4000
SLOW_LOADING = """
enable-debug-command yes
dir "{folder}"
save ""
appendonly no
key-load-delay 2000
loading-process-events-interval-bytes 1024
"""
"""Settings with which Redis needs 2 ms per key to load its data."""

pytestmark = [pytest.mark.timeout(300), pytest.mark.usefixtures("proxy_node", "quick_sentinels")]


@pytest.fixture(scope="module")
def proxy_node(environment: Environment) -> Node:
    """Provision the proxy, and return its node."""
    provision_proxy(environment)
    (node,) = environment.nodes_with("proxy")
    return node


def provision_proxy(environment: Environment) -> None:
    apply.provision(environment, [roles.registry()["proxy"]], print)


@pytest.fixture(autouse=True)
def _healthy(environment: Environment, quick_sentinels: None) -> Iterator[None]:
    wait.wait_healthy(environment)
    yield
    wait.wait_healthy(environment)


def make_target(environment: Environment, fault: str, target: str = "") -> faults_target.Target:
    kind, master = faults.named(fault), str(query.read_snapshot(environment).master)
    return faults_target.make_target(environment, target or kind.target, kind.affects, master)


def wait_for_writes(record: ProxyRecord, since_s: float, except_node: str = "") -> None:
    """Wait until both kinds of writers have written since a time, to any node except one."""

    def kinds() -> set[str]:
        return {
            write.kind
            for write in record.writes
            if write.began_s > since_s and write.node not in (None, except_node)
        }

    wait_until(kinds, accept=lambda kinds: kinds == {KEPT, NEW}, what="new writes", timeout_s=30)


def reconnect_times(record: ProxyRecord, since_s: float, old: str) -> dict[str, float]:
    """Return the time from the promotion of a new master to the first write of each kind."""
    returned_s = record.new_master_s(since_s, old)
    return {kind: record.first_s(kind, since_s, old) - returned_s for kind in (KEPT, NEW)}


def figures(record: ProxyRecord, since_s: float, old: str) -> dict[str, float | int]:
    times = reconnect_times(record, since_s, old)
    return {
        "no_master_s": round(record.new_master_s(since_s, old) - since_s, 3),
        **{f"{kind}_after_s": round(value, 3) for kind, value in times.items()},
        **{f"{kind}_refused": len(record.failed(kind)) for kind in (KEPT, NEW)},
        "written_to_old_master": len(record.written_to_old_master()),
    }


def host_fault(environment: Environment) -> str:
    """Return the fault that stops a whole node: a power cut on machines."""
    return "power" if all(node.is_machine for node in environment.redis_nodes) else "host"


@pytest.mark.parametrize(("fault", "max_failed"), [("kill", 0), ("hang", 30), (HOST_LOSS, 30)])
def test_the_proxy_holds_new_connections_during_a_failover(
    environment: Environment, save_record: SaveRecord, fault: str, max_failed: int, time_limit
) -> None:
    fault = host_fault(environment) if fault == HOST_LOSS else fault
    target = make_target(environment, fault)
    with writing(environment) as record, faults.inject(fault, target) as at_s:
        fault_s = now_s()  # earlier connections are lost with the master
        wait_for_writes(record, at_s, except_node=target.master)
    results = figures(record, at_s, target.master)
    save_record("proxy", {"fault": fault, **results}, f"{fault}: {results}")
    # After a split vote the failover takes longer than the proxy holds connections.
    held_until_s = fault_s + proxy_service.grace_s(environment.topology) - 1
    new, kept = (
        [write for write in record.failed(kind) if write.ended_s < held_until_s]
        for kind in (NEW, KEPT)
    )
    assert len([write for write in new if write.began_s > fault_s]) <= max_failed
    assert 1 <= len(kept) <= 3
    time_limit(max(reconnect_times(record, at_s, target.master).values()), RECONNECT_S)
    assert record.written_to_old_master() == []


def test_the_proxy_follows_a_switchover(
    environment: Environment, save_record: SaveRecord, time_limit
) -> None:
    old = str(query.read_snapshot(environment).master)
    with writing(environment) as record:
        start_s = now_s()
        result = switchover.switch_over(environment, None)
        pause_until(now_s() + 1)
    results = figures(record, start_s, old)
    save_record("proxy", {"fault": "switchover", **results}, f"switchover: {results}")
    assert record.writes_of(NEW)[-1].node == record.writes_of(KEPT)[-1].node == result.new_master
    assert len(record.failed(NEW)) <= 3  # the proxy detects the change within 0.1 s
    time_limit(max(reconnect_times(record, start_s, old).values()), RECONNECT_S)
    assert record.written_to_old_master() == []


@pytest.mark.only_on("docker", "vagrant", reason="local nodes have no network of their own")
def test_the_proxy_disconnects_clients_from_an_isolated_master(
    environment: Environment, save_record: SaveRecord, time_limit
) -> None:
    target = make_target(environment, "partition")
    with writing(environment) as record, faults.inject("partition", target) as at_s:
        wait_for_writes(record, at_s, except_node=target.master)
    named_s = record.last_named_s(target.master, at_s)
    late = [write.ended_s - named_s for write in record.writes if write.node == target.master]
    results = {**figures(record, at_s, target.master), "late_s": round(max(late), 3)}
    save_record("proxy", {"fault": "partition", **results}, f"partition: {results}")
    assert record.written_to_old_master() == []
    time_limit(max(late), DISCONNECT_S)
    assert record.first_s(NEW, at_s, target.master) > 0


def test_a_restarted_proxy_connects_only_to_the_master(
    environment: Environment, proxy_node: Node, time_limit
) -> None:
    master = query.read_snapshot(environment).master
    with writing(environment) as record:
        for _ in range(RESTARTS):
            proxy_node.units.restart("proxy")
            wait_for_writes(record, now_s())
    acknowledged = [write.node for write in record.writes if write.node]
    assert set(acknowledged) == {master}
    assert not [write for write in record.writes if "READONLY" in write.error]
    time_limit(max(write.took_s for write in record.writes if write.node), RECONNECT_S)


def test_a_reloaded_proxy_closes_old_connections_after_a_switchover(
    environment: Environment, proxy_node: Node
) -> None:
    settings = environment.topology.table(Proxy)
    changed = replace(settings, max_connections=settings.max_connections + 1)
    old = str(query.read_snapshot(environment).master)
    with forwarded(environment) as address:
        with closing(Connection(address, environment.secrets.redis)) as old_connection:
            assert environment.node_at(old_connection.server) is environment.node(old)
            with writing(environment) as record:
                provision_proxy(
                    replace(environment, topology=environment.topology.with_tables(changed))
                )
            result = switchover.switch_over(environment, None)
            with pytest.raises(OSError, match=r"closed|reset|[Bb]roken"):
                old_connection.send("PING")
        with closing(Connection(address, environment.secrets.redis)) as new_connection:
            assert environment.node_at(new_connection.server) is environment.node(result.new_master)
    provision_proxy(environment)
    assert record.failed(NEW) == []
    assert len(record.failed(KEPT)) <= 1


def test_without_a_majority_of_sentinels_the_proxy_first_holds_and_then_refuses_connections(
    environment: Environment, proxy_node: Node, save_record: SaveRecord
) -> None:
    grace_s = proxy_service.grace_s(environment.topology)
    stopped = environment.sentinel_nodes[: proxy_service.majority(environment.topology)]
    try:
        for node in stopped:
            node.units.hold("sentinel")
            node.units.kill("sentinel")
        start_s = now_s()
        wait_until(
            lambda: proxy_service.read_status(environment, proxy_node).master is None,
            what="a proxy without a master",
            timeout_s=30,
        )
        with forwarded(environment) as address:
            with pytest.raises(OSError, match=r"closed|reset"):
                Connection(address, environment.secrets.redis)
            held_s = now_s() - start_s
            start_s = now_s()
            with pytest.raises(OSError, match=r"closed|reset"):
                Connection(address, environment.secrets.redis)
            refused_s = now_s() - start_s
            states = processes.read_processes(environment, query.read_snapshot(environment))
            problems = " ".join(processes.process_problems(states))
    finally:
        for node in stopped:
            node.units.start("sentinel")
    save_record(
        "proxy",
        {"held_s": held_s, "refused_s": refused_s},
        f"held {held_s:.2f} s, then {refused_s:.3f} s",
    )
    assert "the proxy has no master: 1 of 3 Sentinels name " in problems
    assert grace_s - 1 < held_s < grace_s + 10
    assert refused_s < grace_s / 2  # usually a few milliseconds
    with (
        forwarded(environment) as address,
        closing(Connection(address, environment.secrets.redis)) as connection_,
    ):
        assert connection_.send("PING") == "PONG"


def client_counts(environment: Environment) -> dict[str, int]:
    """Return the number of connections of each server."""
    counts = {}
    for server in all_servers(environment):
        with server_connection(environment, server) as client:
            counts[server.name] = len(str(send(client, "CLIENT", "LIST")).splitlines())
    return counts


def log_lines(environment: Environment) -> list[logs.Line]:
    return [
        line
        for role in ("redis", "sentinel")
        for line in logs.merge_logs(logs.log_sources(environment, role), 1000)
    ]


def test_health_checks_of_the_proxy_leave_no_log_lines_and_no_connections(
    environment: Environment,
) -> None:
    before, log = client_counts(environment), log_lines(environment)
    pause_until(now_s() + IDLE_S)
    after = client_counts(environment)
    assert {name: count for name, count in after.items() if count > before[name] + 5} == {}
    assert log_lines(environment) == log


def test_health_checks_of_the_proxy_leave_few_sockets_in_time_wait(proxy_node: Node) -> None:
    """Sockets of an earlier proxy disappear after a minute."""
    address = socket.inet_aton(proxy_service.address(proxy_node))[::-1].hex().upper()

    def count() -> int:
        rows = (line.split() for line in proxy_node.run("cat", "/proc/net/tcp").stdout.splitlines())
        return sum(row[3] == TIME_WAIT and row[1].startswith(address) for row in rows)

    wait_until(count, accept=MAX_TIME_WAIT.__gt__, what="few sockets in TIME_WAIT", timeout_s=75)


def test_connections_stay_open_when_the_master_reaches_maxclients(
    environment: Environment, proxy_node: Node
) -> None:
    master = environment.node(str(query.read_snapshot(environment).master))
    address = master.address, environment.topology.redis.port
    with ExitStack() as stack:
        admin = stack.enter_context(closing(Connection(address, environment.secrets.redis)))
        admin.send(*environment.accounts.of("redis", "operator").auth)
        proxy_address = stack.enter_context(forwarded(environment))
        connection_ = stack.enter_context(
            closing(Connection(proxy_address, environment.secrets.redis))
        )
        limit = admin.send("CONFIG", "GET", "maxclients").split()[1]
        for _ in range(MAX_CLIENTS):
            stack.enter_context(closing(Connection(address, environment.secrets.redis)))
        stack.callback(admin.send, "CONFIG", "SET", "maxclients", limit)
        admin.send("CONFIG", "SET", "maxclients", str(MAX_CLIENTS))
        # Without a command: Redis would reset the connection, and the reset may discard its reply.
        with socket.create_connection(proxy_address, RECONNECT_S) as refused:
            assert b"max number of clients" in refused.recv(512)
        pause_until(now_s() + IDLE_S)
        assert connection_.send("PING") == "PONG"
        assert proxy_service.read_status(environment, proxy_node).master == master.name


def test_the_log_of_the_proxy_has_no_passwords(environment: Environment, proxy_node: Node) -> None:
    log = "\n".join(
        line for _, line in logs.merge_logs(logs.log_sources(environment, "proxy"), 10_000)
    )
    assert "redis/" in log
    assert environment.secrets.masked(log) == log


needs_local_haproxy = pytest.mark.only_on(
    "local", reason="these tests run HAProxy on this machine; other providers add nothing"
)
PASSWORDS = {
    "spaces": "pass word",
    "quotes": "\"two\" 'kinds'",
    "dollars": "$HOME ${PATH}",
    "backslashes": "back\\slash\\n",
    "comment": "#1 %d",
    "non-ASCII": "Zoë\u20ac",
}


@needs_local_haproxy
@pytest.mark.parametrize("password", PASSWORDS.values(), ids=PASSWORDS)
def test_the_proxy_accepts_passwords_with_special_characters(
    environment: Environment, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, password: str
) -> None:
    monkeypatch.setattr(proxy_provision, "SOCKETS_IN_FOLDER", f"unix@{tmp_path}/")
    unstarted = unstarted_environment(tmp_path, Secrets({"redis": password, "sentinel": "another"}))
    web, server = unstarted.node("web1"), unstarted.node("redis1")
    for file in files.read_files(unstarted, web, "redis1", [roles.registry()["proxy"]]):
        write_file(web, file.path, file.text)
    quoted = password.replace("\\", r"\\").replace('"', r"\"")
    settings = f'bind {server.address}\nport 6379\nsave ""\nrequirepass "{quoted}"\n'
    config = write_file(server, "/etc/redis/redis.conf", settings)
    with (
        proc.background(str(local.locate_server()), config),
        proc.background(str(locate("haproxy")), "-f", web.path(CONFIG)),
    ):
        wait_until(
            lambda: proxy_status(unstarted, web),
            accept=lambda status: bool(status and status.writable == {"redis1"}),
            what="a proxy with a master",
            timeout_s=30,
        )


@needs_local_haproxy
def test_the_proxy_ignores_a_master_that_loads_its_data(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(proxy_provision, "SOCKETS_IN_FOLDER", f"unix@{tmp_path}/")
    unstarted = unstarted_environment(tmp_path, Secrets({"redis": "one", "sentinel": "another"}))
    web, server = unstarted.node("web1"), unstarted.node("redis1")
    for file in files.read_files(unstarted, web, "redis1", [roles.registry()["proxy"]]):
        write_file(web, file.path, file.text)
    settings = f"bind {server.address}\nport 6379\nrequirepass one\n"
    config = write_file(server, "/redis.conf", settings + SLOW_LOADING.format(folder=tmp_path))
    with proc.background(str(local.locate_server()), config), connect_to(server) as client:
        client.send("DEBUG", "POPULATE", str(KEYS))
        client.send("SAVE")
    with (
        proc.background(str(local.locate_server()), config),
        proc.background(str(locate("haproxy")), "-f", web.path(CONFIG)),
    ):
        with connect_to(server) as client:
            wait_until(lambda: proxy_status(unstarted, web), what="the proxy", timeout_s=30)
            pause_until(now_s() + IDLE_S)
            status = proxy_status(unstarted, web)
            assert "loading:1" in client.send("INFO", "persistence")
            assert status
            assert status.writable == frozenset()
        wait_until(
            lambda: proxy_status(unstarted, web),
            accept=lambda status: bool(status and status.writable == {"redis1"}),
            what="a master with loaded data",
            timeout_s=60,
        )


def connect_to(server: Node) -> AbstractContextManager[Connection]:
    """Connect to a Redis of these tests as soon as it answers."""

    def try_connect() -> Connection | None:
        with suppress(OSError):
            return Connection((server.address, 6379), "one")
        return None

    connection_ = wait_until(try_connect, what="Redis answers", timeout_s=30)
    assert connection_
    return closing(connection_)


def unstarted_environment(folder: Path, secrets: Secrets) -> Environment:
    """Return an environment with its own addresses in which nothing runs."""
    default = inventory.load("default")
    topology = default.with_tables(replace(default.redis, min_replicas_to_write=0))
    hosts = [folder_host(spec, folder, f"127.0.9.{spec.host}") for spec in topology.nodes]
    environment = built(hosts, topology, folder)
    make_folders(environment)
    return environment.with_secrets(secrets)


def write_file(node: Node, path: str, text: str) -> str:
    target = Path(node.path(path))
    target.parent.mkdir(parents=True, exist_ok=True)
    target.write_text(text)
    return str(target)


def proxy_status(environment: Environment, node: Node) -> ProxyStatus | None:
    try:
        return proxy_service.read_status(environment, node)
    except RedisHaError:
        return None
