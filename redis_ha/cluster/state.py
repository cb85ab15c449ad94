"""The state of all Redis servers and Sentinels at one moment."""

from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Annotated, Any

from pydantic import BeforeValidator, PlainSerializer

from redis_ha.errors import Diagnosis
from redis_ha.version import Version

IN_SYNC_BYTES = 1 << 20
"""The lag up to which a replica counts as in sync: a moment of heavy writing."""

SHARED_SETTINGS = ("quorum", "down-after-milliseconds", "failover-timeout")
"""Settings that must be equal on all Sentinels, by their names in SENTINEL MASTER."""

SavedDiagnosis = Annotated[
    Diagnosis, PlainSerializer(str), BeforeValidator(lambda sentence: {"problem": sentence})
]
"""Records store a diagnosis as its sentence."""

NO_FAILOVER = "cannot take part in a failover"


@dataclass(frozen=True)
class MissingPermission:
    """A command that Sentinel's user may not run on a Redis.

    Args:
        rule: the ACL rule that permits it.
        effect: the effect on that Redis, in words.
        is_unknown: the server does not have the command, because it was renamed.
        is_managed: redis-ha manages this user's permissions.
    """

    user: str
    command: str
    rule: str
    effect: str = NO_FAILOVER
    is_unknown: bool = False
    is_managed: bool = False


@dataclass(frozen=True)
class UnexpectedServer:
    """A server that a Sentinel lists, but that is not in the inventory.

    Args:
        kind: `replica` or `Sentinel`.
        address: with its port, which is 0 if it announced none.
        lives: a Sentinel can reach it.
        priority: the `replica-priority` of a running replica; 0 is never promoted.
    """

    kind: str
    address: str
    lives: bool
    priority: int = 0


@dataclass(frozen=True)
class RedisState:
    """The state of one Redis; offsets in bytes of the replication stream.

    Args:
        role: `master`, `replica`, `down` if it does not answer, `unknown` if it refuses INFO.
        priority: its `replica-priority` in the inventory.
        link: the state of a replica's link to its master.
        server: the product, Redis or Valkey.
        follows: the address of a replica's master; None until its guard has admitted it.
        running_priority: the current `replica-priority`, None if unknown.
        is_in_maintenance: its guard keeps that priority at 0 for maintenance.
        is_priority_pending: its guard keeps that priority at 0 only until it has seen the sync end.
        refusal: which commands it refuses, and why.
        stays_refused: the refusal will not clear without an operator.
        is_locked: it rejects the environment's password.
        is_held: it cannot log in to a master until its guard releases it; None if unknown.
        busy_s: a lower bound for how long a script or function has blocked it.
        denials: the permissions that the Sentinels' user is missing.
        refused_login_s: the seconds since the last failed login, None if there was none.
        serves: the addresses of its replicas, with ports.
        settings: CONFIG GET, with passwords; empty if it is not permitted. For a held server,
            they contain the login that its guard will set when it may replicate.
        users: ACL LIST, with password hashes.
        clock_s: its time of day when this machine's clock (`wait.now_s`) was 0, None if unknown.
            Subtracting the values of two nodes gives their clock skew.
        info: INFO.
    """

    name: str
    address: str
    role: str
    port: int
    priority: int
    link: str | None = None
    offset: int | None = None
    lag_bytes: int | None = None
    version: str | None = None
    server: str | None = None
    follows: str | None = None
    is_syncing: bool = False
    running_priority: int | None = None
    is_in_maintenance: bool = False
    is_priority_pending: bool = False
    refusal: SavedDiagnosis | None = None
    stays_refused: bool = False
    is_locked: bool = False
    is_held: bool | None = None
    busy_s: float | None = None
    denials: tuple[MissingPermission, ...] = ()
    refused_login_s: float | None = None
    serves: tuple[str, ...] = ()
    settings: Mapping[str, str] = field(default_factory=dict, repr=False, compare=False)
    users: tuple[str, ...] = field(default=(), repr=False, compare=False)
    clock_s: float | None = field(default=None, compare=False)
    info: Mapping[str, Any] = field(default_factory=dict, repr=False, compare=False)

    @property
    def uptime_s(self) -> float | None:
        """Return the seconds since its start, None if unknown."""
        return self.info.get("uptime_in_seconds")

    @property
    def clients(self) -> int:
        return int(self.info.get("connected_clients", 0))

    @property
    def max_clients(self) -> int:
        """Return `maxclients`, 0 if unknown."""
        return int(self.info.get("maxclients", 0))

    @property
    def login(self) -> tuple[str, ...]:
        """Return the arguments of CONFIG SET that let a held server log in to a master."""
        user, password = (self.settings.get(name, "") for name in ("masteruser", "masterauth"))
        return "masteruser", user, "masterauth", password

    @property
    def is_down(self) -> bool:
        """Return True if it does not answer."""
        return self.role == "down"

    @property
    def has_lost_folder(self) -> bool:
        """Return True if its data folder was deleted while it was running."""
        return self.settings.get("dir") == ""

    @property
    def has_error(self) -> bool:
        """Return True if it does not answer, or refuses commands from clients or Sentinels."""
        return self.is_down or self.refusal is not None

    @property
    def server_version(self) -> Version | None:
        """Return its product and version, None if it does not answer."""
        return Version(self.server, self.version) if self.server and self.version else None

    @property
    def is_in_sync(self) -> bool:
        """Return True for a connected replica that lags by at most `IN_SYNC_BYTES`."""
        return self.link == "up" and not self.is_syncing and (self.lag_bytes or 0) <= IN_SYNC_BYTES


UNREACHABLE = frozenset({"s_down", "disconnected"})
"""The flags of a server that a Sentinel cannot reach."""
HEARD_S = 5.0
"""Sentinel does not promote a replica whose last reply to PING is older than this."""


@dataclass(frozen=True)
class KnownServer:
    """A server as one Sentinel sees it.

    Args:
        node: its name, None if it is not in the inventory.
        flags: Sentinel's flags, such as `slave`, `s_down`, `disconnected`.
        unheard_s: the seconds since its last reply to PING.
        down_s: how long the Sentinel has considered it down, in seconds.
        unlinked_s: the seconds since a replica lost the link to its master.
    """

    node: str | None
    address: str
    port: int
    flags: tuple[str, ...]
    unheard_s: float = 0.0
    down_s: float = 0.0
    unlinked_s: float = 0.0

    @property
    def is_usable(self) -> bool:
        """Return True if the Sentinel is connected to it and gets replies."""
        return not UNREACHABLE & set(self.flags)

    @property
    def is_heard(self) -> bool:
        """Return True if it has replied recently; `down-after-milliseconds` may be minutes."""
        return self.is_usable and self.unheard_s <= HEARD_S


@dataclass(frozen=True)
class SentinelState:
    """The state of one Sentinel and its view of the environment's master.

    Args:
        replicas: the known replicas of the inventory, with the priorities that it has read.
        error: why its state is unknown.
        refusal: the same as `error`, but only if it answered with an error.
        myid: the ID by which the other Sentinels identify it.
        settings: the current values of `SHARED_SETTINGS`, times in ms.
        master_seen, replicas_seen, peers_seen: its entries for the master, the replicas and
            the other Sentinels.
        refused_login_s: the seconds since the last failed login, None if there was none.
        strangers: known servers that are not in the inventory.
        running: SENTINEL MASTER and SENTINEL CONFIG GET, with passwords.
        users: as in `RedisState`.
        uptime_s: the seconds since its start, None if unknown.
        is_locked: it rejects the environment's password.
        clients, max_clients: the number of its connections, and their limit; 0 if unknown.
    """

    node: str
    port: int
    master: str | None
    quorum_ok: bool
    epoch: int = -1
    replicas: tuple[tuple[str, int], ...] = ()
    known_sentinels: int = 0
    is_in_tilt: bool = False
    error: SavedDiagnosis | None = None
    refusal: SavedDiagnosis | None = None
    myid: str | None = None
    settings: Mapping[str, int] = field(default_factory=dict)
    master_seen: KnownServer | None = None
    replicas_seen: tuple[KnownServer, ...] = ()
    peers_seen: tuple[KnownServer, ...] = ()
    refused_login_s: float | None = None
    strangers: tuple[UnexpectedServer, ...] = ()
    running: Mapping[str, str] = field(default_factory=dict, repr=False, compare=False)
    users: tuple[str, ...] = field(default=(), repr=False, compare=False)
    uptime_s: float | None = field(default=None, compare=False)
    is_locked: bool = False
    server_version: Version | None = field(default=None, compare=False)
    clients: int = field(default=0, compare=False)
    max_clients: int = field(default=0, compare=False)

    @property
    def name(self) -> str:
        return f"{self.node}:{self.port}"

    @property
    def servers_seen(self) -> tuple[KnownServer, ...]:
        """Return its entries for the master and the replicas."""
        return tuple(filter(None, (self.master_seen, *self.replicas_seen)))

    @property
    def peers(self) -> dict[str, bool]:
        """Map the inventory's Sentinels that it has discovered to whether it can reach them."""
        return {f"{peer.node}:{peer.port}": peer.is_usable for peer in self.peers_seen if peer.node}

    def can_use(self, node: RedisState) -> bool:
        """Return True if it has discovered a Redis and gets replies from it."""
        is_known = node.name in (self.master, *dict(self.replicas))
        return is_known and all(
            entry.is_heard for entry in self.servers_seen if entry.node == node.name
        )

    @property
    def set_back_s(self) -> float:
        """Return how far its clock was set back, judging by replies dated in the future."""
        return max([0.0, *(-server.unheard_s for server in self.servers_seen)])

    @property
    def known_replicas(self) -> int:
        """Return the number of known replicas, including those outside the inventory."""
        return len(self.replicas) + len(self.strangers_of("replica"))

    def strangers_of(self, kind: str) -> list[UnexpectedServer]:
        return [server for server in self.strangers if server.kind == kind]


@dataclass(frozen=True)
class Snapshot:
    """The state of all nodes and Sentinels at the same time.

    Args:
        watched: the inventory's values of `SHARED_SETTINGS`; empty for existing servers.
        stopped: the nodes that the provider reports as not running. They are not queried.
    """

    nodes: tuple[RedisState, ...]
    sentinels: tuple[SentinelState, ...]
    quorum: int
    watched: Mapping[str, int] = field(default_factory=dict)
    stopped: frozenset[str] = frozenset()

    @property
    def is_managed(self) -> bool:
        """Return True if the servers belong to an inventory, False for an existing set."""
        return bool(self.watched)

    @property
    def masters(self) -> list[RedisState]:
        return [node for node in self.nodes if node.role == "master"]

    @property
    def master(self) -> str | None:
        """Return the name of the master, None if there is none or more than one."""
        return self.masters[0].name if len(self.masters) == 1 else None

    @property
    def replicas(self) -> list[RedisState]:
        return [node for node in self.nodes if node.role == "replica"]

    @property
    def versions(self) -> dict[str, Version]:
        """Return the versions of the servers that answer, by name."""
        return {node.name: node.server_version for node in self.nodes if node.server_version}

    @property
    def silent(self) -> set[tuple[str, int]]:
        """Return the node and port of each Redis that is down, and each Sentinel with an error."""
        down = {(node.name, node.port) for node in self.nodes if node.is_down}
        return down | {
            (sentinel.node, sentinel.port) for sentinel in self.sentinels if sentinel.error
        }

    def version_at(self, node: str, port: int | None) -> Version | None:
        """Return the version of the Redis or Sentinel at a port, None if it does not answer."""
        versions = {(node.name, node.port): node.server_version for node in self.nodes}
        versions |= {
            (sentinel.node, sentinel.port): sentinel.server_version for sentinel in self.sentinels
        }
        return versions.get((node, port or 0))

    def replicas_of(self, sentinel: SentinelState) -> tuple[tuple[str, int], ...]:
        """Return the replicas that a Sentinel should know, with their current priorities."""
        return tuple(
            sorted(
                (node.name, node.running_priority)
                for node in self.nodes
                if node.name != sentinel.master and node.running_priority is not None
            )
        )

    @property
    def majority_master(self) -> str | None:
        """Return the node that more than half of all Sentinels report as master, or None."""
        votes = Counter(sentinel.master for sentinel in self.sentinels if sentinel.master)
        return next(
            (name for name, count in votes.items() if 2 * count > len(self.sentinels)), None
        )

    def named_master(self) -> str | None:
        """Return the master that most of the Sentinels with the newest epoch report."""
        newest = self._newest_epoch
        votes = Counter(
            sentinel.master
            for sentinel in self.sentinels
            if sentinel.master and sentinel.epoch == newest
        )
        return votes.most_common(1)[0][0] if votes else None

    def agreeing(self) -> list[SentinelState]:
        """Return the Sentinels that report that master with the newest epoch and are not in TILT.

        Sentinels with a quorum come first.
        """
        master, newest = self.named_master(), self._newest_epoch
        agree = [
            sentinel
            for sentinel in self.sentinels
            if master and (sentinel.master, sentinel.epoch) == (master, newest)
            if not sentinel.is_in_tilt
        ]
        return sorted(agree, key=lambda sentinel: not sentinel.quorum_ok)

    @property
    def _newest_epoch(self) -> int:
        return max((sentinel.epoch for sentinel in self.sentinels if sentinel.master), default=-1)
