"""Run drawn disturbances on real servers, and judge each round by the rule.

The rule: in a short disturbance no client gets an error or loses its connection. A single Redis
would give these clients neither, because they wait for 30 s.
"""

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass, field
from os import kill
from signal import SIGCONT, SIGSTOP
from threading import Event

import redis

from redis_ha.cluster.reading.client import send
from redis_ha.guard.timing import Timing
from redis_ha.optional.proxy import service as proxy_service
from redis_ha.wait import now_s, pause_until, wait_until
from tests import periods
from tests.comparison import sets
from tests.comparison.sets import RunningSet
from tests.soak.nodes import MASTER_NAME, REDIS, SENTINEL
from tests.suites.support import disturbances, partitions
from tests.suites.support.disturbances import AWAY, COMMANDS, OUTAGE, STALL, Layout, Round, Step
from tests.suites.support.everyday_clients import Application, Harm, call, proxy_route, server_route
from tests.suites.support.partitions import PROCESSES, Network

PROXY_MACHINE = "web1"
POLL_S = 0.04
AFTER_S = 1.0
"""The clients continue for this time after a disturbance, and at least until D has passed."""
CALM_S = 0.1
"""A machine that wakes a thread later than this is overloaded."""


@dataclass
class Observed:
    """The real extent of a disturbance. A slow machine makes it longer than it was drawn.

    Args:
        length_s: the time from the first stall or outage to the end of the last one, or the
            longest command.
        ping_s: an upper bound on the time for which the master left a Sentinel's ping unanswered.
        lag_s: the longest time by which this machine woke a sleeping thread late.
    """

    length_s: float = 0.0
    ping_s: float = 0.0
    lag_s: float = 0.0
    was_down: bool = False


@dataclass(frozen=True)
class Outcome:
    """One round, and what the clients of each route have noticed."""

    round: Round
    timing: Timing
    observed: Observed
    harms: dict[str, Harm] = field(default_factory=dict)

    @property
    def excuse(self) -> str:
        """Return why the rule does not cover this round, or an empty string if it does."""
        seen, limit_s, outages_s = self.observed, self.timing.short_stall_s, self.round.outages_s
        excuses = {
            "a quorum saw the master down": seen.was_down,
            "it lasted too long": seen.length_s + seen.lag_s > limit_s,
            "a ping stayed unanswered for too long": seen.ping_s > limit_s
            and not self._is_migration,
            "the outage was too long": any(one >= self.timing.max_lag_s / 2 for one in outages_s),
            "the round trip was too long": bool(outages_s)
            and self.round.round_trip_s > disturbances.LONGEST_ROUND_TRIP_S,
        }
        return next((text for text, applies in excuses.items() if applies), "")

    @property
    def _is_migration(self) -> bool:
        steps, promises = self.round.steps, disturbances.PROMISED_OUTAGES_S
        limit_s = max(promises[one] for one in promises if one <= self.timing.down_after_s)
        is_short = all(step.kind != STALL and step.seconds <= limit_s for step in steps)
        return bool(self.round.outages_s) and is_short and self.is_calm

    @property
    def is_calm(self) -> bool:
        return self.observed.lag_s <= CALM_S

    @property
    def problems(self) -> list[str]:
        return [f"{route}: {harm}" for route, harm in self.harms.items() if any(harm.counts)]

    @property
    def is_violation(self) -> bool:
        return bool(self.problems) and not self.excuse

    def __str__(self) -> str:
        seen = self.observed
        times = f"took {seen.length_s:.2f} s, ping {seen.ping_s:.2f} s, lag {seen.lag_s:.2f} s"
        excuse = [f"not covered: {self.excuse}"] * bool(self.excuse)
        return "; ".join([str(self.round), times, *excuse, *self.problems])


class DrawnSet:
    """A running set that goes through one round after another."""

    def __init__(self, running: RunningSet, network: Network) -> None:
        self.nodes, self._environment, self._network = running.nodes, running.environment, network
        topology = running.environment.topology
        self.timing = Timing(topology.sentinel.down_after_s, topology.redis.min_replicas_max_lag)
        self.master = ""

    def live_through(self, round_: Round) -> Outcome:
        """Run the clients of both routes during a round."""
        self._network.delay.set_round_trip(0)
        self.master = wait_until(self._working_master, what="the set works", timeout_s=90)
        self._network.delay.set_round_trip(round_.round_trip_s)
        outcome = Outcome(round_, self.timing, Observed())
        direct = server_route(self._environment, self.master, REDIS, user="app")
        with ExitStack() as stack:
            stack.enter_context(self._observing(outcome.observed))
            for name, route in (("direct", direct), ("proxy", proxy_route(self._environment))):
                application = Application(route, is_idle=not round_.is_busy)
                outcome.harms[name] = stack.enter_context(application.running())
            start_s = now_s()
            outcome.observed.length_s = self.disturb(round_)
            pause_until(max(now_s() + AFTER_S, start_s + self.timing.stop_s(is_fenced=True)))
        return outcome

    def _proxy_master(self) -> str | None:
        node = self._environment.node(PROXY_MACHINE)
        return proxy_service.read_status(self._environment, node).master

    def _working_master(self) -> str | None:
        """Return the master once all replicas, Sentinels and the proxy follow it."""
        nodes, master = self.nodes, self.nodes.master()
        if not master:
            return None
        views = [
            nodes.ask(name, "INFO", SENTINEL, role=SENTINEL) for name in nodes.answering(SENTINEL)
        ]
        works = (
            nodes.info(master).get("min_slaves_good_slaves") == len(nodes.answering(REDIS)) - 1
            and all(view and _is_following(view, nodes.address(master)) for view in views)
            and self._proxy_master() == master
        )
        return master if works else None

    def _machines(self, target: str) -> list[str]:
        replicas = [name for name in self.nodes.answering(REDIS) if name != self.master]
        return {
            disturbances.MASTER: [self.master],
            disturbances.REPLICA: replicas[:1],
            disturbances.REPLICAS: replicas,
            disturbances.PROXY: [PROXY_MACHINE],
            disturbances.ALL: [*self._network.addresses],
        }[target]

    def _pids(self, step: Step) -> list[int]:
        """Return the processes to stop."""
        roles = (step.detail,) if step.kind == STALL else PROCESSES
        return self.nodes.pids(self._machines(step.target), *roles)

    def disturb(self, round_: Round) -> float:
        """Run all steps side by side, and return `Observed.length_s`."""
        targets = [(step, self._machines(step.target), self._pids(step)) for step in round_.steps]
        with ThreadPoolExecutor(len(targets)) as pool:
            futures = [pool.submit(self._run, *target) for target in targets]
        starts_s, ends_s = zip(*(future.result() for future in futures), strict=True)
        return max(ends_s) - min(starts_s)

    def _run(self, step: Step, machines: list[str], pids: list[int]) -> tuple[float, float]:
        """Run a step, and return when it began and ended."""
        pause_until(now_s() + step.after_s)
        if step.kind == COMMANDS:
            return self._run_commands(step)
        if step.kind == OUTAGE:
            self._network.interrupt(machines, step.detail, step.seconds)
        start_s = now_s()
        with ExitStack() as stack:
            for pid in pids if step.kind != OUTAGE else ():
                _signal(pid, SIGSTOP)
                stack.callback(_signal, pid, SIGCONT)
            pause_until(start_s + step.seconds)
        return start_s, now_s()

    def _run_commands(self, step: Step) -> tuple[float, float]:
        """Return the start and the end of the longest command."""
        spans = []
        with server_route(self._environment, self.master, REDIS).connection() as connection:
            for _ in range(step.count):
                start_s = now_s()
                with suppress(redis.ConnectionError):  # a failover closes it
                    call(connection, "DEBUG", "SLEEP", step.seconds)
                spans.append((start_s, now_s()))
                pause_until(now_s() + step.gap_s)
        return max(spans, key=lambda span: span[1] - span[0])

    @contextmanager
    def _observing(self, seen: Observed) -> Iterator[None]:
        names, ended = self.nodes.answering(SENTINEL), Event()
        with ThreadPoolExecutor(len(names) + 1) as pool:
            futures = [pool.submit(self._watch_sentinel, name, seen, ended) for name in names]
            futures.append(pool.submit(_watch_machine, seen, ended))
            try:
                yield
            finally:
                ended.set()
        for future in futures:
            future.result()

    def _watch_sentinel(self, name: str, seen: Observed, ended: Event) -> None:
        with server_route(self._environment, name, SENTINEL).client() as client:
            unanswered_since_s = now_s()
            while not ended.wait(POLL_S):
                asked_s = now_s()
                words = send(client, "SENTINEL", "MASTER", MASTER_NAME)
                master = dict(zip(words[::2], words[1::2], strict=True))
                # The last ping may have been answered just before this reply.
                seen.ping_s = max(seen.ping_s, now_s() - unanswered_since_s)
                unanswered_since_s = asked_s - int(master["last-ping-sent"]) / 1000
                seen.was_down |= "o_down" in master["flags"]


def _is_following(sentinel_info: dict, address: str) -> bool:
    master = sentinel_info["master0"]
    is_named = master["status"] == "ok" and master["address"].startswith(f"{address}:")
    return is_named and not sentinel_info["sentinel_tilt"]


def _signal(pid: int, number: int) -> None:
    with suppress(ProcessLookupError):  # a child of Redis may have ended
        kill(pid, number)


def _watch_machine(seen: Observed, ended: Event) -> None:
    last_s = now_s()
    while not ended.wait(POLL_S):
        seen.lag_s = max(seen.lag_s, now_s() - last_s - POLL_S)
        last_s = now_s()


@contextmanager
def started(layout: Layout) -> Iterator[DrawnSet]:
    """Start a set, and remove it after the block. Its logs stay in `reports/soak`."""
    layout.server.provide()
    with ExitStack() as stack:
        running = stack.enter_context(
            sets.running("local", layout, is_plain=False, variables=layout.server.variables)
        )
        network = stack.enter_context(partitions.separate_machines(running))
        nodes, master = running.nodes, running.settle()
        # After a stall of 2 s, a Sentinel would sit out the next rounds.
        periods.apply(running.environment, {"TILT-PERIOD": "1000"})
        replicas = [name for name in reversed(nodes.names) if name != master]
        for name, away in zip(replicas, layout.away, strict=False):
            if away == "machine":
                network.interrupt([name], "both", 3600)
            nodes.kill([name], *AWAY[away])
        yield DrawnSet(running, network)
