"""The `sentinel` and `write-and-read` checks, and the switch back to the preferred master."""

import secrets
from contextlib import ExitStack, suppress
from dataclasses import asdict, dataclass
from itertools import cycle, starmap
from statistics import median, quantiles
from typing import Any

import redis
from redis.exceptions import MasterDownError

from redis_ha.cluster.changing import hung, switchover, wait
from redis_ha.cluster.judging import health
from redis_ha.cluster.reading import query
from redis_ha.cluster.reading.client import redis_client
from redis_ha.cluster.reading.patience import patient
from redis_ha.cluster.state import SentinelState, Snapshot
from redis_ha.drill.clients import EXPIRY_S
from redis_ha.errors import CheckFailed
from redis_ha.nodes.environment import Environment
from redis_ha.providers import Log, no_log
from redis_ha.roles.guard import CANDIDATE
from redis_ha.wait import now_s, wait_until


@patient()
def reset_master(environment: Environment, log: Log = no_log) -> str:
    """Switch over to the preferred master without losing writes; describe the result.

    Raises:
        Unreachable: the nodes are not running.
        CheckFailed: the set is not healthy, or Sentinel refuses.
    """
    environment.require_up()
    snapshot = query.read_snapshot(environment)
    if failures := health.failures(snapshot):
        failures += hung.known(environment)
        raise CheckFailed("the set is not healthy", details=[*map(str, failures)])
    preferred = environment.topology.first_master.name
    if snapshot.master == preferred:
        return f"{preferred} is master already"
    return str(switchover.switch_over(environment, preferred, snapshot=snapshot, log=log))


@dataclass(frozen=True)
class SentinelCheck:
    """One check of one Sentinel."""

    sentinel: str
    check: str
    ok: bool
    detail: str


@dataclass(frozen=True)
class SentinelReport:
    """All checks of all Sentinels."""

    provider: str
    checks: tuple[SentinelCheck, ...]

    @property
    def ok(self) -> bool:
        return bool(self.checks) and all(check.ok for check in self.checks)

    def as_json(self) -> dict[str, Any]:
        """Return the record."""
        return {**asdict(self), "ok": self.ok}


def check_sentinels(environment: Environment) -> SentinelReport:
    """Check the state that every Sentinel reports.

    An unexpected state is polled for a while, because Sentinels refresh it only every 10 s.
    """
    snapshot = wait.wait_at_most(environment, _is_final, wait.LEARNS_S)
    return SentinelReport(environment.choice.name, tuple(judge_sentinels(snapshot)))


def _is_final(snapshot: Snapshot) -> bool:
    """Return True if the Sentinels are up to date, or a peer also sees a silent one as down."""
    silent = {(sentinel.node, sentinel.port) for sentinel in snapshot.sentinels if sentinel.error}
    peers = (peer for sentinel in snapshot.sentinels for peer in sentinel.peers_seen)
    down = {(peer.node, peer.port) for peer in peers if "s_down" in peer.flags}
    return bool(silent & down) or health.priorities_known(snapshot)


def judge_sentinels(snapshot: Snapshot) -> list[SentinelCheck]:
    """Compare the state that each Sentinel reports with the nodes."""
    return [check for sentinel in snapshot.sentinels for check in _checks_of(sentinel, snapshot)]


def _replica_label(name: str, priority: int) -> str:
    """Omit the value that all candidates share: it would be mistaken for `nodes.priority`."""
    return name if priority == CANDIDATE else f"{name} (replica-priority {priority})"


def _checks_of(sentinel: SentinelState, snapshot: Snapshot) -> list[SentinelCheck]:
    if sentinel.error:
        return [SentinelCheck(sentinel.name, "answers", False, str(sentinel.error))]
    count, known = len(snapshot.sentinels), sentinel.known_sentinels
    unexpected = sentinel.strangers_of("replica")
    replicas = (*sentinel.replicas, *((server.address, server.priority) for server in unexpected))
    replica_text = ", ".join(starmap(_replica_label, replicas))
    has_master = snapshot.master is not None and sentinel.master == snapshot.master
    has_replicas = sentinel.replicas == snapshot.replicas_of(sentinel) and not unexpected
    return [
        SentinelCheck(sentinel.name, "master", has_master, f"names {sentinel.master}"),
        SentinelCheck(
            sentinel.name, "quorum", sentinel.quorum_ok, f"CKQUORUM, {snapshot.quorum} needed"
        ),
        SentinelCheck(sentinel.name, "sentinels", known == count, f"{known} of {count}"),
        SentinelCheck(sentinel.name, "replicas", has_replicas, replica_text or "none"),
    ]


WRITES = 200
ARRIVES_S = 5
POLL_S = 0.0002


@dataclass(frozen=True)
class Delay:
    """The time from the master's reply until a write arrives on a replica, in milliseconds."""

    replica: str
    read: int
    median_ms: float
    p99_ms: float
    max_ms: float


@dataclass(frozen=True)
class ReplicationReport:
    """The delays of all replicas."""

    provider: str
    master: str
    written: int
    replicas: tuple[Delay, ...]

    @property
    def ok(self) -> bool:
        return bool(self.replicas) and all(delay.read == self.written for delay in self.replicas)

    def as_json(self) -> dict[str, Any]:
        """Return the record."""
        return {**asdict(self), "ok": self.ok}


def write_and_read(environment: Environment, writes: int = WRITES) -> ReplicationReport:
    """Write to the master and read from every replica.

    Raises:
        CheckFailed: there is no master or no replica.
        TimedOut: a write did not arrive.
    """
    snapshot = query.read_snapshot(environment)
    if snapshot.master is None or not snapshot.replicas:
        raise CheckFailed(*health.problems(snapshot) or ["there is no replica to read from"])
    names = [snapshot.master, *(replica.name for replica in snapshot.replicas)]
    with ExitStack() as stack:
        clients = {
            name: stack.enter_context(redis_client(environment, environment.node(name)))
            for name in names
        }
        master = clients.pop(snapshot.master)
        delays: dict[str, list[float]] = {name: [] for name in clients}
        prefix = f"redis-ha:read:{secrets.token_hex(4)}"
        keys = [f"{prefix}:{number}" for number in range(writes)]
        for key, (replica, client) in zip(keys, cycle(clients.items())):
            delays[replica].append(_replication_delay_ms(master, client, replica, key))
        read = {name: _read_back(client, keys) for name, client in clients.items()}
        master.unlink(*keys)
    return ReplicationReport(
        environment.choice.name,
        snapshot.master,
        writes,
        tuple(_delay_summary(name, read[name], times) for name, times in delays.items()),
    )


def _replication_delay_ms(master: redis.Redis, replica: redis.Redis, name: str, key: str) -> float:
    master.set(key, key, ex=EXPIRY_S)
    start_s = now_s()

    def has_arrived() -> bool:
        with suppress(MasterDownError):  # its link is down
            return bool(replica.get(key) == key)
        return False

    wait_until(
        has_arrived,
        what=f"{key} arrives on {name}",
        timeout_s=ARRIVES_S,
        interval_s=POLL_S,
    )
    return (now_s() - start_s) * 1000


def _read_back(replica: redis.Redis, keys: list[str]) -> int:
    """Wait until a replica has all keys with their values; return their number."""
    return wait_until(
        lambda: sum(value == key for key, value in zip(keys, replica.mget(keys), strict=True)),
        accept=lambda count: count == len(keys),
        what="every write is on the replica",
        timeout_s=ARRIVES_S,
    )


def _delay_summary(name: str, read: int, times_ms: list[float]) -> Delay:
    p99 = quantiles(times_ms, n=100)[98] if len(times_ms) > 1 else times_ms[0]
    values = (median(times_ms), p99, max(times_ms))
    return Delay(name, read, *(round(value, 2) for value in values))
