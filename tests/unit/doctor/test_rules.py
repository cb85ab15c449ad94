"""Settings that a rule reports, and similar ones that it accepts."""

from dataclasses import replace
from typing import Any

import pytest

from redis_ha.doctor.rules import RULES, check_settings
from redis_ha.doctor.settings import Settings
from redis_ha.finding import Severity
from redis_ha.inventory.access import Access, ApplicationUser
from redis_ha.inventory.model import Client
from tests.unit.builders import changed
from tests.unit.doctor.clusters import TOPOLOGY, client, cluster

RISKY, WRONG, NOTE = Severity.RISKY, Severity.WRONG, Severity.NOTE


def budget(retry_budget_ms: int | None, **values: Any) -> Settings:
    return replace(cluster(**values), topology=client(retry_budget_ms))


def with_handover(retry_budget_ms: int = 60_000, **values: Any) -> Settings:
    topology = client(retry_budget_ms)
    topology = topology.with_tables(replace(topology.sentinel, handover=True))
    return replace(cluster(**values), topology=topology)


def using(library: str, *options: str) -> Settings:
    """Return the default cluster with an application that uses a library."""
    application = Client(60_000, library=library, options=options)  # type: ignore[arg-type]
    return replace(cluster(), topology=changed(TOPOLOGY, client=application))


def granting(command: str) -> Settings:
    access = Access(users=(ApplicationUser("shop", commands=(command,)),))
    return replace(cluster(), topology=TOPOLOGY.with_tables(access))


def one_redis(number: int, **values: Any) -> Settings:
    """Return the default cluster with other values for one Redis."""
    default = cluster()
    servers = list(default.redis)
    servers[number - 1] = replace(servers[number - 1], **values)
    return replace(default, redis=tuple(servers))


def one_sentinel(**values: Any) -> Settings:
    default = cluster()
    *others, last = default.sentinels
    return replace(default, sentinels=(*others, replace(last, **values)))


def with_priorities(*priorities: int) -> Settings:
    default = cluster(len(priorities))
    pairs = zip(default.redis, priorities, strict=True)
    servers = tuple(replace(server, priority=priority) for server, priority in pairs)
    return replace(default, redis=servers)


DOWN, REPLICAS, LAG = "down-after-milliseconds", "min-replicas-to-write", "min-replicas-max-lag"
TIMEOUT, BUDGET, PRIORITY = "failover-timeout", "client.retry_budget_ms", "replica-priority"
PER_NODE = "Sentinels per node"

REPORTED: dict[str, tuple[Settings, str, Severity, str]] = {
    "down-after allows two masters": (cluster(down_after_ms=1000), DOWN, RISKY, "2000"),
    "down-after almost long enough": (cluster(down_after_ms=1700), DOWN, RISKY, "2000"),
    "long lag allows two masters": (
        cluster(down_after_ms=2500, max_lag_s=10),
        DOWN,
        RISKY,
        "11000, or min-replicas-max-lag 1",
    ),
    "no required replica": (cluster(min_replicas=0), REPLICAS, RISKY, "1"),
    "no required replica, five nodes": (cluster(5, min_replicas=0), REPLICAS, RISKY, "2"),
    "no required replica, two nodes": (
        cluster(2, sentinels=(1, 1, 1), min_replicas=0),
        REPLICAS,
        RISKY,
        "1, with a third Redis node",
    ),
    "too few required replicas, five nodes": (cluster(5, min_replicas=1), REPLICAS, RISKY, "2"),
    "too few required replicas, seven nodes": (cluster(7, min_replicas=2), REPLICAS, RISKY, "3"),
    "too few required replicas, five Sentinels": (
        cluster(4, sentinels=(1, 1, 1, 1, 1), min_replicas=1),
        REPLICAS,
        RISKY,
        "2",
    ),
    "all replicas required": (cluster(min_replicas=2), REPLICAS, RISKY, "1"),
    "all replicas required, two nodes": (
        cluster(2, sentinels=(1, 1, 1), min_replicas=1),
        REPLICAS,
        RISKY,
        "0, or a third Redis node",
    ),
    "ioredis without failoverDetector": (
        using("ioredis", "commandTimeout"),
        "client.options",
        RISKY,
        "failoverDetector true",
    ),
    "redis-py without options": (
        using("redis-py"),
        "client.options",
        RISKY,
        "socket_timeout 0.5 (s)",
    ),
    "ioredis that waits for a lost Sentinel": (
        using("ioredis", "failoverDetector", "commandTimeout"),
        "client.options",
        RISKY,
        "sentinelCommandTimeout 250 (ms)",
    ),
    "redis-py that waits for a lost Sentinel": (
        using("redis-py", "socket_timeout", "socket_connect_timeout"),
        "client.options",
        RISKY,
        "sentinel_kwargs with both timeouts at 0.25 (s) and retry=Retry(NoBackoff(), 0)",
    ),
    "phpredis without options": (using("phpredis"), "client.options", RISKY, "timeout 0.25 (s)"),
    "one node": (cluster(1, sentinels=(1, 1, 1)), "nodes", RISKY, "3"),
    "no replica can be promoted": (
        with_priorities(50, 0, 0),
        PRIORITY,
        WRONG,
        "redis2 75, redis3 75",
    ),
    "no Sentinel": (cluster(sentinels=(0, 0, 0)), "Sentinels", WRONG, "3"),
    "two Sentinels": (cluster(sentinels=(1, 1)), "Sentinels", RISKY, "3"),
    "four Sentinels": (cluster(sentinels=(1, 1, 1, 1)), "Sentinels", NOTE, "3 or 5"),
    "quorum above the number of Sentinels": (cluster(quorum=4), "quorum", WRONG, "2"),
    "quorum above the majority": (cluster(quorum=3), "quorum", RISKY, "2"),
    "quorum below the majority": (cluster(5, quorum=2), "quorum", RISKY, "3"),
    "the hand-over needs a longer down-after": (
        with_handover(down_after_ms=1800),
        DOWN,
        RISKY,
        "2000",
    ),
    "a shorter lag does not help the hand-over": (
        with_handover(down_after_ms=1800, max_lag_s=5),
        DOWN,
        RISKY,
        "2000",
    ),
    "quorum of one": (cluster(quorum=1), "quorum", RISKY, "2"),
    "two nodes with two Sentinels each": (
        cluster(2, sentinels=(2, 2), min_replicas=0),
        PER_NODE,
        RISKY,
        "one each on redis1, redis2, redis3",
    ),
    "most Sentinels on one node": (
        cluster(sentinels=(3, 1, 1)),
        PER_NODE,
        RISKY,
        "one each on redis1, redis2, redis3",
    ),
    "no Sentinels on Redis nodes": (
        cluster(sentinels=(0, 0, 0, 1, 1, 1)),
        PER_NODE,
        RISKY,
        "one each on redis1, redis2, redis3",
    ),
    "hostnames without resolve-hostnames": (
        cluster(names=("db1",)),
        "resolve-hostnames",
        WRONG,
        "yes",
    ),
    "hostnames without announce-hostnames": (
        cluster(names=("db1",), resolve_hostnames=True),
        "announce-hostnames",
        RISKY,
        "yes",
    ),
    "down-after shorter than a ping": (cluster(down_after_ms=300), DOWN, RISKY, "2000"),
    "down-after of one ping": (cluster(down_after_ms=1000, min_replicas=0), DOWN, RISKY, "2000"),
    "long down-after": (cluster(down_after_ms=30_000), DOWN, NOTE, "2000"),
    "default failover-timeout": (cluster(failover_timeout_ms=180_000), TIMEOUT, RISKY, "10000"),
    "failover-timeout shorter than an election": (
        cluster(failover_timeout_ms=1000),
        TIMEOUT,
        RISKY,
        "10000",
    ),
    "failover-timeout shorter than the copies": (
        cluster(5, min_replicas=2, maxmemory=1 << 30),
        TIMEOUT,
        RISKY,
        "62000",
    ),
    "unknown retry time": (budget(None), BUDGET, NOTE, "5000"),
    "retry time shorter than the recovery": (budget(3000), BUDGET, RISKY, "5000"),
    "retry time for half of the recoveries": (budget(4000), BUDGET, NOTE, "5000"),
    "no memory limit": (cluster(maxmemory=0), "maxmemory", RISKY, "256mb"),
    "policy evicts tag sets": (
        cluster(policy="allkeys-lru"),
        "maxmemory-policy",
        RISKY,
        "volatile-ttl once all cache keys have a lifetime; a named set for queues and locks",
    ),
    "an application can read passwords": (
        granting("config|get"),
        "user shop (commands)",
        RISKY,
        "remove it from the user's `commands`, then `./inv up` and `./inv secrets.rotate`",
    ),
    "no persistence": (cluster(appendonly=False), "appendonly", WRONG, "yes"),
    "only snapshots": (
        cluster(appendonly=False, has_snapshots=True),
        "appendonly",
        RISKY,
        "yes",
    ),
    "no fsync in rewrites": (
        cluster(appendfsync="always", rewrites_unsynced=True),
        "no-appendfsync-on-rewrite",
        RISKY,
        "no",
    ),
    "no fsync": (cluster(appendfsync="no"), "appendfsync", NOTE, "everysec"),
    "writable replicas": (cluster(is_read_only=False), "replica-read-only", RISKY, "yes"),
    "Redis without a password": (
        one_redis(1, has_password=False),
        "requirepass",
        RISKY,
        "a long random password",
    ),
    "Redis without a password and protected mode": (
        one_redis(1, has_password=False, is_protected=False),
        "requirepass",
        WRONG,
        "a long random password",
    ),
    "Sentinel without a password": (
        one_sentinel(has_password=False),
        "requirepass (Sentinel)",
        RISKY,
        "a long random password",
    ),
    "replica without masterauth": (
        one_redis(2, has_master_password=False),
        "masterauth",
        WRONG,
        "the same value as Redis's requirepass",
    ),
    "Sentinel without auth-pass": (
        one_sentinel(has_master_password=False),
        "auth-pass",
        WRONG,
        "the same value as Redis's requirepass",
    ),
    "different Redis settings": (
        one_redis(3, maxmemory=128 << 20),
        "maxmemory",
        RISKY,
        f"{256 << 20} everywhere",
    ),
    "different Sentinel settings": (
        one_sentinel(down_after_ms=3000),
        DOWN,
        RISKY,
        "2000 everywhere",
    ),
}


@pytest.mark.parametrize(
    ("settings", "setting", "severity", "better"), REPORTED.values(), ids=REPORTED
)
def test_risky_setting_is_reported_with_a_better_value(
    settings: Settings, setting: str, severity: Severity, better: str
) -> None:
    findings = check_settings(settings)
    assert (setting, severity, better) in [
        (finding.setting, finding.severity, finding.better) for finding in findings
    ]


ACCEPTED: dict[str, tuple[Settings, str]] = {
    "down-after just long enough": (cluster(down_after_ms=1760), DOWN),
    "short down-after without required replicas": (
        cluster(down_after_ms=1001, min_replicas=0),
        DOWN,
    ),
    "ioredis with all options": (
        using(
            "ioredis",
            "failoverDetector",
            "commandTimeout",
            "connectTimeout",
            "sentinelCommandTimeout",
        ),
        "client.options",
    ),
    "redis-py with all options": (
        using("redis-py", "socket_timeout", "socket_connect_timeout", "sentinel_kwargs"),
        "client.options",
    ),
    "phpredis with both timeouts": (using("phpredis", "timeout", "read_timeout"), "client.options"),
    "one required replica, four nodes": (
        cluster(4, sentinels=(1, 1, 1, 1), min_replicas=1),
        REPLICAS,
    ),
    "two required replicas, five nodes": (cluster(5, min_replicas=2), REPLICAS),
    "three required replicas, five nodes": (cluster(5, min_replicas=3), REPLICAS),
    "three required replicas, seven nodes": (cluster(7, min_replicas=3), REPLICAS),
    "one replica cannot be promoted": (with_priorities(50, 75, 0), PRIORITY),
    "two of three replicas cannot be promoted": (with_priorities(50, 75, 0, 0), PRIORITY),
    "five Sentinels": (cluster(5), "Sentinels"),
    "quorum of the majority": (cluster(5, quorum=3), "quorum"),
    "shipped times with the hand-over": (with_handover(), DOWN),
    "long lag with the hand-over": (with_handover(max_lag_s=5), DOWN),
    "retry time that is enough with the hand-over": (with_handover(4000), BUDGET),
    "one Sentinel on a web node": (cluster(2, sentinels=(1, 1, 1)), PER_NODE),
    "two Sentinels on each of three nodes": (cluster(sentinels=(2, 2, 2), quorum=4), PER_NODE),
    "hostnames with both options": (
        cluster(names=("db1",), resolve_hostnames=True, announce_hostnames=True),
        "resolve-hostnames",
    ),
    "down-after longer than a ping": (cluster(down_after_ms=1001, min_replicas=0), DOWN),
    "down-after of ten seconds": (cluster(down_after_ms=10_000), DOWN),
    "shortest failover-timeout": (cluster(failover_timeout_ms=6000), TIMEOUT),
    "next election after a minute": (cluster(failover_timeout_ms=30_000), TIMEOUT),
    "long failover-timeout for long copies": (
        cluster(5, min_replicas=2, maxmemory=1 << 30, failover_timeout_ms=62_000),
        TIMEOUT,
    ),
    "parallel copies": (
        cluster(5, min_replicas=2, maxmemory=1 << 30, parallel_syncs=3, failover_timeout_ms=21_000),
        TIMEOUT,
    ),
    "sufficient retry time": (budget(5000), BUDGET),
    "short retry time for a fast failover": (budget(4000, down_after_ms=1000), BUDGET),
    "policy evicts expiring keys": (cluster(policy="volatile-lru"), "maxmemory-policy"),
    "append-only file without snapshots": (cluster(has_snapshots=False), "appendonly"),
    "fsync always": (cluster(appendfsync="always"), "appendfsync"),
    "no password required": (
        cluster(has_password=False, has_master_password=False),
        "masterauth",
    ),
    "different priorities": (cluster(), "maxmemory"),
}


@pytest.mark.parametrize(("settings", "setting"), ACCEPTED.values(), ids=ACCEPTED)
def test_sufficient_setting_is_accepted(settings: Settings, setting: str) -> None:
    assert [finding for finding in check_settings(settings) if finding.setting == setting] == []


@pytest.mark.parametrize("rule", RULES, ids=lambda rule: rule.__name__)
def test_default_cluster_has_no_findings(rule: Any) -> None:
    assert list(rule(cluster())) == []
    assert list(rule(cluster(5, min_replicas=2, failover_timeout_ms=16_000))) == []


@pytest.mark.parametrize("rule", RULES, ids=lambda rule: rule.__name__)
def test_all_rules_are_tested(rule: Any) -> None:
    assert any(list(rule(settings)) for settings, *_ in REPORTED.values())


def test_finding_names_its_nodes_unless_it_applies_to_all() -> None:
    assert [finding.now for finding in check_settings(one_redis(2, appendonly=False))] == [
        'no, with save "" (redis2)'
    ]
    assert [finding.now for finding in check_settings(cluster(appendonly=False))] == [
        'no, with save ""'
    ]
