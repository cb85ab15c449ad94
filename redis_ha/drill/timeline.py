"""Events and role changes during a drill, on the clock of the writes, and its progress."""

from __future__ import annotations

import threading
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial
from itertools import islice
from statistics import quantiles
from typing import TYPE_CHECKING, Self

import redis

from redis_ha.cluster.reading import client as cluster_client
from redis_ha.cluster.reading.client import connect, send
from redis_ha.drill.clients import CONFIRMED
from redis_ha.drill.history import Outcome, Seconds
from redis_ha.errors import RedisHaError
from redis_ha.guard.election import CANDIDATE
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.places import CMD
from redis_ha.providers import Log, no_log
from redis_ha.wait import now_s, ticks

if TYPE_CHECKING:
    from redis_ha.drill.load import Workload

VOTE, ELECTED = "+vote-for-leader", "+elected-leader"


@dataclass(frozen=True)
class Event:
    """An event of a Sentinel, or a role change of a node."""

    at_s: float
    """When it was received; negative before the fault."""
    source: str
    """A Sentinel (`node:port`) or a node."""
    kind: str
    """`+sdown`, `+odown`, … or `role`."""
    detail: str = ""
    """The rest of the message."""


@dataclass(frozen=True)
class Phases:
    """Seconds from the fault to each phase of the recovery."""

    sdown_s: Seconds = None
    """A Sentinel marked the master as down (`+sdown`)."""
    odown_s: Seconds = None
    """A quorum of Sentinels agreed (`+odown`)."""
    elected_s: Seconds = None
    """A Sentinel was elected as leader of the failover, or the master's guard got a vote."""
    promoted_s: Seconds = None
    """A node reported the role master (read every 20 ms)."""
    visible_s: Seconds = None
    """A Sentinel announced the new master to clients."""
    first_write_s: Seconds = None
    """The new master acknowledged a write."""


def phase_times(
    events: Iterable[Event], since_s: float, old_master: str, first_write_s: float | None
) -> Phases:
    """Return the phases of the recovery from a fault at `since_s`.

    Args:
        first_write_s: time of the first write on the new master.
    """
    later = [event for event in events if event.at_s >= since_s]

    def first(kind: str, detail: str = "", not_of: str | None = None) -> float | None:
        for event in later:
            matches = event.kind == kind and event.detail.startswith(detail)
            if matches and event.source != not_of:
                return event.at_s - since_s
        return None

    # The leader reports the master from `+promoted-slave` on, unless a guard announces it first.
    named_s = filter(None, (first("+promoted-slave"), first("+switch-master")))
    return Phases(
        sdown_s=first("+sdown", "master "),
        odown_s=first("+odown", "master "),
        elected_s=first(ELECTED) or first(VOTE, CANDIDATE),
        promoted_s=first("role", "master", not_of=old_master),
        visible_s=min(named_s, default=None),
        first_write_s=None if first_write_s is None else first_write_s - since_s,
    )


def has_handed_over(events: Iterable[Event], since_s: float) -> bool:
    """Return True if the Sentinels have changed the master after votes for a guard alone."""
    later = [event for event in events if event.at_s >= since_s]
    kinds = {event.kind for event in later}
    has_vote = any(event.kind == VOTE and event.detail.startswith(CANDIDATE) for event in later)
    return has_vote and "+switch-master" in kinds and ELECTED not in kinds


def election_events(events: Sequence[Event], since_s: float) -> int:
    """Count the elections from `since_s` on.

    All votes of one election have the same epoch. A split vote elects no leader; the next election
    starts after twice the failover-timeout and up to a second more.
    """
    return len(
        {
            event.detail.rpartition(" ")[2]
            for event in events
            if event.kind == VOTE and event.at_s >= since_s
        }
    )


def has_split_vote(events: Iterable[Event], since_s: float) -> bool:
    """Return True if Sentinels have voted for different candidates, and have elected none."""
    later = [event for event in events if event.at_s >= since_s]
    votes = {event.detail for event in later if event.kind == VOTE}
    has_leader = any(event.kind == ELECTED for event in later)
    return not has_leader and len(votes) > election_events(later, since_s)


ROLE_INTERVAL_S = 0.02
LISTEN_S = 0.25
RESPONSES = 250
"""Number of response times that `ping_s` uses: the last 5 s."""


class Timeline:
    """Records events of every Sentinel and roles of every Redis, as a context manager."""

    def __init__(self, environment: Environment, *, reads_roles: bool = True) -> None:
        self._environment = environment
        self._events: list[Event] = []
        self._response_s: dict[str, deque[float]] = {
            node.name: deque(maxlen=RESPONSES) for node in environment.redis_nodes
        }
        self._done = threading.Event()
        self._threads = [
            *(
                threading.Thread(target=partial(self._listen, node, port), daemon=True)
                for node in environment.sentinel_nodes
                for port in node.spec.sentinels
            ),
            *(
                threading.Thread(target=partial(self._watch, node), daemon=True)
                for node in environment.redis_nodes
                if reads_roles
            ),
        ]

    def __enter__(self) -> Self:
        for thread in self._threads:
            thread.start()
        return self

    def __exit__(self, *error: object) -> None:
        self._done.set()
        for thread in self._threads:
            thread.join()

    @property
    def events(self) -> list[Event]:
        """Return the events so far, by time."""
        return sorted(self._events[:], key=lambda event: event.at_s)

    def ping_s(self) -> float:
        """Return the 90th percentile of the latest response times of the slowest Redis."""
        times_s = [list(times) for times in self._response_s.values()]
        return max((quantiles(times, n=10)[-1] for times in times_s if len(times) > 1), default=0.0)

    def _record(self, source: str, kind: str, detail: str) -> None:
        self._events.append(Event(now_s(), source, kind, detail))

    def _listen(self, node: Node, port: int) -> None:
        """Record the events of a Sentinel; reconnect when the connection is lost."""
        options = self._environment.client_options("sentinel")
        while not self._done.is_set():
            client = connect(node.address, port, **options)
            try:
                channel = client.pubsub()
                channel.psubscribe("*")
                while not self._done.is_set():
                    message = channel.get_message(timeout=LISTEN_S)
                    if message and message["type"] == "pmessage":
                        self._record(f"{node.name}:{port}", message["channel"], message["data"])
            except (redis.RedisError, RedisHaError):
                self._done.wait(LISTEN_S)
            finally:
                client.close()

    def _watch(self, node: Node) -> None:
        """Record each role change of a node."""
        options = self._environment.client_options("redis")
        port = self._environment.redis_port(node)
        client = connect(node.address, port, timeout_s=LISTEN_S, **options)
        last = ""
        for _ in ticks(ROLE_INTERVAL_S):
            if self._done.is_set():
                break
            start_s = now_s()
            try:
                role = send(client, "ROLE")[0]
            except redis.RedisError as error:
                role = "unknown" if cluster_client.server_reply(error) else "down"
            except RedisHaError:  # a lost SSH connection says nothing about the server
                role = "unknown"
            self._response_s[node.name].append(now_s() - start_s)
            if role != last:
                self._record(node.name, "role", role)
            last = role
        client.close()


SECOND_INTERRUPT = f"press Ctrl-C again to stop at once, then run `{CMD} heal`"


@dataclass(frozen=True)
class RoundStatus:
    """The state of a round at one moment.

    Args:
        stage: the current step, in words.
        since_s: seconds since the fault, None before it.
        confirmed, failed, indeterminate: writes so far of the clients with WAIT, which are the
            ones that the verdict counts.
    """

    stage: str
    since_s: float | None
    phases: Phases
    confirmed: int
    failed: int
    indeterminate: int


class RoundMonitor:
    """The progress of a round; other threads may read it at any time.

    Args:
        title: the fault and its target.
        old_master: the master before the fault.
    """

    def __init__(self, title: str, old_master: str, timeline: Timeline, load: Workload) -> None:
        self.title = title
        self.log: Log = no_log
        self._master, self._timeline, self._load = old_master, timeline, load
        self._stage = "waiting until every client writes"
        self._fault_s: float | None = None
        self._first_write_s: float | None = None
        self._counts = dict.fromkeys(Outcome, 0)
        self._counted = 0
        self._interrupt: KeyboardInterrupt | None = None

    def set_stage(self, stage: str) -> None:
        """Set the current step."""
        self._stage = stage

    def fault_started(self, fault_s: float) -> None:
        """Set the time of the fault."""
        self._fault_s = fault_s
        self.set_stage("the fault is active")

    @contextmanager
    def announce_interrupt(self) -> Iterator[None]:
        """On Ctrl-C report that the fault is healed before the command exits."""
        try:
            yield
        except KeyboardInterrupt as interrupt:
            self._interrupt = interrupt
            self.set_stage("interrupted, healing")
            self.log(f"healing {self.title} …; {SECOND_INTERRUPT}")
            raise

    @contextmanager
    def report_healing(self, is_healed: Callable[[], bool] = lambda: False) -> Iterator[None]:
        """On Ctrl-C report whether the fault was reverted.

        It was if the announced interrupt arrives here. Any other may have cut the healing short,
        so `is_healed` decides.
        """
        try:
            yield
        except KeyboardInterrupt as interrupt:
            if is_healed() or interrupt is self._interrupt:
                self.log(f"the fault was reverted: {self.title}")
            else:
                self.log(f"the fault may still be active: `{CMD} heal` reverts it")
            raise

    def status(self) -> RoundStatus:
        """Return the current state."""
        self._count()
        phases = Phases()
        if self._fault_s is not None:
            phases = phase_times(
                self._timeline.events, self._fault_s, self._master, self._first_write_s
            )
        return RoundStatus(
            stage=self._stage,
            since_s=None if self._fault_s is None else now_s() - self._fault_s,
            phases=phases,
            confirmed=self._counts[Outcome.ACKNOWLEDGED],
            failed=self._counts[Outcome.FAILED],
            indeterminate=self._counts[Outcome.INDETERMINATE],
        )

    def _count(self) -> None:
        """Count the writes of clients with WAIT since the last call."""
        history = self._load.read_history()
        for op in islice(history, self._counted, None):
            self._counted += 1
            if op.kind != CONFIRMED:
                continue
            self._counts[op.outcome] += 1
            is_first = self._first_write_s is None and self._fault_s is not None
            if is_first and op.acknowledged:
                is_new = op.node != self._master and op.ended_s >= (self._fault_s or 0)
                self._first_write_s = op.ended_s if is_new else None


OnBegin = Callable[[RoundMonitor], object]
"""Takes a round when its load starts."""
