"""The fake itself: it fails over, and it says no."""

import pytest

from redis_ha.cluster.changing import switchover
from redis_ha.cluster.reading.client import redis_client, send
from tests.unit.procedures.fake.world import Unknown
from tests.unit.procedures.sets import KEYS


def test_provisioned_set_is_healthy(fake):
    assert (fake.problems(), fake.keys()) == ([], [KEYS] * 3)
    fake.provision()
    assert fake.events == []


def test_sentinels_replace_a_stopped_master(fake):
    fake.machine("redis1").stop("redis")
    assert "redis1 is down" in fake.problems()
    fake.sleep(5)
    fake.machine("redis1").start("redis")
    assert (fake.master.machine.name, fake.problems(), fake.keys()) == ("redis2", [], [KEYS] * 3)


def test_switchover(fake):
    switchover.switch_over(fake.environment, "redis3")
    assert (fake.master.machine.name, fake.problems()) == ("redis3", [])


def test_unknown_command_and_script_fail_the_test(fake):
    environment = fake.environment
    node = environment.node("redis1")
    with pytest.raises(Unknown), redis_client(environment, node) as client:
        send(client, "FLUSHALL")
    with pytest.raises(Unknown):
        node.run("reboot")
    with pytest.raises(Unknown), node.upload({"provision/new.sh": b""}) as folder:
        node.run("bash", f"{folder}/provision/new.sh")
