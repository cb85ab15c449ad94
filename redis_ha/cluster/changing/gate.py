"""The gate that every planned stop or restart of a Redis or a Sentinel passes.

1. Find out whether the server answers, is stopped or is silent. Wait for a silent one.
2. In a rolling change, move the master away, and check that the set can spare the server.
3. Save its settings, users and data. A Redis that is not on its data disk must be a replica.
4. Run the caller's function, which stops or restarts it.
5. In a rolling change, wait until it is back.

A hung server skips steps 2 and 3. Callers name their `Intent`, and choose no steps. The faults of
drills and the guards do not use the gate.
"""

import logging
from collections.abc import Callable, Collection, Iterable, Sequence
from contextlib import nullcontext
from dataclasses import dataclass
from functools import partial
from typing import TypeVar

from redis_ha.cluster.changing import (
    data_files,
    handover,
    misplaced_data,
    persist,
    reachable,
    switchover,
    wait,
)
from redis_ha.cluster.changing.intents import Intent, Saving, Steps
from redis_ha.cluster.changing.reboot_period import reboot_period
from redis_ha.cluster.judging import spare
from redis_ha.cluster.reading import liveness, query
from redis_ha.cluster.reading.client import Server, all_servers
from redis_ha.cluster.reading.liveness import Liveness
from redis_ha.cluster.reading.patience import patient
from redis_ha.cluster.state import Snapshot
from redis_ha.concurrency import for_each
from redis_ha.errors import CheckFailed, NoAnswer, RedisHaError, TimedOut, Unreachable
from redis_ha.nodes import Node, lease, planned_stop
from redis_ha.nodes.environment import Environment
from redis_ha.providers import Log
from redis_ha.roles.redis import NAME as REDIS

ATTEMPTS = 3
"""How often a step is tried. A failover closes connections, and changes the order of the nodes."""
PLAIN_STEPS = Steps()
Reply = TypeVar("Reply")
logger = logging.getLogger(__name__)


@dataclass(frozen=True, eq=False)
class Stop:
    """The servers of one node that stop together.

    Args:
        processes: their names; None for all servers of the node.
        leaving: those that do not start again.
        saves: False if they get the data of another node, or cannot be asked.
    """

    node: Node
    processes: Collection[str] | None = None
    leaving: Collection[str] = ()
    saves: bool = True

    @property
    def name(self) -> str:
        return self.node.name

    @property
    def servers(self) -> list[Server]:
        return [
            Server(self.node, process.role, process.port or 0)
            for process in self.node.servers
            if self.processes is None or process.name in self.processes
        ]

    @property
    def has_redis(self) -> bool:
        return any(server.role == REDIS for server in self.servers)


Work = Callable[[Stop, str | None], object]
"""Restarts servers, given the name of the master if it is known."""


def at_once(
    environment: Environment,
    intent: Intent,
    log: Log,
    stops: Iterable[Stop],
    work: Callable[[], Reply],
    *,
    staying: Iterable[Node] = (),
) -> Reply:
    """Prepare servers, have `work` stop or restart them at the same time, and return its result.

    Args:
        staying: nodes that are prepared too, because the data will depend on them. They must not
            stop.

    Raises:
        RedisHaError: as for `save`; no server has stopped.
    """
    steps, stops = intent.steps, list(stops)
    with patient():
        if steps.saving is not Saving.NOTHING:
            kept = [*(stop for stop in stops if stop.saves), *map(Stop, staying)]
            for_each(kept, lambda stop: save(environment, stop, log, steps))
            _check_disks(environment, kept, steps, log)
        if steps.keeps_master:
            handover.keep_roles(environment, [stop.node for stop in stops if stop.has_redis], log)
    if intent is Intent.STOP_ALL:
        planned_stop.announce(environment)
    return _run(stops, intent, work)


@patient()
def one_by_one(
    environment: Environment,
    intent: Intent,
    log: Log,
    stops: Iterable[Stop],
    work: Work,
    *,
    way_out: str = "",
) -> None:
    """Have servers restarted in sequence: first those that do not work, and the master last.

    Args:
        way_out: what to do after a failed switchover, for the message.

    Raises:
        CheckFailed: the switchover failed, the master needs the next server, or one did not come
            back. The remaining ones are unchanged.
        RedisHaError: as for `save`.
    """
    remaining = list(stops)
    while remaining:
        stop, before = _prepare_next(environment, intent, log, remaining, way_out)
        remaining.remove(stop)
        is_back = _return_check(stop, intent, before)
        stays_master = _stays_master(stop, intent, before)
        restart = partial(work, stop, spare.master_of(before))
        with reboot_period(environment, in_place=True) if stays_master else nullcontext():
            with wait.showing_loads(environment, [stop.node]):
                _run([stop], Intent.IN_PLACE if stays_master else intent, restart)
            wait.require(
                environment, is_back, f"{stop.name} in sync again", requires_password=False
            )


def overdue(environment: Environment) -> list[Server]:
    """Return the servers for which this command has stopped waiting. They may be hung."""
    return [server for server in all_servers(environment) if server.is_overdue]


@patient()
def ask(environment: Environment, server: Server, request: Callable[[], Reply]) -> Reply | Liveness:
    """Return the result of a repeatable request to a server, or why the server can give none.

    Raises:
        TimedOut: it works, but this machine gets no answer.
    """
    for _ in range(ATTEMPTS):
        try:
            return request()
        except NoAnswer as error:
            state, cause = liveness.examine(environment, server), error
        logger.debug("%s %s", server.name, state)
        if state not in (Liveness.SLOW, Liveness.CUT_OFF):
            return state
    raise TimedOut(
        f"{state}, so it was left running ({cause})",
        server=server.name,
        fix="check its load and the network, and repeat the command",
    ) from cause


def save(environment: Environment, stop: Stop, log: Log, steps: Steps = PLAIN_STEPS) -> list[str]:
    """Save what servers have only in memory; return the names of those users and settings.

    Raises:
        CheckFailed: a Redis cannot write its data, or answers only on its own node.
        RedisHaError: a server cannot save its settings, and the intent needs them.
    """
    saved = []
    for server in stop.servers:
        result = ask(environment, server, partial(_save, environment, server, steps, log))
        if not isinstance(result, Liveness):
            saved += result
        elif result is Liveness.UNREACHABLE and lease.was_lost(stop.node.address):
            # The connection may be back in time for the stop.
            raise Unreachable(f"{result}, so it was left running", server=server.name)
        elif result is not Liveness.STOPPED:
            data = ", nor any data that its files lack" if server.role == REDIS else ""
            log(f"{server.name} {result}; {persist.NOT_SAVED}{data}")
    return saved


def _save(environment: Environment, server: Server, steps: Steps, log: Log) -> list[str]:
    if steps.saving is Saving.SETTINGS:
        persist.rewrite_only(environment, server)
        return []
    if steps.saving is Saving.DATA:
        persist.data_only(environment, server, log)
        return []
    try:
        saved = persist.persist(environment, server, log)
    except RedisHaError as error:
        is_cut_off = isinstance(error, Unreachable) and lease.was_lost(server.node.address)
        if is_cut_off or not steps.may_lose_settings or isinstance(error, CheckFailed | NoAnswer):
            raise
        log(f"{error}; {persist.NOT_SAVED}")
        saved = []
    if server.role == REDIS and steps.needs_own_data:
        data_files.prepare_stop(environment, server.node, log)
    return saved


def _check_disks(environment: Environment, stops: Sequence[Stop], steps: Steps, log: Log) -> None:
    nodes = [stop.node for stop in stops if stop.has_redis]
    misplaced_data.prepare_stop(environment, nodes, log, restarts=steps.starts_again)


def _prepare_next(
    environment: Environment, intent: Intent, log: Log, stops: Sequence[Stop], way_out: str
) -> tuple[Stop, Snapshot]:
    """Choose and prepare the next servers; return them with the state of the set."""
    for _ in range(ATTEMPTS + 1):  # the master's first turn ends with the switchover
        stop, before = _choose(environment, stops)
        save(environment, stop, log, intent.steps)
        if _stops_master(stop, before) and _move_master(environment, intent, log, stop, way_out):
            continue
        _check_disks(environment, [stop], intent.steps, log)
        now = _wait_until_spare(environment, intent, log, stop)
        if spare.master_of(now) == spare.master_of(before):
            _warn_of_maintenance(environment, stop, now, log)
            return stop, now
    raise CheckFailed(
        f"stopped before {stop.name}: the master keeps changing",
        fix="repeat the command when the set is calm",
    )


def _warn_of_maintenance(environment: Environment, stop: Stop, now: Snapshot, log: Log) -> None:
    """Warn if writes will depend on a replica that an operator may be about to reboot."""
    linked = [replica for replica in now.replicas if replica.link == "up"]
    names = [node.name for node in linked if node.is_in_maintenance and node.name != stop.name]
    working = {now.master, *(replica.name for replica in linked)}
    needed = environment.topology.redis.min_replicas_to_write
    if stop.has_redis and names and not spare.are_enough(working, [stop.name, *names], needed):
        log(f"warning: while {stop.name} restarts, writes need {', '.join(names)} (in maintenance)")


def _choose(environment: Environment, stops: Sequence[Stop]) -> tuple[Stop, Snapshot]:
    """Return the servers that the set needs least. Working ones wait for the end of a failover."""

    def first(snapshot: Snapshot) -> Stop:
        return min(
            stops,
            key=lambda stop: (
                _stops_master(stop, snapshot),
                all(spare.works(snapshot, server) for server in stop.servers),
                stop.name == snapshot.master,
            ),
        )

    def is_clear(snapshot: Snapshot) -> bool:
        is_down = not any(spare.answers(snapshot, server) for server in first(snapshot).servers)
        return is_down or spare.is_calm(snapshot)

    snapshot = wait.wait_at_most(
        environment, is_clear, wait.FAILOVER_END_S, requires_password=False
    )
    return first(snapshot), snapshot


def _stops_master(stop: Stop, snapshot: Snapshot) -> bool:
    is_master = any(master.name == stop.name for master in snapshot.masters)
    return stop.has_redis and is_master and stop.name == spare.master_of(snapshot)


def _stays_master(stop: Stop, intent: Intent, snapshot: Snapshot) -> bool:
    return _stops_master(stop, snapshot) and not intent.steps.hands_over


def _move_master(
    environment: Environment, intent: Intent, log: Log, stop: Stop, way_out: str
) -> bool:
    """Make another node master; return False if the intent lets this one stop as master."""
    if not intent.steps.switches_over:
        return False
    wait.wait_for_syncs(environment)
    try:
        if intent.steps.is_repair:
            log(str(reachable.switch_over(environment, None, log)))
        else:
            log(str(switchover.switch_over(environment, log=log)))
    except switchover.Superseded as error:  # the caller looks for the master again
        log(error.diagnosis.statement)
    except RedisHaError as error:
        if intent.steps.is_repair:
            log(f"{stop.name} restarts without a switchover: {error.diagnosis.statement}")
            save(environment, stop, log, Intent.REPAIR_IN_PLACE.steps)
            return False
        kind = CheckFailed if isinstance(error, CheckFailed) else RedisHaError  # its exit status
        problem = f"stopped before {stop.name}: the switchover failed: {error}"
        raise kind(problem, fix=way_out) from error
    return True


def _wait_until_spare(environment: Environment, intent: Intent, log: Log, stop: Stop) -> Snapshot:
    """Wait until the master accepts writes without these servers."""
    snapshot = query.read_snapshot(environment, requires_password=False)
    is_spare = partial(spare.is_spare, environment, stop.name)
    is_in_place = intent.steps.needs_own_data or _stays_master(stop, intent, snapshot)
    if not stop.has_redis or is_in_place or is_spare(snapshot):
        return snapshot
    if intent.steps.is_repair:  # such a command would start stopped replicas only afterwards
        for name in (server.name for server in snapshot.nodes if server.is_down):
            log(f"starting {name}, so that the master keeps a replica while {stop.name} restarts")
            environment.node(name).units.start(REDIS)
    goal = f"the master has enough replicas without {stop.name}, which keeps running until then"
    return wait.require(environment, is_spare, goal, requires_password=False)


def _return_check(stop: Stop, intent: Intent, before: Snapshot) -> wait.Accept:
    """Return the condition under which servers are back.

    A hung server only has to answer, because it may stay held until another one is back.
    """
    checks = []
    servers = (stop if intent.steps.is_repair else Stop(stop.node)).servers
    for server in (server for server in servers if server.process.name not in stop.leaving):
        if server.is_overdue:
            checks.append(partial(spare.answers, server=server))
        elif not intent.steps.may_stay_broken or spare.works(before, server):
            checks.append(partial(spare.works, server=server))
    return lambda snapshot: all(check(snapshot) for check in checks)


def _run(stops: Sequence[Stop], intent: Intent, work: Callable[[], Reply]) -> Reply:
    """Run a stop that has passed all steps. The fake set fails a stop outside of this call."""
    for server in (server for stop in stops for server in stop.servers):
        logger.debug("%s may stop for %s", server.name, intent, stacklevel=2)
    return work()
