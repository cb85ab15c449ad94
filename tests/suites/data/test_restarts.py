"""Redis 7.0 has the same data after a restart, and after a start from files of another Redis."""

import os
import re
from collections.abc import Iterator
from pathlib import Path

import pytest

from redis_ha import proc
from redis_ha.backup import repair
from redis_ha.backup.merge.protocol import encode
from redis_ha.cluster.changing import wait
from redis_ha.cluster.reading.client import redis_client
from redis_ha.nodes.environment import opened
from redis_ha.provision.files import DATA
from tests.contract.inv import Inv
from tests.servers import SERVERS
from tests.suites.support.bare_sets import provided
from tests.suites.support.local_set import NODES, LocalSet, succeeded
from tests.unit.backup.half_transactions import FILLER, commands, replace_filler

pytestmark = [pytest.mark.night, pytest.mark.timeout(900)]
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


@pytest.mark.parametrize("tasks", [["up", "restart"], ["restart"]], ids=["up", "restart"])
def test_file_with_half_a_transaction_is_rewritten_first(nodes: LocalSet, tasks) -> None:
    on_master(nodes, ("DEL", "later"), FILLER)
    for node in nodes.environment.redis_nodes:
        replace_filler(Path(node.path(DATA)), ("SET", "half", 1))
    on_master(nodes, ("MULTI",), ("INCR", "later"), ("INCR", "later"), ("EXEC",))
    rewrites = [nodes.run(name).err.count("which contains half a transaction") for name in tasks]
    assert rewrites == [3, 0][: len(tasks)]
    assert on_master(nodes, ("MGET", "half", "later")) == [None, "2"]


def stop_and_append(nodes: LocalSet, content: bytes, count: int = 3) -> list[Path]:
    """Stop the set, and add bytes to the last file of some nodes, the master first."""
    master = wait.wait_healthy(nodes.environment).master
    nodes.run("down")
    chosen = sorted(nodes.environment.redis_nodes, key=lambda node: node.name != master)[:count]
    files = [max(Path(node.path(DATA)).glob("appendonlydir/*.incr.aof")) for node in chosen]
    for file in files:
        file.write_bytes(file.read_bytes() + content)
    return files


def test_recorded_traffic_in_a_value_costs_no_write(nodes: LocalSet) -> None:
    traffic = (commands("SET a 1") * 2000 + commands("MULTI, SET a 1")).decode().rstrip()
    on_master(nodes, ("SET", "traffic", traffic), *[("INCR", "after traffic")] * 100)
    stop_and_append(nodes, b"")
    nodes.run("up")
    assert on_master(nodes, ("MGET", "traffic", "after traffic")) == [traffic, "100"]


def test_start_removes_a_torn_transaction(nodes: LocalSet) -> None:
    stop_and_append(nodes, commands("MULTI, SET torn 1, SET torn 2")[:-3])
    nodes.run("up")
    on_master(nodes, ("MULTI",), ("INCR", "after torn"), ("INCR", "after torn"), ("EXEC",))
    assert "half a transaction" not in nodes.run("down").err
    nodes.run("up")
    assert on_master(nodes, ("MGET", "torn", "after torn")) == [None, "2"]
    assert ".cut" in " ".join(nodes.status()["warnings"])


LONG = encode([("SET", "long", "x" * repair.WINDOW)])
"""It puts a gap out of reach of the quick look before a start."""


def test_up_repairs_a_certain_gap_of_a_stopped_set(nodes: LocalSet) -> None:
    gap = commands("SELECT 0, MULTI, SET certain 1, SELECT 0, SET behind 1") + LONG
    stop_and_append(nodes, gap)
    assert nodes.run("up").err.count("has half a transaction at byte") == 3
    assert on_master(nodes, ("MGET", "certain", "behind")) == [None, "1"]


def test_up_starts_no_server_with_an_unclear_gap_and_its_advice_works(nodes: LocalSet) -> None:
    half = commands("SELECT 0, MULTI, SELECT 1, SET unclear 1")
    later = commands("SELECT 0, SET kept 1, MULTI, SET a 1, EXEC") + LONG
    files = stop_and_append(nodes, half + later)
    contents = [*map(Path.read_bytes, files)]
    refusal = nodes.inv("up")
    assert refusal.status != 0
    assert [*map(Path.read_bytes, files)] == contents
    assert not any(node.units.is_active("redis") for node in nodes.environment.redis_nodes)
    findings = " ".join(nodes.inv("status", "--json").record["problems"])
    advice = re.findall(r"`(printf [^`]+)`", findings)
    assert len(advice) == 3
    assert any(command in refusal.error for command in advice), refusal.err
    for command in advice:
        proc.run("bash", "-c", command)
    nodes.run("up")
    assert on_master(nodes, ("GET", "kept")) == "1"


def test_other_servers_start_beside_one_with_an_unclear_gap(nodes: LocalSet) -> None:
    on_master(nodes, ("SET", "confirmed", 1))
    stop_and_append(nodes, commands("SELECT 0, MULTI, SELECT 1, SET a 1, SELECT 0, MARK") + LONG, 1)
    (advice,) = re.findall(r"`(mv [^`]+)`", nodes.inv("up").error)
    assert wait.wait_for(nodes.environment, lambda snapshot: bool(snapshot.master)).master
    proc.run("bash", "-c", advice)
    nodes.run("up")
    assert on_master(nodes, ("GET", "confirmed")) == "1"


def test_advice_of_doctor_keeps_flushed_keys_gone(nodes: LocalSet) -> None:
    assert "access.default = false" in str(nodes.inv("doctor", "--json").record)
    inventory = Path(nodes.inv.inventory)
    inventory.write_text(f"{inventory.read_text()}default = false\n")
    nodes.run("up")
    assert "user default" not in str(nodes.inv("doctor", "--json").record)
    on_master(nodes, ("SET", "old", 2), ("SELECT", 1), ("SET", "new", 2), *SWAP)
    nodes.run("restart")
    assert on_master(nodes, ("MGET", "old", "new")) == [None, "2"]
