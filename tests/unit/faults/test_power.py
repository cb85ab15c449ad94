"""The orders of a cold start."""

from itertools import permutations

from redis_ha.faults.processes import order_of_return


def test_all_start_orders_differ() -> None:
    orders = [tuple(order_of_return("abcd", number)) for number in range(24)]
    assert orders == list(permutations("abcd"))


def test_start_orders_repeat() -> None:
    assert order_of_return("abc", 6) == order_of_return("abc", 0) == ["a", "b", "c"]


def test_start_order_of_nothing_is_empty() -> None:
    assert order_of_return("", 3) == []
