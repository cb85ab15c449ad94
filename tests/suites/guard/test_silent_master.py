"""Sentinel's short periods on local nodes with the shipped settings, and a frozen hand-over."""

from collections.abc import Iterator
from signal import SIGCONT, SIGSTOP

import pytest

from redis_ha.cluster.reading import query
from redis_ha.drill.run import RANDOM
from redis_ha.roles.sentinel import PING_MS, QUICK_PING_MS
from redis_ha.wait import now_s, pause_until
from tests.comparison import sets
from tests.comparison.rounds import Round, Row, measure
from tests.comparison.sets import SHIPPED, RunningSet
from tests.servers import SERVERS
from tests.soak.nodes import REDIS, SENTINEL, Nodes
from tests.suites.support import interrupted_handover
from tests.suites.support.bare_sets import provided
from tests.suites.support.local_set import succeeded

pytestmark = [pytest.mark.night, pytest.mark.timeout(600)]


@pytest.fixture(scope="module", params=SERVERS, ids=lambda server: server.name)
def running(request: pytest.FixtureRequest) -> Iterator[RunningSet]:
    with sets.running("local", is_plain=False, variables=provided(request.param)) as running_set:
        yield running_set


def ping_periods(nodes: Nodes) -> list[int]:
    replies = (nodes.ask(name, "SENTINEL", "DEBUG", role=SENTINEL) for name in nodes.names)
    return [int(reply[reply.index("PING-PERIOD") + 1]) for reply in replies]


def test_shared_and_refusing_sentinels_keep_their_periods(running: RunningSet) -> None:
    nodes = running.nodes
    assert ping_periods(nodes) == [QUICK_PING_MS] * 3
    shared, refusing, _ = nodes.names
    for name in nodes.names:
        assert nodes.ask(name, "SENTINEL", "DEBUG", "PING-PERIOD", str(PING_MS), role=SENTINEL)
    other = ("other", f"{nodes.network}.1", "1", "2")
    assert nodes.ask(shared, "SENTINEL", "MONITOR", *other, role=SENTINEL)
    assert nodes.ask(refusing, "ACL", "SETUSER", "operator", "-sentinel|debug", role=SENTINEL)
    succeeded(nodes.run("heal"))
    assert nodes.ask(shared, "SENTINEL", "REMOVE", "other", role=SENTINEL)
    assert nodes.ask(refusing, "ACL", "SETUSER", "operator", "+@all", role=SENTINEL)
    assert ping_periods(nodes) == [PING_MS, PING_MS, QUICK_PING_MS]


def freeze_twenty_times(round_: Round) -> None:
    nodes = round_.set.nodes
    for _ in range(20):
        pause_until(now_s() + RANDOM.uniform(1, 2))
        nodes.signal(SIGSTOP, [round_.master], REDIS)
        pause_until(now_s() + SHIPPED.down_after_s - 0.3)
        nodes.signal(SIGCONT, [round_.master], REDIS)


def test_freezes_below_down_after_change_no_master(running: RunningSet) -> None:
    def epochs() -> set[int]:
        return {one.epoch for one in query.read_snapshot(running.environment).sentinels}

    before = epochs()
    result = measure(running, Row("freezes", "", freeze_twenty_times), 0)
    assert (result.changes, result.lost, epochs()) == (0, 0, before)


def freeze_after_the_votes(round_: Round) -> None:
    config = round_.set.nodes.folder / round_.master / "etc/redis/guard.conf"
    with interrupted_handover.frozen(config, "votes"):
        round_.wait_for_write()


def test_frozen_hand_over_does_not_keep_the_others_waiting(running: RunningSet, time_limit) -> None:
    """It has the lock and the votes, so the Sentinels would wait for twice `failover-timeout`."""
    result = measure(running, Row("frozen", "", freeze_after_the_votes), 0)
    assert (result.lost, result.is_stranded) == (0, False)
    time_limit(result.pause_s, SHIPPED.down_after_s + 3)
