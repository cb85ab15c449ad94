"""The replicas' output limit grows with `maxmemory`, unless an operator has chosen one."""

import pytest

from redis_ha.cluster.reading.config_file import INVENTORY, MANAGED
from redis_ha.provision import buffers
from redis_ha.roles.redis import Redis

NAME = "client-output-buffer-limit"
GROWN = f"{NAME} replica 2560mb 1280mb 60"


@pytest.mark.parametrize(
    ("maxmemory", "directives", "current", "line"),
    [
        ("1gb", {}, "", ""),
        ("0", {}, "", ""),
        ("10gb", {}, "", GROWN),
        ("10gb", {}, f"{NAME} slave 256mb 64mb 60", GROWN),
        ("10gb", {NAME: "pubsub 0 0 0"}, "", GROWN),
        ("10gb", {}, f"{INVENTORY}{NAME}\n{NAME} replica 1gb 1gb 5", GROWN),
        ("10gb", {NAME: "replica 1gb 1gb 5"}, "", ""),
        ("10gb", {}, f"{NAME} replica 1gb 1gb 5", ""),
        ("10gb", {}, "include /etc/redis/own.conf", ""),
    ],
)
def test_limit_is_set_only_where_nobody_has_chosen_one(maxmemory, directives, current, line):
    settings = Redis(maxmemory=maxmemory, directives=directives)
    assert buffers.limit_line(settings, f"{MANAGED}\n{current}\n") == line
