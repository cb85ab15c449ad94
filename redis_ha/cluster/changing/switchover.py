"""A planned change of master that loses no acknowledged write.

After `SENTINEL FAILOVER` alone the old master still acknowledges writes for a second or more, and
the new one never gets them. So writes are paused first (`CLIENT PAUSE … WRITE`), until the replica
has all data. As soon as it is master, the old one becomes its replica, and the pause ends: the
waiting writes fail, and clients retry them on the new master. Once every Sentinel reports the new
master, the old one closes the connections of its clients: some do not look for a new master before
that.

Valkey's `SENTINEL FAILOVER … COORDINATED` loses no write either, but stops writes more than twice
as long. With `sentinel.handover` the master's guard does these steps, and waits for no Sentinel.
"""

from collections.abc import Collection, Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager, suppress
from contextvars import ContextVar
from dataclasses import dataclass, replace
from typing import Any

import redis

from redis_ha.cluster.changing import data_files, handover, persist, wait
from redis_ha.cluster.reading import client as cluster_client
from redis_ha.cluster.reading import logs, patience, peers
from redis_ha.cluster.reading.client import redis_client, send
from redis_ha.cluster.reading.sentinel import SentinelClient, sentinel_client
from redis_ha.cluster.state import RedisState, SentinelState, Snapshot
from redis_ha.concurrency import for_each
from redis_ha.errors import CheckFailed, NotApplicable, ServerRefused, Unreachable
from redis_ha.guard.inquiry import hides_kills
from redis_ha.guard.rules import PREFERRED
from redis_ha.guard.server import has_child
from redis_ha.nodes.environment import Environment
from redis_ha.providers import Log, no_log
from redis_ha.roles.guard import CANDIDATE
from redis_ha.wait import now_s, poll, wait_until


@contextmanager
def prefer(environment: Environment, before: Snapshot, new: RedisState) -> Iterator[None]:
    """Make Sentinel choose this replica; restore its priority afterwards.

    Raises:
        CheckFailed: Sentinel would choose a server that is not in the inventory.
        TimedOut: not every Sentinel has read the priority in time.
    """
    others = peers.unexpected_candidates(before)
    if first := [server.address for server in others if server.priority <= PREFERRED]:
        raise CheckFailed(f"{first[0]} would be promoted, but is not in the inventory: stop it")

    def restore() -> None:
        _set_priority(environment, new, CANDIDATE)

    with ExitStack() as stack:
        place = (new.name, str(CANDIDATE))
        stack.callback(environment.journal.temporary(restore, "priority", place))
        _set_priority(environment, new, PREFERRED)
        wait_until(
            lambda: _priorities_known_to_sentinels(environment, before, new),
            accept=lambda priorities: priorities == {str(PREFERRED)},
            what=f"every Sentinel prefers {new.name}",
            timeout_s=wait.LEARNS_S,
        )
        yield


def _priorities_known_to_sentinels(
    environment: Environment, before: Snapshot, new: RedisState
) -> set[str]:
    """Return the priorities that Sentinels have read from this replica."""
    priorities = set()
    for state in before.sentinels:
        with _sentinel(environment, state) as sentinel:
            priorities.add(sentinel.replica(new.address, new.port)["slave-priority"])
    return priorities


def _set_priority(environment: Environment, state: RedisState, priority: int) -> None:
    with _connected(environment, state) as client:
        send(client, "CONFIG", "SET", "replica-priority", str(priority))


WRITE_PAUSE_S = 1.0
"""The pause of writes while the replica catches up. It is renewed until then.

A pause also stops the messages of Sentinels. If this command was killed and the pause lasted longer
than `down-after`, they would replace a healthy master.
"""
PAUSE_S = 8.0
"""The longest pause of writes after the request for a failover. Redis ends it by itself."""
CATCH_UP_S = 2.0
PROMOTED_S = 4.0
MOMENT_MS = (700, 750)
"""The best age of a Sentinel's last INFO from the replica for a request. During a failover it sends
INFO every second, and needs three ticks of up to 100 ms: start, choice of the replica, command."""
MOMENT_WITHIN_S = 11.0
"""Sentinel sends INFO every 10 s at least, and notes the reply in its next tick."""
NAMED_WITHIN_S = 4.0
CHILD_S = 60
POLL_S = 0.01
NONE_AGREES = "the Sentinels do not agree on the master"


class Superseded(CheckFailed):
    """A failover has replaced the new master before the switchover ended."""


@dataclass(frozen=True)
class Timing:
    """The times of a switchover, in seconds."""

    at_s: float
    """When the pause of writes began, by this machine's clock."""
    held_s: float
    """The longest time for which writes were paused."""
    named_s: float | None = None
    """When all Sentinels named the new master, after `at_s`; null if one was late."""
    was_asked_early: bool | None = None
    """The Sentinel sent INFO to the replica just before its promotion, and the next one a second
    later; null after a hand-over."""
    by_handover: bool = False
    """The guard of the old master has collected the votes and promoted the replica."""
    declined: str | None = None
    """Why the guard has left it to a Sentinel despite `sentinel.handover`."""

    def including(self, earlier: "Timing") -> "Timing":
        """Return the times with the pause of an earlier attempt, and counted from its start."""
        named_s = self.named_s and self.named_s + self.at_s - earlier.at_s
        return replace(
            self, at_s=earlier.at_s, held_s=earlier.held_s + self.held_s, named_s=named_s
        )


@dataclass(frozen=True)
class Switchover:
    """What a switchover did."""

    old_master: str
    """The old master."""
    new_master: str
    """The new master."""
    timing: Timing
    """The times of the switchover."""

    def __str__(self) -> str:
        timing = self.timing
        text = (
            f"switched the master from {self.old_master} to {self.new_master}; "
            f"writes were paused for {timing.held_s:.2f} s"
        )
        if timing.named_s is not None:
            text += f"; all Sentinels reported the new master after {timing.named_s:.2f} s"
        if timing.was_asked_early:
            text += "; the Sentinel had read its role just before the promotion"
        if timing.declined:
            text += f"; the guard did not hand over: {timing.declined}"
        return text


_RECORDED: ContextVar[list[Switchover] | None] = ContextVar("switchovers", default=None)


@contextmanager
def record_switchovers() -> Iterator[list[Switchover]]:
    """Collect all switchovers that happen in the block."""
    switchovers: list[Switchover] = []
    token = _RECORDED.set(switchovers)
    try:
        yield switchovers
    finally:
        _RECORDED.reset(token)


@patience.patient()
def switch_over(
    environment: Environment,
    to: str | None = None,
    *,
    snapshot: Snapshot | None = None,
    log: Log = no_log,
) -> Switchover:
    """Make another node master: `to`, or the one that Sentinel prefers.

    Args:
        snapshot: the state after the last change.

    Raises:
        CheckFailed: the inventory excludes this node, the cluster is not healthy, the replica is
            too far behind or cannot repair its files, or Sentinel refuses; nothing has changed.
        Superseded: another node is master in the end, perhaps the old one.
        TimedOut: a step took too long; writes are not paused any more.
    """
    if to and not environment.node(to).spec.priority:
        raise CheckFailed(f"{to} has `priority = 0` in the inventory, so it cannot be master")
    before = wait.wait_settled(environment, wait.LEARNS_S, snapshot=snapshot)
    if _wait_for_child(environment, before.masters[0], log):
        before = wait.wait_settled(environment, wait.LEARNS_S)
    old, new = before.masters[0], _intact_target(environment, before, to, log)
    old_node = environment.node(old.name)
    saved = persist.read_saved(environment, before)
    try:
        timing = _switch(environment, before, new)
        # The Sentinels may rewrite the servers' files until the set is healthy.
        after = wait.wait_healthy(environment)
    finally:
        persist.save_role(environment, saved)
    if after.master != new.name:
        raise Superseded(
            f"{new.name} became master, but a failover has replaced it with {after.master}",
            fix=f"check the load of {new.name}, and repeat the command",
        )
    cluster_client.disconnect_clients(environment, old_node)  # some may have returned
    switchover = Switchover(old.name, new.name, timing)
    if (recorded := _RECORDED.get()) is not None:
        recorded.append(switchover)
    return switchover


def _wait_for_child(environment: Environment, master: RedisState, log: Log) -> bool:
    """Wait while the master could not disconnect its clients; return True if there was a wait.

    Direct clients would hang until their timeout, or until the child exits.
    """

    def can_disconnect() -> bool:
        with _connected(environment, master) as client:
            info: Any = client.info()
            is_affected = hides_kills(str(info["redis_version"])) and has_child(info)
            return not (is_affected and any(map(cluster_client.is_client, client.client_list())))

    if can_disconnect():
        return False
    log(
        f"{master.name}: waiting up to {CHILD_S} s for a rewrite or snapshot, "
        "during which Redis 7.0 cannot disconnect its clients"
    )
    what = f"{master.name} has finished its rewrite or snapshot"
    if not poll(can_disconnect, what=what, timeout_s=CHILD_S, interval_s=wait.SLOW_POLL_S):
        log(f"{master.name}: switching anyway; direct clients may hang until their own timeout")
    return True


def _switch(environment: Environment, before: Snapshot, new: RedisState) -> Timing:
    """Switch through the master's guard if it can hand over, otherwise through a Sentinel."""
    if not environment.topology.sentinel.handover:
        return _switch_by_sentinel(environment, before, new)
    start_s, aborted = now_s(), None
    try:
        return _switch_by_guard(environment, before, new)
    except handover.Aborted as reason:
        wait.wait_for(environment, _accepts_writes)  # the master may have stepped down already
        declined, aborted = str(reason), Timing(reason.at_s, now_s() - reason.at_s)
    except NotApplicable as reason:
        declined = str(reason)
    before = wait.wait_settled(environment, wait.SETTLE_S)
    if before.master == new.name:  # the guard had promoted it, or a failover has
        return replace(aborted or Timing(start_s, now_s() - start_s), declined=declined)
    timing = _switch_by_sentinel(environment, before, _choose_target(before, new.name))
    return replace(timing.including(aborted) if aborted else timing, declined=declined)


def _accepts_writes(snapshot: Snapshot) -> bool:
    """Return True if the master that the Sentinels name accepts writes."""
    named = snapshot.named_master()
    return any(master.name == named and not master.refusal for master in snapshot.masters)


def _switch_by_sentinel(environment: Environment, before: Snapshot, new: RedisState) -> Timing:
    old = before.masters[0]
    with prefer(environment, before, new):
        timing = _switch_once(environment, before, old, new)
        if timing.named_s is not None:  # no Sentinel sends clients back to the old master
            cluster_client.disconnect_clients(environment, environment.node(old.name))
    return timing


def _switch_by_guard(environment: Environment, before: Snapshot, new: RedisState) -> Timing:
    """Switch by a hand-over. The guard reports its times by its own node's clock."""
    old = before.masters[0]
    result = handover.request(environment.node(old.name), new.address)
    at_s = now_s() - result.held_s if old.clock_s is None else result.at_s - old.clock_s
    is_named = _wait_announced(environment, before, new) is not None
    return Timing(at_s, result.held_s, result.held_s if is_named else None, by_handover=True)


def _intact_target(
    environment: Environment, snapshot: Snapshot, to: str | None, log: Log
) -> RedisState:
    """Choose a replica with intact append-only files, or else have the chosen one rewrite them."""

    def find_damage(replica: RedisState) -> str:
        with suppress(ServerRefused, Unreachable), _connected(environment, replica) as client:
            return data_files.find_damage(client, environment.node(replica.name))
        return ""

    damage = for_each(snapshot.replicas, find_damage)
    new = _choose_target(snapshot, to, {name for name in damage if damage[name]})
    if damage[new.name]:
        with _connected(environment, new) as client:
            data_files.repair(client, environment.node(new.name), damage[new.name], log)
    return new


def _choose_target(snapshot: Snapshot, to: str | None, damaged: Collection[str] = ()) -> RedisState:
    candidates = [
        node for node in snapshot.replicas if node.priority > 0 and node.running_priority != 0
    ]
    if to is not None:
        candidates = [node for node in candidates if node.name == to]
        if snapshot.master == to:
            raise CheckFailed(f"{to} is master already")
    if not candidates:
        if any(node.is_in_maintenance and to in (None, node.name) for node in snapshot.replicas):
            raise CheckFailed(
                f"{to or 'the next master'} is in maintenance, and cannot be promoted"
            )
        raise CheckFailed(f"{to} cannot be made master" if to else "no replica can be made master")
    old, ahead = snapshot.masters[0], logs.ahead_s
    new = min(
        candidates,
        key=lambda node: (ahead(node, old) > 0, node.name in damaged, node.priority, node.name),
    )
    if ahead(new, old) > 0:
        raise CheckFailed(
            f"{logs.compare_clocks(new, old)}: {logs.EARLY_EXPIRY}; {logs.SYNC_CLOCKS}"
        )
    if not new.is_in_sync:
        raise CheckFailed(f"{new.name} is {new.lag_bytes} bytes behind: too far for a switchover")
    return new


def _switch_once(
    environment: Environment, before: Snapshot, old: RedisState, new: RedisState
) -> Timing:
    first = next(iter(before.agreeing()), None)  # it gets the first request for a failover
    if first is None:
        raise CheckFailed(NONE_AGREES)
    with (
        ExitStack() as stack,
        environment.journal.during("switchover", old.name, new.name),
        _connected(environment, old) as old_client,
        _connected(environment, new) as new_client,
        _sentinel(environment, first) as leader,
    ):
        # This has no effect, but its call count lets `monitor` tell a switchover from a failover.
        send(new_client, "CLIENT", "UNPAUSE")
        send(old_client, "PING")  # log in now: on a slow disk, that takes several syncs
        if patience.has_waited():
            wait.require_master(wait.snapshot_after_stall(environment), old.name)
        stack.enter_context(patience.suspended())  # a late request would outlast the pause
        poll(
            lambda: _is_just_before_next_info(leader, new),
            timeout_s=MOMENT_WITHIN_S,
            interval_s=POLL_S,
        )
        start_s = now_s()
        with _writes_paused(old_client, new_client, new.name):
            request_s = now_s()
            ask_sentinel(environment, before)
            _wait_for_promotion(new_client, new.name)
            was_asked_early = _has_read_role_since(leader, new, request_s)
            _replicate_from(environment, before, new)
        _wait_for_replicas(new_client, environment.topology.redis.min_replicas_to_write)
        paused_s = now_s() - start_s
        named_s = _wait_announced(environment, before, new)
        return Timing(start_s, paused_s, named_s and named_s - start_s, was_asked_early)


def _is_just_before_next_info(leader: SentinelClient, new: RedisState) -> bool:
    """Return True if a failover started now would promote the replica just before the next INFO."""
    start_s = now_s()
    age_ms = leader.last_info_ms(new.address, new.port)
    commands_ms = 2 * (now_s() - start_s) * 1000  # CLIENT PAUSE and SENTINEL FAILOVER come first
    return MOMENT_MS[0] <= age_ms + commands_ms < MOMENT_MS[1]


def _has_read_role_since(leader: SentinelClient, new: RedisState, since_s: float) -> bool:
    with suppress(Unreachable):  # after a slow promotion, it may list it as the master already
        return leader.last_info_ms(new.address, new.port) < (now_s() - since_s) * 1000
    return False


def _wait_announced(environment: Environment, before: Snapshot, new: RedisState) -> float | None:
    """Wait until all Sentinels report the new master; return the time, None if one is late."""

    def is_named(state: SentinelState) -> bool:
        with suppress(Unreachable), _sentinel(environment, state) as sentinel:
            return poll(
                lambda: sentinel.address() == (new.address, new.port),
                timeout_s=NAMED_WITHIN_S,
                interval_s=POLL_S,
            )
        return False

    return now_s() if all(map(is_named, before.sentinels)) else None


@contextmanager
def _writes_paused(old_client: redis.Redis, new_client: redis.Redis, name: str) -> Iterator[None]:
    """Pause the writes of the master; the block begins when the replica has all its data."""

    def missing_bytes() -> int:
        _pause_writes(old_client, WRITE_PAUSE_S)
        return int(send(old_client, "ROLE")[1]) - int(send(new_client, "ROLE")[4])

    try:
        wait_until(
            missing_bytes,
            accept=lambda missing: missing == 0,
            show=lambda missing: f"{missing} bytes behind",
            what=f"{name} has caught up",
            timeout_s=CATCH_UP_S,
            interval_s=0.005,
        )
        _pause_writes(old_client, PAUSE_S)
        yield
    finally:
        # Sentinel may have closed the connection, or be making the server save its configuration.
        for _ in range(2):
            with suppress(redis.ConnectionError, redis.TimeoutError):
                send(old_client, "CLIENT", "UNPAUSE")
                break


def _wait_for_promotion(client: redis.Redis, name: str) -> None:
    def read_role() -> str:
        try:
            return str(send(client, "ROLE")[0])
        except redis.ConnectionError:  # Sentinel closes all connections of a node it promotes
            return "cut off"
        except redis.TimeoutError:  # and makes it save its configuration
            return "busy"

    wait_until(
        read_role,
        accept=lambda role: role == "master",
        what=f"{name} is promoted",
        timeout_s=PROMOTED_S,
        interval_s=POLL_S,
    )


def _wait_for_replicas(master: redis.Redis, needed: int) -> None:
    """Give a new master time to get the replicas without which it refuses writes."""

    def has_replicas() -> bool:
        with suppress(redis.ConnectionError, redis.TimeoutError):  # cut off, or busy with its disk
            info: Any = master.info("replication")
            return bool(info.get("min_slaves_good_slaves", needed) >= needed)
        return False

    poll(has_replicas, timeout_s=PAUSE_S, interval_s=POLL_S)


def _pause_writes(client: redis.Redis, duration_s: float) -> None:
    send(client, "CLIENT", "PAUSE", str(int(duration_s * 1000)), "WRITE")


def ask_sentinel(environment: Environment, snapshot: Snapshot) -> None:
    """Start a failover (SENTINEL FAILOVER).

    The request goes to the Sentinels that agree with the others, until one of them answers.

    Raises:
        CheckFailed: the Sentinel refuses, or none answers.
    """
    reason = NONE_AGREES
    for state in snapshot.agreeing():
        try:
            with _sentinel(environment, state) as sentinel:
                return sentinel.failover()
        except Unreachable as error:
            reason = str(error)
    raise CheckFailed(reason)


def _replicate_from(environment: Environment, before: Snapshot, new: RedisState) -> None:
    """Make all others replicas of the new master, the old one first; Sentinel takes longer."""
    for state in (*before.masters, *before.replicas):
        if state.name != new.name:
            _make_replica(environment, state, new)


def _make_replica(environment: Environment, state: RedisState, master: RedisState) -> None:
    """Release a server and send REPLICAOF. Its guard would first wait for the Sentinels."""

    def follow(client: redis.Redis) -> None:
        pipeline = client.pipeline()
        send(pipeline, "CONFIG", "SET", *state.login)
        send(pipeline, "REPLICAOF", master.address, str(master.port))
        pipeline.execute()

    cluster_client.with_reconnects(environment, environment.node(state.name), follow)


def _connected(environment: Environment, state: RedisState) -> AbstractContextManager[redis.Redis]:
    return redis_client(environment, environment.node(state.name))


def _sentinel(
    environment: Environment, state: SentinelState
) -> AbstractContextManager[SentinelClient]:
    return sentinel_client(environment, environment.node(state.node), state.port)
