"""`provision`: it refuses before it changes, and restarts the master last."""

from dataclasses import replace

import pytest

from redis_ha.errors import CheckFailed, NotApplicable, RedisHaError, TimedOut
from redis_ha.inventory.access import Access
from tests.unit.procedures import sets
from tests.unit.procedures.sets import KEYS

SWITCHOVER = ["redis2", "redis3", "promotes redis2", "redis1"]


def change_redis(fake, **settings):
    fake.change(replace(fake.topology.redis, **settings))


@pytest.fixture
def restarting(empty):
    """The inventory has a change for which every Redis restarts."""
    fake = sets.with_one_password(empty)
    change_redis(fake, databases=32)
    return fake


def databases(fake):
    return [fake.redis(name).settings["databases"] for name in fake.world.machines]


def test_live_setting_restarts_nothing(fake):
    change_redis(fake, maxmemory="1mb")
    fake.provision()
    changed = [event.split()[0] for event in fake.events if "CONFIG SET" in event]
    assert (changed, fake.restarts()) == (["redis2", "redis3", "redis1"], [])


def test_master_restarts_last_as_a_replica(restarting):
    restarting.provision()
    assert restarting.restarts() == SWITCHOVER
    assert "replicaof 192.0.2.12 6379" in restarting.machine("redis1").text("/etc/redis/redis.conf")
    assert (databases(restarting), restarting.keys()) == (["32"] * 3, [KEYS] * 3)
    assert restarting.problems() == []


@pytest.mark.parametrize("in_place", [False, True])
def test_check_lists_the_order(restarting, in_place):
    restarting.provision(is_check=True, in_place=in_place)
    assert [line for line in restarting.lines if line[0].isdigit()] == [
        "1. redis2: redis.conf changes; redis restarts",
        "2. redis3: redis.conf changes; redis restarts",
        *([] if in_place else ["3. a switchover: redis1 is restarted as a replica"]),
        "3. redis1 (master): redis.conf changes; redis restarts",
    ]


def test_replica_that_is_not_in_sync_again_stops_the_run(restarting):
    def lock_out():
        restarting.redis("redis2").settings["masterauth"] = "wrong"
        restarting.redis("redis2").close_links()

    restarting.after("redis2 start redis", lock_out)
    with pytest.raises(TimedOut, match=r"redis2 in sync again.*redis2: the link"):
        restarting.provision()
    assert restarting.restarts() == ["redis2"]


def test_sentinel_without_a_quorum_stops_the_run(restarting):
    restarting.after("redis2 stop redis", restarting.machine("redis1").stop, "sentinel")
    restarting.after("redis2 start redis", restarting.machine("redis3").stop, "sentinel")
    with pytest.raises(TimedOut, match="Sentinel redis2:26379 cannot reach a quorum"):
        restarting.provision()
    assert restarting.restarts() == ["redis2"]


@pytest.mark.parametrize(
    "event", ["redis3 start redis", "sentinel promotes redis2"], ids=["refused", "after promotion"]
)
def test_failed_switchover_leaves_the_old_master_alone(restarting, event):
    restarting.after(event, restarting.machine("redis2").stop, "sentinel")
    with pytest.raises(CheckFailed, match=r"^stopped before redis1: .*redis2:26379.*up --in-place"):
        restarting.provision()
    assert "redis1" not in restarting.restarts()
    assert "databases 16" in restarting.machine("redis1").text("/etc/redis/redis.conf")
    restarting.provision()
    assert (databases(restarting), restarting.keys()) == (["32"] * 3, [KEYS] * 3)


def test_master_stays_master_in_place_even_if_it_starts_slowly(restarting):
    restarting.after("redis1 stop redis", restarting.sleep, 30)
    restarting.provision(in_place=True)
    assert restarting.restarts() == ["redis2", "redis3", "redis1"]
    assert restarting.problems() == []  # the Sentinels have their periods again


def test_master_restarts_in_place_if_no_other_node_may_become_master(restarting):
    first, *others = restarting.topology.nodes
    nodes = (first, *(replace(spec, priority=0) for spec in others))
    restarting.topology = replace(restarting.topology, nodes=nodes)
    restarting.provision()
    assert restarting.restarts() == ["redis2", "redis3", "redis1"]


@pytest.mark.parametrize("process", ["sentinel", "guard"])
def test_processes_that_a_switchover_needs_start_first(restarting, process):
    for name in ["redis1"] if process == "sentinel" else restarting.world.machines:
        restarting.machine(name).stop(process)
    restarting.provision()
    assert (restarting.restarts(), restarting.problems()) == (SWITCHOVER, [])


def test_runtime_settings_are_saved_before_a_restart(restarting):
    restarting.redis("redis2").set("maxclients", "77")
    restarting.provision()
    assert restarting.redis("redis2").settings["maxclients"] == "77"
    assert [step.node for step in restarting.steps if step.step == "memory"] == ["redis2"]


def test_default_user_gets_its_rights_back_without_a_restart(empty):
    fake = sets.with_one_password(empty)
    fake.master.set_user("default", ["-publish"])
    fake.master.rewrite()
    assert fake.problems()
    fake.provision()
    assert (fake.problems(), fake.restarts()) == ([], [])


def with_stopped_replica(fake):
    """The stopped redis2 lacks a write of the running master."""
    fake.machine("redis2").stop("redis")
    fake.write(order="paid")
    fake.forget_events()


def test_running_master_is_replaced_on_request(fake):
    with_stopped_replica(fake)
    fake.provision(data_from="redis2")
    assert (fake.master.machine.name, fake.keys()) == ("redis2", [KEYS] * 3)


def with_user_of_others(fake):
    fake.redis("redis1").set_user("app", ["on", ">theirs"])
    fake.change(Access(users=True))


def with_keys_in_a_removed_database(fake):
    info = fake.master.info()
    fake.master.info = lambda: {**info, "db9": "keys=1,expires=0"}
    change_redis(fake, databases=9)


REFUSALS = {
    "a misspelt directive": (
        lambda fake: change_redis(fake, directives={"maxclient": 1}),
        "refuses its configuration",
    ),
    "another appendfilename": (
        lambda fake: change_redis(fake, directives={"appendfilename": "new.aof"}),
        "would not find them",
    ),
    "a database with keys": (with_keys_in_a_removed_database, "removes databases with keys"),
    "a user of the same name": (with_user_of_others, "already has a user `app`"),
}


@pytest.mark.parametrize(("change", "message"), REFUSALS.values(), ids=REFUSALS)
def test_refusal_comes_before_servers_stop_and_data_move(empty, change, message):
    fake = sets.with_one_password(empty)
    with_stopped_replica(fake)
    change(fake)
    with pytest.raises(RedisHaError, match=message):
        fake.provision(data_from="redis2")
    assert fake.events == []


def test_adopted_redis_has_to_run_for_a_change_of_appendonly(empty):
    fake = sets.adopted(empty)
    fake.machine("redis3").stop("redis")
    fake.forget_events()
    change_redis(
        fake, directives={**fake.topology.redis.directives, "appendonly": True}, maxmemory="1mb"
    )
    with pytest.raises(NotApplicable, match=r"^redis3: Redis does not answer"):
        fake.provision()
    assert fake.events == []
