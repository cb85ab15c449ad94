"""When servers may start with their present files after a restore, and when its data stay."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from redis_ha.backup import restore
from redis_ha.backup.request import RestoreRequest
from redis_ha.encryption import Key
from redis_ha.errors import RedisHaError
from tests.unit import builders


@pytest.mark.parametrize(
    ("replica", "sentinel", "can_start"),
    [
        ({}, {}, True),
        ({"follows": "192.0.2.1"}, {}, False),
        ({"link": "down"}, {}, False),
        ({"role": "master"}, {}, False),
        ({}, {"master": "redis2"}, False),
        ({}, {"master": None}, False),
    ],
)
def test_all_servers_have_to_name_the_master(replica, sentinel, can_start) -> None:
    healthy = builders.snapshot()
    changed = replace(
        healthy,
        nodes=(*healthy.nodes[:-1], replace(healthy.nodes[-1], **replica)),
        sentinels=(*healthy.sentinels[:-1], replace(healthy.sentinels[-1], **sentinel)),
    )
    master = SimpleNamespace(name=healthy.master, address=healthy.masters[0].address)
    assert restore.all_follow(changed, master) is can_start


@pytest.mark.parametrize(
    ("master", "replicas", "stays"),
    [
        ({}, {}, True),
        ({}, {"link": "down", "is_syncing": True}, True),
        ({"role": "replica", "info": {"loading": 1}}, {"link": "down"}, True),
        ({}, {"link": "down"}, False),
        ({"role": "down"}, {"link": "down"}, False),
    ],
)
def test_new_data_stay_while_they_are_loaded_or_copied(master, replicas, stays) -> None:
    first, *others = (healthy := builders.snapshot()).nodes
    nodes = (replace(first, **master), *(replace(other, **replicas) for other in others))
    assert restore._is_under_way(replace(healthy, nodes=nodes), first.name, 1) is stays


def test_new_data_stay_after_a_change_of_master() -> None:
    healthy = builders.snapshot()
    assert restore._is_under_way(healthy, healthy.replicas[0].name, 1)


def test_empty_ids_are_dropped_and_one_has_to_remain():
    assert RestoreRequest("", "", f" {'a1' * 5},,{'B2' * 5}, ", Key()).ids == ["a1" * 5, "b2" * 5]
    with pytest.raises(RedisHaError, match="needs an id"):
        RestoreRequest("", "", " , ", Key())


@pytest.mark.parametrize("name", ["ef8737ad8", "ef8737ad8o", "FLUSHDB"])
def test_malformed_id_is_refused_before_any_node_is_read(name):
    with pytest.raises(RedisHaError, match="an id has ten hexadecimal digits"):
        RestoreRequest("", "", f"d4075f590d,{name}", Key())
