"""A switchover without the hand-over, on the fake set."""

from dataclasses import replace

import pytest
import redis

from redis_ha.cluster.changing import switchover
from redis_ha.cluster.reading import query
from redis_ha.cluster.reading.client import OWN_NAME
from redis_ha.errors import CheckFailed, NoAnswer
from tests.unit.procedures.fake.world import Refused


@pytest.fixture
def plain(fake):
    fake.change(replace(fake.topology.sentinel, handover=False))
    return fake


def test_refusal_of_a_sentinel_ends_the_pause_and_changes_no_role(plain):
    sentinel = plain.machine("redis1").running["sentinel"]
    answer = sentinel.answer

    def refuse(client, words):
        if words[:2] == ["SENTINEL", "FAILOVER"]:
            raise Refused("NOGOODSLAVE No suitable replica to promote")
        return answer(client, words)

    sentinel.answer = refuse
    with pytest.raises(
        CheckFailed, match=r"^Sentinel redis1:26379 refused the failover: .*No suitable"
    ):
        switchover.switch_over(plain.environment)
    assert (plain.master.machine.name, plain.master.paused_until_s) == ("redis1", 0)
    assert plain.redis("redis2").settings["replica-priority"] == "100"


def test_next_sentinel_gets_the_request_if_the_first_one_is_gone(plain):
    before = query.read_snapshot(plain.environment)
    plain.machine("redis1").stop("sentinel")
    switchover.ask_sentinel(plain.environment, before)
    plain.sleep(2)
    assert any(event.startswith("redis2 sentinel promotes") for event in plain.events)


def test_no_failover_begins_if_all_sentinels_are_gone(plain):
    before = query.read_snapshot(plain.environment)
    for machine in plain.world.machines.values():
        machine.stop("sentinel")
    with pytest.raises(CheckFailed, match="does not answer"):
        switchover.ask_sentinel(plain.environment, before)


def test_switchover_is_recorded_when_all_sentinels_name_the_new_master(plain):
    with switchover.record_switchovers() as recorded:
        done = switchover.switch_over(plain.environment)
    assert (recorded, done.new_master) == ([done], "redis2")
    assert done.timing.named_s is not None


def test_new_master_is_not_announced_if_a_sentinel_stops(plain):
    plain.after("promotes redis2", plain.machine("redis3").stop, "sentinel")
    before = query.read_snapshot(plain.environment)
    timing = switchover._switch(plain.environment, before, before.replicas[0])
    assert timing.named_s is None


def test_clients_are_disconnected_from_the_old_master(plain):
    application = plain.add_application("app", plain.environment.secrets["user_app"])
    switchover.switch_over(plain.environment)
    assert application.client.server is plain.redis("redis2")


@pytest.mark.parametrize("cuts", [1, 2])
def test_replicaof_is_repeated_after_a_closed_connection(plain, cuts):
    old, remaining = plain.master, [cuts]
    execute = old.execute

    def close_at_transaction(client, words):
        if words == ["MULTI"] and old.paused_until_s and remaining[0]:
            remaining[0] -= 1
            client.close()
        return execute(client, words)

    old.execute = close_at_transaction
    switchover.switch_over(plain.environment)
    assert (remaining, plain.master.machine.name, plain.problems()) == ([0], "redis2", [])


@pytest.mark.parametrize("command", ["CONFIG REWRITE", "CLIENT LIST"])
def test_last_steps_are_repeated_after_a_closed_connection(plain, command):
    old, remaining = plain.master, [2]
    execute = old.execute

    def close_as_replica(client, words):
        is_own = client.name == OWN_NAME
        if " ".join(words[:2]) == command and is_own and plain.master is not old and remaining[0]:
            remaining[0] -= 1
            client.close()
            raise redis.ConnectionError("Connection closed by server.")
        return execute(client, words)

    old.execute = close_as_replica
    switchover.switch_over(plain.environment)
    assert (remaining, plain.master.machine.name, plain.problems()) == ([0], "redis2", [])


@pytest.mark.parametrize("logins", range(1, 7))
def test_slow_login_to_the_next_master_is_waited_for(plain, logins):
    """A replica syncs each write, so on a slow disk it takes over a second to accept a client."""
    new, remaining = plain.redis("redis2"), [logins]
    before, accept = query.read_snapshot(plain.environment), new.open

    def accept_slowly(address):
        remaining[0] -= 1
        if not remaining[0]:
            new.stall(1.5)
        return accept(address)

    new.open = accept_slowly
    switchover.switch_over(plain.environment, "redis2", snapshot=before)
    assert remaining[0] <= 0
    assert (plain.master, new.settings["replica-priority"]) == (new, "100")


@pytest.mark.parametrize("successor", ["redis2", "redis3"])
def test_failover_during_a_wait_for_the_master_ends_the_switchover(plain, successor):
    def stall():
        plain.master.stall(20)
        plain.redis(successor).settings["replica-priority"] = "1"
        plain.redis("redis2").settings["replica-priority"] = "1" if successor == "redis2" else "0"

    plain.after("redis2 redis CLIENT UNPAUSE", stall)
    with pytest.raises(CheckFailed, match=f"was replaced by {successor} meanwhile"):
        switchover.switch_over(plain.environment, "redis2")
    assert plain.master.machine.name == successor
    assert plain.redis("redis2").settings["replica-priority"] == "100"


def test_silent_replica_is_not_waited_for_while_writes_are_paused(plain):
    plain.after("redis1 redis CLIENT PAUSE", plain.redis("redis2").stall, 6)
    with pytest.raises(NoAnswer, match=r"^redis2 .* does not answer"):
        switchover.switch_over(plain.environment)
    assert (plain.master.machine.name, plain.master.paused_until_s) == ("redis1", 0)
    assert plain.redis("redis2").settings["replica-priority"] == "100"


def test_old_master_may_be_slow_to_end_the_pause(plain):
    plain.after("redis3 redis REPLICAOF 192.0.2.12 6379", plain.master.stall, 1.5)
    assert switchover.switch_over(plain.environment).new_master == "redis2"
    assert (plain.world.actions, plain.problems()) == ({}, [])


def stall_new_master(fake):
    fake.world.actions["redis1 redis CLIENT UNPAUSE"] = lambda: fake.redis("redis2").stall(20)


def test_switchover_fails_if_a_failover_brings_the_old_master_back(plain):
    stall_new_master(plain)
    with pytest.raises(CheckFailed, match=r"redis2 became master, .* with redis1"):
        switchover.switch_over(plain.environment)


def test_rolling_restart_switches_again_after_such_a_failover(plain):
    stall_new_master(plain)
    plain.restart_rolling()
    assert any("has replaced it with redis1" in line for line in plain.lines)
    assert (plain.events.count("redis1 stop redis"), plain.problems()) == (1, [])
