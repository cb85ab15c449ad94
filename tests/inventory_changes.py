"""Random changes of an inventory, for tests of the planner and of running nodes."""

import json
from collections.abc import Callable
from dataclasses import replace
from random import Random
from typing import Any

from redis_ha.inventory import Inventory, NodeSpec
from redis_ha.inventory.applied import as_text
from tests.unit.inventory import toml

NAMES = ("redis1", "redis2", "redis3", "cache1", "cache2")
HOSTS = (11, 12, 13, 14, 15)
MOST_NODES = 4
FILES = ("shop", "store")
DIRECTIVES: tuple[dict[str, str], ...] = (
    {},
    {"dbfilename": "keys.rdb"},
    {"appenddirname": "append"},
    {"appendfilename": "keys.aof"},
    {"dir": "/tmp"},
    {"appendonly": "no"},
)
Change = Callable[[Inventory, Random], Inventory]


def redis_node(name: str, host: int) -> NodeSpec:
    priority = 10 * host
    return NodeSpec(name=name, host=host, roles=("redis",), priority=priority, sentinels=(26379,))


def start_inventory(default: Inventory) -> Inventory:
    """Return an inventory of three Redis nodes, each with a Sentinel."""
    nodes = tuple(map(redis_node, NAMES[:3], HOSTS))
    return consistent(replace(default, name=FILES[0], nodes=nodes))


def add_node(inventory: Inventory, chance: Random) -> Inventory:
    names = [name for name in NAMES if name not in {node.name for node in inventory.nodes}]
    hosts = [host for host in HOSTS if host not in {node.host for node in inventory.nodes}]
    if len(inventory.nodes) == MOST_NODES:
        return inventory
    node = redis_node(chance.choice(names), chance.choice(hosts))
    return replace(inventory, nodes=(*inventory.nodes, node))


def remove_node(inventory: Inventory, chance: Random) -> Inventory:
    removed = chance.choice(inventory.nodes)
    return replace(inventory, nodes=tuple(node for node in inventory.nodes if node is not removed))


def replace_node(inventory: Inventory, chance: Random) -> Inventory:
    return add_node(remove_node(inventory, chance), chance)


def change_role(inventory: Inventory, chance: Random) -> Inventory:
    """Remove the Redis of a node, or give it one."""
    changed = chance.choice(inventory.nodes)
    roles = ("proxy",) if changed.roles == ("redis",) else ("redis",)
    nodes = (replace(node, roles=roles) if node is changed else node for node in inventory.nodes)
    return replace(inventory, nodes=tuple(nodes))


def rename_node(inventory: Inventory, chance: Random) -> Inventory:
    """Give a node another name; a node that has it gets the old one."""
    node, name = chance.choice(inventory.nodes), chance.choice(NAMES)
    names = {node.name: name, name: node.name}
    nodes = (replace(node, name=names.get(node.name, node.name)) for node in inventory.nodes)
    return replace(inventory, nodes=tuple(nodes))


def move_node(inventory: Inventory, chance: Random) -> Inventory:
    """Give a node another address; a node that has it gets the old one."""
    node, host = chance.choice(inventory.nodes), chance.choice(HOSTS)
    hosts = {node.host: host, host: node.host}
    nodes = (replace(node, host=hosts.get(node.host, node.host)) for node in inventory.nodes)
    return replace(inventory, nodes=tuple(nodes))


def change_port(inventory: Inventory, chance: Random) -> Inventory:
    return inventory.with_tables(replace(inventory.redis, port=chance.choice((6379, 6380))))


def change_sentinel_port(inventory: Inventory, chance: Random) -> Inventory:
    port = chance.choice((26379, 26380))
    nodes = (replace(node, sentinels=(port,)) for node in inventory.nodes)
    return replace(inventory, nodes=tuple(nodes))


def change_databases(inventory: Inventory, chance: Random) -> Inventory:
    return inventory.with_tables(replace(inventory.redis, databases=chance.choice((1, 16, 64))))


def change_directives(inventory: Inventory, chance: Random) -> Inventory:
    return inventory.with_tables(replace(inventory.redis, directives=chance.choice(DIRECTIVES)))


def change_master_name(inventory: Inventory, chance: Random) -> Inventory:
    name = chance.choice(("mymaster", "shop"))
    return inventory.with_tables(replace(inventory.sentinel, master_name=name))


def rename_file(inventory: Inventory, chance: Random) -> Inventory:
    return replace(inventory, name=chance.choice(FILES))


CHANGES: tuple[Change, ...] = (
    add_node,
    remove_node,
    replace_node,
    change_role,
    rename_node,
    move_node,
    change_port,
    change_sentinel_port,
    change_databases,
    change_directives,
    change_master_name,
    rename_file,
)


def change_inventory(inventory: Inventory, chance: Random, most: int = 2) -> Inventory:
    """Return an inventory with random changes; a change may have no effect."""
    for _ in range(chance.randint(1, most)):
        changed = chance.choice(CHANGES)(inventory, chance)
        inventory = consistent(changed) if changed.redis_nodes else inventory
    return inventory


def consistent(inventory: Inventory) -> Inventory:
    """Return an inventory whose quorum and number of replicas fit its nodes."""
    quorum = len(inventory.nodes) // 2 + 1
    replicas = len(inventory.redis_nodes) // 2
    return inventory.with_tables(
        replace(inventory.sentinel, quorum=quorum),
        replace(inventory.redis, min_replicas_to_write=replicas),
    )


def inventory_text(inventory: Inventory, **tables: dict[str, Any]) -> str:
    """Return an inventory as TOML, with more tables."""
    parts = json.loads(as_text(inventory))
    del parts["name"], parts["format"]
    return toml.document({**_without_none(parts), **tables})


def _without_none(value: Any) -> Any:
    if isinstance(value, dict):
        return {key: _without_none(item) for key, item in value.items() if item is not None}
    return [_without_none(item) for item in value] if isinstance(value, list) else value
