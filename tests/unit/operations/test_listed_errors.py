"""An error with several items puts each on a line of its own."""

import pytest

from redis_ha.errors import CheckFailed
from redis_ha.operations import adoption
from redis_ha.operations.lifecycle import UpResult
from redis_ha.operations.saved_plan import SavedPlan


def lines_of(function, *arguments):
    with pytest.raises(CheckFailed) as caught:
        function(*arguments)
    return str(caught.value).splitlines()


def test_up_lists_the_services_that_failed():
    result = UpResult(None, {}, ["web1: nginx is down"], {"app1": "app1: no SSH"})
    cause, *items = lines_of(result.require_complete)
    assert cause.startswith("Redis is up, but other services are not; fix that")
    assert items == ["  web1: nginx is down", "  app1: no SSH"]


def test_outdated_plan_lists_every_difference():
    def plan(changes):
        return SavedPlan(environment="shop", in_place=False, steps=[], changes=changes, basis={})

    files = [f"redis{number}:/etc/redis/redis.conf" for number in range(1, 6)]
    cause, _, *items = lines_of(plan({}).require_same, plan({file: ["port"] for file in files}))
    assert cause.startswith("the plan is out of date")
    assert items == [f"    {file}" for file in files]


def test_adoption_lists_the_value_of_each_server():
    _, *items = lines_of(adoption._same, "`port`", {"first": 6379, "second": 6380})
    assert items == ["  first has `6379`", "  second has `6380`"]
