"""Existing machines on which another Redis runs. tests/suites has the same on real ones."""

from contextlib import nullcontext

import pytest

from redis_ha.backup import undo
from redis_ha.backup.plan import Plan
from redis_ha.backup.request import RestoreRequest
from redis_ha.encryption import Key
from redis_ha.errors import RedisHaError
from redis_ha.operations import lifecycle
from redis_ha.provision import first_master
from tests.unit.procedures.fake import scripts
from tests.unit.procedures.fake.machine import DATA

pytestmark = pytest.mark.usefixtures("in_production")


@pytest.mark.parametrize("name", ["dump-shop.rdb", "shop/dump.rdb"])
def test_files_of_another_instance_are_no_data_of_the_node(empty, name):
    environment = empty.environment
    node = environment.node("redis1")
    node.machine.files[f"{DATA}/{name}"] = b"REDIS"
    assert not first_master.read_stored(environment, node).exists
    node.machine.files[f"{DATA}/backup.rdb"] = b"REDIS"
    assert first_master.read_stored(environment, node).snapshot.name == "backup.rdb"


@pytest.mark.parametrize("how", ["stop", "purge", "purge-data"])
def test_down_refuses_a_redis_of_another_tool_in_our_unit(empty, how):
    environment, machine = empty.environment, empty.machine("redis2")
    machine.files["/etc/redis/redis.conf"], machine.running["redis"] = b"port 6379\n", None
    with pytest.raises(RedisHaError, match=r"^redis2: redis-ha did not install the Redis"):
        lifecycle.down(environment, how)
    assert "redis" in machine.running


def test_down_stops_our_redis_although_its_file_is_empty(fake):
    fake.machine("redis2").files["/etc/redis/redis.conf"] = b""
    lifecycle.down(fake.environment)
    assert "redis2 stop redis" in fake.events


def test_stale_configuration_blocks_a_restore_but_not_the_undo(fake, monkeypatch):
    stale = ["appendonlydir\t/etc/redis/redis-old.conf"]
    monkeypatch.setitem(scripts.SCRIPTS, "redis/other-instances.sh", lambda *_: stale)
    monkeypatch.setattr(undo, "planned", lambda *_: nullcontext(Plan("undo", (), None, {}, {})))

    def question(until, without):
        request = RestoreRequest("", until, without, Key())
        with request.planned(fake.environment, fake.log, is_check=True) as plan:
            return plan.question

    assert question("", "ef8737ad80") == "undo"
    with pytest.raises(RedisHaError, match=r"another Redis \(/etc/redis/redis-old.conf\)"):
        question("14:05", "")
