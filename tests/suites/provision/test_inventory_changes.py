"""Random inventory changes on running nodes: all keys are kept, or the change is refused."""

import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path
from random import Random

import pytest
import redis

from redis_ha import inventory
from redis_ha.cluster.changing.persist import NOT_SAVED
from redis_ha.cluster.changing.wait import SETTLE_S
from redis_ha.cluster.reading import query
from redis_ha.cluster.reading.client import redis_client, send, sentinel_connection
from redis_ha.concurrency import run_each
from redis_ha.guard.connection import pairs
from redis_ha.inventory import Inventory
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment, opened
from tests.contract.inv import Inv, Result
from tests.inventory_changes import (
    FILES,
    change_inventory,
    consistent,
    inventory_text,
    redis_node,
    start_inventory,
)

pytestmark = pytest.mark.timeout(5400)

NETWORK = "127.0.81.0/26"
DOWN = 0.25
"""The share of changes that are made while the nodes are down."""
BY_DAY = 4
"""The number of changes without `--night`."""
REFUSED = 2
OTHER_FILE = {"appendfilename": "keys.aof"}
Keys = dict[int, set[str]]
"""The keys of each database."""


@dataclass
class Nodes:
    """Running nodes with data, and the inventory that was applied last.

    Args:
        keys: all keys that were written.
    """

    folder: Path
    provider: str
    topology: Inventory
    keys: Keys = field(default_factory=dict)

    def inv(self, topology: Inventory) -> Inv:
        """Write an inventory; return `./inv` for it. The file of another name is removed."""
        path = self.folder / f"{topology.name}.toml"
        for other in self.folder.glob("*.toml"):
            other.unlink()
        path.write_text(inventory_text(topology, local={"network": NETWORK}))
        return Inv(path, self.provider)

    def up(self, topology: Inventory) -> Result:
        return self.inv(topology)("up")

    @contextmanager
    def environment(self) -> Iterator[Environment]:
        with opened(str(self.inv(self.topology).inventory), self.provider) as environment:
            yield environment

    def write(self, key: str, database: int) -> None:
        """Write a key, and wait until all replicas have it."""
        with self.environment() as environment:
            master = environment.node(str(query.read_snapshot(environment).master))
            with redis_client(environment, master, database=database) as client:
                client.set(key, key)
                replicas = len(environment.redis_nodes) - 1
                assert client.wait(replicas, 900) == replicas
        self.keys.setdefault(database, set()).add(key)

    def servers(self) -> dict[str, tuple[str, Keys]]:
        """Return the run ID and the keys of each Redis that answers, by node."""
        with self.environment() as environment:
            results = run_each(environment.redis_nodes, partial(read_server, environment))
        return {name: server for name, server in results.items() if isinstance(server, tuple)}


def read_server(environment: Environment, node: Node) -> tuple[str, Keys]:
    with redis_client(environment, node) as client:
        info = client.info()
    keys = {}
    for number in [int(name[2:]) for name in info if name.startswith("db") and name[2:].isdigit()]:
        with redis_client(environment, node, database=number) as client:
            keys[number] = {str(key) for key in client.scan_iter(count=1000)}
    return str(info["run_id"]), keys


@pytest.fixture
def nodes(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Nodes]:
    start = start_inventory(inventory.load("default"))
    nodes = Nodes(tmp_path, request.config.getoption("--provider"), start)
    try:
        result = nodes.up(start)
        assert result.status == 0, result.err
        yield nodes
    finally:
        for name in FILES:
            nodes.inv(replace(nodes.topology, name=name))("down", "--purge")


def test_inventory_changes_keep_all_keys_or_are_refused(
    nodes: Nodes, rounds: int, seed: int, is_night: bool
) -> None:
    chance = Random(seed)
    for number in range(rounds if is_night else min(rounds, BY_DAY)):
        nodes.write(f"key:{number}", chance.randrange(nodes.topology.redis.databases))
        new = nodes.topology
        while new == nodes.topology:
            new = change_inventory(nodes.topology, chance)
        change(nodes, new, is_down=chance.random() < DOWN)


@pytest.mark.only_on("local", reason="only local nodes all restart for another name")
def test_settings_are_checked_before_all_servers_restart(nodes: Nodes) -> None:
    nodes.write("key", database=3)
    before, old = nodes.servers(), nodes.topology
    new = renamed(old).with_tables(replace(old.redis, databases=1, port=6380))
    result = nodes.up(new)
    assert (result.status, "removes databases with keys (3)" in result.error) == (REFUSED, True)
    assert nodes.servers() == before
    result = nodes.up(renamed(old).with_tables(replace(old.redis, directives=OTHER_FILE)))
    assert (result.status, "would not find them" in result.error) == (REFUSED, True)
    assert nodes.servers() == before

    # The append-only files still have commands for that database.
    assert nodes.inv(old)("connect", "--", "-n", "3", "DEL", "key").status == 0
    result = nodes.up(new)
    assert (result.status, NOT_SAVED in result.err) == (0, False), result.err


@pytest.mark.night
def test_settings_are_checked_before_a_node_is_removed(nodes: Nodes) -> None:
    nodes.write("key", database=3)
    before, old = nodes.servers(), nodes.topology
    new = consistent(replace(old, nodes=old.nodes[1:]))
    result = nodes.up(new.with_tables(replace(new.redis, databases=1)))
    assert (result.status, "removes databases with keys (3)" in result.error) == (REFUSED, True)
    assert nodes.servers() == before
    change(nodes, new.with_tables(replace(new.redis, databases=4)), is_down=False)
    assert nodes.topology.redis.databases == 4


@pytest.mark.night
@pytest.mark.only_on("local", reason="only the folder of a local node has its name")
def test_a_stopped_node_is_renamed_before_it_gets_fewer_databases(nodes: Nodes) -> None:
    old = nodes.topology
    assert nodes.inv(old)("down").status == 0
    new = renamed(old).with_tables(replace(old.redis, databases=1))
    result = nodes.up(new)
    assert (result.status, "with the old `redis.databases`" in result.error) == (REFUSED, True)
    assert nodes.servers() == {}
    assert [nodes.up(topology).status for topology in (renamed(old), new)] == [0, 0]


@pytest.mark.only_on("local", reason="containers and virtual machines keep their names")
def test_a_new_node_can_take_the_former_name_of_a_renamed_one(nodes: Nodes) -> None:
    """Its Sentinel needs another ID than that which the renamed node has kept."""
    topology = renamed(nodes.topology)
    assert nodes.up(topology).status == 0
    new = redis_node(nodes.topology.nodes[0].name, host=14)
    result = nodes.up(consistent(replace(topology, nodes=(*topology.nodes, new))))
    assert result.status == 0, result.err


@pytest.mark.night
@pytest.mark.only_on("local", reason="containers and virtual machines keep their names")
def test_a_node_returns_after_another_one_has_taken_its_sentinel_id(nodes: Nodes) -> None:
    """The ID follows from the name under which a node first joined."""
    first, second, third = nodes.topology.nodes
    former, new = replace(third, name="cache1"), redis_node(third.name, host=14)
    for others in ((former,), (), (new,), (new, former)):
        specs = first, second, *others
        change(nodes, consistent(replace(nodes.topology, nodes=specs)), is_down=False)
        assert nodes.topology.nodes == specs


@pytest.mark.night
@pytest.mark.only_on("local", reason="containers and virtual machines keep their names")
def test_the_only_redis_node_can_swap_names_with_a_proxy(nodes: Nodes) -> None:
    nodes.write("key", database=0)
    server, proxy = nodes.topology.nodes[0], replace(nodes.topology.nodes[1], roles=("proxy",))
    swapped = replace(server, name=proxy.name), replace(proxy, name=server.name)
    for specs in ((server, proxy), swapped):
        change(nodes, consistent(replace(nodes.topology, nodes=specs)), is_down=True)
        assert nodes.topology.nodes == specs


@pytest.mark.night
def test_a_new_node_restarts_no_other_one(nodes: Nodes) -> None:
    nodes.write("key", database=0)
    before, old = nodes.servers(), nodes.topology
    new = replace(old, nodes=(*old.nodes, redis_node("extra", host=14)))
    if nodes.provider == "local":
        for words in (("provision", "--check"), ("diff",)):
            result = nodes.inv(new)(*words)
            assert (result.status, "not created yet: extra; run" in result.error) == (2, True)
    change(nodes, new, is_down=False)
    after = nodes.servers()
    assert ({name: after[name] for name in before}, "extra" in after) == (before, True)


@pytest.mark.night
def test_a_new_node_can_become_master_in_the_run_that_adds_it(nodes: Nodes) -> None:
    nodes.write("key", database=0)
    old, preferred = nodes.topology, replace(redis_node("extra", host=14), priority=1)
    new = consistent(replace(old, nodes=(*old.nodes, preferred)))
    change(nodes, new.with_tables(replace(new.redis, databases=64)), is_down=False)
    with nodes.environment() as environment:
        assert query.read_snapshot(environment).master == "extra"


@pytest.mark.night
@pytest.mark.only_on("local", reason="systemd takes a new unit without a restart")
def test_a_master_with_a_new_process_restarts_alone_and_as_a_replica(nodes: Nodes) -> None:
    nodes.write("key", database=0)
    before, (master, *others) = nodes.servers(), nodes.topology.nodes
    specs = replace(master, sentinels=(26379, 26380)), *others
    change(nodes, consistent(replace(nodes.topology, nodes=specs)), is_down=False)
    assert [name for name, now in nodes.servers().items() if now != before[name]] == [master.name]
    with nodes.environment() as environment:
        assert query.read_snapshot(environment).master != master.name


@pytest.mark.night
def test_a_new_master_name_with_another_port_replaces_the_old_one(nodes: Nodes) -> None:
    old = nodes.topology
    new = old.with_tables(replace(old.redis, port=6380), replace(old.sentinel, master_name="shop"))
    result = nodes.up(new)
    assert result.status == 0, result.err
    nodes.topology = new
    with nodes.environment() as environment:
        for node in environment.sentinel_nodes:
            with sentinel_connection(environment, node, 26379) as client:
                assert "master1" not in client.info("sentinel")


@pytest.mark.night
@pytest.mark.parametrize("role", ["redis", "proxy"])
def test_a_node_returns_after_the_master_got_another_name_and_port(nodes: Nodes, role: str) -> None:
    *others, last = nodes.topology.nodes
    specs = *others, replace(last, roles=(role,))
    change(nodes, consistent(replace(nodes.topology, nodes=specs)), is_down=False)
    change(nodes, consistent(replace(nodes.topology, nodes=specs[:2])), is_down=False)
    change(
        nodes, nodes.topology.with_tables(replace(nodes.topology.redis, port=6380)), is_down=False
    )
    change(nodes, with_master_name(nodes.topology, "shop"), is_down=False)
    change(nodes, consistent(replace(nodes.topology, nodes=specs)), is_down=False)
    assert monitored_ports(nodes) == [{"shop": 6380}] * 3


def monitor(nodes: Nodes, name: str, port: int) -> None:
    """Have all Sentinels monitor another Redis on the first node. It need not run."""
    with nodes.environment() as environment:
        address = environment.redis_nodes[0].address
        for node in environment.sentinel_nodes:
            with sentinel_connection(environment, node, 26379) as client:
                send(client, "SENTINEL", "MONITOR", name, address, str(port), "2")


def monitored_ports(nodes: Nodes) -> list[dict[str, int]]:
    """Return the port of each master by its name, for each Sentinel."""
    ports = []
    with nodes.environment() as environment:
        for node in environment.sentinel_nodes:
            with sentinel_connection(environment, node, 26379) as client:
                masters = map(pairs, send(client, "SENTINEL", "MASTERS"))
                ports.append({master["name"]: int(master["port"]) for master in masters})
    return ports


def with_master_name(topology: Inventory, name: str) -> Inventory:
    return topology.with_tables(replace(topology.sentinel, master_name=name))


@pytest.mark.night
def test_a_new_master_name_does_not_wait_for_a_node_that_starts_later(nodes: Nodes) -> None:
    specs = *nodes.topology.nodes, redis_node("extra", host=14)
    new = with_master_name(consistent(replace(nodes.topology, nodes=specs)), "shop")
    start_s = time.monotonic()
    change(nodes, new, is_down=False)
    assert time.monotonic() - start_s < SETTLE_S
    assert monitored_ports(nodes) == [{"shop": 6379}] * 4


@pytest.mark.night
def test_a_new_master_name_leaves_other_sets_alone(nodes: Nodes) -> None:
    first = nodes.topology.sentinel.master_name
    nodes.write("key", database=0)
    monitor(nodes, "other", 7000)
    before = monitored_ports(nodes)
    result = nodes.up(with_master_name(nodes.topology, "other"))
    assert (result.status, "another Redis as other" in result.error) == (REFUSED, True)
    assert monitored_ports(nodes) == before

    change(nodes, with_master_name(nodes.topology, "second"), is_down=False)
    assert monitored_ports(nodes) == [{"second": 6379, "other": 7000}] * 3

    monitor(nodes, first, 7001)  # the files still record this name as ours
    change(nodes, with_master_name(nodes.topology, "third"), is_down=True)
    assert monitored_ports(nodes) == [{"third": 6379, "other": 7000, first: 7001}] * 3


def test_fewer_databases_with_another_port_are_refused_without_a_stop(nodes: Nodes) -> None:
    before, old = nodes.servers(), nodes.topology
    result = nodes.up(old.with_tables(replace(old.redis, databases=1, port=6380)))
    assert (result.status, "gets another port" in result.error) == (REFUSED, True)
    assert nodes.servers() == before


@pytest.mark.night
def test_a_sentinel_that_saves_its_file_does_not_undo_its_new_port(nodes: Nodes) -> None:
    """It saves its file by itself whenever it learns something, such as the port of another."""
    moved = tuple(replace(node, sentinels=(26380,)) for node in nodes.topology.nodes)
    with nodes.environment() as environment:
        first = environment.sentinel_nodes[0]
        with (
            sentinel_connection(environment, first, 26379) as client,
            nodes.inv(replace(nodes.topology, nodes=moved)).start("up") as process,
        ):
            with suppress(redis.ConnectionError):  # it has stopped
                while process.poll() is None:
                    send(client, "SENTINEL", "FLUSHCONFIG")
                    time.sleep(0.02)
            output = process.communicate()
    assert process.returncode == 0, output


def renamed(topology: Inventory) -> Inventory:
    nodes = (replace(node, name=f"cache{node.host}") for node in topology.nodes)
    return replace(topology, nodes=tuple(nodes))


def change(nodes: Nodes, new: Inventory, *, is_down: bool) -> None:
    """Apply an inventory; after a refusal all servers must be as before."""
    if is_down:
        assert nodes.inv(nodes.topology)("down").status == 0
    before = nodes.servers()
    result = nodes.up(new)
    lines = describe(nodes.topology, new), "after `down`" * is_down, result.err
    sys.stdout.write("\n".join(["", *lines]))
    assert "Traceback" not in result.err
    if result.status == REFUSED:
        assert nodes.servers() == before
        result = nodes.inv(nodes.topology)("up" if is_down else "status")
    else:
        nodes.topology = new
    assert result.status == 0, result.err
    keys = {name: keys for name, (_, keys) in nodes.servers().items()}
    assert keys == {node.name: nodes.keys for node in nodes.topology.redis_nodes}


def describe(old: Inventory, new: Inventory) -> str:
    """Return the differences of two inventories."""
    before, after = summary(old), summary(new)
    changed = [key for key, value in before.items() if value != after[key]]
    return "\n".join(f"{key}: {before[key]} -> {after[key]}" for key in changed)


def summary(topology: Inventory) -> dict[str, object]:
    nodes = [(node.name, node.host, *node.roles, *node.sentinels) for node in topology.nodes]
    tables = {**vars(topology.sentinel), **vars(topology.redis)}
    return {"file": topology.name, "nodes": nodes, **tables}
