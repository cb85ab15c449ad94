"""Values of changed settings."""

from dataclasses import replace
from itertools import pairwise

import pytest

from redis_ha import inventory
from redis_ha.faults import planned
from redis_ha.faults.planned import Change
from redis_ha.roles.redis import Redis

TABLE = inventory.load("default").redis


@pytest.mark.parametrize("change", [planned.change_memory, planned.change_databases])
def test_changed_setting_differs_between_rounds(change: Change) -> None:
    values = [change(TABLE, number) for number in range(4)]
    assert TABLE not in values
    assert all(one != other for one, other in pairwise(values))


def test_changed_maxmemory_is_never_lower() -> None:
    assert planned.change_memory(TABLE, 0).maxmemory == str(257 << 20)
    unlimited: Redis = replace(TABLE, maxmemory="0")
    assert int(planned.change_memory(unlimited, 0).maxmemory) > 1 << 40
