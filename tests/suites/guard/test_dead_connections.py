"""The guards replace replication links that have died, and keep those that are only silent."""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from signal import SIGCONT, SIGSTOP

import pytest

from redis_ha.guard.rules import Step
from redis_ha.wait import now_s, pause_until, wait_until
from tests.comparison import sets
from tests.comparison.links import FIVE_NODES
from tests.comparison.sets import SHIPPED, RunningSet
from tests.soak.nodes import MIB, REDIS, SENTINEL, Nodes
from tests.soak.writer import Writer, in_memory
from tests.suites.conftest import SUMMARY
from tests.suites.support import partitions

pytestmark = [pytest.mark.timeout(3600), pytest.mark.needs("a root process")]

SETS = {"three": SHIPPED, "five": FIVE_NODES}
FORGOTTEN_S, AFTER_OUTAGE_S = SHIPPED.down_after_s + 4, 3
"""The promised times until writes are confirmed again."""
TIMEOUT_S = 45
"""Less than `repl-timeout`, after which Redis itself would replace a link."""
QUIET_S = 16
"""Sentinel replaces a silent connection only if it is 15 s old. Otherwise it fails over."""
SILENCE_S = FORGOTTEN_S + 1

on_both_sets = pytest.mark.parametrize("bench", SETS, indirect=True, scope="module")
on_three_nodes = pytest.mark.parametrize("bench", ["three"], indirect=True, scope="module")


@dataclass(frozen=True)
class Bench:
    running: RunningSet
    network: partitions.Network
    writer: Writer

    @property
    def nodes(self) -> Nodes:
        return self.running.nodes

    def settled(self, quiet_s: float = 0) -> tuple[str, list[str]]:
        """Return the master and the replicas of the healthy set, after a quiet time."""
        master = self.running.settle()
        pause_until(now_s() + quiet_s)
        return master, [name for name in self.nodes.names if name != master]

    def pause_s(self) -> float:
        """Return the time until a client that reconnects gets a write confirmed."""
        start_s = now_s()
        assert self.writer.write(keys=1, timeout_s=TIMEOUT_S), "no write is confirmed"
        return now_s() - start_s

    def assert_nothing_lost(self) -> None:
        confirmed = self.writer.confirmed.copy()
        wait_until(
            lambda: [name for name in self.nodes.names if confirmed - in_memory(self.nodes, name)],
            accept=lambda lacking: not lacking,
            what="every node has every confirmed write",
            timeout_s=TIMEOUT_S,
            interval_s=0.5,
        )

    def count_in_logs(self, role: str, text: str) -> int:
        logs = [*self.nodes.folder.glob(f"*/var/log/*{role}.log")]
        assert logs
        return sum(log.read_text().count(text) for log in logs)

    @property
    def replacements(self) -> int:
        return self.count_in_logs("guard", Step.REPLACE_LINK.value)

    @property
    def failovers(self) -> int:
        """A number that rises with each failover, including one that is aborted."""
        events = ("+elected-leader", "+switch-master")
        return sum(self.count_in_logs(SENTINEL, event) for event in events)


@pytest.fixture(scope="module")
def bench(request: pytest.FixtureRequest) -> Iterator[Bench]:
    with (
        sets.running("local", SETS[request.param], is_plain=False) as running,
        partitions.separate_machines(running) as network,
    ):
        yield Bench(running, network, Writer(running.nodes))


@pytest.fixture
def report(request):
    """Return a function that adds pauses to the summary."""

    def add(label: str, pauses_s: list[float]) -> None:
        figures = ", ".join(f"{pause_s:.1f} s" for pause_s in pauses_s) or "none"
        line = f"{request.node.name}: {label}: {figures}"
        request.config.stash.setdefault(SUMMARY, []).append(line)
        print(line, flush=True)  # noqa: T201

    return add


# Dead links


@on_three_nodes
def test_dead_links_are_closed_at_both_ends_and_resume_without_a_full_sync(bench, time_limit):
    nodes, (master, replicas) = bench.nodes, bench.settled()
    full_syncs, replacements = nodes.info(master)["sync_full"], bench.replacements
    with nodes.client(master, timeout_s=TIMEOUT_S) as client:
        links = [link["addr"] for link in client.client_list("replica")]
        with bench.network.forget_links(links):
            time_limit(bench.pause_s(), FORGOTTEN_S)
            bench.assert_nothing_lost()
            info = client.info()
    assert (info["connected_slaves"], info["sync_full"]) == (len(replicas), full_syncs)
    assert bench.replacements == replacements + len(replicas)


@pytest.mark.night
@on_both_sets
def test_writes_continue_after_a_firewall_forgets_connections(bench, rounds, report, time_limit):
    pauses_s = []
    for number in range(rounds):
        master, replicas = bench.settled(QUIET_S - 1)
        with bench.writer.running():
            pause_until(now_s() + 1)
            with bench.network.forget_connections([master, *replicas] if number % 2 else [master]):
                pauses_s.append(bench.pause_s())
                bench.assert_nothing_lost()
    report("pauses", pauses_s)
    time_limit(max(pauses_s), FORGOTTEN_S)


@pytest.mark.night
@on_both_sets
@pytest.mark.parametrize("outage_s", [8, 15])
def test_writes_continue_soon_after_an_outage(bench, outage_s, rounds, report, time_limit):
    pauses_s, with_failover_s = [], []
    for number in range(rounds):
        bench.settled(0 if number % 2 else QUIET_S - outage_s)
        failovers = bench.failovers
        with bench.writer.running():
            pause_until(now_s() + 1)
            bench.network.interrupt(bench.nodes.names, "both", outage_s)
            pause_until(now_s() + outage_s)
            pause_s = bench.pause_s()
            (pauses_s if bench.failovers == failovers else with_failover_s).append(pause_s)
            bench.assert_nothing_lost()
    bench.settled()
    bench.assert_nothing_lost()
    report("pauses", pauses_s)
    report("with a failover", with_failover_s)
    time_limit(max(pauses_s, default=0), AFTER_OUTAGE_S)


# Healthy links


@contextmanager
def without_sentinels(nodes: Nodes) -> Iterator[None]:
    """Without their hello messages, an idle master sends only a ping every 10 s."""
    nodes.kill(nodes.names, SENTINEL)
    try:
        yield
    finally:
        nodes.start(nodes.names, SENTINEL)


@contextmanager
def stopped(nodes: Nodes, names: list[str]) -> Iterator[None]:
    nodes.signal(SIGSTOP, names, REDIS)
    try:
        yield
    finally:
        nodes.signal(SIGCONT, names, REDIS)


def idle_master(bench: Bench, master: str, _: list[str]) -> None:
    with without_sentinels(bench.nodes):
        pause_until(now_s() + 2 * SILENCE_S)
        assert bench.writer.write_to(master, 1)


def paused_master(bench: Bench, master: str, _: list[str]) -> None:
    with without_sentinels(bench.nodes):  # they would replace it
        assert bench.nodes.ask(master, "CLIENT", "PAUSE", str(SILENCE_S * 1000), "WRITE")
        pause_until(now_s() + SILENCE_S)


def stalled_replicas(bench: Bench, _: str, replicas: list[str]) -> None:
    with stopped(bench.nodes, replicas):
        pause_until(now_s() + SILENCE_S)


def large_value_on_a_slow_link(bench: Bench, master: str, replicas: list[str]) -> None:
    with bench.nodes.client(master, timeout_s=TIMEOUT_S) as client:
        link = client.client_list("replica")[0]["addr"]
        with bench.network.throttle([link], MIB):
            start_s = now_s()
            client.set("large", bytes((SILENCE_S + 2) * MIB))
            assert client.wait(len(replicas), TIMEOUT_S * 1000) == len(replicas)
            assert now_s() - start_s > FORGOTTEN_S
        client.delete("large")


def slow_full_sync(bench: Bench, master: str, replicas: list[str]) -> None:
    nodes = bench.nodes
    with nodes.client(master, timeout_s=TIMEOUT_S) as client:
        assert bench.writer.write(keys=10)
        full_syncs = client.info()["sync_full"]
        client.config_set("rdb-key-save-delay", SILENCE_S * 10**6 // client.dbsize())
        nodes.kill(replicas[:1], REDIS)
        nodes.start(replicas[:1], REDIS)
        wait_until(lambda: nodes.is_linked(replicas[0]), what="the full sync", timeout_s=TIMEOUT_S)
        client.config_set("rdb-key-save-delay", 0)
        assert client.info()["sync_full"] == full_syncs + 1


@pytest.mark.night
@on_three_nodes
@pytest.mark.parametrize(
    "silence",
    [idle_master, paused_master, stalled_replicas, large_value_on_a_slow_link, slow_full_sync],
)
def test_healthy_link_is_kept(bench, silence):
    master, replicas = bench.settled()
    before = bench.replacements, bench.nodes.info(master)["sync_partial_ok"]
    silence(bench, master, replicas)
    assert bench.writer.write(keys=1)
    bench.assert_nothing_lost()
    assert (bench.replacements, bench.nodes.info(master)["sync_partial_ok"]) == before
