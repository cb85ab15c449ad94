"""Nodes that a provider creates are replaced by a change of the inventory."""

import sys

import pytest

from redis_ha.cluster.changing import wait
from redis_ha.nodes.environment import opened
from redis_ha.providers import PowerControl
from redis_ha.wait import now_s
from tests.contract.inv import Inv
from tests.suites.support.local_set import NODES, succeeded
from tests.suites.support.steps import on_master

pytestmark = pytest.mark.timeout(900)
NETWORKS = '\n[local]\nnetwork = "127.0.204.0/24"\n[docker]\nsubnet = "10.205.0.0/16"\n'


@pytest.fixture
def inv(request, tmp_path):
    inv = Inv(tmp_path / "replaced-nodes.toml", request.config.getoption("--provider"))
    inv.inventory.write_text(NODES.read_text() + NETWORKS)
    try:
        succeeded(inv("up"))
        yield inv
    finally:
        inv("down", "--purge")


def swap(inv, old, new):
    """Replace the node with one number by a new one."""
    text = inv.inventory.read_text().replace(f"redis{old}", f"redis{new}")
    inv.inventory.write_text(text.replace(f"host = 1{old}", f"host = 1{new}"))
    start_s, result = now_s(), succeeded(inv("up"))
    sys.stdout.write(f"redis{old} -> redis{new}: {now_s() - start_s:.0f} s\n{result.err}")
    assert succeeded(inv("status", "--json")).record["strangers"] == []
    assert on_master(inv, "GET", "cart") == "3 books"


def lose_master(inv):
    with opened(str(inv.inventory), inv.provider) as environment:
        node = environment.node(wait.wait_settled(environment).master)
        if isinstance(environment.provider, PowerControl):
            environment.provider.cut_power([node.name])
        else:
            for process in node.processes.names:
                node.units.hold(process)
            node.units.kill(*node.processes.names)
        wait.wait_for(environment, lambda now: now.master not in (None, node.name))
    return int(node.name.removeprefix("redis"))


def test_a_living_and_a_dead_master_are_replaced(inv):
    on_master(inv, "SET", "cart", "3 books")
    swap(inv, 1, 4)
    swap(inv, lose_master(inv), 5)
