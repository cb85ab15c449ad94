"""One round: clients write, a fault begins and ends, and the set recovers."""

from collections.abc import Callable, Iterable
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass, field, replace
from itertools import groupby

from redis_ha.cluster.judging import health
from redis_ha.cluster.reading import query
from redis_ha.cluster.reading.client import redis_client
from redis_ha.cluster.reading.sentinel import PING_S
from redis_ha.drill.checks import account_for, availability
from redis_ha.drill.history import Operation
from redis_ha.drill.run import AFTERMATH_S, RANDOM, RECONNECT_S
from redis_ha.drill.timeline import Timeline
from redis_ha.wait import now_s, pause_until, poll
from tests.comparison.clients import FOLLOWER, INTERVAL_S, KEEPER, ORDINARY, Clients
from tests.comparison.ordinary import OrdinaryClients
from tests.comparison.sets import SHIPPED, RunningSet
from tests.comparison.verdict import NEVER, Result, Terms
from tests.soak.nodes import Setup

LIMIT_S = 90
"""A set that has not recovered after this time never does. TILT and a split vote take 50 s."""
NO_GOOD_REPLICA = "-failover-abort-no-good-slave"
WARM_UP_S = 2
CALM_S = 1.5
"""A set that is whole twice, with this time in between, has no election under way."""


class NoRecovery(Exception):
    """The set does not recover by itself."""


@dataclass(frozen=True)
class Round:
    """A healthy set whose clients write.

    Args:
        master: the master before the fault.
        number: counts the rounds of a fault, from 0.
    """

    set: RunningSet
    clients: Clients
    master: str
    number: int

    @property
    def replicas(self) -> list[str]:
        return [name for name in self.set.nodes.names if name != self.master]

    def wait_for_failover(self) -> None:
        """Wait until another node than the old master confirms writes."""
        _require(lambda: self.clients.history.acknowledged_elsewhere(self.master, 0, {FOLLOWER}))
        pause_until(now_s() + AFTERMATH_S)

    def wait_for_write(self) -> None:
        """Wait until any node confirms a new write."""
        since_s = now_s()
        _require(lambda: self.clients.history.acknowledged_after(since_s, {FOLLOWER}))

    def wait_until_whole(self) -> None:
        """Wait until all Sentinels name the one master, and the other servers follow it."""
        _require(self._is_whole, interval_s=0.5)

    def _is_whole(self) -> bool:
        snapshot = query.read_snapshot(self.set.environment)
        linked = [replica for replica in snapshot.replicas if replica.link == "up"]
        return health.sentinels_agree(snapshot) and len(linked) == len(self.replicas)


@dataclass(frozen=True)
class Row:
    """A fault of the comparison.

    Args:
        name: its name on the command line.
        title: its name in the table.
        cause: breaks the set, and ends the fault again.
        setup: the nodes and settings of the set.
        prepare: a context around the round, which ends before the next one.
        is_slow: the servers answer slowly, so that clients need long timeouts.
        runs_alone: its time depends on the load of the machine. Slow rows always run alone.
    """

    name: str
    title: str
    cause: Callable[[Round], object]
    terms: Terms = field(default_factory=Terms)
    provider: str = "local"
    is_slow: bool = False
    prepare: Callable[[RunningSet], AbstractContextManager[object]] = nullcontext
    setup: Setup = SHIPPED
    runs_alone: bool = False


def measure_with_ordinary(running: RunningSet, row: Row, number: int) -> Result:
    """Run one round of a fault, in which ordinary clients write too."""
    clients = OrdinaryClients(running.environment, is_patient=row.is_slow)
    running.settle()
    with clients.running():
        start_s = now_s()
        result = measure(running, row, number)
        if result.pause_s == NEVER:
            return result
        is_stranded = not clients.writes_again()
        clients.stop()
        keys = _keys_on_master(running, ORDINARY)
        return replace(result, ordinary=clients.result(start_s, keys, is_stranded=is_stranded))


def measure(running: RunningSet, row: Row, number: int) -> Result:
    """Run one round of a fault."""
    clients = Clients(running.environment, is_patient=row.is_slow)
    round_ = Round(running, clients, running.settle(), number)
    timeline = Timeline(running.environment, reads_roles=False)
    try:
        with row.prepare(running), clients.running(), timeline:
            round_.wait_for_write()
            # Sentinels count from their last ping, so the fault begins at any moment between two.
            pause_until(now_s() + WARM_UP_S + RANDOM.uniform(0, PING_S))
            fault_s = now_s()
            row.cause(round_)
            is_stranded = not _recover(round_)
    except NoRecovery:
        return Result(NEVER, errors=clients.error_kinds(), is_stranded=True)
    writes, keys = clients.history.writes(FOLLOWER), _keys_on_master(running, FOLLOWER, KEEPER)
    changes = _changes_of_master(writes)
    unconfirmed_s = account_for(clients.history.writes(KEEPER), keys).lost * INTERVAL_S[KEEPER]
    return Result(
        pause_s=availability(writes, fault_s).longest_gap_s,
        lost=account_for(writes, keys).lost,
        errors=clients.error_kinds(),
        is_stranded=is_stranded,
        changes=changes,
        unconfirmed_s=(unconfirmed_s,) if changes or unconfirmed_s else (),
        given_up=sum(event.kind == NO_GOOD_REPLICA for event in timeline.events),
        unanswered=count_unanswered(clients.history.writes(KEEPER), keys),
    )


def count_unanswered(writes: Iterable[Operation], keys: Iterable[str]) -> int:
    """Return how many writes have run, although their client got no reply."""
    return len({write.key for write in writes if not write.acknowledged}.intersection(keys))


def _changes_of_master(writes: Iterable[Operation]) -> int:
    confirmed = sorted((op for op in writes if op.acknowledged), key=lambda op: op.ended_s)
    return len([*groupby(op.node for op in confirmed)]) - 1


def _recover(round_: Round) -> bool:
    """Wait for the end of all effects; say whether the keeper writes then."""
    round_.wait_until_whole()
    pause_until(now_s() + CALM_S)
    round_.wait_until_whole()
    round_.wait_for_write()
    clients, since_s = round_.clients, now_s()
    return bool(
        poll(lambda: clients.history.acknowledged_after(since_s, {KEEPER}), timeout_s=RECONNECT_S)
    )


def _keys_on_master(running: RunningSet, *kinds: str) -> list[str]:
    environment = running.environment
    with redis_client(environment, environment.node(running.settle())) as client:
        return [key for kind in kinds for key in client.keys(f"{kind}-*")]


def _require(probe: Callable[[], object], interval_s: float = 0.1) -> None:
    if not poll(probe, timeout_s=LIMIT_S, interval_s=interval_s):
        raise NoRecovery
