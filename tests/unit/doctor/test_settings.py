"""Settings from rendered, rewritten and edited files."""

from pathlib import Path

import pytest

from redis_ha import inventory
from redis_ha.doctor import sizing
from redis_ha.doctor.rules import check_settings, guarantee, join_findings
from redis_ha.doctor.settings import RedisSettings, SentinelSettings, read_settings
from redis_ha.finding import Finding, Severity
from redis_ha.nodes import handover_switch
from redis_ha.provision import buffers, files

TOPOLOGY = inventory.load("default")


def redis(text: str) -> RedisSettings:
    return read_settings(TOPOLOGY, {"redis1": {"redis": text}}).redis[0]


def sentinel(text: str) -> SentinelSettings | None:
    sentinels = read_settings(TOPOLOGY, {"redis1": {"sentinel": text}}).sentinels
    return sentinels[0] if sentinels else None


def test_settings_of_an_inventory_come_from_its_rendered_files() -> None:
    settings = read_settings(TOPOLOGY, files.planned_texts(TOPOLOGY))
    assert [(server.node, server.priority) for server in settings.redis] == [
        ("redis1", 100),
        ("redis2", 100),
        ("redis3", 100),
    ]
    assert {server.min_replicas for server in settings.redis} == {1}
    assert {(one.quorum, one.down_after_ms) for one in settings.sentinels} == {(2, 2000)}
    assert settings.sentinels_of == {"redis1": 1, "redis2": 1, "redis3": 1}


REDIS: dict[str, tuple[str, dict[str, object]]] = {
    "empty file": ("", {"min_replicas": 0, "policy": "noeviction", "appendonly": False}),
    "sizes": ("maxmemory 1gb", {"maxmemory": 1 << 30}),
    "quoted value": ('appendonly "yes"', {"appendonly": True}),
    "old names": (
        "min-slaves-to-write 2\nslave-priority 7",
        {"min_replicas": 2, "priority": 7},
    ),
    "lag of 0 disables the minimum": (
        "min-replicas-to-write 1\nmin-replicas-max-lag 0",
        {"min_replicas": 0},
    ),
    "snapshots by default": ("port 1", {"has_snapshots": True}),
    "no snapshots": ('save ""', {"has_snapshots": False}),
    "snapshots enabled again": ('save ""\nsave 60 1', {"has_snapshots": True}),
    "password": ("requirepass secret", {"has_password": True}),
    "password as an ACL rule": ("user default on #a1b2 ~* +@all", {"has_password": True}),
    "user without a password": ("user default on nopass ~* +@all", {"has_password": False}),
    "password of another user": ("user bench on #a1b2 ~* +@all", {"has_password": False}),
    "hostname": ("replicaof db1.example 6379", {"names": ("db1.example",)}),
    "IP address": ("replicaof 10.0.0.1 6379\nreplica-announce-ip ::1", {"names": ()}),
    "text instead of a number": ("min-replicas-to-write some", {"min_replicas": 0}),
}


@pytest.mark.parametrize(("text", "values"), REDIS.values(), ids=REDIS)
def test_redis_settings_are_read(text: str, values: dict[str, object]) -> None:
    settings = redis(text)
    assert {name: getattr(settings, name) for name in values} == values


def test_sentinel_settings_have_defaults() -> None:
    settings = sentinel("sentinel monitor mymaster db1 6379 3\nsentinel resolve-hostnames yes\n")
    assert settings == SentinelSettings("redis1", quorum=3, resolve_hostnames=True, names=("db1",))
    assert (settings.down_after_ms, settings.failover_timeout_ms) == (30_000, 180_000)


def test_sentinel_of_another_master_is_ignored() -> None:
    assert sentinel("sentinel monitor other 10.0.0.1 6379 2\n") is None


FINDINGS = {
    "default": {("client.retry_budget_ms", "note")},
    "fast": {("client.retry_budget_ms", "note"), ("down-after-milliseconds", "risky")},
    "production.example": {("client.retry_budget_ms", "note")},
    "applications.example": {("client.retry_budget_ms", "note")},
    "site": {("client.retry_budget_ms", "note")},
    "two-nodes": {
        ("client.retry_budget_ms", "note"),
        ("Sentinels", "note"),
        ("quorum", "risky"),
        ("Sentinels per node", "risky"),
        ("proxy", "risky"),
        ("min-replicas-to-write", "risky"),
    },
}


@pytest.mark.parametrize(("name", "expected"), FINDINGS.items(), ids=FINDINGS)
def test_shipped_inventories_have_only_known_findings(
    name: str, expected: set[tuple[str, str]]
) -> None:
    topology = inventory.load(name)
    findings = check_settings(read_settings(topology, files.planned_texts(topology)))
    assert {(finding.setting, str(finding.severity)) for finding in findings} == expected


@pytest.mark.parametrize(
    ("size", "timeout_ms", "backlog"),
    [
        ("2gb", 41000, "102mb"),
        ("256mb", 10000, "32mb"),
        ("16mb", 10000, "2mb"),
        ("8gb", 164000, "409mb"),
    ],
)
def test_production_template_has_no_findings_with_the_hand_over_of_a_new_set(
    tmp_path: Path, size: str, timeout_ms: int, backlog: str
) -> None:
    text = (inventory.INVENTORIES / "production.example.toml").read_text().replace("2gb", size)
    (path := tmp_path / "production.toml").write_text(f"{text}[client]\nretry_budget_ms = 5500\n")
    topology = handover_switch.with_value(inventory.load(str(path)), is_on=True)
    assert topology.sentinel.failover_timeout_ms == timeout_ms
    assert topology.redis.backlog_size == backlog
    assert [*buffers.advice(topology.redis)] == []
    assert sizing.ADVICE not in {finding.kind for finding in sizing.check_inventory(topology.redis)}
    settings = read_settings(topology, files.planned_texts(topology))
    assert [*check_settings(settings), *guarantee(settings)] == []


def test_all_shipped_inventories_are_tested() -> None:
    assert {path.stem for path in inventory.INVENTORIES.glob("*.toml")} == set(FINDINGS)


def test_findings_of_several_sources_are_joined_and_sorted() -> None:
    note = Finding("a", Severity.NOTE, "1", "2", "so")
    wrong = Finding("b", Severity.WRONG, "1", "2", "so")
    merged = join_findings({"inventory": [note], "nodes": [wrong, note]})
    assert [(finding.setting, finding.where) for finding in merged] == [
        ("b", "nodes"),
        ("a", "inventory, nodes"),
    ]


def test_record_of_a_finding() -> None:
    record = Finding("a", Severity.WRONG, "1", "2", "so", "nodes").as_json()
    expected = {
        "name": "a",
        "ok": False,
        "detail": "so",
        "needed": True,
        "mend": "2",
        "kind": "setting",
        "severity": "wrong",
        "now": "1",
        "where": "nodes",
    }
    assert record | expected == record
