"""Redis 7.0 has the same data after a restart, and after a start from files of another Redis."""

import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from redis_ha.backup.merge.protocol import encode
from redis_ha.cluster.changing import wait
from redis_ha.cluster.reading.client import redis_client
from redis_ha.nodes.environment import opened
from redis_ha.provision.files import DATA
from tests.contract.inv import Inv
from tests.servers import SERVERS
from tests.suites.support.bare_sets import provided
from tests.suites.support.local_set import NODES, LocalSet, succeeded
from tests.unit.backup.half_transactions import FILLER, replace_filler

pytestmark = pytest.mark.timeout(900)
NETWORK = 204
SWAP = [("MULTI",), ("SWAPDB", 0, 1), ("FLUSHDB",), ("EXEC",)]
"""It makes the data of database 1 those of 0. Applications may not run SWAPDB."""


@pytest.fixture(scope="module")
def nodes(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LocalSet]:
    """Yield a set with users that has started from an append-only file."""
    folder = tmp_path_factory.mktemp("restarts")
    file, inventory = folder / "appendonly.aof", folder / "restarts.toml"
    file.write_bytes(encode([("SET", "old", 1), ("SELECT", 1), ("SET", "new", 1), *SWAP]))
    network = f"127.{NETWORK}.{os.getpid() % 250}.0/24"
    tables = f'[local]\nnetwork = "{network}"\n[access]\nusers = true\n'
    inventory.write_text(f"{NODES.read_text()}\n{tables}")
    inv = Inv(inventory, variables=provided(SERVERS[0]))
    try:
        succeeded(inv("up", "--from", str(file)))
        with opened(str(inventory), inv.provider) as environment:
            yield LocalSet(inv, environment)
    finally:
        inv("down", "--purge")


def on_master(nodes: LocalSet, *commands: tuple[object, ...]) -> object:
    """Return the reply to the last command, when both replicas have its result."""
    environment = nodes.environment
    master = environment.node(str(wait.wait_healthy(environment).master))
    with redis_client(environment, master) as client:
        pipeline = client.pipeline(transaction=False)
        for command in commands:
            pipeline.execute_command(*command)
        return pipeline.wait(2, 0).execute()[-2]


def test_set_has_the_data_that_the_trial_has_loaded(nodes: LocalSet) -> None:
    assert on_master(nodes, ("MGET", "old", "new")) == [None, "1"]


@pytest.mark.parametrize("commands", [["up", "restart"], ["restart"]], ids=["up", "restart"])
def test_file_with_half_a_transaction_is_rewritten_first(nodes: LocalSet, commands) -> None:
    on_master(nodes, ("DEL", "later"), FILLER)
    for node in nodes.environment.redis_nodes:
        replace_filler(Path(node.path(DATA)), ("SET", "half", 1))
    on_master(nodes, ("MULTI",), ("INCR", "later"), ("INCR", "later"), ("EXEC",))
    rewrites = [nodes.run(name).err.count("which has half a transaction") for name in commands]
    assert rewrites == [3, 0][: len(commands)]
    assert on_master(nodes, ("MGET", "half", "later")) == [None, "2"]


def test_advice_of_doctor_keeps_flushed_keys_gone(nodes: LocalSet) -> None:
    assert "access.default = false" in str(nodes.inv("doctor", "--json").record)
    inventory = Path(nodes.inv.inventory)
    inventory.write_text(f"{inventory.read_text()}default = false\n")
    nodes.run("up")
    assert "user default" not in str(nodes.inv("doctor", "--json").record)
    on_master(nodes, ("SET", "old", 2), ("SELECT", 1), ("SET", "new", 2), *SWAP)
    nodes.run("restart")
    assert on_master(nodes, ("MGET", "old", "new")) == [None, "2"]
