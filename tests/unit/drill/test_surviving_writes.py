"""Surviving writes, also without exactly one master."""

from typing import Any

import pytest

from redis_ha.cluster.state import SentinelState, Snapshot
from redis_ha.drill import checks
from redis_ha.drill.analysis import analyze
from redis_ha.drill.evidence import CheckResult, Evidence
from redis_ha.drill.history import History
from tests.unit.builders import NAMES, redis_view, sentinel_view, snapshot
from tests.unit.saved_round import failover_evidence, lacking, operations

ALL = len(operations())
NOTHING = frozenset[str]()
SEVEN, EIGHT = frozenset({"before:7"}), frozenset({"before:8"})


def ended(
    masters: str, voted: str = "", lacks: dict[str, frozenset[str]] | None = None
) -> Evidence:
    """Return the evidence of a drill after which these are masters.

    Args:
        masters: the last digits of their names.
        voted: the master that each Sentinel names, by digit; `-` for a Sentinel without a reply.
        lacks: the keys that each node lacks; nodes that are missing here did not reply.
    """
    nodes = [redis_view(name, "master" if name[-1] in masters else "replica") for name in NAMES]
    lacks = dict.fromkeys(NAMES, NOTHING) if lacks is None else lacks
    return failover_evidence(
        after=snapshot(
            nodes, [_sentinel(*pair) for pair in zip(NAMES, voted or "---", strict=True)]
        ),
        survivors={name: lacking(*keys)[name] for name, keys in lacks.items()},
    )


def _sentinel(node: str, digit: str) -> SentinelState:
    silent: dict[str, Any] = {"master": None, "error": f"Sentinel {node}:26379 does not answer"}
    return sentinel_view(node, **(silent if digit == "-" else {"master": f"redis{digit}"}))


ENDS: dict[str, tuple[Evidence, str | None, int, int]] = {
    "the Sentinels name one of two masters": (
        ended("12", "222", {"redis1": SEVEN, "redis2": NOTHING, "redis3": NOTHING}),
        "redis2",
        *(0, 0),
    ),
    "the named master lacks a write": (
        ended("12", "222", {"redis1": NOTHING, "redis2": SEVEN, "redis3": NOTHING}),
        "redis2",
        *(1, 0),
    ),
    "two of three are a majority": (
        ended("12", "2-2", {"redis1": NOTHING, "redis2": SEVEN, "redis3": NOTHING}),
        "redis2",
        *(1, 0),
    ),
    "one Sentinel is no majority, there is one master": (
        ended("1", "2--", {"redis1": NOTHING, "redis2": SEVEN, "redis3": NOTHING}),
        "redis1",
        *(0, 0),
    ),
    "no Sentinel answers, one is master": (
        ended("2", "---", {"redis1": NOTHING, "redis2": SEVEN, "redis3": NOTHING}),
        "redis2",
        *(1, 0),
    ),
    "two masters with equal keys": (ended("12"), None, 0, 0),
    "two masters that differ": (
        ended("12", "1-2", {"redis1": SEVEN, "redis2": EIGHT, "redis3": NOTHING}),
        None,
        *(0, 2),
    ),
    "two masters, the write is on no node": (
        ended("12", "---", dict.fromkeys(NAMES, SEVEN | EIGHT)),
        None,
        *(2, 0),
    ),
    "no master, the write is on no node": (
        ended("", "---", dict.fromkeys(NAMES, SEVEN)),
        None,
        *(1, 0),
    ),
    "no master, one node without reply": (
        ended("", "---", dict.fromkeys(NAMES[:2], SEVEN)),
        None,
        *(0, ALL),
    ),
    "named master without reply": (
        ended("1", "222", dict.fromkeys(("redis1", "redis3"), NOTHING)),
        "redis2",
        *(0, ALL),
    ),
    "no keys, as in old evidence": (ended("12", "1-2", {}), None, 0, ALL),
}


@pytest.mark.parametrize(("evidence", "authority", "lost", "unknown"), ENDS.values(), ids=ENDS)
def test_losses_are_counted_on_master(
    evidence: Evidence, authority: str | None, lost: int, unknown: int
) -> None:
    result = analyze(evidence, History(operations()))
    assert evidence.authority == authority
    assert (result.writes.lost, result.writes.unknown) == (lost, unknown)
    assert sum(loss.count for loss in result.losses) == lost
    assert result.verdict is CheckResult.INVALID, "without one master a drill is not valid"


@pytest.mark.parametrize(
    ("evidence", "problems"),
    [
        (
            "the Sentinels name one of two masters",
            ["redis1 lacks 1 writes that redis2 has"],
        ),
        (
            "two masters that differ",
            [
                "cannot tell which writes survived: no majority of Sentinels names a master; nodes "
                "with the role master: redis1, redis2",
                "redis1 lacks 1 writes that were acknowledged",
                "redis2 lacks 1 writes that were acknowledged",
            ],
        ),
        (
            "no master, one node without reply",
            [
                "cannot tell which writes survived: no majority of Sentinels names a master; nodes "
                "with the role master: none",
                "redis1 lacks 1 writes that were acknowledged",
                "redis2 lacks 1 writes that were acknowledged",
            ],
        ),
        (
            "named master without reply",
            ["cannot tell which writes survived: redis2 is master, but its keys could not be read"],
        ),
    ],
)
def test_undecided_writes_are_explained(evidence: str, problems: list[str]) -> None:
    result = analyze(ENDS[evidence][0], History(operations()))
    explanations = [
        problem for problem in result.problems if "lacks" in problem or "cannot tell" in problem
    ]
    assert explanations == problems


def test_undecided_writes_have_error_of_master() -> None:
    evidence = failover_evidence(
        survivors={}, unasked={"redis2": "redis2 loads its data (LOADING)"}
    )
    assert str(checks.why_undecided(evidence)).endswith(
        "could not be read: redis2 loads its data (LOADING)"
    )
    assert checks.why_undecided(failover_evidence()) is None


def test_no_majority_without_sentinels() -> None:
    empty = Snapshot(snapshot().nodes, (), 2)
    assert (empty.majority_master, failover_evidence(after=empty).authority) == (None, "redis1")
