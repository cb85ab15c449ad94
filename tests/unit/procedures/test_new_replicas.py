"""Replicas that run without a master and without notes: do they have data?"""

import pytest

from redis_ha.errors import DataUnclear
from redis_ha.roles.redis import NOTES
from tests.unit.procedures.fake.machine import DATA


@pytest.fixture
def waiting(fake):
    """The master has lost its disk, and the replicas have restarted."""
    fake.write(**{f"key:{number}": "value" for number in range(30)})
    fake.environment.provider.down(purge=False)
    fake.environment.provider.up(fake.log)
    fake.machine("redis1").remove(DATA)
    for name in ("redis2", "redis3"):
        fake.machine(name).remove(NOTES)
        fake.machine(name).start("redis")
    return fake


@pytest.mark.parametrize("place", ["memory", "disk"])
def test_keys_in_one_place_keep_an_empty_master_from_starting(waiting, place):
    for redis in map(waiting.redis, ("redis2", "redis3")):
        if place == "memory":
            redis.machine.remove(DATA)
        else:
            redis.keys.clear()
    with pytest.raises(DataUnclear):
        waiting.provision()


def test_empty_replicas_have_no_data(waiting):
    for redis in map(waiting.redis, ("redis2", "redis3")):
        redis.keys.clear()
        redis.save()
    waiting.provision()
    assert (waiting.master.machine.name, waiting.problems()) == ("redis1", [])
