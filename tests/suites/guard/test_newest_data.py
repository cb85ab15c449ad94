"""Newer data are never replaced by older data or by none."""

import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from redis_ha.cluster.reading import query
from redis_ha.cluster.reading.client import redis_client
from redis_ha.nodes.environment import Environment, opened
from tests.contract.inv import Inv

pytestmark = pytest.mark.timeout(600)

KEY, PAID = "order:1", "paid"
DATA = "var/lib/redis"
UNCLEAR = "cannot determine which node has the newest data"


@pytest.fixture
def inv(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Inv]:
    """Return `./inv` for an environment whose inventory a test may change."""
    original = Path(request.config.getoption("--inventory"))
    copy = tmp_path / original.name
    shutil.copy(original, copy)
    inv = Inv(copy, request.config.getoption("--provider"))
    try:
        up(inv)
        yield inv
    finally:
        inv("down", "--purge")


def up(inv: Inv, *options: str) -> None:
    result = inv("up", *options)
    assert result.status == 0, result.err


@contextmanager
def opened_environment(inv: Inv) -> Iterator[Environment]:
    with opened(str(inv.inventory), inv.provider) as environment:
        yield environment


def write(inv: Inv, key: str = KEY) -> str:
    """Write a key and wait until all replicas have it; return the name of the master."""
    with opened_environment(inv) as environment:
        master = str(query.read_snapshot(environment).master)
        with redis_client(environment, environment.node(master)) as client:
            client.set(key, PAID)
            assert client.wait(len(environment.redis_nodes) - 1, 900)
    return master


def values(inv: Inv, key: str = KEY) -> dict[str, object]:
    """Return the value of a key on each node."""
    values_: dict[str, object] = {}
    with opened_environment(inv) as environment:
        for node in environment.redis_nodes:
            with redis_client(environment, node) as client:
                values_[node.name] = client.get(key)
    return values_


def save(inv: Inv, master: str) -> None:
    with (
        opened_environment(inv) as environment,
        redis_client(environment, environment.node(master)) as client,
    ):
        client.save()


def data_folder(inv: Inv, node: str) -> Path:
    return inv.folder / node / DATA


def delete_data(inv: Inv, node: str) -> None:
    shutil.rmtree(data_folder(inv, node))
    data_folder(inv, node).mkdir(mode=0o700)


def on_all_nodes(value: str | None = PAID) -> dict[str, object]:
    return dict.fromkeys(("redis1", "redis2", "redis3"), value)


def test_a_master_that_was_removed_from_the_inventory_returns_as_a_replica(inv: Inv) -> None:
    assert inv("switchover", "redis2").status == 0
    whole = inv.inventory.read_text()
    parts = whole.split("[[nodes]]")
    inv.inventory.write_text("[[nodes]]".join(part for part in parts if '"redis2"' not in part))
    up(inv)
    write(inv)
    inv.inventory.write_text(whole)
    up(inv)
    assert values(inv) == on_all_nodes()


def test_up_with_a_restored_snapshot_needs_a_choice(inv: Inv) -> None:
    master = write(inv, "restored")
    save(inv, master)
    snapshot = (data_folder(inv, master) / "dump.rdb").read_bytes()
    write(inv)
    assert inv("down").status == 0
    delete_data(inv, master)
    (data_folder(inv, master) / "dump.rdb").write_bytes(snapshot)

    refused = inv("up")
    assert refused.status == 2
    assert UNCLEAR in refused.error
    assert f"`./inv up --data-from {master}`" in refused.error

    up(inv, "--data-from", master)
    assert values(inv, "restored") == on_all_nodes()
    assert values(inv) == on_all_nodes(None)
    others = {"redis1", "redis2", "redis3"} - {master}
    assert all(list(data_folder(inv, name).glob("*.replaced-*")) for name in others)


def test_data_remain_if_appenddirname_changes(inv: Inv) -> None:
    write(inv)
    assert inv("down").status == 0
    with inv.inventory.open("a") as file:
        file.write('\n[redis.directives]\nappenddirname = "append"\n')
    up(inv)
    assert values(inv) == on_all_nodes()
