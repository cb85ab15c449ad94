"""Valkey 9.1 keeps the votes of a failover. `status` warns; `heal` and the drills clear them."""

from collections.abc import Iterator
from contextlib import contextmanager
from signal import SIGCONT, SIGSTOP

import pytest

from redis_ha.cluster.changing import wait
from redis_ha.cluster.judging.old_votes import sentinels_with_old_votes
from redis_ha.cluster.reading import query
from redis_ha.wait import now_s, pause_until, wait_until
from tests.comparison import sets
from tests.comparison.rounds import LIMIT_S
from tests.comparison.sets import RunningSet
from tests.servers import SERVERS
from tests.soak.nodes import MASTER_NAME, REDIS, SENTINEL
from tests.soak.writer import Writer
from tests.suites.support.bare_sets import provided
from tests.suites.support.local_set import succeeded

pytestmark = [pytest.mark.night, pytest.mark.timeout(600)]

*_, VALKEY = SERVERS
FORGETS_S = 6
"""Other servers forget a vote after 5 s."""


@pytest.fixture(scope="module")
def running() -> Iterator[RunningSet]:
    with sets.running("local", is_plain=False, variables=provided(VALKEY)) as running_set:
        yield running_set


def warns(running: RunningSet) -> bool:
    warnings = succeeded(running.nodes.run("status", "--json")).record["warnings"]
    return any("has kept the votes" in warning for warning in warnings)


@contextmanager
def without_pongs(running: RunningSet, name: str) -> Iterator[None]:
    """Let one Sentinel get no valid reply. It then has no replica to promote either."""
    rename = ("SENTINEL", "SET", MASTER_NAME, "rename-command", "PING")
    assert running.nodes.ask(name, *rename, "no-ping", role=SENTINEL)
    try:
        yield
    finally:
        assert running.nodes.ask(name, *rename, "PING", role=SENTINEL)


def reaches_quorum_alone(running: RunningSet, name: str) -> bool:
    def flags() -> tuple[str, ...]:
        sentinels = query.read_snapshot(running.environment).sentinels
        return next(one.master_seen.flags for one in sentinels if one.node == name)

    with without_pongs(running, name):
        wait_until(lambda: "s_down" in flags(), what="the master is down", timeout_s=LIMIT_S)
    events = (running.nodes.folder / name / "var/log/sentinel.log").read_text()
    return "+odown" in events.rpartition("+sdown master")[2]


def fail_over(running: RunningSet) -> str:
    """Let Sentinel replace the master; return a Sentinel that has taken part."""
    nodes, master = running.nodes, running.settle()
    nodes.signal(SIGSTOP, [master], REDIS)
    assert Writer(nodes).write()
    nodes.signal(SIGCONT, [master], REDIS)
    pause_until(now_s() + FORGETS_S)
    snapshot = wait.wait_healthy(running.environment)
    return sentinels_with_old_votes(snapshot)[0].node


def test_one_sentinel_reaches_the_quorum_with_old_votes(running: RunningSet) -> None:
    """If this fails with a later version of Valkey, that version needs no warning."""
    assert reaches_quorum_alone(running, fail_over(running))


def test_status_warns_until_heal_clears_the_votes(running: RunningSet) -> None:
    name = fail_over(running)
    assert warns(running)
    succeeded(running.nodes.run("heal"))
    assert not warns(running)
    assert not reaches_quorum_alone(running, name)


def test_drill_leaves_no_votes(running: RunningSet) -> None:
    succeeded(running.nodes.run("failover", "hang", "--load", "0.1"))
    assert not warns(running)
