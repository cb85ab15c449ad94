"""The expected result of a fault: derived from the topology and the lost services."""

from __future__ import annotations

from dataclasses import dataclass, field, fields
from enum import StrEnum
from typing import TYPE_CHECKING

from redis_ha.cluster.judging import failover_time, health
from redis_ha.cluster.judging.failover_time import FailoverInputs
from redis_ha.cluster.reading.sentinel import INFO_S
from redis_ha.drill.clients import PROXIED
from redis_ha.drill.history import Seconds
from redis_ha.drill.timeline import Phases
from redis_ha.guard.timing import Timing
from redis_ha.roles.redis import SHORTEST_LAG_S

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator, Sequence

    from redis_ha.cluster.changing.switchover import Switchover
    from redis_ha.cluster.state import Snapshot
    from redis_ha.drill.evidence import Evidence, Injection
    from redis_ha.drill.history import History


class Expected(StrEnum):
    """The expected result for writes and for the master."""

    FAILOVER = "failover"
    """Another node becomes master and takes writes during the fault."""
    STAYS = "stays"
    """The master stays and takes writes all the time."""
    REFUSES = "refuses"
    """The master stays but refuses writes during the fault: it has too few replicas."""
    OUTAGE = "outage"
    """No node can take over: writes continue once the nodes are back."""
    EITHER = "either"
    """The fault is short or weak: the master may stay or change."""
    SWITCHOVER = "switchover"
    """A planned change: another node becomes master, writes pause for a moment."""


MOVES = (Expected.FAILOVER, Expected.SWITCHOVER)
"""Results with another master at the end."""
STOPS = (Expected.REFUSES, Expected.OUTAGE)
"""Results without a master that takes writes during the fault."""


def expected_result(injection: Injection) -> Expected:
    """Derive the expected result of a fault.

    Sentinels start a failover if a majority of all Sentinels, and at least the quorum, can agree.
    """
    if injection.leads_to == Expected.EITHER:
        return _without_majority(injection)
    if injection.leads_to is not None and injection.master in injection.targets:
        return Expected(injection.leads_to)
    return _in_partition(injection) if injection.cuts else _after_loss(injection)


def remaining_sentinels(injection: Injection) -> int:
    """Count the Sentinels that can still reach each other and not the lost master."""
    if injection.cuts:
        return injection.sentinels(_sides(injection)[1])
    lost = injection.targets if injection.takes_sentinels else ()
    return injection.sentinels() - injection.sentinels(lost)


def stops_s(injection: Injection) -> float:
    """Return the time after the fault within which a master without enough replicas must stop.

    Its guard stops it early only if the fault also takes the Sentinels' support.
    """
    if not (injection.is_silent or injection.cuts):  # Redis notices closed connections at once
        return Timing(injection.down_after_s, SHORTEST_LAG_S).stop_s(is_fenced=False)
    lost = injection.targets if injection.takes_sentinels else ()
    silent = injection.sentinels(_sides(injection)[1] if injection.cuts else lost)
    is_cut_off = silent >= injection.quorum or 2 * silent >= injection.sentinels()
    is_fenced = injection.guards_fence and is_cut_off
    return Timing(injection.down_after_s, injection.max_lag_s).stop_s(is_fenced=is_fenced)


def _without_majority(injection: Injection) -> Expected:
    """Return the result of a fault with the targets still running: flapping, packet loss.

    If the master is not a target, it stays, unless Sentinels among the targets may declare it down.
    """
    may_elect = injection.takes_sentinels and _can_elect(
        injection, injection.sentinels(injection.targets)
    )
    if injection.master in injection.targets or (
        may_elect and _has_candidate(injection, injection.targets)
    ):
        return Expected.EITHER
    return Expected.STAYS


def _after_loss(injection: Injection) -> Expected:
    """Return the result of losing the targets."""
    lost = injection.targets if injection.takes_redis else ()
    remaining = tuple(member.name for member in injection.redis_members if member.name not in lost)
    writable = _is_writable(injection, remaining)
    if injection.master in remaining:
        return Expected.STAYS if writable else Expected.REFUSES
    if injection.loads and not (injection.reboot_s or injection.guards_ask):
        return Expected.OUTAGE
    if not _can_elect(injection, remaining_sentinels(injection)) or not _has_candidate(
        injection, remaining
    ):
        return Expected.OUTAGE
    return Expected.FAILOVER if writable else Expected.OUTAGE


def _in_partition(injection: Injection) -> Expected:
    """Return the result of a network partition.

    Sentinels that reach the quorum but no majority elect no leader during the partition. Once they
    reach the others again, these may vote for the election that was started.
    """
    near, across = _sides(injection)
    sentinels = injection.sentinels(across)
    has_candidate = _has_candidate(injection, across)
    if has_candidate and _can_elect(injection, sentinels):
        return Expected.FAILOVER if _is_writable(injection, across) else Expected.OUTAGE
    may_begin = has_candidate and sentinels >= injection.quorum
    if _is_writable(injection, near):
        return Expected.EITHER if may_begin else Expected.STAYS
    return Expected.OUTAGE if may_begin else Expected.REFUSES


def _sides(injection: Injection) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """Return the nodes on the master's side of a partition, and those on the other side."""
    targets, spared = injection.targets, injection.spared
    return (targets, spared) if injection.master in targets else (spared, targets)


def _can_elect(injection: Injection, sentinels: int) -> bool:
    return sentinels > injection.sentinels() // 2 and sentinels >= injection.quorum


def _has_candidate(injection: Injection, names: tuple[str, ...]) -> bool:
    return any(member.priority for member in injection.redis_members if member.name in names)


def _is_writable(injection: Injection, names: tuple[str, ...]) -> bool:
    """Return True if a master among these nodes has enough replicas for writes."""
    return (
        sum(member.name in names for member in injection.redis_members) - 1
        >= injection.min_replicas
    )


def expected_successor(before: Snapshot, lost: Collection[str]) -> str | None:
    """Return the only possible successor of the master, or None.

    Among several replicas, Sentinel picks the one with the most data.

    Args:
        lost: nodes that cannot be chosen.
    """
    candidates = [node for node in before.nodes if node.name not in lost and node.priority > 0]
    return candidates[0].name if len(candidates) == 1 else None


def convergence_problems(
    before: Snapshot, after: Snapshot, expected: Expected, lost: Collection[str]
) -> list[str]:
    """Return the problems of the set at the end.

    Args:
        lost: nodes that the fault took down, including the old master if it had to change.
    """
    problems = [*map(str, health.failures(after))]
    old, new = before.master, after.master
    if old is None or new is None:
        return problems
    moves = expected in MOVES
    if moves and new == old:
        problems.append(f"{old} is still master: there was no failover")
    elif moves and (successor := expected_successor(before, {old, *lost})) not in (None, new):
        problems.append(f"{new} was promoted, it should be {successor}")
    elif expected in (Expected.STAYS, Expected.REFUSES) and new != old:
        problems.append(f"{new} became master, {old} should have stayed")
    return problems


@dataclass(frozen=True, kw_only=True)
class SwitchoverResult:
    """A switchover under load."""

    old_master: str
    """The master before."""
    new_master: str
    """The master after."""
    at_s: float
    """When writes were paused."""
    held_s: float
    """How long writes were paused, at most."""
    named_s: Seconds = None
    """When all Sentinels reported the new master, after `at_s`; null if one did not in time."""
    was_asked_early: bool | None = None
    """The Sentinel read the role of the new master just before the promotion, and again only a
    second later: writes stall for that second. Null after a hand-over."""
    by_handover: bool = False
    """The old master's guard promoted the new master, rather than a Sentinel."""
    again_s: dict[str, Seconds] = field(default_factory=dict)
    """When each kind of client wrote to a node other than the old master, after `at_s`; null for
    never."""


def switchover_result(
    evidence: Evidence, history: History, kinds: Sequence[str]
) -> Iterator[SwitchoverResult]:
    """Yield the switchovers of a round; times are seconds after the fault.

    Args:
        kinds: the kinds of client with writes.
    """
    for switchover in evidence.switchovers:
        timing = switchover.timing
        yield SwitchoverResult(
            old_master=switchover.old_master,
            new_master=switchover.new_master,
            at_s=evidence.since(timing.at_s),
            held_s=timing.held_s,
            named_s=timing.named_s,
            was_asked_early=timing.was_asked_early,
            by_handover=timing.by_handover,
            again_s=dict(_first_write_s(switchover, history, kinds)),
        )


def _first_write_s(
    switchover: Switchover, history: History, kinds: Sequence[str]
) -> Iterator[tuple[str, float | None]]:
    at_s = switchover.timing.at_s
    for kind in kinds:
        if kind == PROXIED:  # it does not know which node has replied
            first = history.acknowledged_after(at_s, {kind})
        else:
            first = history.acknowledged_elsewhere(switchover.old_master, at_s, {kind})
        yield kind, None if first is None else first.ended_s - at_s


@dataclass(frozen=True)
class Prediction:
    """A predicted recovery, in seconds after the fault.

    Args:
        phases: median time of each phase.
        low_s, high_s: the expected range of the first write.
    """

    phases: Phases
    low_s: float
    high_s: float

    @property
    def first_write_s(self) -> float:
        return self.phases.first_write_s or 0.0

    @property
    def band_s(self) -> tuple[float, float]:
        return (self.low_s, self.high_s)

    def late_phase(self, phases: Phases, recovery_s: float | None) -> str | None:
        """Return the phase with the largest deviation if a recovery is outside the range."""
        if recovery_s is None or self.low_s <= recovery_s <= self.high_s:
            return None
        sign = 1 if recovery_s > self.high_s else -1
        expected, actual = _phase_times(self.phases), _phase_times(phases)
        return max(
            actual, key=lambda name: sign * (actual[name] - expected.get(name, 0.0)), default=None
        )


def predict(injection: Injection, ping_s: float) -> Prediction | None:
    """Predict the recovery from a fault; None if there is none to predict."""
    expected = expected_result(injection)
    if expected not in MOVES:
        return None
    if _hands_over(injection):
        return predict_handover(ping_s)
    if expected is Expected.SWITCHOVER:
        return predict_switchover()
    if injection.loads and injection.guards_ask and _is_asked_first(injection):
        by_guard = predict_take_over if injection.guards_take_over else predict_request
        return by_guard(injection, ping_s)
    return prediction_of(
        FailoverInputs(
            down_after_s=injection.down_after_s,
            quorum=injection.quorum,
            is_silent=injection.is_silent,
            sentinels_left=remaining_sentinels(injection),
            min_replicas=injection.min_replicas,
            ping_s=ping_s,
            reboot_s=injection.reboot_s if injection.loads else None,
            ping_period_s=injection.ping_period_s,
            guard_announces=injection.guards_announce,
        )
    )


def _hands_over(injection: Injection) -> bool:
    """Return True if the master's guard acts: in a switchover, or if only its Redis has died."""
    if not injection.hands_over or remaining_sentinels(injection) <= 1:
        return False
    if injection.leads_to is not None:
        return injection.leads_to == Expected.SWITCHOVER
    return injection.targets == (injection.master,) and not injection.is_silent


def predict_handover(ping_s: float) -> Prediction:
    """Predict a change of master by its guard. No Sentinel has to detect the failure."""
    phases = Phases(**failover_time.HANDOVER_S)
    slack_s = failover_time.SLACK_S + failover_time.HANDOVER_TRIPS * ping_s
    return Prediction(phases, 0.0, failover_time.HANDOVER_S["first_write_s"] + slack_s)


def _is_asked_first(injection: Injection) -> bool:
    """Return True if a guard asks for a failover before the Sentinels replace a loading master."""
    sentinels_s = injection.reboot_s + injection.ping_period_s
    return not injection.reboot_s or injection.down_after_s / 2 < sentinels_s


def predict_take_over(injection: Injection, ping_s: float) -> Prediction:
    """Predict that a replica's guard promotes it, after half of `down-after` and without a vote."""
    waited_s = injection.down_after_s / 2
    promoted_s = waited_s + failover_time.TAKE_OVER_S
    first_write_s = promoted_s + failover_time.JOIN_S
    phases = Phases(promoted_s=promoted_s, visible_s=promoted_s, first_write_s=first_write_s)
    trips = failover_time.TRIPS + failover_time.COPY_TRIPS
    return Prediction(phases, waited_s, first_write_s + failover_time.SLACK_S + trips * ping_s)


def predict_request(injection: Injection, ping_s: float) -> Prediction:
    """Predict a failover that the guard of an older version requests, after half of `down-after`.

    The request waits for the INFO that shows the replica's priority, and the next INFO shows the
    promotion.
    """
    elected_s = injection.down_after_s / 2 + failover_time.REQUEST_S
    promoted_s = elected_s + failover_time.PROMOTE_S
    visible_s = promoted_s + failover_time.SHOWN_S
    first_write_s = visible_s + failover_time.REPLICA_S
    phases = Phases(None, None, elected_s, promoted_s, visible_s, first_write_s)
    trips = failover_time.TRIPS + failover_time.COPY_TRIPS
    slack_s = INFO_S + failover_time.SLACK_S + trips * ping_s
    return Prediction(phases, injection.down_after_s / 2, first_write_s + slack_s)


def prediction_of(inputs: FailoverInputs) -> Prediction:
    """Predict the recovery from a failure of the master."""
    estimate, total_s, phases = failover_time.estimate(inputs), 0.0, {}
    for name, step_s in vars(estimate.steps).items():
        total_s += step_s
        phases[name] = total_s
    return Prediction(Phases(**phases), estimate.low_s, estimate.high_s)


def predict_switchover() -> Prediction:
    """Predict how long writes stall in a switchover: until Sentinels report the new master.

    The range includes a switchover in which they read the role of the replica before its promotion,
    and again only a second later.
    """
    stall_s = failover_time.PROMOTE_S + failover_time.NAMED_S
    phases = Phases(promoted_s=failover_time.PROMOTE_S, visible_s=stall_s, first_write_s=stall_s)
    late_s = failover_time.PROMOTE_S + failover_time.VISIBLE_S
    return Prediction(phases, 0.0, late_s + failover_time.SLACK_S)


def _phase_times(phases: Phases) -> dict[str, float]:
    """Return the duration of each recorded phase, by its name without unit."""
    steps, last_s = {}, 0.0
    for item in fields(phases):
        at_s: float | None = getattr(phases, item.name)
        if at_s is not None:
            steps[item.name.removesuffix("_s")] = at_s - last_s
            last_s = at_s
    return steps
