"""The record of a drill; docs/reference/records.md is generated from these descriptions."""

from collections.abc import Sequence
from dataclasses import asdict, dataclass, field
from typing import Any, cast

from pydantic import ConfigDict, TypeAdapter

from redis_ha.drill.checks import Edits, Gap, Locks, Loss, Pages, SplitBrain, StaleReads, Writes
from redis_ha.drill.clients import PROXIED
from redis_ha.drill.evidence import CheckResult, ProxyUse, middle, worst
from redis_ha.drill.expected import Expected, SwitchoverResult
from redis_ha.drill.history import Count, Seconds, Series
from redis_ha.drill.timeline import Event, Phases, has_split_vote


@dataclass(frozen=True, kw_only=True)
class ClientFigures(Writes):
    """Results of one kind of client."""

    first_write_s: Seconds = None
    """When a write was acknowledged again: by another node if one should take over."""
    longest_gap_s: Seconds = None
    """The longest time between two acknowledged writes."""
    longest_wait_s: Seconds = None
    """The longest wait for a reply."""
    refusals: dict[str, Count] | None = None
    """Number of refused writes by the first word of the reply, such as `NOREPLICAS` and `READONLY`.
    May be null."""
    pages: Pages | None = None
    """Pages of the clients `php-…`, `typo3-…` and `site-page`; null for others."""
    locks: Locks | None = None
    """Session locks of the client `php-lock`; null for others."""
    edits: Edits | None = None
    """Edits of the client `typo3-editor`; null for others."""


@dataclass(frozen=True, kw_only=True)
class Round:
    """One injected fault and its results.

    Fields that are missing in older records have a default; `analyze` sets all of them.
    """

    old_master: str | None = None
    """The master before the fault."""
    new_master: str | None = None
    """The master at the end; null without one."""
    targets: tuple[str, ...] = ()
    """The nodes that the fault was injected on."""
    rto_s: Seconds = None
    """The recovery time: until another node acknowledged a write of a client with WAIT. If the
    master stays: until writes continued (0: no gap over 0.5 s). For a switchover: the longest gap
    between two acknowledged writes. null: no recovery."""
    predicted_s: Seconds = None
    """Predicted `rto_s`; null without a prediction."""
    band_s: tuple[float, float] | None = None
    """Expected range of `rto_s`."""
    late_phase: str | None = None
    """The phase that put `rto_s` outside `band_s`, late or early; null inside it."""
    elections: Count = 0
    """Number of elections after the fault. A split vote elects no leader; the next election starts
    after twice the failover-timeout and up to 1 s more."""
    by_handover: bool = False
    """The old master's guard won the election, rather than a Sentinel."""
    declined: str | None = None
    """Why the guard of the old master did not hand over; null if it did, or did not try. The
    prediction then assumes a failover by Sentinel."""
    phases: Phases = field(default_factory=Phases)
    """Time of each phase of the recovery; null for a phase that did not happen."""
    predicted_phases: Phases | None = None
    """Predicted time of each phase."""
    writes: Writes = field(default_factory=Writes)
    """Writes of clients with WAIT."""
    clients: dict[str, ClientFigures] = field(default_factory=dict)
    """Results by kind of client: `sentinel`, `unconfirmed`, `role`, `naive`; with a proxy `proxy`;
    if requested also `php-session`, `php-lock`, `typo3-page`, `typo3-now`, `typo3-visitor`,
    `typo3-backend`, `typo3-editor`, `site-page` and third-party clients. Besides the fields of
    `writes`:"""
    used_proxy: ProxyUse | None = None
    """The proxy of the drill; null if the set has none."""
    switchovers: tuple[SwitchoverResult, ...] = ()
    """All switchovers, whatever started them."""
    losses: tuple[Loss, ...] = ()
    """Periods with lost writes, of clients of every kind."""
    gaps: tuple[Gap, ...] = ()
    """Periods over 0.5 s without an acknowledged write of a client with WAIT."""
    longest_gap_s: Seconds = None
    """The longest such period, also a shorter one; null without any."""
    overlap: SplitBrain | None = None
    """Writes that two masters acknowledged at the same time."""
    stale_reads: StaleReads | None = None
    """Results of the reader."""
    healed_s: Seconds = None
    """When the fault was undone."""
    converged_s: Seconds = None
    """When the set was healthy again; null: not within 90 s after a sync last advanced."""
    problems: tuple[str, ...] = ()
    """Problems, in words."""
    events: tuple[Event, ...] = ()
    """Events of Sentinels and nodes, by time."""
    series: Series | None = None
    """Writes over time."""
    history: str | None = None
    """Name of the file with every operation."""
    evidence: str | None = None
    """Name of the file with all other evidence for the verdict."""
    ping_s: Seconds = None
    """90th percentile of the response time (`ROLE`) of the slowest Redis under load. A
    slower one widens the tolerance `band_s`."""
    load_share: float = 1.0
    """Share of the full load, 0 to 1: less on slow nodes, or as requested."""
    verdict: CheckResult
    """Verdict of this round: `valid`, `invalid`, `unknown`."""

    @property
    def has_confirming_proxy(self) -> bool:
        return bool(self.used_proxy and self.used_proxy.confirms)

    @property
    def lost_through_proxy(self) -> int:
        """Count the lost writes that a proxy has confirmed."""
        figures = self.clients.get(PROXIED)
        return figures.lost if figures and self.has_confirming_proxy else 0

    @property
    def has_split_vote(self) -> bool:
        """Return True if a split vote has left the Sentinels without a leader."""
        return has_split_vote(self.events, 0.0)


FigureValue = bool | int | float | str | None


@dataclass(frozen=True, kw_only=True)
class Drill:
    """One fault, injected in one or more rounds.

    Fields that are missing in older records have a default. Unknown fields are ignored.
    """

    provider: str
    """The provider of the nodes."""
    inventory: str | None = None
    """The inventory."""
    fault: str
    """The fault."""
    target: str = "master"
    """The target."""
    down_after_ms: int | None = None
    """`down-after-milliseconds` during the drill."""
    started: str | None = None
    """Start time (UTC)."""
    settings: dict[str, FigureValue] = field(default_factory=dict)
    """Settings that influence a failover: `down_after_ms`, `failover_timeout_ms`, `quorum`,
    `sentinels`, `nodes`, `min_replicas_to_write`, `min_replicas_max_lag`; `typo3_mode`
    with users of the TYPO3 site; `site` with `--site`; `handover` if the inventory turns it on,
    false with `--no-handover`; `appendfsync` if it is `always`."""
    comparison: bool = False
    """It ran with a `min-replicas-to-write` that differs from the inventory's, so its verdict does
    not count."""
    expected: str | None = Expected.FAILOVER
    """The expected result: `failover`, `stays`, `refuses`, `outage`, `either`, `switchover`."""
    reason: str | None = None
    """Why the drill did not run or did not finish; otherwise null."""
    versions: tuple[str, ...] = ()
    """Versions of the servers."""
    server: str = "Redis"
    """The server software: `Redis` or `Valkey`."""
    environment: dict[str, FigureValue] = field(default_factory=dict)
    """`system`, `cores`, `python` of the machine that ran the drill."""
    clients: dict[str, str] = field(default_factory=dict)
    """Versions of third-party clients and their runtimes, by kind."""
    verdict: CheckResult
    """The worst verdict of the rounds: `valid`, `invalid`, `unknown`; or `not applicable`."""
    rounds: tuple[Round, ...]
    """One entry per injected fault. Times are seconds after the fault on one monotonic clock."""

    __pydantic_config__ = ConfigDict(
        allow_inf_nan=False, use_attribute_docstrings=True, defer_build=True
    )

    @property
    def title(self) -> str:
        return f"{self.fault} {self.target}"

    @property
    def is_applicable(self) -> bool:
        """Return True if the drill could run."""
        return self.verdict is not CheckResult.NOT_APPLICABLE

    @property
    def is_judged(self) -> bool:
        """Return True if the verdict counts: a comparison is expected to lose writes."""
        return self.is_applicable and not self.comparison

    @property
    def fails(self) -> bool:
        """Return True if the drill counts as failed: any verdict but valid does."""
        return self.is_judged and self.verdict is not CheckResult.VALID

    @property
    def kind(self) -> str:
        """Return the verdict, or `comparison`."""
        return "comparison" if self.comparison and self.is_applicable else self.verdict

    @property
    def all_settings(self) -> dict[str, FigureValue]:
        """Return the known settings; old records have only `down_after_ms`."""
        settings = {"down_after_ms": self.down_after_ms, **self.settings}
        return {name: value for name, value in settings.items() if value is not None}

    @property
    def recoveries_s(self) -> list[float]:
        return [round(round_.rto_s, 3) for round_ in self.rounds if round_.rto_s is not None]

    @property
    def recovery_s(self) -> float | None:
        """Return the median recovery time of the rounds that recovered."""
        return middle(self.recoveries_s)

    @property
    def unrecovered(self) -> int:
        """Count the rounds without recovery."""
        return len(self.rounds) - len(self.recoveries_s)

    @property
    def lost(self) -> int:
        return sum(round_.writes.lost for round_ in self.rounds)

    @property
    def lost_through_proxy(self) -> int:
        return sum(round_.lost_through_proxy for round_ in self.rounds)

    @property
    def unknown(self) -> int:
        return sum(round_.writes.unknown for round_ in self.rounds)

    @property
    def acknowledged(self) -> int:
        return sum(round_.writes.acknowledged for round_ in self.rounds)

    def as_json(self) -> dict[str, Any]:
        """Return the record, with times rounded to milliseconds."""
        return cast(dict[str, Any], _round_figures(asdict(self)))


DRILL = TypeAdapter(Drill)


def parse_drill(data: Any) -> Drill:
    """Parse a record.

    Raises:
        pydantic.ValidationError: a field is missing or has a wrong type.
    """
    return DRILL.validate_python(data)


def drill_verdict(
    rounds: Sequence[Round], *, reason: str | None = None, applicable: bool = True
) -> CheckResult:
    """Return the worst verdict of the rounds; unknown if the drill did not finish."""
    if not applicable:
        return CheckResult.NOT_APPLICABLE
    return CheckResult.UNKNOWN if reason else worst([round_.verdict for round_ in rounds])


def _round_figures(value: object) -> object:
    match value:
        case float():
            return round(value, 3)
        case dict():
            return {key: _round_figures(item) for key, item in value.items()}
        case list() | tuple():
            return [_round_figures(item) for item in value]
    return value
