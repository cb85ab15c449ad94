"""Let the first node replicate from the source, and the other nodes from the first.

No guard runs during a move, so this module does their part: a server is held, and is released only
for a handshake with a master that was just checked. A link that breaks therefore stays down, and a
source that restarts empty cannot erase the copy.
"""

from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass

from redis_ha.cluster.changing import data_files
from redis_ha.cluster.reading import phases
from redis_ha.cluster.reading.client import redis_client, send, with_long_timeout
from redis_ha.cluster.reading.redis_replies import replica_entries
from redis_ha.cluster.state import IN_SYNC_BYTES
from redis_ha.concurrency import for_each
from redis_ha.errors import (
    CheckFailed,
    ServerRefused,
    SeveralFailed,
    TimedOut,
    Unreachable,
    WrongPassword,
)
from redis_ha.guard.view import BLOCKED_USER, NO_MASTER
from redis_ha.kinds import Kind
from redis_ha.move import checks
from redis_ha.move.source import FIXES, Info, Source
from redis_ha.move.source import NAME as SOURCE
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.nodes.tls import NODE_CA, NODE_FOLDER
from redis_ha.nodes.unfinished_move import PURGE
from redis_ha.places import CMD
from redis_ha.providers import Log
from redis_ha.text import MIB
from redis_ha.wait import now_s, poll, ticks

INTERVAL_S = 0.1
REPORT_S = 5
"""The shortest time between two progress lines."""
START_S = 60
"""How long a Redis may take to listen after its start."""
HANDSHAKE_S = 20
"""How long the first link to the source may take to appear."""
OUTAGE_S = 600
"""How long the copy may stall afterwards, for example while a machine reboots."""
MAX_SYNCS = 3
SOURCE_CA = f"{NODE_FOLDER}/source-ca.crt"
"""The CAs of the set and of a source with TLS, on the first node."""
Settings = Mapping[str, str]


@dataclass(frozen=True)
class CopyState:
    """The INFO of the source, and of each node shortly afterwards."""

    source: Info
    nodes: Mapping[str, Info]

    def has_reached(self, name: str, offset: int) -> bool:
        """Return True if a node is linked, and has the source's writes up to this offset."""
        info = self.nodes[name]
        has_history = _is_linked(info) and info["master_replid"] == self.source["master_replid"]
        return has_history and info["slave_repl_offset"] >= offset

    def is_in_sync(self, name: str) -> bool:
        """Return True if a node is missing only the most recent writes."""
        return self.has_reached(name, self.source["master_repl_offset"] - IN_SYNC_BYTES)

    def activity(self, name: str) -> str:
        """Return what a node still has to do; it is empty once the node is ready."""
        info = self.nodes[name]
        if info["loading"]:
            return f"loading the snapshot ({info['loading_loaded_bytes'] / MIB:,.0f} MiB)"
        if _is_syncing(info):
            return f"receiving the snapshot ({info['master_sync_read_bytes'] / MIB:,.0f} MiB)"
        if not _is_linked(info):
            return "waiting for its master"
        if not self.is_in_sync(name):
            return "catching up"
        return "" if _has_written(info) else "writing its append-only file"

    @property
    def is_ready(self) -> bool:
        return not any(map(self.activity, self.nodes))

    @property
    def counters(self) -> list[object]:
        """Return the figures that change while a snapshot is written, sent or loaded."""
        infos = {SOURCE: self.source, **self.nodes}
        return [item for name, info in infos.items() for item in phases.of_server(name, info)]

    def __str__(self) -> str:
        return "; ".join(f"{name}: {self.activity(name) or 'ready'}" for name in self.nodes)


def _is_linked(info: Info) -> bool:
    return info.get("master_link_status") == "up"


def _is_syncing(info: Info) -> bool:
    return bool(info.get("master_sync_in_progress"))


def _has_written(info: Info) -> bool:
    """Return True if the data are on disk. After a full sync, that takes a complete rewrite."""
    is_rewriting = info["aof_rewrite_in_progress"] or info["aof_rewrite_scheduled"]
    statuses = {info["aof_last_bgrewrite_status"], info["aof_last_write_status"]}
    return bool(info["aof_enabled"]) and not is_rewriting and statuses == {"ok"}


def first_node(environment: Environment) -> Node:
    """Return the node that copies the source, and then becomes master."""
    return environment.node(environment.topology.first_master.name)


def read_nodes(environment: Environment) -> dict[str, Info]:
    """Return the INFO of each Redis."""

    def read(node: Node) -> Info:
        with redis_client(with_long_timeout(environment), node) as client:
            return dict(client.info())

    return for_each(environment.redis_nodes, read)


def wait_for_nodes(environment: Environment) -> dict[str, Info]:
    """Return the INFO of each Redis. A local one may not listen yet when its start returns."""

    def read() -> dict[str, Info]:
        try:
            return read_nodes(environment)
        except (Unreachable, SeveralFailed):
            return {}

    return poll(read, timeout_s=START_S) or read_nodes(environment)


def hold(environment: Environment, node: Node) -> None:
    """Block new syncs, as after a start. An established link stays up."""
    _configure(environment, node, {**_own_login(environment, node), "masteruser": BLOCKED_USER})


def detach(environment: Environment) -> None:
    """Make the first node forget the source, unless it already has another role or master."""
    first = first_node(environment)
    with redis_client(with_long_timeout(environment), first) as client:
        info = client.info("replication")
        host, port = str(info.get("master_host")), info.get("master_port")
        is_own = environment.node_at(host) and port == environment.topology.redis.port
        if port and not is_own:
            hold(environment, first)
            send(client, "REPLICAOF", *NO_MASTER)


def _own_login(environment: Environment, node: Node) -> Settings:
    account = environment.accounts.of("redis", "replica")
    login = {"masteruser": account.user, "masterauth": account.password}
    tls = {"tls-replication": "yes", "tls-ca-cert-file": node.path(NODE_CA)}
    return login | tls if environment.tls.is_used else login


def _configure(environment: Environment, node: Node, settings: Settings) -> None:
    with redis_client(with_long_timeout(environment), node) as client:
        send(client, "CONFIG", "SET", *(arg for pair in settings.items() for arg in pair))


class Replication:
    """Keeps the links of a move up, for as long as the source is the same process and a master.

    Attributes:
        has_begun: the source has accepted the first node.
    """

    def __init__(
        self, environment: Environment, source: Source, run_id: str, log: Log, *, has_begun: bool
    ) -> None:
        self._environment, self._source, self._run_id, self._log = environment, source, run_id, log
        self.has_begun = has_begun
        self._first = first_node(environment)
        self._released: dict[str, str] = {}
        """The run ID of each server that is released for a handshake, by node."""
        self._syncs: Counter[str] = Counter()
        """The links that each node has begun since it was last in sync."""
        self._earlier_syncs: int = source.info()["sync_full"]
        self._before_sync: CopyState | None = None
        """The last state in which the first node had no link, until it is in sync."""
        self._counters: object = None
        self._advanced_s = now_s()
        self._report, self._reported_s = "", -float(REPORT_S)

    def read(self) -> CopyState:
        """Return the state of all servers.

        Raises:
            CheckFailed: the source has restarted, or has become a replica.
        """
        source = self._source.info()
        if source["run_id"] != self._run_id or source["role"] != "master":
            change = "become a replica" if source["run_id"] == self._run_id else "restarted"
            raise CheckFailed(
                f"has {change} since the copy began, so the nodes keep their copy",
                server=SOURCE,
                fix=f"if the source has all data, run {PURGE} and move again; if it has lost "
                f"them, stop it first, and then `{CMD} up --data-from {self._first.name}` starts "
                "the set with the copy",
            )
        return CopyState(source, read_nodes(self._environment))

    def wait_ready(self) -> CopyState:
        """Replicate until all nodes have caught up, and have the data on their disks."""

        def check_files(node: Node) -> None:
            with redis_client(with_long_timeout(self._environment), node) as client:
                data_files.wait_complete(client, node, self._log)

        states = (self.step() for _ in ticks(INTERVAL_S))
        ready = next(state for state in states if state and state.is_ready)
        for_each(self._environment.redis_nodes, check_files)
        return ready

    def step(self, *, is_quiet: bool = False) -> CopyState | None:
        """Resume broken links; return the state, or None while a server does not answer.

        Raises:
            CheckFailed: the copy cannot continue.
        """
        try:
            state = self.read()
            for node in self._environment.redis_nodes:
                self._keep_link(node, state)
        except WrongPassword:
            raise
        except (Unreachable, ServerRefused, SeveralFailed) as error:
            self.hold_released()
            self._observe(f"waiting: {error.diagnosis.statement}", is_quiet=is_quiet)
            return None
        is_waiting_for_fork = self._first.address in _waiting_replicas(state.source)
        self.has_begun |= is_waiting_for_fork
        if state.is_ready or is_waiting_for_fork or self._has_advanced(state):
            self._advanced_s = now_s()
        self._observe(str(state), is_quiet=is_quiet)
        return state

    def hold_released(self) -> None:
        """Abort the pending handshakes of all nodes that answer."""
        for name in [*self._released]:
            try:
                hold(self._environment, self._environment.node(name))
            except Unreachable:
                continue
            del self._released[name]

    def _keep_link(self, node: Node, state: CopyState) -> None:
        info, name = state.nodes[node.name], node.name
        if _is_linked(info) or _is_syncing(info):
            self.has_begun = True
            if name in self._released:
                hold(self._environment, node)
                del self._released[name]
                self._syncs[name] += 1
            if state.is_in_sync(name):
                self._syncs[name], self._before_sync = 0, None
                self._repeat_failed_rewrite(node, info)
            return
        if node is self._first:
            self._before_sync = state
            self._require_snapshot(state.source)
        is_released = self._released.get(name) == info["run_id"]
        # The others keep their copy until the first node has the source's data again.
        has_master = node is self._first or state.has_reached(self._first.name, 0)
        if has_master and not (is_released or info["loading"]):
            self._syncs[name] += name in self._released  # it has crashed since its release
            if self._syncs[name] >= MAX_SYNCS:
                self._require_modules()
                raise _failed_syncs(node, is_first=node is self._first)
            self._release(node, info["run_id"])

    def _require_modules(self) -> None:
        """Explain a failed sync: Redis exits if a snapshot has the data of a missing module."""
        if state := self._before_sync:
            checks.require_modules(self._first.name, state.nodes[self._first.name], state.source)

    def _require_snapshot(self, source: Info) -> None:
        """Abort if a full sync has failed because the source could not write its snapshot."""
        has_tried = source["sync_full"] > self._earlier_syncs
        has_failed = (
            source["rdb_last_bgsave_status"] != "ok" and not source["rdb_bgsave_in_progress"]
        )
        if has_tried and has_failed and self._source.setting("repl-diskless-sync") == "no":
            raise CheckFailed(
                "cannot save the snapshot for the full sync, most often because its disk is full",
                server=SOURCE,
                fix=FIXES[Kind.DISK],
            )

    def _repeat_failed_rewrite(self, node: Node, info: Info) -> None:
        if info["aof_last_bgrewrite_status"] != "ok":
            with redis_client(with_long_timeout(self._environment), node) as client:
                data_files.write(client, node, data_files.REWRITE)

    def _release(self, node: Node, run_id: str) -> None:
        environment, address = self._environment, self._source.address
        if node is self._first:
            master, login = (address.host, address.port), self._source_login()
        else:
            master = self._first.address, environment.topology.redis.port
            login = _own_login(environment, node)
        self._released[node.name] = run_id
        with redis_client(with_long_timeout(environment), node) as client:
            # Only a change of master ends a pending attempt. The replication history stays.
            send(client, "REPLICAOF", *NO_MASTER)
            _configure(environment, node, login)
            send(client, "REPLICAOF", *map(str, master))

    def _source_login(self) -> Settings:
        login = dict(zip(("masteruser", "masterauth"), self._source.login, strict=True))
        if self._source.address.has_tls:
            return login | {"tls-ca-cert-file": self._first.path(SOURCE_CA)}
        return login | {"tls-replication": "no"} if self._environment.tls.is_used else login

    def _has_advanced(self, state: CopyState) -> bool:
        counters, self._counters = self._counters, state.counters
        return self.has_begun and counters != self._counters

    def _observe(self, report: str, *, is_quiet: bool) -> None:
        """Log the progress, and abort a copy that has stalled."""
        limit_s = OUTAGE_S if self.has_begun else HANDSHAKE_S
        if now_s() - self._advanced_s > limit_s:
            self._require_modules()
            raise TimedOut(
                f"the copy has made no progress for {limit_s} s ({report})",
                fix=f"`{CMD} logs.redis` shows the cause; fix it and repeat the command",
            )
        if not is_quiet and report != self._report and now_s() >= self._reported_s + REPORT_S:
            self._report, self._reported_s = report, now_s()
            self._log(report)


def _waiting_replicas(source: Info) -> list[str]:
    """Return the replicas that wait for a snapshot, perhaps behind a long save or rewrite."""
    return [entry["ip"] for entry in replica_entries(source) if entry["state"] == "wait_bgsave"]


def _failed_syncs(node: Node, *, is_first: bool) -> CheckFailed:
    place = "on the source" if is_first else "in `redis.directives`"
    return CheckFailed(
        f"has not caught up after {MAX_SYNCS} full syncs",
        server=node.name,
        fix=f"most often its master runs out of buffer for the writes during a sync: raise "
        f"`client-output-buffer-limit replica` {place}, and repeat the command",
    )
