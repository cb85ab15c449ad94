"""While single links between five machines are cut, the Sentinels agree on a master with writes."""

from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from itertools import islice

import pytest

from redis_ha.cluster.reading import query
from redis_ha.cluster.reading.client import send, sentinel_connection
from redis_ha.concurrency import for_each
from redis_ha.wait import now_s, pause_until, ticks, wait_until
from tests.comparison import links, sets
from tests.comparison.links import AGREEMENT_S, Fault
from tests.comparison.rounds import Round, Row, measure
from tests.comparison.sets import SHIPPED, RunningSet
from tests.comparison.verdict import NEVER, Result
from tests.soak.nodes import MASTER_NAME, REDIS_PORT, SENTINEL_PORT
from tests.suites.support.uncooperative_sentinels import latest_epoch

pytestmark = [pytest.mark.night, pytest.mark.timeout(1200)]

STABLE_S = 5
SETTLES_S = 2 * AGREEMENT_S
"""For 5 s, a Sentinel counts the votes against the last master. It may replace the new one too."""
PAUSE_S = SHIPPED.down_after_s + 6
"""A quorum finds the master down, the guards give the Sentinels some seconds, and take over."""


def opinions(round_: Round) -> set[tuple[str | None, int, bool]]:
    """Return each master that a Sentinel names during some seconds, its epoch, and if it is one."""
    found = set()
    for _ in islice(ticks(1), STABLE_S):
        snapshot = query.read_snapshot(round_.set.environment)
        found |= {
            (one.master, one.epoch, one.master == snapshot.master) for one in snapshot.sentinels
        }
    return found


def assert_agreement(fault: Fault, round_: Round) -> None:
    """Check that all Sentinels come to name one master, which keeps its epoch and takes writes."""
    with fault(round_):
        pause_until(now_s() + AGREEMENT_S)
        round_.wait_for_write()
        wait_until(
            partial(opinions, round_),
            accept=lambda found: [is_master for *_, is_master in found] == [True],
            what="the Sentinels agree",
            timeout_s=SETTLES_S,
        )
        round_.wait_for_write()


def measured(running: RunningSet, fault: Fault) -> Result:
    result = measure(running, Row("links", "", partial(assert_agreement, fault)), 0)
    assert (result.lost, result.is_stranded) == (0, False)
    assert result.pause_s != NEVER
    return result


def test_quorum_that_loses_the_master_replaces_it_once(time_limit) -> None:
    with sets.running("docker", links.LOW_QUORUM, is_plain=False) as running:
        result = measured(running, links.quorum_loses_the_master)
    assert result.changes == 1
    time_limit(result.pause_s, PAUSE_S)


@pytest.fixture(scope="module")
def five_nodes() -> Iterator[RunningSet]:
    with sets.running("docker", links.FIVE_NODES, is_plain=False) as running:
        yield running


def announce(round_: Round, to: str, master: str, epoch: int) -> None:
    """Send a Sentinel the hello message of another one, as a guard does."""
    environment = round_.set.environment
    with sentinel_connection(environment, environment.node(to), SENTINEL_PORT) as client:
        peer, *_ = send(client, "SENTINEL", "SENTINELS", MASTER_NAME)
        sender = [peer[peer.index(name) + 1] for name in ("ip", "port", "runid")]
        news = (epoch, MASTER_NAME, environment.node(master).address, REDIS_PORT, epoch)
        send(client, "PUBLISH", "__sentinel__:hello", ",".join(map(str, (*sender, *news))))


@contextmanager
def two_announcements(round_: Round) -> Iterator[None]:
    """The result of the race of `two_successors`: a Sentinel beyond the cut names the loser."""
    master, loser = round_.master, round_.replicas[0]
    with links.cut(round_, loser, [master]):
        epoch = latest_epoch(round_.set.environment) + 1
        for_each(
            round_.set.environment.sentinel_nodes,
            lambda node: announce(
                round_, node.name, loser if node.name == loser else master, epoch
            ),
        )
        yield


FAULTS = {
    "two announcements": two_announcements,
    "two successors": links.two_successors,
    "hand-over to a lonely replica": links.lonely_successor,
    "lonely successor": partial(links.lonely_successor, fault="hang"),
}


@pytest.mark.parametrize("fault", FAULTS.values(), ids=FAULTS)
def test_five_nodes_agree_soon(five_nodes: RunningSet, fault: Fault, time_limit) -> None:
    time_limit(measured(five_nodes, fault).pause_s, PAUSE_S)
