"""The proxy during failovers, switchovers and restarts, with clients that never retry."""

import socket
from collections.abc import Iterator
from contextlib import ExitStack, closing
from dataclasses import replace
from pathlib import Path

import pytest

from redis_ha import faults, roles
from redis_ha.cluster.changing import switchover, wait
from redis_ha.cluster.judging import processes
from redis_ha.cluster.reading import logs, query
from redis_ha.cluster.reading.client import all_servers, send, server_connection
from redis_ha.errors import RedisHaError
from redis_ha.faults import target as faults_target
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.optional.proxy import service as proxy_service
from redis_ha.optional.proxy.role import CONFIG, FORMER_CONFIG, Proxy
from redis_ha.provision import apply
from redis_ha.verdict.read import read_verdict
from redis_ha.wait import now_s, pause_until, wait_until
from tests.suites.conftest import SaveRecord
from tests.suites.support import proxy_clients
from tests.suites.support.proxy_writers import (
    KEPT,
    NEW,
    Connection,
    ProxyRecord,
    answered_writes,
    forwarded,
    writing,
)
from tests.suites.support.steps import restart_by_systemd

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


@pytest.mark.parametrize("fault", ["kill", "hang", HOST_LOSS])
def test_the_proxy_holds_new_connections_during_a_failover(
    environment: Environment, save_record: SaveRecord, fault: str, time_limit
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
    assert [write for write in new if write.began_s > fault_s] == []
    assert len(kept) <= 1  # the write that was under way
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
    assert record.failed(NEW) == record.failed(KEPT) == []
    time_limit(max(reconnect_times(record, start_s, old).values()), RECONNECT_S)
    assert record.written_to_old_master() == []


def test_switchovers_run_no_write_without_its_reply(environment: Environment) -> None:
    with answered_writes(environment) as writers:
        for _ in range(3):
            switchover.switch_over(environment)
            writers[0].wait_for_more()
    assert [error for writer in writers for error in writer.errors] == []


def reboot_three_masters(environment: Environment) -> None:
    for _ in range(3):
        master = environment.node(str(wait.wait_settled(environment).master))
        restart_by_systemd(environment, master, "reboot")
        assert wait.wait_healthy(environment).master != master.name


@pytest.mark.night
@pytest.mark.only_on("docker", "vagrant", reason="local nodes cannot reboot")
def test_reboots_run_no_write_without_its_reply(environment: Environment) -> None:
    with answered_writes(environment):
        reboot_three_masters(environment)


@pytest.mark.night
@pytest.mark.only_on("docker", "vagrant", reason="local nodes cannot reboot")
def test_reboots_of_the_master_only_delay_requests(
    environment: Environment, save_record: SaveRecord, tmp_path: Path
) -> None:
    with proxy_clients.running(proxy_clients.install(tmp_path), environment) as requests:
        reboot_three_masters(environment)
    save_record("proxy", {"reboot_s": requests.delay_s}, f"reboots: {requests.delay_s:.2f} s")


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


def test_a_stopped_proxy_first_replies_to_each_write(
    environment: Environment, proxy_node: Node
) -> None:
    with answered_writes(environment) as writers:
        for _ in range(3):
            proxy_node.units.restart("proxy")
            writers[0].wait_for_more()


def test_a_connection_outlives_a_reload_and_a_switchover(environment: Environment) -> None:
    limit = environment.topology.table(Proxy).max_connections
    with (
        forwarded(environment) as address,
        closing(Connection(address, environment.secrets.redis)) as kept,
        writing(environment) as record,
    ):
        provision_proxy(with_proxy(environment, max_connections=limit + 1))
        result = switchover.switch_over(environment, None)
        assert environment.node_at(kept.server) is environment.node(result.new_master)
        provision_proxy(environment)
    assert record.failed(NEW) == record.failed(KEPT) == []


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
    assert "the proxy has no master: 1 of 3 Sentinels report " in problems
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
    assert str(query.read_snapshot(environment).master) in log
    assert environment.secrets.masked(log) == log


def with_proxy(environment: Environment, **settings: object) -> Environment:
    changed = replace(environment.topology.table(Proxy), **settings)
    return replace(environment, topology=environment.topology.with_tables(changed))


def proxy_findings(environment: Environment) -> list[str]:
    findings = read_verdict(environment).findings
    return [str(finding) for finding in findings if "proxy" in finding.problem]


occupies_port = pytest.mark.only_on("local", reason="the test occupies a port of the proxy's node")


@occupies_port
@pytest.mark.parametrize("is_extra", [False, True], ids=["main address", "extra address"])
def test_the_port_of_another_program_is_refused_before_any_change(
    environment: Environment, proxy_node: Node, is_extra: bool
) -> None:
    before, address = proxy_node.read(CONFIG), proxy_service.address(proxy_node)
    extra_address = f"{address.rpartition('.')[0]}.99"
    with socket.create_server((extra_address if is_extra else address, 0)) as occupant:
        port = occupant.getsockname()[1]
        with pytest.raises(RedisHaError, match=rf"another program listens on \S+:{port}: stop it"):
            provision_proxy(with_proxy(environment, port=port, extra_address=extra_address))
    assert proxy_node.read(CONFIG) == before


@occupies_port
def test_a_failed_reload_leaves_the_proxy_as_it_was(
    environment: Environment, proxy_node: Node
) -> None:
    before, address = proxy_node.read(CONFIG, FORMER_CONFIG), proxy_service.address(proxy_node)
    place = address, environment.topology.table(Proxy).port
    with socket.socket() as occupant, closing(Connection(place, environment.secrets.redis)) as kept:
        occupant.bind((address, 0))  # it does not listen, so only the proxy notices it
        port = occupant.getsockname()[1]
        moved = with_proxy(environment, port=port)
        message = rf"cannot listen on \S+:{port}.*restored the previous file; free that"
        with pytest.raises(RedisHaError, match=message):
            provision_proxy(moved)
        assert kept.send("PING") == "PONG"
        assert proxy_node.read(CONFIG, FORMER_CONFIG) == before
        assert proxy_findings(environment) == []
        proxy_node.units.restart("proxy")
        proxy_service.wait_ready(environment, proxy_node)
        Connection(place, environment.secrets.redis).close()
    provision_proxy(moved)
    assert proxy_node.read(FORMER_CONFIG) == {FORMER_CONFIG: None}
    assert proxy_findings(moved) == []
    with closing(Connection((address, port), environment.secrets.redis)) as connection_:
        assert connection_.send("PING") == "PONG"
    provision_proxy(environment)


def test_a_full_proxy_is_a_finding(environment: Environment, proxy_node: Node) -> None:
    small = with_proxy(environment, max_connections=10)
    provision_proxy(small)
    assert proxy_findings(small) == []
    with forwarded(small) as address, ExitStack() as stack:
        for _ in range(10):
            stack.enter_context(socket.create_connection(address))
        (finding,) = wait_until(lambda: proxy_findings(small), what="a finding", timeout_s=30)
        assert finding.startswith(f"{proxy_node.name}: the proxy is full")
    provision_proxy(environment)
    wait_until(lambda: not proxy_findings(environment), what="no finding", timeout_s=30)
