"""Every fault has its effect, and everything works again afterwards."""

import re
from collections.abc import Iterator
from contextlib import ExitStack, nullcontext

import pytest
import redis

from redis_ha import faults, recover
from redis_ha.cluster.changing import wait
from redis_ha.cluster.judging import health
from redis_ha.cluster.reading import query
from redis_ha.cluster.reading.client import connection, redis_client, send
from redis_ha.errors import NotApplicable, Unreachable
from redis_ha.faults import disk, network
from redis_ha.faults import target as faults_target
from redis_ha.faults.target import REDIS, Target, TargetNode
from redis_ha.nodes import Node, uploaded
from redis_ha.nodes.environment import Environment
from redis_ha.wait import now_s, pause_until, wait_until
from tests.suites.support.without_guards import without_guards

TILT_S = 2.5
PINGS = 100
KEY_PREFIXES = ("before", "during", "after")

pytestmark = pytest.mark.timeout(300)  # three emulated machines boot in 90 s
machines_only = pytest.mark.only_on(
    "docker", "vagrant", reason="local nodes have no power, network or disk of their own"
)


@pytest.fixture(autouse=True)
def _healthy(environment: Environment, quick_sentinels: None) -> Iterator[None]:
    """Wait for a healthy cluster before and after each test."""
    wait.wait_healthy(environment)
    yield
    wait.wait_healthy(environment)


def make_target(environment: Environment, fault: str, target: str = "", number: int = 0) -> Target:
    """Return the target of a fault."""
    kind = faults.named(fault)
    master = str(query.read_snapshot(environment).master)
    return faults_target.make_target(
        environment, target or kind.target, kind.affects, master, number
    )


NO_NETWORK = "share the network of this machine; use containers (`--provider docker`)"
LOCAL_OBSTACLES = {
    "power": "have no power to cut: `host` kills all of a node's processes; "
    "or use containers (`--provider docker`)",
    "partition": NO_NETWORK,
    "partition-groups": NO_NETWORK,
    "partition-in": NO_NETWORK,
    "partition-out": NO_NETWORK,
    "partition-web": NO_NETWORK,
    "partition-sentinel": NO_NETWORK,
    "loss": NO_NETWORK,
    "disk-full": "share the disk of this machine; use containers (`--provider docker`)",
}
"""Why local nodes do not support some faults."""


FAULTS = [name for name, kind in faults.FAULTS.items() if not kind.has_one_round]
"""All faults except `upgrade`, which needs newer packages. The suite `upgrade` has some."""


@pytest.mark.parametrize("fault", FAULTS)
def test_local_nodes_refuse_unsupported_faults(environment: Environment, fault: str) -> None:
    machines = all(node.is_machine for node in environment.redis_nodes)
    obstacle = None if machines else LOCAL_OBSTACLES.get(fault)
    message = re.escape(f"`{fault}` is not possible here: local nodes {obstacle}")
    target = make_target(environment, fault)
    with pytest.raises(NotApplicable, match=f"^{message}$") if obstacle else nullcontext():
        faults.inject(fault, target)  # the context is not entered, so nothing happens


def answers(environment: Environment, node: Node, unit: str) -> bool:
    """Return whether a service answers."""
    port, password = environment.topology.redis.port, environment.secrets.redis
    if unit != REDIS:
        port = int(str(node.processes.named(unit).port))
        password = environment.secrets.sentinel
    try:
        with connection(node.name, node.address, port, password) as client:
            return bool(send(client, "ROLE"))
    except Unreachable:
        return False


def answering(environment: Environment) -> set[str]:
    """Return the services that answer, as `NODE:SERVICE`."""
    return {
        f"{node.name}:{unit}"
        for node in environment.nodes.values()
        for unit in node.servers.names
        if answers(environment, node, unit)
    }


def require_three_nodes(environment: Environment) -> None:
    assert len(environment.redis_nodes) >= 3, "this test needs three Redis nodes"


def services(targets: tuple[TargetNode, ...]) -> set[str]:
    return {f"{target.name}:{unit}" for target in targets for unit in target.units}


def info(environment: Environment, node: Node, section: str) -> dict[str, object]:
    port, password = environment.topology.redis.port, environment.secrets.redis
    with connection(node.name, node.address, port, password) as client:
        return dict(client.info(section))


STOPPING_FAULTS = (
    "kill",
    "hang",
    "host",
    "replicas-gone",
    "sentinel-kill",
    "sentinel-hang",
    "cold-start",
)


@pytest.mark.parametrize("fault", STOPPING_FAULTS)
def test_only_the_target_stops_answering_and_it_answers_again_afterwards(
    environment: Environment, fault: str
) -> None:
    target = make_target(environment, fault, number=2)
    all_services = answering(environment)
    before_s = now_s()
    with faults.inject(fault, target) as at_s:
        assert before_s < at_s < now_s()
        wait_until(  # a hand-over closes the connections of clients
            lambda: answering(environment),
            accept=(all_services - services(target.nodes)).__eq__,
            what="the other services",
            timeout_s=2,
        )
    wait_until(
        lambda: answering(environment),
        accept=lambda services_: services_ == all_services,
        what="all services",
        timeout_s=wait.SETTLE_S,
    )


def test_a_flapping_redis_restarts_during_the_fault(environment: Environment) -> None:
    target = make_target(environment, "flap")
    node = target.nodes[0].node
    process_id = info(environment, node, "server")["process_id"]
    down_after_s = environment.topology.sentinel.down_after_s
    with faults.inject("flap", target) as at_s:
        wait_until(
            lambda: answers(environment, node, REDIS), what="the restarted Redis", timeout_s=30
        )
        assert info(environment, node, "server")["process_id"] != process_id
        pause_until(at_s + down_after_s + 1)
    # On a busy machine the restart may take too long, and a replica is promoted.
    assert wait.wait_healthy(environment).master


def test_a_sentinel_is_in_tilt_after_it_hung(environment: Environment) -> None:
    target = make_target(environment, "sentinel-hang", number=1)
    node = target.nodes[0].node
    with faults.inject("sentinel-hang", target):
        pause_until(now_s() + TILT_S)
    port, password = node.spec.sentinels[0], environment.secrets.sentinel
    with connection(node.name, node.address, port, password) as client:
        info = wait_until(
            lambda: client.info("sentinel"),
            accept=lambda info: bool(info["sentinel_tilt"]),
            what="TILT",
            timeout_s=30,
        )
    assert info["sentinel_tilt"] == 1


@machines_only
def test_a_machine_reboots_after_a_power_cut(environment: Environment) -> None:
    target = make_target(environment, "power", "replica")
    node = target.nodes[0].node
    boot_time = ("systemctl", "show", "--value", "--property=UserspaceTimestampMonotonic")
    before = node.run(*boot_time).stdout
    with faults.inject("power", target):
        assert answering(environment).isdisjoint(services(target.nodes))
        with pytest.raises(Unreachable):
            node.run("true")
    assert node.run(*boot_time).stdout != before


# --- the network

PING_ARRIVES = {
    "partition": (False, False),
    "partition-in": (True, False),
    "partition-out": (False, True),
    "partition-sentinel": (True, True),
}
"""Whether a ping arrives from the target at another node, and in the other direction."""


def ping(node: Node, other: Node) -> tuple[bool, bool]:
    """Send a ping; say whether the request arrived, and whether the reply did."""
    before = received_pings(other)
    answered = node.run("ping", "-c", "1", "-W", "1", other.address, sudo=True, check=False).ok
    return received_pings(other) > before, answered


def received_pings(node: Node) -> int:
    """Return the number of pings that a node has received behind its packet filter."""
    names, values = (
        line.split()[1:]
        for line in node.run("cat", "/proc/net/snmp").stdout.splitlines()
        if line.startswith("Icmp:")
    )
    return int(dict(zip(names, values, strict=True))["InEchos"])


def connects(node: Node, other: Node, port: int) -> bool:
    # `run` would take the usual exit status of `timeout` for the end of its own time limit.
    words = ("timeout", "--preserve-status", "1", "bash", "-c", f"</dev/tcp/{other.address}/{port}")
    return node.run(*words, check=False).ok


@machines_only
@pytest.mark.parametrize("fault", PING_ARRIVES)
def test_a_partition_blocks_only_traffic_between_redis_nodes(
    environment: Environment, fault: str
) -> None:
    target = make_target(environment, fault)
    node, other = target.nodes[0].node, target.others[0]
    outsiders = [node_ for node_ in environment.nodes.values() if not node_.servers]
    redis_port, sentinel_port = environment.topology.redis.port, other.spec.sentinels[0]
    redis_connected, all_services = fault == "partition-sentinel", answering(environment)
    with faults.inject(fault, target):
        to_other, from_other = ping(node, other), ping(other, node)
        assert (to_other[0], from_other[0]) == PING_ARRIVES[fault]
        assert (to_other[1], from_other[1]) == (redis_connected, redis_connected)
        assert connects(node, other, redis_port) == redis_connected
        assert not connects(node, other, sentinel_port)
        assert not connects(other, node, sentinel_port)
        assert {ping(outsider, node) for outsider in outsiders} == {(True, True)}
        assert answering(environment) == all_services
    assert ping(node, other) == ping(other, node) == (True, True)
    assert connects(node, other, sentinel_port)


@machines_only
def test_isolated_nodes_can_reach_each_other(environment: Environment) -> None:
    require_three_nodes(environment)
    target = make_target(environment, "partition", "replicas")
    first, second = (member.node for member in target.nodes)
    with faults.inject("partition", target):
        assert ping(first, second) == (True, True)
        assert ping(first, target.others[0]) == (False, False)


@machines_only
@pytest.mark.parametrize("side", ["master", "replicas"])
def test_after_a_partition_the_web_node_reaches_only_its_own_side(
    environment: Environment, side: str
) -> None:
    require_three_nodes(environment)
    target = make_target(environment, "partition-web", side)
    (web, *_), port = network.web_nodes(environment), environment.topology.redis.port
    reachable, unreachable = target.nodes[0].node, target.others[0]
    with faults.inject("partition-web", target):
        assert [connects(web, node, port) for node in (reachable, unreachable)] == [True, False]
        assert not connects(reachable, unreachable, port)
    assert connects(web, unreachable, port)


@machines_only
def test_packet_loss_drops_some_packets(environment: Environment) -> None:
    target = make_target(environment, "loss")
    node, other = target.nodes[0].node, target.others[0]
    words = ("ping", "-q", "-c", str(PINGS), "-i", "0.01", "-W", "1", other.address)
    with faults.inject("loss", target):
        output = node.run(*words, sudo=True, check=False).stdout
    answered = int(output.split(" received")[0].split()[-1])
    assert PINGS // 2 < answered < PINGS, output


@machines_only
def test_a_partition_ends_after_its_time_limit(environment: Environment) -> None:
    target = make_target(environment, "partition", "replica")
    node, other = target.nodes[0].node, target.others[0]
    with uploaded(node, network.SCRIPT) as script:
        script.run("cut", "--others", other.address)
        assert not connects(node, other, environment.topology.redis.port)
        script.run("arm", "--seconds", "2")
        wait_until(
            lambda: connects(node, other, environment.topology.redis.port),
            what="the end of the partition",
            timeout_s=30,
        )
    assert not network.heal(node)


# --- the disk


def fill(client: redis.Redis, prefix: str) -> None:
    """Write more than the last page of a full disk can hold."""
    for number in range(3):
        client.set(f"{prefix}:{number}", "x" * 8192)


@machines_only
def test_redis_refuses_writes_while_its_disk_is_full(environment: Environment) -> None:
    target = make_target(environment, "disk-full")
    node = target.nodes[0].node
    port, password = environment.topology.redis.port, environment.secrets.redis
    with connection(node.name, node.address, port, password) as client:
        fill(client, "before")
        with faults.inject("disk-full", target):
            with pytest.raises(redis.ResponseError, match="MISCONF"):
                fill(client, "during")
            assert info(environment, node, "persistence")["aof_last_write_status"] == "err"
            assert any(
                f"{node.name} rejects writes: it could not write its append-only file" in problem
                for problem in health.problems(query.read_snapshot(environment))
            )
        fill(client, "after")
        persistence = info(environment, node, "persistence")
        assert (persistence["aof_last_write_status"], persistence["aof_last_bgrewrite_status"]) == (
            "ok",
            "ok",
        )
        assert client.exists("before:2", "after:2") == 2
        folder = "/var/lib/redis/appendonlydir"
        assert node.run("grep", "-r", "--text", "-l", "after:2", folder, sudo=True).stdout
        client.delete(*(key for key in client.scan_iter() if key[:-2] in KEY_PREFIXES))


@machines_only
def test_a_full_disk_heals_after_redis_has_dropped_its_pending_writes(
    environment: Environment,
) -> None:
    """A full copy turns the append-only file off and on. Here a write meets the next rewrite.

    Only a server with `appendfsync everysec` survives that. The guard would set `always` again.
    """
    target = make_target(environment, "disk-full", "replica")
    node = target.nodes[0].node
    stuck = {"aof_last_write_status": "err", "aof_buffer_length": 0}
    with (
        without_guards(node),
        faults.inject("disk-full", target),
        redis_client(environment, node) as client,
    ):
        commands = client.pipeline(transaction=False).config_set("appendfsync", "everysec")
        commands.config_set("replica-read-only", "no", "replica-ignore-disk-write-errors", "yes")
        commands.config_set("appendonly", "no").config_set("appendonly", "yes")
        commands.set("during", 1).delete("during").config_set("replica-read-only", "yes")
        commands.execute()
        wait_until(
            lambda: stuck.items() <= client.info("persistence").items(),
            what="the rewrite fails",
            timeout_s=30,
        )
        client.config_set("replica-ignore-disk-write-errors", "no")
    assert not disk.is_mounted(node)
    assert info(environment, node, "persistence")["aof_last_write_status"] == "ok"


# --- heal


def test_heal_reverts_several_faults(environment: Environment) -> None:
    require_three_nodes(environment)
    first = environment.node("redis1")
    running_faults = [("host", "redis3"), ("hang", "redis2")]
    repairs = []
    if first.is_machine:
        running_faults += [("partition", "redis3"), ("disk-full", "redis1"), ("power", "redis2")]
        repairs = ["redis1: disk", "redis3: network"]
    master = str(query.read_snapshot(environment).master)
    run_id = info(environment, first, "server")["run_id"]
    with ExitStack() as stack:
        for fault, target in running_faults:
            target_ = faults_target.make_target(
                environment, target, faults.named(fault).affects, master
            )
            stack.enter_context(faults.inject(fault, target_))
        log: list[str] = []
        assert health.diagnose(recover.heal(environment, log.append)) == []
        assert not disk.is_mounted(first)
        # A replica ends when a write reaches its full disk, and the small disk ends with it.
        has_ended = info(environment, first, "server")["run_id"] != run_id
        assert log == repairs or (has_ended and log == ["redis3: network"])
