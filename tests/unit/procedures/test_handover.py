"""The real guards hand over on the fake set."""

from dataclasses import replace

import pytest

from redis_ha.cluster.changing import switchover
from redis_ha.cluster.reading.client import OWN_NAME
from redis_ha.guard.election import Election
from redis_ha.guard.heir import Declined
from tests.unit.procedures.sets import KEYS


@pytest.fixture
def fake(fake):
    fake.change(replace(fake.topology.sentinel, handover=True))
    fake.provision()
    fake.sleep(10)
    fake.forget_events()
    return fake


def test_switchover_needs_no_failover_of_a_sentinel(fake):
    result = switchover.switch_over(fake.environment, "redis3")
    assert (result.new_master, result.timing.by_handover) == ("redis3", True)
    assert (fake.problems(), fake.keys()) == ([], [KEYS] * 3)


def test_reported_pause_includes_an_aborted_handover(fake, monkeypatch):
    def time_out(_):
        fake.sleep(3)
        raise Declined("no votes")

    monkeypatch.setattr(Election, "win", time_out)
    result = switchover.switch_over(fake.environment, "redis3")
    assert (result.new_master, result.timing.declined) == ("redis3", "no votes")
    assert 3 < result.timing.held_s < 10


def test_guard_hands_over_when_its_redis_ends(fake):
    fake.machine("redis1").stop("redis")
    assert "handed over to 192.0.2.12: Redis has exited" in fake.machine("redis1").guard_log
    assert fake.restarts() == ["redis1", "promotes redis2"]
    assert fake.keys() == [KEYS] * 2


def test_restarted_master_closes_only_the_connections_of_applications(fake):
    machine = fake.machine("redis1")
    machine.stop("redis")
    machine.running["redis"] = redis = machine.new_program("redis")  # no Sentinel has seen it yet
    application, command = redis.open("192.0.2.99"), redis.open("192.0.2.1")
    command.name = OWN_NAME
    while machine.running["guard"].tick():
        pass
    assert (application.is_open, command.is_open) == (False, True)
