"""`up`, `down`, `status`, the switchover, the rolling restart and the upgrade."""

from contextlib import contextmanager
from dataclasses import replace

import pytest

from redis_ha import state
from redis_ha.cluster.changing import switchover
from redis_ha.errors import CheckFailed, RedisHaError, TimedOut
from redis_ha.inventory.access import Access
from redis_ha.journal import Change
from redis_ha.operations import lifecycle
from redis_ha.operations.status import read_status
from redis_ha.provision import inventory_changes, upgrade
from redis_ha.provision.request import ProvisionRequest
from redis_ha.provision.scripts import ScriptRun
from tests.unit.procedures.sets import KEYS

NEWER = {**KEYS, "order": "paid"}
SWITCHOVER = ["redis2", "redis3", "promotes redis2", "redis1"]


def up(fake, **options):
    return lifecycle.up(
        ScriptRun.for_servers(fake.environment, fake.on_step, fake.log, ProvisionRequest(**options))
    )


def test_up_starts_a_set_and_then_changes_nothing(empty):
    result = up(empty)
    result.require_complete()
    assert (result.snapshot.master, empty.problems()) == ("redis1", [])
    assert state.last_used(empty.topology.name) == empty.provider
    assert inventory_changes.last_applied(empty.environment).nodes == empty.topology.nodes
    empty.forget_events()
    up(empty)
    assert empty.events == []


def test_up_logs_a_line_before_it_installs_the_servers(empty):
    lines_at_step = []
    lifecycle.up(
        ScriptRun.for_servers(
            empty.environment, lambda _: lines_at_step.append([*empty.lines]), empty.log
        )
    )
    assert "provisioning Redis and Sentinel" in lines_at_step[0]


def test_refused_inventory_does_not_count_as_applied(fake):
    fake.change(replace(fake.topology.redis, directives={"maxclient": 1}))
    with pytest.raises(RedisHaError, match="refuses its configuration"):
        up(fake)
    assert (fake.events, inventory_changes.last_applied(fake.environment)) == ([], None)


def test_down_and_up_keep_master_keys_and_runtime_settings(fake):
    switchover.switch_over(fake.environment, "redis3")
    fake.write(order="paid")
    fake.redis("redis2").set("maxclients", "77")
    lifecycle.down(fake.environment)
    assert fake.world.servers() == []
    assert up(fake).snapshot.master == "redis3"
    assert (fake.keys(), fake.redis("redis2").settings["maxclients"]) == ([NEWER] * 3, "77")


@pytest.mark.parametrize(
    ("how", "is_kept"), [("stop", True), ("purge", False), ("purge-data", False)]
)
def test_only_a_purge_deletes_and_forgets_the_nodes(fake, how, is_kept):
    state.remember(fake.topology.name, fake.provider)
    lifecycle.down(fake.environment, how)
    assert bool(fake.machine("redis1").files) is is_kept
    assert bool(state.last_used(fake.topology.name)) is is_kept


@pytest.mark.parametrize("command", [up, lambda fake: lifecycle.down(fake.environment)])
def test_up_and_down_refuse_a_locked_environment(fake, command):
    with fake.environment.changing(), pytest.raises(RedisHaError, match="another command"):
        command(fake)
    assert fake.events == []


def test_up_finishes_a_change_of_users(fake):
    fake.change(Access(users=False))
    up(fake)
    assert [*fake.master.users] == ["default"]


def test_up_in_place_needs_no_switchover(fake):
    fake.change(replace(fake.topology.redis, databases=32))
    assert up(fake, in_place=True).snapshot.master == fake.restarts()[-1] == "redis1"


def test_status_shows_what_a_killed_command_has_left_and_up_reverts_it(fake):
    change = Change("2026-01-01T00:00:00+00:00", "priority", "redis2", "100", "switchover")
    fake.environment.node("redis2").mark("killed", change.as_text(), survives_restart=False)
    fake.redis("redis2").set("replica-priority", "1")
    (line,) = fake.status()["left"]
    assert line.startswith("redis2: has the temporary `replica-priority`")
    up(fake)
    assert fake.redis("redis2").settings["replica-priority"] == "100"
    assert fake.status()["left"] == []


def test_up_fails_if_a_process_stops_again(fake):
    fake.after("redis1 install inventory.json", fake.machine("redis3").stop, "guard")
    result = up(fake)
    with pytest.raises(CheckFailed, match=r"^Redis is up, but other services are not: .*guard"):
        result.require_complete()


def test_up_names_a_master_that_has_changed_after_the_servers_were_ready(fake):
    fake.after("redis1 install inventory.json", switchover.switch_over, fake.environment, "redis3")
    assert up(fake).snapshot.master == "redis3"


def test_up_logs_in_before_its_display_and_needs_every_server(in_production, fake):
    @contextmanager
    def display():
        fake.events.append(f"display after {machines.provider.problems['redis3']}")
        yield

    machines = fake.environment
    fake.machine("redis3").is_reachable = False
    with pytest.raises(CheckFailed, match=r"^redis3: no SSH; then repeat"):
        lifecycle.up(ScriptRun.for_servers(machines, fake.on_step), display=display())
    assert fake.events == ["display after redis3: no SSH"]
    assert machines.provider.problems == {}  # or the task would print them again


def test_down_stops_the_sentinels_of_existing_machines_first(in_production, fake):
    fake.after("redis1 stop redis", fake.sleep, 10)
    lifecycle.down(fake.environment)
    assert (fake.restarts(), fake.world.servers()) == (["redis1", "redis2", "redis3"], [])


def test_status_of_a_healthy_set_names_drift(fake):
    fake.master.set("maxmemory", "1mb")
    status = read_status(fake.environment)
    assert (status.verdict, status.as_json(fake.environment)["healthy"]) == (
        "healthy: redis1 is master",
        True,
    )
    assert "maxmemory" in fake.status()["changed"][0]


@pytest.mark.parametrize("process", ["redis", "sentinel", "guard"])
def test_status_is_not_healthy_without_a_process(fake, process):
    fake.machine("redis2").stop(process)
    fake.forget_events()
    status = read_status(fake.environment)
    assert status.as_json(fake.environment)["healthy"] is False
    assert f"redis2: {process} is not running" in status.verdict
    assert fake.events == []


def test_status_of_stopped_nodes(fake):
    lifecycle.down(fake.environment)
    status = read_status(fake.environment)
    assert status.problems == ["no Redis and no Sentinel answers"]


def test_switchover_promotes_no_replica_that_lacks_a_write(fake):
    fake.machine("redis2").is_behind = True
    fake.write(order="paid")
    with pytest.raises(TimedOut, match="redis2 has caught up"):
        switchover.switch_over(fake.environment, "redis2")
    assert (fake.master.machine.name, fake.master.paused_until_s) == ("redis1", 0)
    assert fake.redis("redis2").settings["replica-priority"] == "100"


def test_old_master_pauses_writes_until_it_is_a_replica(fake):
    switchover.switch_over(fake.environment)
    words = ("PAUSE", "promotes", "redis1 redis REPLICAOF")
    order = [event.split()[2:4] for event in fake.events if any(word in event for word in words)]
    assert order[-4:] == [
        ["CLIENT", "PAUSE"],
        ["promotes", "redis2"],
        ["REPLICAOF", "192.0.2.12"],
        ["CLIENT", "UNPAUSE"],
    ]


@pytest.fixture(params=["restart_rolling", "upgrade"])
def rolling(request, fake):
    """A command that restarts every Redis, node by node."""
    for machine in fake.world.machines.values():
        machine.has_update = True
    return getattr(fake, request.param)


def test_master_is_last_and_runtime_settings_stay(fake, rolling):
    fake.redis("redis3").set("maxclients", "77")
    rolling()
    assert (fake.restarts(), fake.problems(), fake.keys()) == (SWITCHOVER, [], [KEYS] * 3)
    assert fake.redis("redis3").settings["maxclients"] == "77"


def test_master_of_a_failover_in_between_is_last(fake, rolling):
    def fail_over():
        fake.machine("redis2").is_behind = True
        fake.write(order="paid")
        fake.machine("redis1").running["sentinel"].answer(
            None, ["SENTINEL", "FAILOVER", "mymaster"]
        )
        fake.machine("redis2").is_behind = False

    fake.after("redis2 start sentinel", fail_over)
    rolling()
    assert fake.restarts() == ["redis2", "promotes redis3", "redis1", "promotes redis1", "redis3"]
    assert fake.keys() == [NEWER] * 3


def test_node_that_does_not_come_back_stops_the_rest(fake, rolling):
    fake.after("redis2 start sentinel", fake.machine("redis2").stop, "redis")
    with pytest.raises(
        CheckFailed, match=r"^stopped at redis2: .*; left unchanged: redis3, redis1$"
    ):
        rolling()
    assert {*fake.restarts()} == {"redis2"}


def test_failed_switchover_leaves_the_master_running(fake, rolling):
    def fall_behind():
        fake.machine("redis2").is_behind = True
        fake.write(order="paid")

    fake.after("redis3 start sentinel", fall_behind)
    with pytest.raises(CheckFailed, match=r"^stopped before redis1: the switchover failed"):
        rolling()
    assert (fake.restarts(), fake.master.keys) == (["redis2", "redis3"], NEWER)


def test_rolling_restart_needs_a_healthy_set(fake):
    fake.machine("redis3").stop("redis")
    with pytest.raises(CheckFailed, match="redis3 is down"):
        fake.restart_rolling()
    assert fake.restarts() == ["redis3"]


@pytest.mark.parametrize("process", ["redis", "sentinel"])
def test_upgrade_begins_with_a_node_that_is_down(fake, process):
    fake.machine("redis2").has_update = fake.machine("redis3").has_update = True
    fake.machine("redis3").stop(process)
    fake.upgrade()
    upgraded = [event.split()[0] for event in fake.events if event.endswith("upgrade")]
    assert (upgraded, fake.master.machine.name) == (["redis3", "redis2"], "redis1")
    assert upgrade.pending(fake.environment) == {}
