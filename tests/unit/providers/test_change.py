"""Differences between the existing nodes and a changed inventory."""

import json
from ipaddress import IPv4Network
from pathlib import Path

import pytest

from redis_ha.providers import ExistingNode, InventoryChange, plan_change, with_applied_roles

NETWORK = IPv4Network("10.0.0.0/24")


def places(**hosts: int) -> list[ExistingNode]:
    return [ExistingNode(name, f"10.0.0.{host}") for name, host in hosts.items()]


MADE = places(redis1=11, redis2=12, redis3=13)


def changed(hosts: dict[str, int], *, keeps_names: bool = False) -> InventoryChange:
    return plan_change(MADE, places(**hosts), keeps_names=keeps_names)


@pytest.mark.parametrize(
    ("hosts", "renamed", "leaving"),
    [
        ({"redis1": 11, "redis2": 12, "redis3": 13}, {}, []),
        ({"cache1": 11, "redis2": 12, "redis3": 13}, {"redis1": "cache1"}, []),
        (
            {"redis1": 12, "redis2": 11, "redis3": 13},
            {"redis1": "redis2", "redis2": "redis1"},
            [],
        ),
        ({"redis2": 12, "redis3": 13, "redis4": 14}, {}, ["redis1"]),
        ({"redis2": 11, "redis3": 13}, {"redis1": "redis2"}, ["redis2"]),
        ({"cache1": 11, "redis1": 21}, {"redis1": "cache1"}, ["redis2", "redis3"]),
    ],
    ids=["none", "a rename", "a swap", "one for another", "a name of another", "a name anew"],
)
def test_node_is_identified_by_its_address(
    hosts: dict[str, int], renamed: dict[str, str], leaving: list[str]
) -> None:
    change = changed(hosts)
    assert not change.refusals
    assert change.renamed == renamed
    assert [place.name for place in change.leaving] == leaving


@pytest.mark.parametrize(
    ("hosts", "keeps_names", "why"),
    [
        ({"redis1": 11, "redis2": 42}, False, "redis2 was created with the address 10.0.0.12"),
        ({"redis1": 21, "redis2": 22, "redis3": 23}, False, "redis1 was created with"),
        ({"cache1": 21, "cache2": 22}, False, "removes all nodes that hold the data"),
        ({"cache1": 11, "redis2": 12}, True, "cache1 has the address of redis1, which cannot"),
    ],
    ids=["another address", "another network", "all others", "a rename of a container"],
)
def test_change_that_loses_all_data_is_refused(
    hosts: dict[str, int], keeps_names: bool, why: str
) -> None:
    assert why in "; ".join(changed(hosts, keeps_names=keeps_names).refusals)


def test_node_without_its_redis_is_leaving() -> None:
    wanted = [ExistingNode("redis1", "10.0.0.11", has_redis=False), *places(redis2=12)]
    change = plan_change(MADE, wanted, keeps_names=True)
    assert [place.name for place in change.leaving] == ["redis1", "redis3"]
    assert not change.refusals


def test_no_change_without_existing_nodes() -> None:
    assert plan_change([], MADE, keeps_names=True) == InventoryChange({}, (), ())


def test_node_that_lost_its_redis_has_no_current_data(tmp_path: Path) -> None:
    nodes = places(redis1=11, redis2=12, new=13)
    assert list(with_applied_roles(nodes, tmp_path, NETWORK)) == nodes
    applied = [{"host": 11, "roles": ["proxy"]}, {"host": 12, "roles": ["redis"]}]
    (tmp_path / "applied.json").write_text(json.dumps({"nodes": applied}))
    existing = with_applied_roles(nodes, tmp_path, NETWORK)
    assert [node.has_redis for node in existing] == [False, True, True]


def test_renamed_nodes_keep_the_applied_roles_of_their_addresses(tmp_path: Path) -> None:
    applied = [
        {"name": "one", "host": 11, "roles": ["proxy"]},
        {"name": "two", "host": 12, "roles": ["redis"]},
    ]
    (tmp_path / "applied.json").write_text(json.dumps({"nodes": applied}))
    existing = with_applied_roles(places(two=11, one=12), tmp_path, NETWORK)
    assert [node.has_redis for node in existing] == [False, True]
