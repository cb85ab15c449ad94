"""An existing machine is replaced by a change of the inventory."""

import re
from dataclasses import replace

import pytest

from redis_ha import state
from redis_ha.errors import CheckFailed, ConfirmationNeeded, NotApplicable, RedisHaError
from redis_ha.inventory.access import Access
from redis_ha.operations import lifecycle, maintenance, rotation
from redis_ha.provision import replacement
from redis_ha.provision.request import ProvisionRequest
from redis_ha.provision.scripts import ScriptRun
from redis_ha.roles import guard
from tests.unit.procedures import sets
from tests.unit.procedures.fake.fake_set import FakeSet
from tests.unit.procedures.sets import KEYS
from tests.unit.procedures.steps import change_redis, lose

pytestmark = pytest.mark.usefixtures("in_production")


def up(fake):
    return lifecycle.up(ScriptRun.for_servers(fake.environment, fake.on_step, fake.log))


def swap(fake, *names):
    """Give the places of these nodes to others with a name such as `newredis1`."""
    nodes = (
        replace(spec, name=f"new{spec.name}", host=spec.host + 10) if spec.name in names else spec
        for spec in fake.topology.nodes
    )
    fake.topology = replace(fake.topology, nodes=tuple(nodes))
    fake.forget_events()


@pytest.mark.parametrize(
    ("install", "names"),
    [(sets.with_tls, ["redis1"]), (sets.with_users, ["redis2", "redis3"])],
)
def test_living_machines_stop_and_are_forgotten(empty, install, names):
    fake = install(empty)
    up(fake)
    swap(fake, *names)
    up(fake)
    assert (fake.problems(), fake.keys()) == ([], [KEYS] * 3)
    stop, start = f"{names[0]} stop redis", f"new{names[0]} start redis"
    is_needed_for_writes = len(names) > 1
    assert (fake.events.index(start) < fake.events.index(stop)) == is_needed_for_writes


def test_machine_is_not_stopped_if_a_failover_makes_it_master_after_the_switchover(fake):
    def stall_new_master():
        fake.redis("redis2").stall(20)
        for _ in range(30):
            fake.sleep(1)

    up(fake)
    swap(fake, "redis1")
    fake.after("redis3 install inventory.json", stall_new_master)
    with pytest.raises(CheckFailed, match="a failover has made redis1 master"):
        up(fake)
    assert "redis1 stop redis" not in fake.events
    up(fake)
    assert (fake.machine("redis1").running, fake.problems(), fake.keys()) == ({}, [], [KEYS] * 3)


def test_guards_know_a_new_machine_before_it_can_become_master(fake):
    up(fake)
    swap(fake, "redis3")
    change_redis(fake, databases=32)
    up(fake)
    promotion = next(event for event in fake.events if " promotes " in event)
    before = fake.events[: fake.events.index(promotion)]
    assert {"redis1 install guard.conf", "redis2 install guard.conf"} <= {*before}
    assert (fake.problems(), fake.keys()) == ([], [KEYS] * 3)


def test_new_machine_does_not_start_while_a_guard_cannot_learn_of_it(fake):
    up(fake)
    swap(fake, "redis3")
    fake.machine("redis2").failing.add("redis/2-configure.sh")
    with pytest.raises(RedisHaError, match="no space left"):
        up(fake)
    assert fake.machine("newredis3").running == {}
    fake.machine("redis2").failing.clear()
    up(fake)
    assert (fake.problems(), fake.keys()) == ([], [KEYS] * 3)


def test_guard_that_does_not_know_a_node_is_not_healthy(fake):
    up(fake)
    old = fake.machine("redis2").files[guard.CONFIG]
    swap(fake, "redis3")
    up(fake)
    fake.machine("redis2").files[guard.CONFIG] = old
    (problem,) = fake.status()["problems"]
    assert problem.startswith("redis2: the guard does not know newredis3")
    up(fake)
    assert fake.status()["problems"] == []


@pytest.mark.parametrize("event", ["newredis2 start redis", "redis1 install inventory.json"])
def test_leaving_machines_are_not_promoted_if_the_master_stalls(fake, event):
    def stall_master():
        fake.redis("redis1").stall(20)
        for _ in range(30):
            fake.sleep(1)

    up(fake)
    swap(fake, "redis2", "redis3")
    fake.after("redis1 install guard.conf", fake.after, event, stall_master)
    up(fake)
    assert not [event for event in fake.events if re.search(" promotes redis[23]", event)]
    assert (fake.problems(), fake.keys()) == ([], [KEYS] * 3)


def test_leaving_machines_can_be_promoted_again_if_they_stay(fake):
    up(fake)
    first = fake.topology
    swap(fake, "redis2", "redis3")
    fake.machine("redis1").failing.add("redis/2-configure.sh")
    with pytest.raises(RedisHaError, match="no space left"):
        up(fake)
    fake.machine("redis1").failing.clear()
    fake.topology = first
    up(fake)
    fake.sleep(2)  # the guards read their files each second
    status = fake.status()
    assert (status["problems"], status["warnings"], status["failover_ready"]) == ([], [], True)


def test_machine_is_stopped_although_its_first_command_fails(fake):
    up(fake)
    swap(fake, "redis1")
    start = fake.save()
    up(fake)
    receivers = [command.split()[0] for command in fake.world.node_commands]
    fake.load(start)
    fake.world.failing_command = receivers.index("redis1") + 1
    up(fake)
    assert (fake.machine("redis1").running, fake.problems()) == ({}, [])


def test_machine_whose_commands_fail_is_forgotten_only_once_its_servers_have_stopped(fake):
    up(fake)
    swap(fake, "redis3")
    fake.world.accepts_command = lambda command: not command.startswith("redis3 ")
    for process in ("redis", "sentinel"):
        with pytest.raises(NotApplicable, match="its servers run, but cannot be stopped"):
            up(fake)
        assert fake.machine("newredis3").running == {}
        fake.machine("redis3").stop(process)
    fake.sleep(10)
    up(fake)
    assert (fake.problems(), fake.keys()) == ([], [KEYS] * 3)


def test_dead_master_is_forgotten_and_the_log_says_how_to_keep_it_out(fake):
    up(fake)
    lose(fake, "redis1")
    swap(fake, "redis1")
    up(fake)
    assert (fake.problems(), fake.keys()) == ([], [KEYS] * 3)
    assert fake.lines[0].startswith("redis1 at 192.0.2.11 has left the inventory and cannot be")
    assert "secrets.rotate" in fake.lines[0]
    rotation.rotate(fake.environment, "", fake.on_step, fake.log)
    old = fake.machine("redis1")
    old.is_reachable = True
    for process in ("redis", "guard"):
        old.start(process)
    fake.sleep(30)
    assert (fake.problems(), fake.redis("redis1").is_linked) == ([], False)


MISTAKES = {
    "refuses its configuration": {"directives": {"maxclient": 1}},
    "would not find them": {"directives": {"appendfilename": "keys.aof"}},
}


@pytest.mark.parametrize("reason", MISTAKES)
@pytest.mark.parametrize("name", ["redis1", "redis3"])
def test_refused_setting_leaves_the_machine_running_that_was_to_go(fake, name, reason):
    up(fake)
    swap(fake, name)
    change_redis(fake, **MISTAKES[reason])
    with pytest.raises(RedisHaError, match=reason) as refusal:
        up(fake)
    assert (fake.events, "so far" in str(refusal.value)) == ([], False)


def test_clients_without_tls_are_named_before_a_machine_stops(fake):
    up(fake)
    fake.add_application("app", fake.environment.secrets["user_app"])
    swap(fake, "redis1")
    fake.change(Access(tls=True))
    with pytest.raises(ConfirmationNeeded, match="will only be able to connect with TLS"):
        up(fake)
    assert fake.events == []


def test_later_failure_says_what_has_changed_and_what_still_runs(fake):
    up(fake)
    swap(fake, "redis1")
    environment = fake.environment
    environment.provider.up = lambda _: lose(fake, "newredis1")
    report = (
        r"\n  changed so far:\n    moved the master away from redis1\n    stopped redis1(\n    .*)*"
        r"\n  still running: Redis on redis2 \(master\), redis3, and 2 of 3 Sentinels$"
    )
    with pytest.raises(RedisHaError, match=report):
        lifecycle.up(ScriptRun.for_servers(environment, fake.on_step, fake.log))


def test_master_stays_if_no_node_can_take_over(fake):
    up(fake)
    maintenance.begin(fake.environment, "all", fake.log)
    swap(fake, "redis1")
    with pytest.raises(NotApplicable, match="redis1 cannot be removed"):
        up(fake)
    assert fake.events == []


def test_machine_that_is_needed_for_writes_cannot_pass_its_name_on(fake):
    up(fake)
    swap(fake, "redis2", "redis3")
    first, second, third = fake.topology.nodes
    moved = replace(second, name="redis2")
    fake.topology = replace(fake.topology, nodes=(first, moved, third))
    environment = fake.environment
    environment.node("redis2").address = "192.0.2.22"
    with (
        replacement.previous_set(environment) as previous,
        pytest.raises(NotApplicable, match="give the new machine another name"),
    ):
        replacement.begin(environment, previous, fake.log)
    assert fake.events == []


def test_machine_returns_in_place_of_its_replacement(fake):
    up(fake)
    first = fake.topology
    swap(fake, "redis1")
    up(fake)
    fake.topology = first
    up(fake)
    assert (fake.problems(), fake.keys()) == ([], [KEYS] * 3)
    assert not fake.machine("newredis1").running


def move_all(fake):
    """Apply an inventory with addresses, and then give every node another one."""
    nodes = tuple(replace(one, address=f"192.0.2.{one.host}") for one in fake.topology.nodes)
    fake.topology = replace(fake.topology, nodes=nodes)
    up(fake)
    old = list(fake.world.machines.values())
    nodes = tuple(
        replace(one, name=f"new{one.name}", address=f"192.0.2.{one.host + 10}") for one in nodes
    )
    fake.topology = replace(fake.topology, nodes=nodes)
    fake.forget_events()
    return old


def up_confirmed(fake):
    return lifecycle.up(
        ScriptRun.for_servers(
            fake.environment, fake.on_step, fake.log, ProvisionRequest(confirm=bool)
        )
    )


@pytest.mark.parametrize("command", [up, up_confirmed, FakeSet.provision])
def test_no_second_set_while_the_old_machines_answer(fake, command):
    move_all(fake)
    with pytest.raises(NotApplicable, match=r"none of the machines .*192.0.2.13\), and they still"):
        command(fake)
    assert fake.events == []


def test_operator_says_that_the_old_machines_are_gone(fake):
    for machine in move_all(fake):
        lose(fake, machine.name)
    fake.forget_events()
    for command in (up, FakeSet.provision):
        with pytest.raises(ConfirmationNeeded, match=r"none of the machines .* up --yes`"):
            command(fake)
    assert fake.events == []
    up_confirmed(fake)
    assert (fake.problems(), fake.keys()) == ([], [{}] * 3)


def test_old_folder_follows_a_set_that_a_colleague_has_moved(fake):
    old = move_all(fake)
    record = fake.environment.folder / state.APPLIED
    before = record.read_text()
    for machine in old:
        lose(fake, machine.name)
    up_confirmed(fake)
    record.write_text(before)
    up(fake)
    assert record.read_text() != before
