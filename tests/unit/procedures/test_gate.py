"""The gate: a slow server is not down, a hung one restarts alone, and writes keep their replica."""

import logging
import re

import pytest

from redis_ha import progress
from redis_ha.cluster.changing import data_files, gate, reachable, restart
from redis_ha.cluster.changing.gate import Stop
from redis_ha.cluster.changing.intents import Intent
from redis_ha.cluster.reading import patience, query
from redis_ha.errors import CheckFailed, RedisHaError, TimedOut, Unreachable, Unwritable
from redis_ha.nodes import lease
from redis_ha.operations import lifecycle, maintenance
from tests.unit.procedures import sets
from tests.unit.procedures.fake.world import Refused
from tests.unit.procedures.state_folders import lose_folder, recover
from tests.unit.procedures.steps import NODES, change_redis, lose, running, up
from tests.unit.procedures.table import with_updates

REPLICAS = NODES[1:]
FOR_GOOD_S = 100_000
ROLLING = ["redis2", "redis3", "promotes redis2", "redis1"]


@pytest.fixture
def fake(empty):
    with progress.announcing_to(empty.log):
        yield sets.with_one_password(empty)


def stall(fake, names, seconds, process="redis"):
    for name in names:
        fake.machine(name).running[process].stall(seconds)


def assert_healthy(fake):
    fake.sleep(10)
    assert (fake.problems(), fake.keys()) == ([], [sets.KEYS] * 3)


def test_live_setting_restarts_no_stalled_replica(fake):
    change_redis(fake, maxmemory="1gb")
    stall(fake, REPLICAS, 8)
    fake.provision()
    assert fake.restarts() == []
    assert "redis2 does not answer; waiting for it" in fake.lines
    assert {fake.redis(name).settings["maxmemory"] for name in NODES} == {str(2**30)}


def test_reading_command_does_not_wait(fake):
    stall(fake, ["redis2"], 8)
    assert query.read_snapshot(fake.environment).nodes[1].role == "down"
    assert fake.lines == []


@pytest.mark.parametrize("process", ["redis", "sentinel"])
def test_upgrade_keeps_its_order_if_the_masters_node_stalls(fake, process):
    with_updates(fake)
    stall(fake, ["redis1"], 1.5, process)
    fake.upgrade()
    assert fake.restarts() == ROLLING


def test_provision_plans_for_the_master_that_a_stall_has_left(fake):
    change_redis(fake, databases=32)
    stall(fake, ["redis1"], 20)
    fake.provision()
    failover, *rest = fake.restarts()
    assert rest[-1] == failover.removeprefix("promotes ")
    assert rest[-2].startswith("promotes")


def test_hung_replicas_restart_first_and_one_at_a_time(fake):
    change_redis(fake, databases=32)
    stall(fake, REPLICAS, FOR_GOOD_S)
    start_s = fake.world.now_s
    fake.provision()
    assert fake.restarts() == ROLLING
    assert fake.redis("redis2").start_s - start_s >= patience.HUNG_S
    assert any(re.match("redis3 is hung; settings .* not saved", line) for line in fake.lines)
    assert_healthy(fake)


def down_and_up(fake):
    lifecycle.down(fake.environment, log=fake.log)
    up(fake)


def provision_in_place(fake):
    change_redis(fake, databases=32)
    fake.provision(in_place=True)


WAYS_OUT = {
    "down": down_and_up,
    "restart": lambda fake: restart.restart_all(fake.environment, fake.log),
    "rolling restart": lambda fake: fake.restart_rolling(),
    "upgrade": lambda fake: fake.upgrade(),
    "in place": provision_in_place,
}


@pytest.mark.parametrize("hung", [NODES[:1], NODES[:2], REPLICAS], ids=" ".join)
@pytest.mark.parametrize("command", WAYS_OUT.values(), ids=WAYS_OUT)
def test_command_repairs_hung_servers(fake, command, hung):
    with_updates(fake)
    stall(fake, hung, FOR_GOOD_S)
    command(fake)
    assert_healthy(fake)


def test_replica_that_the_master_lists_as_syncing_is_not_hung(fake, monkeypatch):
    replica, info = fake.redis("redis2"), fake.master.info
    entry = {"slave0": f"ip={replica.machine.address},port=6379,state=online,offset=0,lag=9"}
    monkeypatch.setattr(fake.master, "info", lambda: info() | (entry if replica.is_stalled else {}))
    change_redis(fake, maxmemory="1gb")
    replica.stall(2 * patience.HUNG_S)
    fake.provision()
    assert fake.restarts() == []


def test_server_that_answers_only_on_its_own_node_keeps_running(fake):
    fake.master.overloaded_until_s = fake.world.now_s + FOR_GOOD_S
    with pytest.raises(TimedOut, match="redis1 answers on its own node, but not to this machine"):
        lifecycle.down(fake.environment)
    assert running(fake) == [*NODES]


def test_lost_connection_does_not_skip_the_save(fake, monkeypatch):
    lose(fake, "redis3")
    monkeypatch.setattr(lease, "was_lost", bool)
    with pytest.raises(Unreachable, match=r"redis3 .* was left running"):
        gate.at_once(
            fake.environment,
            Intent.RESTART_ALL,
            fake.log,
            map(Stop, fake.environment.server_nodes),
            pytest.fail,
        )


def test_down_does_not_take_a_lost_connection_for_a_refused_save(fake, monkeypatch):
    def cut_off(*_):
        raise Unreachable("no SSH")

    monkeypatch.setattr(gate.persist, "persist", cut_off)
    monkeypatch.setattr(lease, "was_lost", bool)
    with pytest.raises(RedisHaError, match="no SSH"):
        lifecycle.down(fake.environment)
    assert running(fake) == [*NODES]


def test_lost_machine_and_stopped_server_cost_no_wait(fake):
    lose(fake, "redis3")
    fake.machine("redis2").stop("redis")
    start_s = fake.world.now_s
    lifecycle.down(fake.environment, log=fake.log)
    assert (fake.world.now_s - start_s < 1, fake.lines) == (True, [])


def restart_redis2(fake, intent):
    environment = fake.environment
    stops = [Stop(environment.node("redis2"), ["redis"])]
    gate.one_by_one(
        environment, intent, fake.log, stops, lambda stop, _: stop.node.units.restart("redis")
    )


def test_rolling_change_keeps_the_replica_that_the_master_needs(fake):
    fake.machine("redis3").stop("redis")
    with pytest.raises(TimedOut, match=r"enough replicas without redis2.*redis3 is down"):
        restart_redis2(fake, Intent.ROLLING)
    assert fake.restarts() == ["redis3"]


def test_repair_starts_a_stopped_replica_before_it_stops_the_other(fake):
    fake.machine("redis3").stop("redis")
    restart_redis2(fake, Intent.REPAIR)
    assert fake.events.index("redis3 start redis") < fake.events.index("redis2 stop redis")
    assert any(line.startswith("starting redis3, ") for line in fake.lines)


def test_repair_without_a_switchover_saves_a_master_that_has_no_data_files(empty):
    fake = sets.adopted(empty)
    fake.master.set("save", "")
    for name in REPLICAS:
        fake.machine(name).stop("redis")
    stops, save_points = [Stop(fake.environment.node("redis1"), ["redis"])], []

    def work(*_):
        save_points.append(fake.master.settings["save"])

    gate.one_by_one(fake.environment, Intent.REPAIR, fake.log, stops, work)
    assert save_points == [data_files.SAVE_POINT]


def test_rolling_change_continues_if_writes_need_every_replica(fake):
    fake.master.set("min-replicas-to-write", "2")
    restart_redis2(fake, Intent.ROLLING)
    assert fake.restarts() == ["redis2"]


def test_recovery_does_not_restart_a_redis_that_cannot_save(empty, monkeypatch):
    def refuse():
        raise Refused("ERR Rewriting config file: No space left on device")

    lose_folder(sets.with_users(empty))
    monkeypatch.setattr(empty.redis("redis2"), "rewrite", refuse)
    with pytest.raises(Unwritable, match="No space left"):
        recover(empty)
    assert empty.restarts() == []


def test_debug_log_has_commands_waits_and_decisions_but_no_password(fake, caplog):
    caplog.set_level(logging.DEBUG, "redis_ha")
    stall(fake, ["redis2"], 4)
    fake.restart_rolling()
    expected = ("redis2 has been silent", "CONFIG REWRITE", "redis1 may stop for", "wait until")
    assert [text for text in expected if text not in caplog.text] == []
    assert fake.environment.secrets.redis not in caplog.text


def test_restart_in_place_restarts_no_sentinel(fake):
    provision_in_place(fake)
    assert [event for event in fake.events if event.endswith("stop sentinel")] == []


def test_master_without_replicas_takes_a_setting_live(fake):
    for name in REPLICAS:
        fake.machine(name).stop("redis")
    change_redis(fake, maxmemory="1gb")
    fake.provision()
    assert "redis1" not in fake.restarts()


def test_switchover_waits_for_its_target(fake):
    stall(fake, ["redis3"], 8)
    assert reachable.switch_over(fake.environment, "redis3", fake.log).new_master == "redis3"


def test_switchover_does_not_undo_the_failover_that_it_has_waited_for(fake):
    stall(fake, ["redis1"], 20)
    with pytest.raises(CheckFailed, match=r"redis1 was replaced by redis\d meanwhile"):
        reachable.switch_over(fake.environment, None, fake.log)
    assert len(fake.restarts()) == 1


def test_fake_set_fails_a_stop_that_skips_the_gate(fake):
    with pytest.raises(AssertionError, match="redis2: redis stops without the gate"):
        fake.environment.node("redis2").units.restart("redis")


def test_fake_set_fails_a_change_in_a_dry_run(empty, monkeypatch):
    monkeypatch.setattr("redis_ha.provision.scripts.ScriptRun.is_check", False)
    with pytest.raises(AssertionError, match="a dry run has changed the set"):
        empty.provision(is_check=True)


def test_restart_warns_if_writes_need_a_replica_in_maintenance(fake):
    maintenance.begin(fake.environment, "redis3", fake.log)
    restart_redis2(fake, Intent.ROLLING)
    assert "warning: while redis2 restarts, writes need redis3 (in maintenance)" in fake.lines
