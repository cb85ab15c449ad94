"""Writes to the master arrive on every replica."""

import pytest

from redis_ha.cluster.changing import wait
from redis_ha.cluster.reading import query
from redis_ha.cluster.reading.client import redis_client, send
from redis_ha.errors import TimedOut
from redis_ha.nodes.environment import Environment
from redis_ha.operations import checks
from tests.suites.conftest import SaveRecord
from tests.suites.support.without_guards import without_guards


def test_write_and_read_measures_every_replica(
    environment: Environment, save_record: SaveRecord
) -> None:
    record = checks.write_and_read(environment)
    save_record("write-and-read", record.as_json())
    assert record.ok
    assert {delay.replica for delay in record.replicas} == {
        view.name for view in query.read_snapshot(environment).replicas
    }
    assert all(0 < delay.median_ms <= delay.p99_ms for delay in record.replicas)


def test_write_and_read_fails_if_a_replica_does_not_replicate(
    environment: Environment, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(checks, "ARRIVES_S", 1)
    replica = environment.node(query.read_snapshot(environment).replicas[0].name)
    with without_guards(replica), redis_client(environment, replica) as client:
        send(client, "REPLICAOF", "127.0.0.1", "1")
        with pytest.raises(TimedOut, match=replica.name):
            checks.write_and_read(environment, writes=4)
    wait.wait_healthy(environment)
