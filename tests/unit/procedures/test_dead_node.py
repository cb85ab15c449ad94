"""One dead node blocks only what needs it."""

import pytest

from redis_ha import recover
from redis_ha.backup import rdb
from redis_ha.cluster.changing import reachable
from redis_ha.errors import CheckFailed, Unreachable
from redis_ha.journal import Change
from redis_ha.provision import apply, plan
from redis_ha.provision.request import ProvisionRequest
from tests.unit.builders import changed
from tests.unit.procedures import sets
from tests.unit.procedures.sets import KEYS
from tests.unit.procedures.steps import lose

WITHOUT = "{} does not answer; continuing without it"


def switch_over(fake, to=None):
    return reachable.switch_over(
        reachable.without_dead_nodes(fake.environment, fake.log), to, fake.log
    )


@pytest.mark.parametrize("dead", ["redis1", "redis2"])
def test_backup_comes_from_the_remaining_replica(fake, dead):
    lose(fake, dead)
    assert rdb.take(reachable.without_dead_nodes(fake.environment, fake.log)).keys == len(KEYS)
    assert fake.lines == [WITHOUT.format(dead)]


def test_nothing_goes_on_without_any_node(fake):
    lose(fake, "redis1", "redis2", "redis3")
    with pytest.raises(Unreachable, match="are not running"):
        reachable.without_dead_nodes(fake.environment, fake.log)


def test_switchover_promotes_the_remaining_replica(fake):
    lose(fake, "redis2")
    assert switch_over(fake).new_master == "redis3"
    assert (fake.keys(), fake.lines) == ([KEYS] * 2, [WITHOUT.format("redis2")])


@pytest.mark.parametrize("process", ["redis", "sentinel"])
def test_switchover_goes_on_without_a_stopped_server(fake, process):
    fake.machine("redis2").stop(process)
    fake.sleep(10)
    assert switch_over(fake).new_master == "redis3"
    fake.machine("redis2").start(process)
    fake.sleep(30)
    assert (fake.master.machine.name, fake.problems()) == ("redis3", [])


def test_dead_node_is_not_promoted(fake):
    lose(fake, "redis2")
    with pytest.raises(CheckFailed, match=r"^redis2 does not answer, and cannot be made master"):
        switch_over(fake, "redis2")


def test_dead_master_is_left_to_the_sentinels(fake):
    fake.machine("redis1").is_reachable = False
    with pytest.raises(CheckFailed, match=r"^redis1 is master and does not answer"):
        switch_over(fake)


def test_no_switchover_without_a_majority_of_sentinels(fake):
    for name in ("redis2", "redis3"):
        fake.machine(name).stop("sentinel")
    fake.sleep(10)
    with pytest.raises(CheckFailed, match="cannot reach a quorum"):
        switch_over(fake)
    assert fake.master.machine.name == "redis1"


def test_unfinished_change_on_a_dead_node_is_kept(fake, monkeypatch):
    lose(fake, "redis3")
    environment = reachable.without_dead_nodes(fake.environment, fake.log)
    entry = recover.UnfinishedChange("1", Change("", "priority", "redis3", "100", command=""))
    monkeypatch.setattr(recover, "_recorded_changes", lambda _: [entry])
    assert recover.find_unfinished(environment) == [entry]


def check(fake):
    environment = reachable.without_dead_nodes(fake.environment, fake.log)
    roles = plan.available_roles(environment)
    apply.provision(environment, roles, fake.on_step, fake.log, ProvisionRequest(is_check=True))
    return {step.node for step in fake.steps if step.result == "due"}


@pytest.mark.parametrize("install", [sets.with_users, sets.with_tls])
@pytest.mark.parametrize("dead", ["redis1", "redis3"])
def test_check_renders_the_same_files_without_a_node(empty, install, dead):
    fake = install(empty)
    lose(fake, dead)
    assert check(fake) == set()
    assert fake.lines[0] == WITHOUT.format(dead)


def test_check_shows_the_changes_of_the_other_nodes(fake):
    lose(fake, "redis3")
    fake.change(changed(fake.topology.redis, databases=32))
    assert check(fake) == {"redis1", "redis2"}
