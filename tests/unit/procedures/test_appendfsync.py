"""`redis.appendfsync` on own and on adopted servers."""

from dataclasses import replace

import pytest

from redis_ha.roles import redis
from tests.unit.procedures import sets


def values(fake):
    return {fake.redis(name).settings["appendfsync"] for name in fake.world.machines}


def change(fake, **keys):
    fake.change(replace(fake.topology.redis, **keys))


def test_key_is_applied_without_a_restart_and_a_difference_is_drift(fake):
    change(fake, appendfsync="always")
    assert "appendfsync" in fake.status()["changed"][0]
    fake.provision()
    assert (values(fake), fake.restarts()) == ({"always"}, [])
    assert fake.status()["changed"] == []
    change(fake, appendfsync=None)
    fake.provision()
    assert_only_replicas_sync(fake)


def assert_only_replicas_sync(fake):
    fake.world.sleep(5)
    assert fake.master.settings["appendfsync"] == "everysec"
    replicas = [fake.redis(name) for name in fake.world.machines if fake.redis(name).follows]
    assert [replica.settings["appendfsync"] for replica in replicas] == ["always"] * 2
    status = fake.status()
    assert (status["changed"], status["warnings"]) == ([], [])


def test_default_follows_a_switchover_and_is_no_drift(fake):
    assert_only_replicas_sync(fake)
    fake.run("switchover")
    assert_only_replicas_sync(fake)
    change(fake, appendfsync="everysec")
    fake.provision()
    assert values(fake) == {"everysec"}


def test_server_that_syncs_less_than_it_should_is_not_healthy(fake):
    change(fake, appendfsync="always")
    fake.provision()
    fake.master.settings["appendfsync"] = "everysec"
    assert "runs with `appendfsync everysec`" in fake.status()["problems"][0]
    fake.provision()
    assert fake.status()["problems"] == []


def test_replica_without_a_guard_must_sync_each_write_too(fake):
    fake.machine("redis2").stop("guard")
    fake.redis("redis2").settings["appendfsync"] = "everysec"
    assert "redis2 runs with `appendfsync everysec`" in str(fake.status()["problems"])


def adopt(empty, value):
    fake = sets.foreign(empty)
    for name in fake.world.machines:
        fake.redis(name).settings.update(appendonly="yes", appendfsync=value)
    sets.adopt(fake)
    return fake


@pytest.mark.parametrize(
    ("value", "key", "directive"), [("always", "always", None), ("no", None, "no")]
)
def test_adoption_keeps_the_value(empty, value, key, directive):
    settings = adopt(empty, value).topology.redis
    assert (settings.appendfsync, settings.directives.get("appendfsync")) == (key, directive)


@pytest.mark.parametrize("directives", [{"appendfsync": "no"}, {"appendonly": "no"}])
def test_directive_of_an_adopted_server_must_not_contradict_the_key(empty, directives):
    fake = adopt(empty, "no")
    change(fake, directives=directives)
    assert [*redis.contradictions(fake.topology)] == []
    change(fake, appendfsync="always")
    assert len([*redis.contradictions(fake.topology)]) == 1
