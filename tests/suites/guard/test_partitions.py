"""A master that is cut off stops before its successor begins. One with busy replicas goes on."""

import os
import socket
from collections.abc import Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager, suppress
from dataclasses import dataclass, field, replace
from signal import SIGCONT, SIGSTOP
from statistics import median
from threading import Event, Thread

import pytest
import redis

from redis_ha.drill.run import RANDOM
from redis_ha.guard.timing import Timing
from redis_ha.wait import now_s, pause_until, wait_until
from tests.comparison import sets
from tests.comparison.links import FIVE_NODES, LowQuorum
from tests.comparison.sets import SHIPPED, RunningSet
from tests.soak.nodes import GUARD, MASTER_NAME, REDIS, REDIS_PORT, SENTINEL, Nodes
from tests.suites.support import lost_machine, partitions
from tests.suites.support.disturbances import ALLOW_DEBUG

pytestmark = [pytest.mark.night, pytest.mark.timeout(3600)]


class WithDebug(LowQuorum):
    def inventory(self, network: str) -> str:
        return super().inventory(network) + ALLOW_DEBUG


THREE, FIVE = (WithDebug(**vars(setup)) for setup in (SHIPPED, FIVE_NODES))
SETS = {
    "three-2s-quick": (THREE, 0),
    "five-2s-quick": (FIVE, 0),
    "three-5s-quick": (replace(THREE, down_after_s=5), 0),
    "five-5s-quick": (replace(FIVE, down_after_s=5), 0),
    "three-2s-slow": (THREE, 0.3),
    "five-2s-slow": (FIVE, 0.3),
}
"""The setups with their round trips, by number of nodes, `down_after_ms` and network."""
WRITE_S, FAILOVER_S, COMMAND_S = 0.005, 60, 0.5
TWO_STEP_OVERLAP_S, LOST_MACHINE_S = 0.3, 0.9
SPARED = {
    "replicas": lambda client: "S" in client["flags"],
    "guards": lambda client: not client["name"].startswith("sentinel-"),
}
"""The open connections that the first of two cuts leaves alone. The second kind has the first."""


def on_sets(*words: str) -> pytest.MarkDecorator:
    """Run a test on the sets that have all these words in their names."""
    names = [name for name in SETS if {*words} <= {*name.split("-")}]
    return pytest.mark.parametrize("bench", names, indirect=True, scope="module")


@dataclass(frozen=True)
class Bench:
    """A running set, and the network between its nodes."""

    running: RunningSet
    network: partitions.Network

    @property
    def nodes(self) -> Nodes:
        return self.running.nodes

    @property
    def timing(self) -> Timing:
        topology = self.running.environment.topology
        return Timing(topology.sentinel.down_after_s, topology.redis.min_replicas_max_lag)

    def settled(self) -> tuple[str, list[str]]:
        """Return the master and the replicas."""
        master = self.running.settle()
        return master, [name for name in self.nodes.names if name != master]


@pytest.fixture(scope="module")
def bench(request: pytest.FixtureRequest) -> Iterator[Bench]:
    setup, round_trip_s = SETS[request.param]
    with (
        sets.running("local", setup, is_plain=False) as running,
        partitions.separate_machines(running) as network,
    ):
        running.settle()
        network.delay.set_round_trip(round_trip_s)
        yield Bench(running, network)


@dataclass
class Writes:
    """The times at which one server has acknowledged and refused writes without `WAIT`."""

    acknowledged_s: list[float] = field(default_factory=list)
    refused_s: list[float] = field(default_factory=list)

    @property
    def has_stopped(self) -> bool:
        return bool(self.refused_s) and self.refused_s[-1] > self.acknowledged_s[-1]

    def send(self, client: redis.Redis) -> None:
        try:
            client.incr("partitions")
            self.acknowledged_s.append(now_s())
        except redis.ResponseError:
            self.refused_s.append(now_s())


@contextmanager
def repeating(nodes: Nodes, name: str, send) -> Iterator[None]:
    """Call `send` with a client of a server, again and again during the block."""

    def repeat() -> None:
        with nodes.client(name, timeout_s=5) as client:
            while not ended.wait(WRITE_S):
                with suppress(redis.ConnectionError, redis.TimeoutError):
                    send(client)

    ended, thread = Event(), Thread(target=repeat)
    thread.start()
    try:
        yield
    finally:
        ended.set()
        thread.join()


@contextmanager
def writing(nodes: Nodes, master: str) -> Iterator[dict[str, Writes]]:
    """Write to all servers, whatever their role. The block begins at a random moment."""
    writes = {name: Writes() for name in nodes.names}
    with ExitStack() as stack:
        for name, own in writes.items():
            stack.enter_context(repeating(nodes, name, own.send))
        wait_until(lambda: writes[master].acknowledged_s, what="a write", timeout_s=FAILOVER_S)
        pause_until(now_s() + RANDOM.random())
        yield writes


def partition(nodes: Nodes, master: str, cut: AbstractContextManager) -> tuple[float, float]:
    """Return when the master stopped, and by how much that preceded its successor's first write."""
    with writing(nodes, master) as writes, cut:
        cut_s, old = now_s(), writes.pop(master)
        successors = [own.acknowledged_s for own in writes.values()]
        wait_until(lambda: any(successors), what="a successor", timeout_s=FAILOVER_S)
        wait_until(lambda: old.has_stopped, what="the stop", timeout_s=FAILOVER_S)
        last_s = old.acknowledged_s[-1]
        return last_s - cut_s, min(new[0] for new in successors if new) - last_s


def isolate(bench: Bench, master: str, others: list[str], direction: str = "both"):
    return partition(bench.nodes, master, bench.network.cut(master, others, direction))


@pytest.fixture
def show(capsys, request):
    """Return a function that prints a result of the test."""

    def print_line(line: str) -> None:
        with capsys.disabled():
            print(f"\n{request.node.name}: {line}")  # noqa: T201

    return print_line


@pytest.fixture
def judge(show, time_limit):
    """Return a check of the results of `partition`, which also prints them."""

    def check(results, *, stop_s: float = FAILOVER_S, overlap_s: float = 0) -> None:
        stops_s, margins_s = zip(*results, strict=True)
        show(f"stops within {max(stops_s):.2f} s, {min(margins_s):.2f} s before its successor")
        assert min(margins_s) > -overlap_s
        time_limit(max(stops_s), stop_s)

    return check


@on_sets()
@pytest.mark.parametrize("direction", partitions.DIRECTIONS)
def test_master_that_is_cut_off_stops_first(bench, direction, rounds, judge):
    results = [isolate(bench, *bench.settled(), direction) for _ in range(rounds)]
    judge(results, stop_s=bench.timing.stop_s(is_fenced=True))


@on_sets("five")
def test_master_that_only_a_quorum_loses_stops_first(bench, rounds, judge):
    """It keeps enough replicas, until one of them leaves for the successor."""
    results = []
    for _ in range(rounds):
        master, replicas = bench.settled()
        results.append(isolate(bench, master, RANDOM.sample(replicas, 2)))
    judge(results)


@on_sets("three", "quick")
def test_master_with_slow_commands_stops_first(bench, rounds, judge):
    def sleep(client: redis.Redis) -> None:
        client.execute_command("DEBUG", "SLEEP", COMMAND_S)

    results = []
    for _ in range(rounds):
        master, replicas = bench.settled()
        with repeating(bench.nodes, master, sleep):
            results.append(isolate(bench, master, replicas))
    judge(results, stop_s=bench.timing.stop_s(is_fenced=True) + 2 * COMMAND_S)


@contextmanager
def in_two_steps(
    nodes: Nodes, sentinel: str, first: AbstractContextManager, second: AbstractContextManager
) -> Iterator[None]:
    """Add the second cut when a Sentinel reports that a quorum sees the master down."""
    with (
        nodes.client(sentinel, SENTINEL, timeout_s=FAILOVER_S) as client,
        client.pubsub() as events,
    ):
        events.subscribe("+odown", "+new-epoch")  # it may hear of the failover before it agrees
        with first:
            next(event for event in events.listen() if event["type"] == "message")
            with second:
                yield


@on_sets("quick")
@pytest.mark.parametrize("spared", SPARED)
def test_master_that_loses_its_replication_links_last_stops_in_time(bench, spared, rounds, judge):
    """At first the Sentinels lose the master, and nothing can connect to it."""
    nodes, network, results = bench.nodes, bench.network, []
    for _ in range(rounds):
        master, replicas = bench.settled()
        with nodes.client(master) as client:
            clients = client.client_list()
        links = {kind: [one["addr"] for one in clients if SPARED[kind](one)] for kind in SPARED}
        first = network.cut_sparing(master, replicas, links[spared])
        second = network.cut_connections(links["replicas"])
        results.append(partition(nodes, master, in_two_steps(nodes, replicas[0], first, second)))
    judge(results, overlap_s=TWO_STEP_OVERLAP_S)


@on_sets("five", "quick")
def test_master_that_loses_a_quorum_and_then_the_rest_stops_in_time(bench, rounds, judge):
    results = []
    for _ in range(rounds):
        master, replicas = bench.settled()
        RANDOM.shuffle(replicas)
        steps = (bench.network.cut(master, half, "both") for half in (replicas[:2], replicas[2:]))
        cut = in_two_steps(bench.nodes, replicas[0], *steps)
        results.append(partition(bench.nodes, master, cut))
    judge(results, overlap_s=TWO_STEP_OVERLAP_S)


def set_down_after(nodes: Nodes, names: list[str], seconds: int) -> None:
    setting = (MASTER_NAME, "down-after-milliseconds", str(seconds * 1000))
    for name in names:
        assert nodes.ask(name, "SENTINEL", "SET", *setting, role=SENTINEL)


@on_sets("5s")
@pytest.mark.parametrize("direction", partitions.DIRECTIONS)
def test_master_stops_first_while_down_after_is_lowered(bench, direction, rounds, judge):
    """`provision` changes the running Sentinels first, while the guards still have 5 s."""
    nodes, results = bench.nodes, []
    for _ in range(rounds):
        master, replicas = bench.settled()
        set_down_after(nodes, replicas, 2)
        try:
            pause_until(now_s() + 0.5)  # a fence cannot know of a change at the moment of the cut
            results.append(isolate(bench, master, replicas, direction))
        finally:
            set_down_after(nodes, replicas, 5)
    judge(results, stop_s=bench.timing._replace(down_after_s=2).stop_s(is_fenced=True))


@on_sets("three", "quick")
def test_lost_machine_costs_little_more_than_down_after(bench, rounds, show, time_limit):
    pauses_s = []
    for _ in range(rounds):
        master, _ = bench.settled()
        pause_until(now_s() + 2 + RANDOM.random())  # until the shipped periods have taken over
        with lost_machine.lost(bench.running.environment, master) as loss:
            pauses_s.append(loss.pause_s)
    show(f"median pause {median(pauses_s):.2f} s, longest {max(pauses_s):.2f} s")
    time_limit(median(pauses_s), bench.timing.down_after_s + LOST_MACHINE_S)


@on_sets()
def test_busy_replicas_stop_no_write(bench):
    nodes, (master, replicas) = bench.nodes, bench.settled()
    with writing(nodes, master) as writes:
        nodes.signal(SIGSTOP, replicas, REDIS)
        pause_until(now_s() + 2.5)
        nodes.signal(SIGCONT, replicas, REDIS)
        pause_until(now_s() + 1)
    assert writes[master].refused_s == []


@on_sets("2s")
def test_without_its_guard_the_master_stops_too_late(bench, time_limit):
    nodes, (master, replicas) = bench.nodes, bench.settled()
    nodes.kill([master], GUARD)
    try:
        stop_s, _ = isolate(bench, master, replicas)
    finally:
        nodes.start([master], GUARD)
    assert stop_s > bench.timing.stop_s(is_fenced=True)
    time_limit(stop_s, bench.timing.stop_s(is_fenced=False))


def socket_of(network: partitions.Network, name: str, port: int = 0) -> socket.socket:
    """Return a socket that counts as one of this node."""
    own_group = os.getegid()
    os.setegid(partitions.FIRST_GROUP + [*network.addresses].index(name))
    try:
        result = socket.socket()
    finally:
        os.setegid(own_group)
    result.settimeout(1.5)
    result.bind(("127.0.0.1", port))
    return result


@on_sets("three", "2s", "quick")
@pytest.mark.parametrize("direction", ["in", "out"])
def test_node_reaches_itself_from_the_port_of_a_connection_that_was_cut(bench, direction):
    """This tests the network. If it cut a fence off from its own master, nothing would stop it."""
    network, (_, (name, other)) = bench.network, bench.settled()
    server = (network.addresses[name], REDIS_PORT)
    with network.cut(name, [other], direction):
        with socket_of(network, other) as remote:
            _, port = remote.getsockname()
            assert remote.connect_ex(server) != 0
        pause_until(now_s() + 1)
        with socket_of(network, name, port) as local:
            assert local.connect_ex(server) == 0
