"""The names that a set has on its nodes."""

import pytest

from redis_ha.places import PROJECT
from redis_ha.roles import guard, redis
from redis_ha.roles.adopted import Adopted
from redis_ha.roles.layout import DEFAULT_LAYOUT, SCRIPT

ADOPTED = Adopted(redis_unit="redis_6379.service", data="/var/lib/redis/6379", account="db").layout


def test_scripts_have_the_same_defaults():
    values = (PROJECT / SCRIPT).read_bytes().partition(b"\n\n")[2]
    assert values == DEFAULT_LAYOUT.as_upload()[SCRIPT]


@pytest.mark.parametrize(
    ("default", "path"),
    [
        ("/var/lib/redis", "/var/lib/redis/6379"),
        ("/var/lib/redis/sentinel.conf", "/var/lib/redis/sentinel.conf"),
        (guard.CONFIG, "/etc/redis-ha/guard.conf"),
        (redis.DROP_IN, "/etc/systemd/system/redis_6379.service.d/10-redis-ha.conf"),
    ],
)
def test_adopted_set_has_its_own_paths(default, path):
    assert ADOPTED.path(default) == ADOPTED.path(path) == path
    assert DEFAULT_LAYOUT.path(default) == default


def test_only_files_of_redis_get_another_owner():
    assert ADOPTED.ownership("redis", "redis") == ("db", "redis")
    assert ADOPTED.ownership("root", "redis-ha-proxy") == ("root", "redis-ha-proxy")
