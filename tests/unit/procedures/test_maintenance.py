"""Maintenance of a node, and the pause of automatic failover."""

import pytest

from redis_ha.cluster.changing import reachable, switchover
from redis_ha.errors import CheckFailed, RedisHaError, TimedOut
from redis_ha.monitor import metrics, reading
from redis_ha.monitor.check import Check, State
from redis_ha.operations import lifecycle, maintenance
from redis_ha.operations.status import read_status
from redis_ha.provision.scripts import ScriptRun
from tests.unit.procedures.fake.guard import System
from tests.unit.procedures.sets import KEYS
from tests.unit.procedures.steps import lose


def begin(fake, target):
    environment = reachable.without_dead_nodes(fake.environment, fake.log)
    return maintenance.begin(environment, target, fake.log)


def end(fake, target):
    return maintenance.end(reachable.without_dead_nodes(fake.environment, fake.log), target)


def verdict(fake):
    return read_status(fake.environment).verdict


def masters(fake):
    return [one.machine.name for one in fake.world.servers() if one.role == "master"]


def test_maintenance_moves_the_master_and_survives_a_reboot_and_up(fake):
    begin(fake, "redis1")
    lose(fake, "redis1")
    fake.write(order="paid")
    lifecycle.up(ScriptRun.for_servers(fake.environment, fake.on_step, fake.log))
    assert verdict(fake) == "healthy: redis2 is master; in maintenance: redis1"
    with pytest.raises(CheckFailed, match="redis1 is in maintenance"):
        switchover.switch_over(fake.environment, "redis1")
    assert end(fake, "redis1") == "redis1 is back and in sync"
    switchover.switch_over(fake.environment, "redis1")
    assert verdict(fake) == "healthy: redis1 is master"
    assert fake.keys() == [{**KEYS, "order": "paid"}] * 3


def test_failover_passes_over_a_node_in_maintenance(fake):
    begin(fake, "redis2")
    lose(fake, "redis1")
    assert masters(fake) == ["redis3"]


@pytest.mark.parametrize("take_out", [begin, lose])
def test_the_other_nodes_have_to_take_writes(fake, take_out):
    take_out(fake, "redis3")
    fake.forget_events()
    with pytest.raises(CheckFailed, match="without redis1 the set would reject writes"):
        begin(fake, "redis1")
    assert fake.events == []


def test_pause_lasts_until_it_is_ended(fake):
    begin(fake, "all")
    lifecycle.up(ScriptRun.for_servers(fake.environment, fake.on_step, fake.log))
    assert verdict(fake).endswith("redis1 is master; automatic failover is paused for maintenance")
    lose(fake, "redis1")
    fake.sleep(30)
    assert masters(fake) == []
    end(fake, "all")
    fake.sleep(10)
    assert masters(fake) == ["redis2"]
    lifecycle.up(ScriptRun.for_servers(fake.environment, fake.on_step, fake.log))
    (warning,) = read_status(fake.environment).found.warnings
    assert (warning.node, "maintenance all off" in warning.fix) == ("redis1", True)


def test_master_resumes_after_a_restart_during_the_pause(fake):
    begin(fake, "all")
    fake.machine("redis1").restart("redis")
    fake.sleep(20)
    assert (masters(fake), fake.problems(), fake.keys()) == (["redis1"], [], [KEYS] * 3)


def test_monitor_knows_the_maintenance_of_a_node_that_is_down(fake):
    begin(fake, "redis3")
    lose(fake, "redis3")
    now = reading.read(fake.environment)
    assert ("warning", ("maintenance", "redis3"), 1) in metrics.samples(now, {})
    assert Check.of(now).state is State.OK
    lose(fake, "redis2")
    assert Check.of(reading.read(fake.environment)).state is State.CRITICAL


@pytest.mark.parametrize(("target", "state"), [("redis3", State.WARNING), ("all", State.OK)])
def test_maintenance_of_one_node_does_not_hide_the_loss_of_another(fake, target, state):
    begin(fake, target)
    lose(fake, "redis2")
    check = Check.of(reading.read(fake.environment))
    assert (check.state, "redis2 is down" in check.text) == (state, state is State.WARNING)


@pytest.mark.parametrize("target", ["redis3", "all"])
@pytest.mark.parametrize(("hours", "state"), [(3.9, State.OK), (4.1, State.CRITICAL)])
def test_maintenance_excuses_a_dead_node_for_four_hours(fake, monkeypatch, target, hours, state):
    begin(fake, target)
    monkeypatch.setattr(System, "age_s", lambda *_: hours * 3600)
    lose(fake, "redis3")
    check = Check.of(reading.read(fake.environment))
    assert (check.state, "for over 4 hours" in check.text) == (state, hours > 4)


def test_maintenance_does_not_begin_without_a_guard(fake):
    fake.machine("redis3").stop("guard")
    with pytest.raises(TimedOut, match="the guard of redis3 does not report it"):
        begin(fake, "all")
    fake.machine("redis3").start("guard")
    fake.sleep(5)
    assert verdict(fake) == "healthy: redis1 is master"


@pytest.mark.parametrize(
    ("target", "message"),
    [("all", "redis3 must be running"), ("redis3", "must be running"), ("web", "web")],
)
def test_target_has_to_exist_and_run(fake, target, message):
    lose(fake, "redis3")
    with pytest.raises(RedisHaError, match=message):
        begin(fake, target)
    assert fake.events == []
