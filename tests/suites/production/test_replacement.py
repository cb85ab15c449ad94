"""Existing machines with TLS and the firewall are replaced by a change of the inventory."""

import sys
from dataclasses import replace

import pytest

from redis_ha.cluster.changing import wait
from redis_ha.nodes.environment import opened
from redis_ha.wait import now_s
from tests.suites.support.local_set import succeeded
from tests.suites.support.machines import JUMP, container, docker, freeze, machines
from tests.suites.support.steps import on_master

__all__ = ["machines"]
pytestmark = [pytest.mark.week, pytest.mark.timeout(1800)]
RETURNS_S = 10
"""A Sentinel and a guard that can join do so within this time."""


def up(machines, *numbers):
    """Make these servers redis1 to redis3; return the command and the output of `up`."""
    addresses = {f"server{number}": machines.addresses[f"server{number}"] for number in numbers}
    access = f'[access]\ntls = true\nallow_from = ["{machines.addresses[JUMP]}"]\n'
    inv, start_s = replace(machines, addresses=addresses).inventory(access), now_s()
    result = succeeded(inv("up"))
    sys.stdout.write(f"{numbers}: {now_s() - start_s:.0f} s\n{result.err}")
    status = succeeded(inv("status", "--json")).record
    assert {node["address"] for node in status["nodes"]} == {*addresses.values()}
    assert status["strangers"] == []
    return inv, result.err


def test_a_living_master_and_a_dead_replica_are_replaced(machines):
    machines.accept_host_keys()
    inv, _ = up(machines, 1, 2, 3)
    on_master(inv, "SET", "cart", "3 books")

    inv, _ = up(machines, 4, 2, 3)
    old = machines.environment.node("server1")
    for unit in ("redis-server", "redis-sentinel", "redis-guard"):
        for question in ("is-active", "is-enabled"):
            assert not old.run("systemctl", question, unit, check=False).ok

    dead = container(machines.environment, machines.environment.node("server4"))
    freeze(dead)  # as after a power cut, its connections stay open
    try:
        inv, log = up(machines, 1, 2, 3)
    finally:
        docker("unpause", dead)
    assert "the firewall keeps it out" in log
    with opened(str(inv.inventory), inv.provider) as environment:
        later = wait.wait_at_most(
            environment, lambda now: any(one.strangers for one in now.sentinels), RETURNS_S
        )
    assert not any(sentinel.strangers for sentinel in later.sentinels)
    assert len(later.masters[0].serves) == 2
    assert on_master(inv, "GET", "cart") == "3 books"
