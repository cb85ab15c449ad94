"""The recorded evidence of one injected fault; the verdict follows from it alone."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from enum import StrEnum
from statistics import median
from typing import Annotated

from pydantic import ConfigDict, PlainSerializer, TypeAdapter

from redis_ha.cluster.changing.switchover import Switchover
from redis_ha.cluster.reading.sentinel import PING_S
from redis_ha.cluster.state import Snapshot
from redis_ha.drill.timeline import Event
from redis_ha.drill.web_history import EditedPage


class CheckResult(StrEnum):
    """The result of a check; `unknown` counts as a failure."""

    VALID = "valid"
    INVALID = "invalid"
    UNKNOWN = "unknown"
    NOT_APPLICABLE = "not applicable"
    """The provider cannot inject this fault: the drill did not run."""


SEVERITY = (CheckResult.NOT_APPLICABLE, CheckResult.VALID, CheckResult.UNKNOWN, CheckResult.INVALID)
"""In rising order of severity."""


def worst(verdicts: Sequence[CheckResult]) -> CheckResult:
    """Return the most severe verdict, or `unknown` without any."""
    return max(verdicts, key=SEVERITY.index, default=CheckResult.UNKNOWN)


def middle(values: Sequence[float]) -> float | None:
    """Return the median, or None without values."""
    return median(values) if values else None


@dataclass(frozen=True)
class ClusterMember:
    """A node that has Redis, Sentinels, or both."""

    name: str
    """Name of the node."""
    sentinels: int
    """Number of Sentinels on it."""
    priority: int | None
    """`replica-priority` of its Redis by the inventory; null without Redis."""


@dataclass(frozen=True, kw_only=True)
class Injection:
    """The fault and the settings that decide its expected result."""

    master: str
    """The master before the fault."""
    targets: tuple[str, ...]
    """The nodes that the fault was injected on."""
    members: tuple[ClusterMember, ...]
    """Every node with Redis or a Sentinel."""
    takes_redis: bool
    """The other nodes cannot reach Redis on the targets."""
    takes_sentinels: bool
    """The other nodes cannot reach the Sentinels on the targets."""
    leads_to: str | None
    """The expected result if the master is a target; null if it follows from the other fields."""
    is_silent: bool
    """Connections stay open without a reply."""
    cuts: bool
    """A network partition: the targets keep running, separated from the other nodes."""
    loses_cache: bool
    """The targets lose data that was not yet flushed to disk."""
    down_after_s: float
    """`down-after-milliseconds` of the Sentinels, in seconds."""
    quorum: int
    """`quorum` of the Sentinels."""
    min_replicas: int
    """`min-replicas-to-write` during the fault."""
    max_lag_s: int
    """`min-replicas-max-lag`."""
    loads: bool = False
    """Redis on the targets restarts at once and loads its data."""
    reboot_s: float = 0.0
    """`master-reboot-down-after-period`: how long a restarted master may load its data before
    Sentinels treat it as down; 0 for no limit."""
    guards_ask: bool = False
    """The guards of the replicas ask for a failover while the master loads its data."""
    guards_take_over: bool = False
    """While the master loads its data, a replica's guard promotes its server and announces it."""
    hands_over: bool = False
    """The master's guard passes the role on after a crash, and in a switchover."""
    guards_announce: bool = False
    """The guard of a server that a Sentinel has promoted announces it at once."""
    ping_period_s: float = PING_S
    """The longest interval at which a Sentinel pings the servers."""
    guards_disconnect: bool = False
    """A guard closes the connections of clients when it demotes a master."""
    guards_fence: bool = False
    """The guard stops a master that is cut off from its replicas and the Sentinels."""
    syncs_always: bool = False
    """A write is on a disk before it is confirmed (`appendfsync always`, at least on replicas)."""

    @property
    def spared(self) -> tuple[str, ...]:
        """Return the nodes that are not targets."""
        return tuple(member.name for member in self.members if member.name not in self.targets)

    @property
    def redis_members(self) -> list[ClusterMember]:
        """Return the nodes that have a Redis."""
        return [member for member in self.members if member.priority is not None]

    @property
    def is_total_outage(self) -> bool:
        """Return True if every node with Redis is a target."""
        return {member.name for member in self.redis_members} <= set(self.targets)

    def sentinels(self, names: tuple[str, ...] | None = None) -> int:
        """Count the Sentinels on these nodes, by default on all."""
        return sum(
            member.sentinels for member in self.members if names is None or member.name in names
        )


@dataclass(frozen=True)
class ProxyUse:
    """The proxy through which the client `proxy` wrote."""

    node: str
    """Its node."""
    confirms: bool
    """By the inventory, it confirms writes. Then a loss makes the round invalid."""
    obstacle: str | None = None
    """Why the drill could not use it; null if it did."""


Keys = Annotated[frozenset[str], PlainSerializer(sorted)]


@dataclass(frozen=True, kw_only=True)
class Evidence:
    """All evidence except the history; times are seconds on the clock of the history."""

    name: str
    """Name of its files, without extension."""
    strike: Injection
    """The fault, its targets and the settings."""
    before: Snapshot
    """State of every Redis and Sentinel before the fault."""
    after: Snapshot
    """State of every Redis and Sentinel at the end."""
    fault_s: float
    """When the fault was injected."""
    healing_s: float
    """When the fault started to be undone."""
    healed_s: float
    """When the fault was undone."""
    converged_s: float | None
    """When the set was healthy again; null if it was not in time."""
    events: tuple[Event, ...]
    """Events of the Sentinels and role changes of the nodes."""
    survivors: dict[str, Keys] = field(repr=False)
    """The logged keys that each node has at the end. Nodes that did not reply are omitted."""
    ping_s: float
    """90th percentile of the response time of the slowest Redis before the fault."""
    load_share: float
    """Share of the full load."""
    switchovers: tuple[Switchover, ...] = ()
    """The switchovers during the drill. May be missing."""
    sessions: str | None = None
    """Session handler of the web nodes (`web.sessions`); null without visitors."""
    deadlines_s: dict[str, float] = field(default_factory=dict)
    """How long the pages of each kind of web client wait for the set. Kinds that do not wait are
    not listed. May be missing."""
    unasked: dict[str, str] = field(default_factory=dict)
    """Why the keys of a node could not be read, by node. May be missing."""
    stories: dict[str, EditedPage] = field(default_factory=dict)
    """The edited pages, by path, 30 s after the last edit."""
    declined: str | None = None
    """Why the guard of the master did not hand over; null if it did, or did not try."""
    used_proxy: ProxyUse | None = None
    """The proxy of the drill; null if the set has none. May be missing."""

    __pydantic_config__ = ConfigDict(
        allow_inf_nan=False, use_attribute_docstrings=True, defer_build=True
    )

    @property
    def fault(self) -> str:
        """Return the name of the fault, with which the names of the files begin."""
        return self.name.rpartition("-")[0]

    @property
    def file(self) -> str:
        """Return the name of the file with this evidence."""
        return f"{self.name}.json.xz"

    @property
    def history(self) -> str:
        """Return the name of the file with every operation."""
        return f"{self.name}.csv.gz"

    @property
    def authority(self) -> str | None:
        """Return the master by majority of Sentinels, or the only master: its keys count."""
        return self.after.majority_master or self.after.master

    def since(self, at_s: float) -> float:
        """Convert a time to seconds after the fault."""
        return at_s - self.fault_s


EVIDENCE = TypeAdapter(Evidence)
NOT_SAVED = {
    "nodes": {"__all__": {"info", "settings", "users"}},
    "sentinels": {"__all__": {"running", "users"}},
}
"""Fields of a snapshot that are not saved: they may have passwords or hashes of them."""


def to_bytes(evidence: Evidence) -> bytes:
    """Return evidence as JSON, without the fields that may have passwords."""
    return EVIDENCE.dump_json(evidence, exclude={"before": NOT_SAVED, "after": NOT_SAVED})


def from_bytes(data: bytes) -> Evidence:
    """Parse evidence.

    Raises:
        pydantic.ValidationError: a field is missing or has a wrong type.
    """
    return EVIDENCE.validate_json(data)
