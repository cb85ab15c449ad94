"""Random inventory changes: all keys are kept, or the change is refused.

This tests only the planner, with a dictionary in place of disks.
"""

from dataclasses import dataclass, field, replace
from random import Random
from types import MappingProxyType

import pytest
from hypothesis import Phase, example, find, given, settings
from hypothesis import strategies as st

from redis_ha import inventory
from redis_ha.inventory import Inventory
from redis_ha.providers import ExistingNode, InventoryChange, plan_change
from redis_ha.provision import capacity
from redis_ha.roles.redis import Redis
from tests.inventory_changes import change_inventory, start_inventory

START = start_inventory(inventory.load("default"))
MOST = 8
"""The largest number of random changes at once."""
Pair = tuple[Inventory, Inventory]


def random_change(chance: Random) -> Pair:
    """Return a random inventory, and the same with random changes."""
    before = change_inventory(START, chance, MOST)
    return before, change_inventory(before, chance, MOST)


PAIRS = st.randoms(use_true_random=False).map(random_change)


@dataclass
class Disks:
    """The nodes of an environment with their data: databases with keys, by folder and name."""

    created: Inventory
    databases: frozenset[int]
    folders: dict[str, frozenset[int]] = field(init=False)

    def __post_init__(self) -> None:
        self.folders = {node.name: self.databases for node in self.created.redis_nodes}

    def after(self, new: Inventory, change: InventoryChange) -> dict[str, frozenset[int]]:
        """Return the databases that each node of the new inventory finds in its data folder."""
        old = {new: old for old, new in change.renamed.items()}
        moved = {node.name: old.get(node.name, node.name) for node in new.redis_nodes}
        stays = {node.host for node in self.created.nodes}
        return {
            node.name: self.folders.get(moved[node.name], frozenset())
            for node in new.redis_nodes
            if node.host in stays
        }


def created_nodes(topology: Inventory) -> list[ExistingNode]:
    return [
        ExistingNode(node.name, str(node.host), "redis" in node.roles) for node in topology.nodes
    ]


def is_accepted(before: Inventory, after: Inventory, used: int, keeps_names: bool) -> bool:
    """Apply a change to fake disks; return False if it is refused."""
    database = min(used, before.redis.databases - 1)
    change = plan_change(created_nodes(before), created_nodes(after), keeps_names=keeps_names)
    too_few = capacity.database_refusal(after.redis.databases, {0, database})
    reasons = [*change.refusals, *filter(None, [too_few])]
    if reasons:
        assert all(reason.isprintable() and len(reason) < 500 for reason in reasons)
        return False
    disks = Disks(before, frozenset({0, database}))
    remaining = disks.after(after, change)
    assert disks.databases in remaining.values()  # the others copy from there
    assert database < after.redis.databases
    assert not (keeps_names and change.renamed)
    return True


@given(PAIRS, st.sampled_from([0, 15, 40]), st.booleans())
@example((START, START.with_tables(Redis(databases=1))), 1, True)
def test_inventory_change_keeps_all_keys_or_is_refused(
    pair: Pair, used: int, keeps_names: bool
) -> None:
    is_accepted(*pair, used, keeps_names)


@pytest.mark.parametrize("is_fine", [True, False])
def test_examples_include_accepted_and_refused_changes(is_fine: bool) -> None:
    def fits(pair: Pair) -> bool:
        return pair[0] != pair[1] and is_accepted(*pair, 0, keeps_names=False) is is_fine

    assert find(PAIRS, fits, settings=settings(max_examples=2000, phases=[Phase.generate]))


def test_check_detects_a_lost_data_folder() -> None:
    """A data folder that is not moved to the new name of its node is detected."""
    (node,) = nodes = START.nodes[:1]
    disks = Disks(replace(START, nodes=nodes), frozenset({0}))
    after = replace(START, nodes=(replace(node, name="cache1"),))
    assert disks.after(after, InventoryChange(MappingProxyType({}), (), ())) == {
        "cache1": frozenset()
    }
