from dataclasses import replace

import pytest

from redis_ha.memory import model, rules
from redis_ha.memory.key_patterns import Purpose, naming_for
from redis_ha.memory.model import Memory
from redis_ha.text import MIB
from tests.unit.memory.samples import DAY_S, HOUR_S, entries, estimate, memory, sessions, tags


def findings(measured: Memory) -> list[tuple[str, str]]:
    return [(finding.setting, str(finding.severity)) for finding in rules.check_memory(measured)]


def test_sufficient_maxmemory_has_no_finding() -> None:
    assert findings(memory()) == []
    assert model.recommend(memory()).maxmemory == 256 * MIB
    assert model.memory_verdict(memory()) == (
        "100.0 MiB of 256.0 MiB in use, 30% of that cannot be evicted (volatile-ttl); "
        "`redis.maxmemory` is enough"
    )


LIMIT = "maxmemory"
POLICY = "maxmemory-policy"
SHORT = sessions(500, 10, ttl_s=HOUR_S)
FEWER = entries(700, 70)
SHARED = estimate(Purpose(3, "PHP sessions", "redis-ha", "sessions"), 5, 0, without_ttl=True)
PREFIXED = estimate(Purpose(1, "shop", "entries", "cache", "shop-"), 10, 0, ttl_s=DAY_S)


@pytest.mark.parametrize(
    ("measured", "expected"),
    [
        (memory(maxmemory=0), [(LIMIT, "risky")]),
        (memory(maxmemory=120 * MIB), [(LIMIT, "risky")]),
        (
            memory(tags(1000, 75), maxmemory=110 * MIB),
            [(LIMIT, "wrong")],
        ),
        (memory(policy="noeviction"), [(POLICY, "risky")]),
        (
            memory(policy="noeviction", counted=200 * MIB, data=90 * MIB),
            [(LIMIT, "wrong"), (POLICY, "risky")],
        ),
        (memory(evicted=5000), [(LIMIT, "risky")]),
        (memory(policy="allkeys-lru"), [(POLICY, "wrong")]),
        (memory(SHORT), [("sessions", "risky")]),
        (memory(sessions(500, 10, ttl_s=48 * HOUR_S)), []),
        (memory(SHORT, policy="volatile-lru"), [(POLICY, "risky")]),
        (memory(policy="volatile-lru"), []),
        (memory(SHARED), [("database 3", "wrong")]),
        (memory(PREFIXED), []),
        (memory(FEWER), [("TYPO3 cache in 3", "risky")]),
        (memory(free=60 * MIB), [("memory of the machine", "risky")]),
        (memory(free=None), []),
        (memory(resident=200 * MIB), [("fragmentation", "note")]),
        (memory(data=180 * MIB), [("estimate", "note")]),
    ],
)
def test_findings(measured: Memory, expected: list[tuple[str, str]]) -> None:
    assert findings(measured) == expected


@pytest.mark.parametrize(
    ("measured", "mib"),
    [
        (memory(maxmemory=100 * MIB), 192),  # 100 / 0.75 = 134
        (memory(tags(9, 70), maxmemory=100 * MIB), 192),  # 2 x 90
        (memory(evicted=1, maxmemory=256 * MIB), 384),
        (memory(maxmemory=1024 * MIB), 1024),
    ],
)
def test_highest_recommendation_applies(measured: Memory, mib: int) -> None:
    assert model.recommend(measured).maxmemory == mib * MIB


@pytest.mark.parametrize(("size", "mib"), [(1, 64), (64, 64), (65, 96), (97, 128), (1600, 2048)])
def test_recommended_sizes_are_round(size: int, mib: int) -> None:
    assert model.round_size(size * MIB) == mib * MIB


def test_record_has_sizes_in_bytes_and_findings() -> None:
    record = rules.memory_json(memory(FEWER))
    expected = {
        "seen_on": "redis3",
        "role": "replica",
        "keys": 2200,
        "bytes": 90 * MIB,
        "unevictable_bytes": 30 * MIB,
        "growth": {"over_s": 10.0, "bytes": MIB, "evicted": 0},
    }
    assert record | expected == record
    assert record["purposes"][0]["ttl_median_s"] == 24 * HOUR_S
    assert [finding["name"] for finding in record["findings"]] == ["TYPO3 cache in 3"]


def test_server_memory_excludes_buffers_that_do_not_count() -> None:
    info = {
        "used_memory": 1000,
        "mem_not_counted_for_evict": 100,
        "used_memory_overhead": 400,
        "maxmemory": 5000,
        "maxmemory_policy": "volatile-ttl",
        "rdb_last_cow_size": 7,
        "aof_last_cow_size": 9,
    }
    limits = model.server_memory("redis1", info)
    assert (limits.counted, limits.overhead, limits.copied, limits.free) == (900, 300, 9, None)


def test_scripts_that_have_evicted_keys_get_no_higher_limit() -> None:
    full = memory(counted=250 * MIB, scripts=150 * MIB, script_count=90_000, evicted=3179)
    findings = [finding.setting for finding in rules.check_memory(full)]
    assert ("scripts" in findings, "maxmemory" in findings) == (True, False)
    assert "cached scripts" in model.memory_verdict(full)
    assert model.recommend(full).maxmemory == full.server.maxmemory


@pytest.mark.parametrize(
    ("size", "settings"), [(20 * MIB, []), (30 * MIB, ["scripts", "buffers of clients"])]
)
def test_what_is_not_keys_is_named_from_a_tenth_of_the_limit(
    size: int, settings: list[str]
) -> None:
    findings = rules.check_memory(memory(scripts=size, clients=size))
    assert [finding.setting for finding in findings] == settings


def test_advice_on_fragmentation_works_on_builds_without_activedefrag() -> None:
    (finding,) = rules.check_memory(memory(resident=200 * MIB))
    assert "restart --rolling" in finding.better


def test_verdict_does_not_count_the_overhead_as_keys_that_cannot_be_evicted() -> None:
    expiring = replace(memory(), purposes=(entries(10, 0.01),))
    assert "all keys can be evicted (volatile-ttl)" in model.memory_verdict(expiring)
    assert "of that cannot be evicted" in model.memory_verdict(memory())


def keys(database, name, mib, hours=None):
    purpose = naming_for(database)(name)
    return estimate(purpose, 50, mib, without_ttl=not hours, ttl_s=hours and hours * HOUR_S)


def advice(*purposes, **server):
    measured = replace(memory(maxmemory=100 * MIB, **server), purposes=purposes)
    return {finding.setting: finding for finding in rules.check_memory(measured)}


@pytest.mark.parametrize(
    ("neighbour", "serves_queue", "is_shared"),
    [
        ("session:a", False, False),
        ("session:a", True, True),
        ("identData:a", False, True),
        ("typo3_ses_BE_a", False, True),
    ],
)
def test_allkeys_is_never_advised_beside_typo3_or_a_queue(neighbour, serves_queue, is_shared):
    found = advice(keys(3, "wp:a", 90), keys(1, neighbour, 1), serves_queue=serves_queue)
    text = str(found["keys without a TTL"])
    assert ("named set" in text, "allkeys" in text) == (is_shared, not is_shared)
    assert "a lifetime" in text
    assert "more memory" in text


@pytest.mark.parametrize(
    ("others", "warns"),
    [
        ([keys(3, "wp:a", 20, hours=24)], True),
        ([keys(3, "wp:a", 20)], True),
        ([keys(3, name, 4, hours=24) for name in "xyz"], True),
        ([keys(3, "identData:a", 60, hours=24), keys(4, "identData:a", 0.1, hours=1)], True),
        ([keys(3, "wp:a", 5, hours=24)], False),
        ([keys(3, "wp:a", 90, hours=1)], False),
        ([keys(3, "identData:a", 60, hours=1), keys(3, "identTags:a", 30)], False),
    ],
)
@pytest.mark.parametrize("prefix", ["", "shop:"])
def test_sessions_that_go_before_a_large_group(prefix, others, warns):
    assert ("sessions" in advice(keys(1, f"{prefix}session:{'k' * 26}", 1, 2), *others)) == warns


@pytest.mark.parametrize(
    ("name", "warns"),
    [
        ("laravel_cache_:a", True),
        ("shop:session-lock:a", False),
        ("site-redis-sentinel:sites", False),
        ("0a" * 16, False),
    ],
)
def test_sessions_that_share_their_database(name, warns):
    assert ("database 1" in advice(keys(1, "session:a", 1), keys(1, name, 0.01))) == warns
