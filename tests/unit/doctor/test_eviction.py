"""The advice about eviction policies."""

from dataclasses import replace

import pytest

from redis_ha import inventory
from redis_ha.doctor.eviction import contents_of, policy_findings
from redis_ha.doctor.server_rules import redis_settings
from redis_ha.finding import Severity
from redis_ha.memory.rules import check_memory
from redis_ha.text import MIB
from tests.unit.builders import redis_view, snapshot
from tests.unit.doctor.clusters import cluster
from tests.unit.memory.samples import memory


@pytest.mark.parametrize(
    ("policy", "has_caches", "better"),
    [
        ("noeviction", True, "volatile-ttl"),
        ("noeviction", False, None),
        ("noeviction", None, None),
        ("allkeys-lru", True, "volatile-ttl"),
        ("allkeys-lru", False, "noeviction"),
        (
            "allkeys-lfu",
            None,
            "volatile-ttl once all cache keys have a lifetime; a named set for queues and locks",
        ),
        ("volatile-ttl", True, None),
    ],
)
def test_advice_depends_on_the_caches(
    policy: str, has_caches: bool | None, better: str | None
) -> None:
    findings = policy_findings(policy, 1, has_caches=has_caches)
    assert [finding.better for finding in findings] == ([better] if better else [])


def test_doctor_and_memory_agree_on_a_policy_that_evicts_the_tags_of_caches() -> None:
    site = replace(cluster(policy="allkeys-lru"), topology=inventory.load("site"))
    findings = [*redis_settings(site), *check_memory(memory(policy="allkeys-lru"))]
    assert [(one.setting, one.is_wrong) for one in findings] == [("maxmemory-policy", True)] * 2


def test_policy_without_a_limit_is_less_severe() -> None:
    (finding,) = policy_findings("allkeys-lru", 0, has_caches=True)
    assert finding.severity is Severity.RISKY


def test_doctor_accepts_noeviction_unless_the_inventory_has_a_site() -> None:
    queues = cluster(policy="noeviction")
    assert list(redis_settings(queues)) == []
    (finding,) = redis_settings(replace(queues, topology=inventory.load("site")))
    assert (finding.severity, finding.better) == (Severity.RISKY, "volatile-ttl")


@pytest.mark.parametrize(
    ("expires", "command", "has_caches", "severity", "advice"),
    [
        (0, "set", None, Severity.NOTE, "keep it"),
        (0, "brpop", None, Severity.RISKY, "move any cache"),
        (50, "sadd", None, Severity.RISKY, "move any cache"),
        (50, "sadd", True, Severity.WRONG, "move any cache"),
        (300, "sadd", True, Severity.WRONG, "volatile-ttl"),
        (1000, "set", None, Severity.RISKY, "volatile-ttl"),
    ],
)
def test_full_set_gets_no_policy_that_would_reject_writes(
    expires, command, has_caches, severity, advice
) -> None:
    info = {"maxmemory": MIB, "used_memory": MIB, "db0": {"keys": 1000, "expires": expires}}
    contents = contents_of(snapshot([redis_view("redis1", info=info | {f"cmdstat_{command}": {}})]))
    (finding,) = policy_findings("allkeys-lru", MIB, has_caches=has_caches, contents=contents)
    assert finding.severity is severity
    assert finding.better.startswith(advice)
