"""Gaps, lost writes, split brain and stale reads."""

import pytest

from redis_ha.drill.checks import (
    ENOUGH,
    Gap,
    Loss,
    SplitBrain,
    StaleReads,
    Writes,
    account_for,
    availability,
    lost_writes,
    split_brain,
    stale_reads,
)
from redis_ha.drill.evidence import CheckResult
from redis_ha.drill.history import History, Operation, Outcome
from redis_ha.drill.timeline import Event
from tests.unit.builders import keys, operation, writes

STEADY = [operation(9.9), operation(10.1), operation(10.3)]


@pytest.mark.parametrize(
    ("operations", "gaps", "resumed_s"),
    [
        (STEADY, (), 0.0),
        ([*STEADY, operation(13.3), operation(13.4)], (Gap(0.3, 3.3),), 3.3),
        ([operation(9.0), operation(11.0)], (Gap(-1.0, 1.0),), 1.0),
        ([operation(7.0), operation(9.9), operation(10.1)], (), 0.0),
        ([*STEADY, operation(12.0), operation(14.0)], (Gap(0.3, 2.0), Gap(2.0, 4.0)), 4.0),
        ([*STEADY, operation(12.0, outcome=Outcome.FAILED)], (Gap(0.3, 2.0, open=True),), None),
        ([], (), 0.0),
    ],
    ids=[
        *("steady", "after the fault", "started before", "ended before", "two", "never ended"),
        "nothing",
    ],
)
def test_gaps_are_times_without_an_acknowledged_write(
    operations: list[Operation], gaps: tuple[Gap, ...], resumed_s: float | None
) -> None:
    result = availability(operations, since_s=10.0)
    assert [_rounded_gap(gap) for gap in result.gaps] == list(gaps)
    assert result.resumed_s == (None if resumed_s is None else pytest.approx(resumed_s))


def _rounded_gap(gap: Gap) -> Gap:
    return Gap(round(gap.from_s, 3), round(gap.to_s, 3), gap.open)


@pytest.mark.parametrize(("took_s", "resumed_s"), [(10.5, 0.0), (9.8, None)])
def test_request_that_outlasts_the_load_is_no_outage_if_others_overtook_it(took_s, resumed_s):
    straggler = operation(20.0, took_s=took_s, outcome=Outcome.FAILED)
    assert availability([*STEADY, straggler], since_s=10.0).resumed_s == resumed_s


def test_longest_gap_includes_gaps_below_threshold() -> None:
    result = availability([*STEADY, operation(10.7, took_s=0.39)], since_s=10.0)
    assert result.longest_gap_s == pytest.approx(0.4)
    assert result.longest_wait_s == pytest.approx(0.39)
    assert result.gaps == ()


def test_availability_without_writes_is_unknown() -> None:
    result = availability([], since_s=10.0)
    assert (result.longest_gap_s, result.longest_wait_s) == (None, None)


class LossyStore:
    """A master that acknowledges every write and forgets some of them."""

    def __init__(self, forgets: int) -> None:
        self._forgets, self.kept = forgets, list[str]()

    def write(self, count: int) -> list[Operation]:
        operations = writes(count)
        self.kept = keys(operations[self._forgets :])
        return operations


@pytest.mark.parametrize("lost", [1, 7, 150])
def test_missing_acknowledged_writes_are_counted_as_lost(lost: int) -> None:
    store = LossyStore(forgets=lost)
    result = account_for(store.write(150), store.kept)
    assert (result.acknowledged, result.lost, result.verdict) == (150, lost, CheckResult.INVALID)


def test_verdict_is_valid_without_lost_writes() -> None:
    store = LossyStore(forgets=0)
    assert account_for(store.write(150), store.kept).verdict is CheckResult.VALID


@pytest.mark.parametrize(
    ("acknowledged", "verdict"),
    [(0, CheckResult.UNKNOWN), (ENOUGH - 1, CheckResult.UNKNOWN), (ENOUGH, CheckResult.VALID)],
)
def test_verdict_is_unknown_with_too_few_writes(acknowledged: int, verdict: CheckResult) -> None:
    good = writes(acknowledged)
    assert account_for([*good, *writes(500, Outcome.FAILED, 1000)], keys(good)).verdict is verdict


def test_verdict_is_invalid_for_loss_among_few_writes() -> None:
    good = writes(3)
    assert account_for(good, keys(good[1:])).verdict is CheckResult.INVALID


def test_unacknowledged_writes_are_never_lost() -> None:
    good = writes(ENOUGH)
    failed, unsure = writes(4, Outcome.FAILED, 1000), writes(3, Outcome.INDETERMINATE, 2000)
    existing = keys([*good, *unsure[:2], *failed[:1]])
    result = account_for([*good, *failed, *unsure], [*existing, "somebody else's"])
    assert result == Writes(
        attempted=ENOUGH + 7,
        acknowledged=ENOUGH,
        failed=4,
        indeterminate=3,
        lost=0,
        recovered=3,
    )
    assert result.verdict is CheckResult.VALID


def test_losses_are_grouped_by_time_node_and_client() -> None:
    existing = operation(1.0)
    lost = [
        *(operation(at_s) for at_s in (1.2, 1.1, 1.4)),
        operation(3.0),
        operation(1.3, client="naive-1"),
        operation(1.35, "redis2"),
    ]
    never = operation(1.5, outcome=Outcome.FAILED)
    result = lost_writes([existing, *lost, never], [existing.key], since_s=1.0)
    assert [_rounded_loss(loss) for loss in result] == [
        Loss(0.3, 0.3, 1, "redis1", "naive"),
        Loss(0.1, 0.4, 3, "redis1", "sentinel"),
        Loss(2.0, 2.0, 1, "redis1", "sentinel"),
        Loss(0.35, 0.35, 1, "redis2", "sentinel"),
    ]
    assert lost_writes([existing], [existing.key], 1.0) == []


def _rounded_loss(loss: Loss) -> Loss:
    return Loss(round(loss.from_s, 3), round(loss.to_s, 3), loss.count, loss.node, loss.client)


NEW_WRITES = [operation(13.0, "redis2"), operation(13.1, "redis2")]


@pytest.mark.parametrize(
    ("old", "writes", "until_s"),
    [
        ([operation(12.9)], 0, None),
        ([operation(13.0)], 0, None),
        ([operation(13.001)], 1, 0.001),
        ([operation(13.2), operation(13.5, client="naive-1")], 2, 0.5),
        ([operation(13.2, outcome=Outcome.FAILED)], 0, None),
        ([operation(13.2, outcome=Outcome.INDETERMINATE)], 0, None),
        ([operation(13.2, "redis3")], 0, None),
    ],
    ids=[
        *("before", "at the same moment", "a millisecond later", "two, of any client"),
        *("refused", "not known", "of another node"),
    ],
)
def test_late_writes_on_old_master_are_split_brain(
    old: list[Operation], writes: int, until_s: float | None
) -> None:
    result = split_brain([*old, *NEW_WRITES], "redis1", "redis2", since_s=10.0)
    assert result.writes == writes
    assert result.until_s == (None if until_s is None else pytest.approx(until_s))


@pytest.mark.parametrize("new", ["redis1", "redis3", None])
def test_no_split_brain_without_write_on_new_master(new: str | None) -> None:
    assert split_brain([operation(14.0), *NEW_WRITES], "redis1", new, 10.0) == SplitBrain(0)


def test_writes_before_fault_are_no_split_brain() -> None:
    early = operation(9.0, "redis2")
    assert split_brain([early, operation(12.0)], "redis1", "redis2", 10.0) == SplitBrain(0)


ROLES = [
    Event(1.0, "redis1", "role", "master"),
    Event(1.0, "redis2", "role", "slave"),
    Event(5.0, "redis1", "role", "slave"),
    Event(5.0, "redis2:26379", "+switch-master", "mymaster"),
]


def read(at_s: float, node: str, key: str, outcome: Outcome = Outcome.STALE) -> Operation:
    return operation(at_s, node, outcome, client="reader-1", key=key)


def test_stale_reads_are_counted_by_role() -> None:
    history = History(
        [
            operation(2.0, key="a"),
            read(2.5, "redis1", "a"),
            read(2.6, "redis2", "a"),
            read(6.0, "redis1", "a"),
            read(6.1, "redis1", "a", Outcome.FRESH),
            read(6.2, "redis1", "a", Outcome.FAILED),
        ]
    )
    result = stale_reads(history, ROLES)
    assert (result.reads, result.master, result.replica) == (4, 1, 2)
    assert result.oldest_s == pytest.approx(3.999)


def test_fresh_reads_are_not_stale() -> None:
    history = History([operation(2.0, key="a"), read(2.5, "redis2", "a", Outcome.FRESH)])
    assert stale_reads(history, ROLES) == StaleReads(1, 0, 0, None)
