"""Files, order of verdicts, and targets."""

import json
from dataclasses import replace
from typing import Any

import pytest
from pydantic import ValidationError

from redis_ha.drill.evidence import CheckResult, ClusterMember, from_bytes, middle, to_bytes, worst
from tests.unit.saved_round import INJECTION, failover_evidence, lacking


def test_evidence_is_read_as_written() -> None:
    evidence = failover_evidence(
        fault_s=8123.000000123, converged_s=None, survivors=lacking("before:7")
    )
    assert from_bytes(to_bytes(evidence)) == evidence


def test_keys_are_sorted_for_compression() -> None:
    keys = json.loads(to_bytes(failover_evidence()))["survivors"]["redis2"]
    assert keys == sorted(keys)


def test_unknown_evidence_fields_are_ignored() -> None:
    data = {**json.loads(to_bytes(failover_evidence())), "weather": "fine"}
    assert from_bytes(json.dumps(data).encode()) == failover_evidence()


@pytest.mark.parametrize("key", ["strike", "before", "after", "survivors", "fault_s"])
def test_evidence_with_missing_field_is_refused(key: str) -> None:
    data: dict[str, Any] = json.loads(to_bytes(failover_evidence()))
    del data[key]
    with pytest.raises(ValidationError, match=key):
        from_bytes(json.dumps(data).encode())


def test_older_evidence_without_unasked_is_read() -> None:
    data: dict[str, Any] = json.loads(to_bytes(failover_evidence()))
    del data["unasked"]
    assert from_bytes(json.dumps(data).encode()) == failover_evidence()


PASSWORD = "a-password"
USER = f"user default on #{PASSWORD} ~* +@all"


def test_evidence_has_no_passwords() -> None:
    evidence = failover_evidence()
    secret = replace(
        evidence.before,
        nodes=tuple(
            replace(server, settings={"requirepass": PASSWORD}, users=(USER,), info={"x": PASSWORD})
            for server in evidence.before.nodes
        ),
        sentinels=tuple(
            replace(server, running={"sentinel-pass": PASSWORD}, users=(USER,))
            for server in evidence.before.sentinels
        ),
    )
    assert secret.nodes
    assert secret.sentinels
    data = to_bytes(replace(evidence, before=secret, after=secret))
    assert PASSWORD.encode() not in data
    assert from_bytes(data) == replace(evidence, before=secret, after=secret)


V, U, X, N = CheckResult.VALID, CheckResult.UNKNOWN, CheckResult.INVALID, CheckResult.NOT_APPLICABLE


@pytest.mark.parametrize(
    ("verdicts", "decides"),
    [([V, V], V), ([V, U], U), ([U, X, V], X), ([X], X), ([], U), ([N, V], V), ([N], N)],
    ids=[
        *("all valid", "unknown", "invalid", "one", "nothing is unknown"),
        *("what was not tried says least", "and proves nothing by itself"),
    ],
)
def test_the_worst_verdict_decides(verdicts: list[CheckResult], decides: CheckResult) -> None:
    assert worst(verdicts) is decides


def test_verdict_values_are_stable() -> None:
    assert [str(verdict) for verdict in CheckResult] == [
        *("valid", "invalid", "unknown", "not applicable")
    ]


def test_median_without_values_is_none() -> None:
    assert (middle([3.0, 9.0, 4.0]), middle([])) == (4.0, None)


def test_spared_nodes_are_all_but_targets() -> None:
    assert INJECTION.spared == ("redis2", "redis3")


@pytest.mark.parametrize(
    ("targets", "dark"),
    [(("redis1",), False), (("redis1", "redis2", "redis3"), True)],
    ids=["one", "all"],
)
def test_total_outage_needs_all_redis_nodes(targets: tuple[str, ...], dark: bool) -> None:
    watcher = ClusterMember("watcher", sentinels=1, priority=None)
    strike = replace(INJECTION, targets=targets, members=(*INJECTION.members, watcher))
    assert strike.is_total_outage is dark
    assert (strike.sentinels(), strike.sentinels(("watcher",))) == (4, 1)
