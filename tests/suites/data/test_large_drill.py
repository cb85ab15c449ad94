"""A drill waits while the former master gets its full sync, however long that takes."""

import os

import pytest

from redis_ha.cluster.changing import wait
from redis_ha.cluster.reading.client import redis_client, with_long_timeout
from redis_ha.drill.run import RECOVERY_LIMIT_S
from redis_ha.text import MIB
from tests.suites.support.local_set import LocalSet, started

NETWORK, LOAD = 188, 0.05
TABLES = '[redis]\nmaxmemory = "3gb"\n'

pytestmark = [pytest.mark.night, pytest.mark.timeout(1800)]


def fill(nodes: LocalSet, keys: int) -> None:
    """Write keys of 128 KiB that do not compress."""
    environment = with_long_timeout(nodes.environment)
    master = environment.node(str(wait.wait_healthy(environment).master))
    with redis_client(environment, master) as client:
        for number in range(keys):
            client.set(f"large:{number}", os.urandom(MIB // 8 - 100))
            if number % 100 == 0:
                client.wait(2, 2000)


def drill(nodes: LocalSet) -> dict:
    record = nodes.run("failover", "--load", str(LOAD), "--json", "-").record
    (round_,) = record["rounds"]
    assert (record["verdict"], round_["writes"]["lost"]) == ("valid", 0)
    return round_


def test_drill_outlasts_a_slow_sync(tmp_path):
    """The master takes 0.1 s for each key of its snapshot, including those of the drill."""
    with started(tmp_path / "slow-sync.toml", NETWORK, TABLES) as nodes:
        fill(nodes, 950)
        for node in nodes.environment.redis_nodes:
            with redis_client(nodes.environment, node) as client:
                client.config_set("rdb-key-save-delay", 100_000, "repl-timeout", 600)
        assert drill(nodes)["converged_s"] > RECOVERY_LIMIT_S


def test_drill_with_2_gb_is_valid(tmp_path):
    with started(tmp_path / "large-drill.toml", NETWORK, TABLES) as nodes:
        fill(nodes, 16_384)
        drill(nodes)
