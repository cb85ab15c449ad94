"""Wait until the cluster has a certain state, with a deadline."""

import math
from collections.abc import Callable, Iterable, Iterator
from contextlib import AbstractContextManager, suppress
from functools import partial
from typing import Any

from redis_ha import progress
from redis_ha.cluster.changing.deadline import Deadline
from redis_ha.cluster.judging import guards, health, processes, storage
from redis_ha.cluster.reading import patience, phases, query
from redis_ha.cluster.reading.client import all_sentinels, connection
from redis_ha.cluster.reading.sentinel import PING_S, sentinel_client
from redis_ha.cluster.state import Snapshot
from redis_ha.errors import CheckFailed, NoAnswer, NotStarted, RedisHaError
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.places import CMD
from redis_ha.roles.redis import NAME as REDIS
from redis_ha.wait import now_s, poll, timed_out

EXTRA_S = 5.0
"""The longest failover after down-after: Sentinels elect and promote within 2 s."""


def failover_limit_s(environment: Environment) -> float:
    """Return the longest duration of a failover after the loss of a master, in seconds."""
    return environment.topology.sentinel.down_after_s + EXTRA_S


def failover_finished(
    environment: Environment, master: str, lost_s: float, unsure_s: float = 0.0
) -> bool:
    """Return True if a lost master may return: its failover is over, or is not going to start.

    Args:
        lost_s: the time of the loss.
        unsure_s: how much earlier the loss may have been.
    """
    states = list(_failover_state(environment))
    if not states or master not in (name for name, _ in states):
        return True
    age_s, down_after_s = now_s() - lost_s, environment.topology.sentinel.down_after_s
    is_near = down_after_s - PING_S - unsure_s < age_s < failover_limit_s(environment)
    return not is_near and not any(is_down for _, is_down in states)


def wait_for_failover_end(
    environment: Environment, master: str, lost_s: float, unsure_s: float = 0.0
) -> None:
    """Wait for `failover_finished`, up to `failover_limit_s`."""
    poll(
        lambda: failover_finished(environment, master, lost_s, unsure_s),
        timeout_s=failover_limit_s(environment),
    )


def _failover_state(environment: Environment) -> Iterator[tuple[str | None, bool]]:
    """Yield the master of each Sentinel that answers, and whether it considers that master down."""
    for other in all_sentinels(environment):
        with (
            suppress(RedisHaError),
            sentinel_client(environment, other.node, other.port) as sentinel,
        ):
            master = sentinel.info().master
            node = environment.node_at(master["ip"])
            yield node.name if node else None, "s_down" in master["flags"].split(",")


SETTLE_S = 60.0
"""The time that a set may take without progress after a restart or a change of master. Sentinels
read the state of a returned replica every 10 s."""
QUICK_S, SLOW_POLL_S = 15.0, 1.0
"""A longer wait than the first queries the servers at the second interval, to save CPU time."""
SYNC_LOOP = (
    f"a full sync keeps starting again, and `{CMD} logs.redis` shows why; the usual cause is that "
    "the writes during a sync exceed the replicas' `client-output-buffer-limit`"
)
UNFINISHED_SYNC = f"`{CMD} logs.redis` shows the sync; repeat the command when it has finished"
STUCK_S = 5.0
"""The time allowed for an operator to fix a problem that will not clear by itself."""
LEARNS_S = 15.0
"""The time until all Sentinels have read a replica's priority: they do it every 10 s."""
FAILOVER_END_S = 15
"""The longest wait for a failover to end: a Sentinel demotes an old master within 10 s."""
Accept = Callable[[Snapshot], bool]


def wait_healthy(
    environment: Environment, timeout_s: float = SETTLE_S, *, snapshot: Snapshot | None = None
) -> Snapshot:
    """Return the first snapshot in which all servers work, even with old versions.

    Args:
        snapshot: the state after the last change. If it is good enough, no server is queried.

    Raises:
        TimedOut: it took too long; the message has the last problems.
        CheckFailed: a problem will not clear by itself.
    """
    return _wait_for_goal(environment, "healthy", health.all_servers_up, timeout_s, snapshot)


def wait_settled(
    environment: Environment, timeout_s: float = SETTLE_S, *, snapshot: Snapshot | None = None
) -> Snapshot:
    """Return the first such snapshot in which every Sentinel knows all priorities.

    Raises:
        TimedOut, CheckFailed: as for `wait_healthy`.
    """
    return _wait_for_goal(environment, "settled", health.priorities_known, timeout_s, snapshot)


def wait_for(
    environment: Environment,
    accept: Accept,
    timeout_s: float = SETTLE_S,
    *,
    snapshot: Snapshot | None = None,
    requires_password: bool = True,
) -> Snapshot:
    """Return the first snapshot that `accept` approves, or the last one after the timeout.

    The timeout counts from the last progress of a load, a sync or a rewrite.
    """
    read = _reader(environment, snapshot, requires_password=requires_password)
    return while_progressing(read, accept, Deadline(timeout_s))


def wait_at_most(
    environment: Environment,
    accept: Accept,
    timeout_s: float,
    *,
    snapshot: Snapshot | None = None,
    requires_password: bool = True,
) -> Snapshot:
    """Like `wait_for`, with a fixed timeout: the caller asks whether the set is ready now."""
    read = _reader(environment, snapshot, requires_password=requires_password)
    return poll(read, accept=accept, timeout_s=timeout_s)


def require(
    environment: Environment, accept: Accept, what: str, *, requires_password: bool = True
) -> Snapshot:
    """Like `wait_for`, but fail if the state does not come.

    Raises:
        TimedOut: the servers stopped making progress; the message has the last problems.
    """
    deadline = Deadline(SETTLE_S)
    read = _reader(environment, None, requires_password=requires_password)
    snapshot = while_progressing(read, accept, deadline, what)
    if not accept(snapshot):
        raise timed_out(what, SETTLE_S, explain(environment, snapshot, deadline) or "healthy")
    return snapshot


def wait_for_syncs(environment: Environment) -> None:
    """Let running loads and syncs finish, before a step with a short and fixed time limit."""
    wait_for(environment, lambda now: not phases.is_syncing(now), requires_password=False)


def while_progressing(
    read: Callable[[], Snapshot], accept: Accept, deadline: Deadline, what: str = ""
) -> Snapshot:
    """Read snapshots and show their progress, until one is accepted or the deadline has passed."""
    is_over = False

    def ends_wait(snapshot: Snapshot) -> bool:
        nonlocal is_over
        is_over = accept(snapshot) or deadline.has_passed(snapshot)
        return is_over

    wait = partial(poll, read, accept=ends_wait, what=what)
    with progress.showing(lambda: deadline.phases):
        snapshot = wait(timeout_s=QUICK_S)
        return snapshot if is_over else wait(timeout_s=math.inf, interval_s=SLOW_POLL_S)


def _reader(
    environment: Environment, first: Snapshot | None, *, requires_password: bool = True
) -> Callable[[], Snapshot]:
    """Return a function that returns a known snapshot first, and then reads new ones."""
    known = [] if first is None else [first]
    read = partial(query.read_snapshot, environment, requires_password=requires_password)
    return lambda: known.pop() if known else read()


def showing_loads(environment: Environment, nodes: Iterable[Node]) -> AbstractContextManager[None]:
    """Show the phases of these nodes during a call that blocks, as `systemctl start` does."""
    redis_nodes = [node for node in nodes if node.processes.of(REDIS)]

    def read() -> Iterator[progress.Progress]:
        for node in redis_nodes:
            with suppress(RedisHaError):
                yield from phases.of_server(node.name, _info(environment, node))

    return progress.showing(read)


def require_loaded(environment: Environment, node: Node) -> None:
    """Wait until a Redis that has just been started has loaded its data.

    `systemctl start` does that itself, but supervisord reports success after one second.

    Raises:
        NotStarted: Redis has exited, for example at damaged data.
    """
    if node.is_machine:
        return

    def is_loading() -> bool | None:
        """Return None if Redis runs, but does not answer."""
        try:
            return bool(_info(environment, node)["loading"])
        except NoAnswer:
            return None if node.units.is_active(REDIS) else False
        except RedisHaError:  # later steps report why it refuses this tool
            return False

    answer = partial(poll, is_loading, accept=lambda state: state is not None, timeout_s=STUCK_S)
    poll(answer, accept=lambda state: not state, timeout_s=math.inf)
    if not node.units.is_active(REDIS):
        raise NotStarted(node.why_down(REDIS))


def _info(environment: Environment, node: Node) -> dict[str, Any]:
    """Read INFO without the patience that other commands have with a silent server."""
    place = node.name, node.address, environment.redis_port(node)
    options = environment.client_options(REDIS)
    with connection(*place, via=environment.connect, **options) as client:
        return client.info()


def snapshot_after_stall(environment: Environment) -> Snapshot:
    """Return the state. If a server has held this command up, let the set recover first."""
    snapshot = query.read_snapshot(environment)
    return snapshot_after_failover(environment, snapshot) if patience.has_waited() else snapshot


def require_master(snapshot: Snapshot, name: str) -> None:
    """Raise `CheckFailed` if a failover has replaced this master while the command waited."""
    if snapshot.master not in (name, None):
        problem = f"was replaced by {snapshot.master} meanwhile, so no switchover was started"
        raise CheckFailed(problem, server=name)


def snapshot_after_failover(environment: Environment, snapshot: Snapshot | None) -> Snapshot:
    """Return the state once no failover runs. During one, servers rewrite their files."""

    def is_calm(snapshot: Snapshot) -> bool:
        is_held = not snapshot.masters and not any(replica.follows for replica in snapshot.replicas)
        return _has_final_roles(snapshot) or (is_held and _stays_held(environment, snapshot))

    return wait_at_most(environment, is_calm, FAILOVER_END_S, snapshot=snapshot)


def _stays_held(environment: Environment, snapshot: Snapshot) -> bool:
    guarded = guards.read_guarded(environment, snapshot)
    return guarded.is_stuck or (guarded.is_waiting and any(node.is_down for node in snapshot.nodes))


def _has_final_roles(snapshot: Snapshot) -> bool:
    """Return True once no server will rewrite its file. Replicas do so after `spare.is_calm`."""
    if health.all_servers_up(snapshot) or snapshot.named_master() is None:  # or no Sentinel can act
        return True
    is_stuck = health.needs_intervention(snapshot)
    if health.sentinels_agree(snapshot) and (
        is_stuck or any(server.is_down for server in snapshot.nodes)
    ):
        return True
    sentinels = [sentinel for sentinel in snapshot.sentinels if not sentinel.error]
    return (
        is_stuck
        and len({sentinel.master for sentinel in sentinels}) == 1
        and all(sentinel.master_seen and sentinel.master_seen.is_usable for sentinel in sentinels)
    )


def _wait_for_goal(
    environment: Environment, goal: str, accept: Accept, timeout_s: float, snapshot: Snapshot | None
) -> Snapshot:
    deadline = Deadline(timeout_s)
    snapshot = wait_at_most(environment, accept, min(timeout_s, STUCK_S), snapshot=snapshot)
    if not accept(snapshot) and not health.needs_intervention(snapshot):
        if timeout_s < SETTLE_S:
            snapshot = wait_at_most(environment, accept, timeout_s - STUCK_S, snapshot=snapshot)
        else:
            read = _reader(environment, snapshot)
            snapshot = while_progressing(read, accept, deadline, f"the set is {goal}")
    if accept(snapshot):
        return snapshot
    reasons = explain(environment, snapshot, deadline)
    if health.needs_intervention(snapshot):
        raise CheckFailed(f"the set will not become {goal} by itself: {reasons}")
    raise timed_out(f"the set is {goal}", timeout_s, reasons)


def explain(environment: Environment, snapshot: Snapshot, deadline: Deadline | None = None) -> str:
    """Explain why some servers do not work, or why the Sentinels have not settled."""
    problems = health.failures(snapshot) or health.unsettled_servers(snapshot)
    guarded = guards.read_guarded(environment, snapshot)
    disks, waits = storage.full_disks(snapshot, guarded.reports), guards.wait_reasons(guarded)
    stops = processes.diagnose_stops(environment, snapshot)
    advice = [UNFINISHED_SYNC] if phases.is_syncing(snapshot) else []
    if deadline and deadline.has_sync_loop:
        advice = [SYNC_LOOP]
    return "; ".join(map(str, [*disks, *problems, *stops, *waits, *advice]))
