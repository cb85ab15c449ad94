from typing import Any, cast

import pytest
import redis

from redis_ha.errors import RedisHaError
from redis_ha.memory import fill
from redis_ha.text import MIB


class FakeServer:
    def __init__(self, **info: int) -> None:
        self._info = {"used_memory": 100 * MIB, "maxmemory": 256 * MIB, **info}

    def info(self, _: str) -> dict[str, Any]:
        return self._info


@pytest.mark.parametrize(
    ("text", "size"), [("0", 0), ("1mb", MIB), ("60mb", 60 * MIB), ("2gb", 2048 * MIB)]
)
def test_size_has_the_units_of_redis(text: str, size: int) -> None:
    assert fill.chosen_size(text) == size


@pytest.mark.parametrize("text", ["", "-1mb", "1", "0mb", "1.5gb", "1MB", "1mb\x1b[2J", "9999gb"])
def test_invalid_size_is_rejected_in_one_line(text: str) -> None:
    with pytest.raises(RedisHaError, match="takes a size such as `100mb`") as error:
        fill.chosen_size(text)
    assert str(error.value).isprintable()


@pytest.mark.parametrize(
    ("info", "size", "removable"),
    [({}, 130, 0), ({}, 180, 50), ({"maxmemory": 0, "total_system_memory": 1024 * MIB}, 300, 0)],
    ids=["enough room", "room after removal", "no maxmemory"],
)
def test_data_that_fit_are_accepted(info: dict[str, int], size: int, removable: int) -> None:
    fill.require_room(cast(redis.Redis, FakeServer(**info)), size * MIB, removable * MIB)


@pytest.mark.parametrize(
    ("info", "size"), [({}, 131), ({"maxmemory": 0, "total_system_memory": 1024 * MIB}, 400)]
)
def test_data_that_do_not_fit_are_rejected(info: dict[str, int], size: int) -> None:
    with pytest.raises(RedisHaError, match=f"{size} MiB do not fit: 100 of"):
        fill.require_room(cast(redis.Redis, FakeServer(**info)), size * MIB, 0)
