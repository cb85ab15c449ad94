"""The periods of the Sentinels follow `sentinel.handover`."""

from dataclasses import replace

import pytest

from redis_ha import recover
from redis_ha.cluster.changing import periods
from redis_ha.roles import sentinel
from redis_ha.roles.sentinel import INFO_MS, PING_MS, QUICK_INFO_MS, QUICK_PING_MS

OWN, SLOW, QUICK = (10_000, PING_MS), (INFO_MS, PING_MS), (QUICK_INFO_MS, QUICK_PING_MS)


def switch(fake, *, handover):
    fake.change(replace(fake.topology.sentinel, handover=handover))
    fake.provision()


def running(fake):
    return [one.periods_ms for one in fake.world.servers() if one.role == "sentinel"]


def restarted(fake, name):
    machine = fake.machine(name)
    machine.stop("sentinel")
    machine.start("sentinel")
    return machine.running["sentinel"]


@pytest.fixture
def fake(fake):
    switch(fake, handover=True)
    return fake


def test_disabling_handover_restores_ping_interval(fake):
    assert running(fake) == [QUICK] * 3
    switch(fake, handover=False)
    assert running(fake) == [SLOW] * 3


@pytest.mark.parametrize(("handover", "periods_ms"), [(True, QUICK), (False, SLOW)])
def test_script_of_the_units_has_the_same_periods(fake, handover, periods_ms):
    (script,) = (one for one in sentinel.ROLE.files if one.source == sentinel.PERIODS_SCRIPT)
    fake.change(replace(fake.topology.sentinel, handover=handover))
    lines = script.made(fake.topology).splitlines()
    assert {f"INFO_MS={periods_ms[0]}", f"PING_MS={periods_ms[1]}"} <= {*lines}


def test_heal_shortens_the_periods_of_a_restarted_sentinel(fake):
    assert restarted(fake, "redis2").periods_ms == OWN
    recover.settle(fake.environment, fake.log)
    assert running(fake) == [QUICK] * 3
    assert periods.shorten(fake.environment) == QUICK_PING_MS / 1000


def test_sentinel_with_another_master_keeps_its_periods(fake):
    shared = restarted(fake, "redis2")
    shared.other_masters = 1
    assert periods.shorten(fake.environment) == PING_MS / 1000
    assert shared.periods_ms == OWN


def test_sentinel_that_refuses_keeps_its_periods_and_stops_no_other(fake):
    refusing, other = restarted(fake, "redis1"), restarted(fake, "redis3")
    refusing.users["operator"].apply("-sentinel|debug")
    assert periods.shorten(fake.environment) == PING_MS / 1000
    assert (refusing.periods_ms, other.periods_ms) == (OWN, QUICK)
