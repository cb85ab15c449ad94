"""A master that is cut off stops before its successor begins. One with busy replicas goes on."""

from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from signal import SIGCONT, SIGSTOP
from threading import Event, Thread

import pytest
import redis

from redis_ha.cluster.changing import wait
from redis_ha.cluster.judging.failover_time import FENCED_S, stop_time_s
from redis_ha.drill.run import RANDOM
from redis_ha.roles.redis import FENCED_LAG_S
from redis_ha.wait import now_s, pause_until, wait_until
from tests.comparison import sets
from tests.comparison.links import FIVE_NODES, LowQuorum
from tests.comparison.sets import SHIPPED, RunningSet
from tests.soak.nodes import GUARD, REDIS, Nodes
from tests.suites.support import partitions

pytestmark = pytest.mark.timeout(3600)

SETS = {"three": SHIPPED, "five": LowQuorum(**vars(FIVE_NODES))}
WRITE_S, QUIET_S, FAILOVER_S = 0.005, 0.5, 60


@pytest.fixture(
    scope="module",
    params=[(name, round_trip_s) for round_trip_s in (0, 0.3) for name in SETS],
    ids=lambda param: f"{param[0]}-{'slow' if param[1] else 'quick'}",
)
def running(request: pytest.FixtureRequest) -> Iterator[RunningSet]:
    name, round_trip_s = request.param
    with (
        sets.running("local", SETS[name], is_plain=False) as running_set,
        partitions.separate_machines(running_set.nodes, round_trip_s),
    ):
        running_set.settle()
        yield running_set


@dataclass
class Writes:
    """The writes without `WAIT` that one server has got.

    Args:
        acknowledged: the times of the request and of the reply.
    """

    acknowledged: list[tuple[float, float]] = field(default_factory=list)
    refused: int = 0

    def send(self, client: redis.Redis, end: Event) -> None:
        with client:
            while not end.wait(WRITE_S):
                with suppress(redis.ConnectionError, redis.TimeoutError):
                    self._send_one(client)

    def _send_one(self, client: redis.Redis) -> None:
        sent_s = now_s()
        try:
            client.incr("partitions")
            self.acknowledged.append((sent_s, now_s()))
        except redis.ResponseError:
            self.refused += 1


@contextmanager
def writing(nodes: Nodes, master: str) -> Iterator[dict[str, Writes]]:
    """Write to all servers, whatever their role. The block begins at a random moment."""
    writes, end = {name: Writes() for name in nodes.names}, Event()
    threads = [Thread(target=writes[name].send, args=(nodes.client(name), end)) for name in writes]
    for thread in threads:
        thread.start()
    try:
        wait_until(lambda: writes[master].acknowledged, what="a write", timeout_s=FAILOVER_S)
        pause_until(now_s() + RANDOM.random())
        yield writes
    finally:
        end.set()
        for thread in threads:
            thread.join()


def settled(running: RunningSet) -> tuple[str, list[str]]:
    """Return the master and the replicas."""
    master = str(wait.wait_settled(running.environment).master)
    return master, [name for name in running.nodes.names if name != master]


def partition(nodes: Nodes, master: str, others: list[str], direction: str) -> tuple[float, float]:
    """Return when the master stopped, and by how much that preceded its successor's first write."""
    with writing(nodes, master) as writes, partitions.cut(nodes, master, others, direction):
        cut_s, old = now_s(), writes[master].acknowledged
        successors = [writes[name].acknowledged for name in nodes.names if name != master]
        wait_until(lambda: any(successors), what="a successor", timeout_s=FAILOVER_S)
        wait_until(lambda: now_s() - old[-1][1] > QUIET_S, what="the stop", timeout_s=FAILOVER_S)
        last_s, _ = old[-1]
        return last_s - cut_s, min(new[0][1] for new in successors if new) - last_s


@pytest.fixture
def judge(capsys, request):
    """Return a check of the results of `partition`, which also prints them."""

    def check(results: list[tuple[float, float]]) -> None:
        stops_s, margins_s = zip(*results, strict=True)
        line = f"stops within {max(stops_s):.2f} s, {min(margins_s):.2f} s before its successor"
        with capsys.disabled():
            print(f"\n{request.node.name}: {line}")  # noqa: T201
        assert min(margins_s) > 0

    return check


@pytest.mark.parametrize("direction", partitions.DIRECTIONS)
def test_master_that_is_cut_off_stops_first(running, direction, rounds, time_limit, judge):
    results = [partition(running.nodes, *settled(running), direction) for _ in range(rounds)]
    judge(results)
    time_limit(max(stop_s for stop_s, _ in results), FENCED_S)


def test_master_that_only_a_quorum_loses_stops_first(running, rounds, judge):
    """With five nodes it keeps enough replicas, until one of them leaves for the successor."""
    results = []
    for _ in range(rounds):
        master, replicas = settled(running)
        results.append(partition(running.nodes, master, RANDOM.sample(replicas, 2), "both"))
    judge(results)


def test_busy_replicas_stop_no_write(running):
    nodes, (master, replicas) = running.nodes, settled(running)
    with writing(nodes, master) as writes:
        nodes.signal(SIGSTOP, replicas, REDIS)
        pause_until(now_s() + 2.5)
        nodes.signal(SIGCONT, replicas, REDIS)
        pause_until(now_s() + 1)
    assert writes[master].refused == 0


def test_without_its_guard_the_master_stops_too_late(running, time_limit):
    nodes, (master, replicas) = running.nodes, settled(running)
    nodes.kill([master], GUARD)
    try:
        stop_s, _ = partition(nodes, master, replicas, "both")
    finally:
        nodes.start([master], GUARD)
    assert stop_s > FENCED_S
    time_limit(stop_s, stop_time_s(FENCED_LAG_S, is_fenced=False))
