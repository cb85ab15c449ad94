"""The checks `sentinel` and `write-and-read`."""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path

import pytest

from redis_ha.cluster.reading import query
from redis_ha.cluster.state import RedisState, SentinelState, Snapshot
from redis_ha.errors import CheckFailed, Diagnosis, TimedOut
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.operations import checks
from redis_ha.operations.checks import (
    Delay,
    ReplicationReport,
    SentinelCheck,
    SentinelReport,
    judge_sentinels,
)
from tests.unit import builders
from tests.unit.builders import redis_view, sentinel_view, snapshot
from tests.unit.queries import Queries


def refusals(cluster: Snapshot) -> list[tuple[str, str]]:
    return [(check.sentinel, check.check) for check in judge_sentinels(cluster) if not check.ok]


def with_third(third: SentinelState) -> Snapshot:
    return snapshot(sentinels=[*snapshot().sentinels[:2], third])


def test_sentinels_that_agree_pass_every_check() -> None:
    checks = judge_sentinels(snapshot())
    assert [check.check for check in checks] == ["master", "quorum", "sentinels", "replicas"] * 3
    assert all(check.ok for check in checks)
    assert refusals(builders.after_failover()) == []


THIRD = sentinel_view("redis3")
NO = {
    "does not answer": (replace(THIRD, error=Diagnosis("refused")), ["answers"]),
    "another master": (replace(THIRD, master="redis2"), ["master", "replicas"]),
    "no quorum": (replace(THIRD, quorum_ok=False), ["quorum"]),
    "a ghost": (replace(THIRD, known_sentinels=4), ["sentinels"]),
    "a replica is not known": (replace(THIRD, replicas=(("redis2", 100),)), ["replicas"]),
    "another priority": (
        replace(THIRD, replicas=(("redis2", 100), ("redis3", 0))),
        ["replicas"],
    ),
    "a stranger": (
        replace(THIRD, replicas=(("192.0.2.1", 100), ("redis2", 100), ("redis3", 100))),
        ["replicas"],
    ),
}


@pytest.mark.parametrize(("third", "checks"), NO.values(), ids=NO)
def test_check_fails_for_its_problem(third: SentinelState, checks: list[str]) -> None:
    assert refusals(with_third(third)) == [("redis3:26379", check) for check in checks]


def test_only_an_unusual_replica_priority_is_shown() -> None:
    check = judge_sentinels(with_third(NO["another priority"][0]))[-1]
    assert check.detail == "redis2, redis3 (replica-priority 0)"


def test_master_check_fails_without_master() -> None:
    nodes = [redis_view(name) for name in builders.NAMES]
    views = [sentinel_view(name, master=None) for name in builders.NAMES]
    assert ("redis1:26379", "master") in refusals(snapshot(nodes, views))


def test_report_without_checks_fails() -> None:
    assert not SentinelReport("local", ()).ok
    assert not SentinelReport(
        "local", (SentinelCheck("a", "master", True, ""), SentinelCheck("b", "x", False, ""))
    ).ok


def test_record_of_sentinel_has_all_checks(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(query, "read_snapshot", lambda _, **__: snapshot())
    record = checks.check_sentinels(builders.folders(tmp_path)).as_json()
    assert (record["provider"], record["ok"], len(record["checks"])) == ("local", True, 12)
    check = record["checks"][3]
    expected = {
        "sentinel": "redis1:26379",
        "check": "replicas",
        "ok": True,
        "detail": "redis2, redis3",
    }
    assert check | expected == check


class Stores:
    """A master that replicates at once; one replica may lack some keys."""

    queries: Queries

    def __init__(self) -> None:
        self.data: dict[str, str] = {}
        self.lacking: dict[str, str] = {}

    def of(self, name: str) -> Store:
        return Store(self, name)


class Store:
    def __init__(self, stores: Stores, name: str) -> None:
        self._stores, self._name = stores, name

    def set(self, key: str, value: str, ex: int) -> None:
        assert (self._name, ex > 0) == ("redis1", True)
        self._stores.data[key] = value

    def get(self, key: str) -> str | None:
        lacks = key.endswith(self._stores.lacking.get(self._name, "nothing"))
        return None if lacks else self._stores.data.get(key)

    def mget(self, keys: list[str]) -> list[str | None]:
        return [self.get(key) for key in keys]

    def unlink(self, *keys: str) -> None:
        for key in keys:
            del self._stores.data[key]


@pytest.fixture
def stores(monkeypatch: pytest.MonkeyPatch) -> Stores:
    stores = Stores()

    @contextmanager
    def redis_of(_: Environment, node: Node) -> Iterator[Store]:
        yield stores.of(node.name)

    monkeypatch.setattr(checks, "redis_client", redis_of)
    monkeypatch.setattr(checks, "ARRIVES_S", 0)
    stores.queries = Queries(monkeypatch, snapshot())
    return stores


@pytest.fixture
def environment(tmp_path: Path) -> Environment:
    return builders.folders(tmp_path)


def test_all_replicas_get_all_writes(environment: Environment, stores: Stores) -> None:
    report = checks.write_and_read(environment, writes=10)
    assert report.ok
    assert (report.master, report.written) == ("redis1", 10)
    assert [(delay.replica, delay.read) for delay in report.replicas] == [
        ("redis2", 10),
        ("redis3", 10),
    ]
    assert stores.data == {}
    assert stores.queries.count == 1


@pytest.mark.parametrize("number", [0, 1], ids=["one it was asked for", "one it was not asked for"])
def test_missing_write_on_replica_fails(
    number: int, environment: Environment, stores: Stores
) -> None:
    stores.lacking["redis2"] = f":{number}"
    with pytest.raises(TimedOut, match=r"arrives on redis2|every write is on the replica"):
        checks.write_and_read(environment, writes=10)


FINE = Delay("redis2", 10, 0.1, 0.2, 0.3)


def test_report_fails_with_missing_write() -> None:
    assert ReplicationReport("local", "redis1", 10, (FINE, replace(FINE, replica="redis3"))).ok
    assert not ReplicationReport("local", "redis1", 10, (FINE, replace(FINE, read=9))).ok
    assert not ReplicationReport("local", "redis1", 10, ()).ok


def test_record_has_delays_by_replica() -> None:
    record = ReplicationReport("local", "redis1", 10, (FINE,)).as_json()
    (replica,) = record["replicas"]
    expected = {"provider": "local", "master": "redis1", "written": 10, "ok": True}
    of_replica = {"replica": "redis2", "read": 10, "median_ms": 0.1, "p99_ms": 0.2, "max_ms": 0.3}
    assert record | expected == record
    assert replica | of_replica == replica


DOWN = redis_view("redis3", "down", link=None, follows=None)


@pytest.mark.parametrize(
    ("nodes", "message"),
    [
        ([redis_view("redis2"), DOWN], "expected one master"),
        ([redis_view("redis1", "master")], "there is no replica|knows 2 replicas"),
    ],
    ids=["no master", "no replica"],
)
def test_write_and_read_needs_master_and_replica(
    nodes: list[RedisState],
    message: str,
    environment: Environment,
    stores: Stores,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    Queries(monkeypatch, snapshot(nodes))
    with pytest.raises(CheckFailed, match=message):
        checks.write_and_read(environment)
