"""The advice about eviction policies."""

from dataclasses import replace

import pytest

from redis_ha import inventory
from redis_ha.doctor.eviction import policy_finding
from redis_ha.doctor.finding import Severity
from redis_ha.doctor.server_rules import redis_settings
from tests.unit.doctor.test_rules import cluster


@pytest.mark.parametrize(
    ("policy", "has_caches", "better"),
    [
        ("noeviction", True, "volatile-ttl"),
        ("noeviction", False, None),
        ("noeviction", None, None),
        ("allkeys-lru", True, "volatile-ttl"),
        ("allkeys-lru", False, "noeviction"),
        ("allkeys-lfu", None, "volatile-ttl, or noeviction for queues and locks"),
        ("volatile-ttl", True, None),
    ],
)
def test_advice_depends_on_the_caches(
    policy: str, has_caches: bool | None, better: str | None
) -> None:
    finding = policy_finding(policy, Severity.RISKY, has_caches=has_caches)
    assert (finding and finding.better) == better


def test_doctor_accepts_noeviction_unless_the_inventory_has_a_site() -> None:
    queues = cluster(policy="noeviction")
    assert list(redis_settings(queues)) == []
    (finding,) = redis_settings(replace(queues, topology=inventory.load("site")))
    assert (finding.severity, finding.better) == (Severity.RISKY, "volatile-ttl")
