"""Each task that restarts a server or waits for one outlasts a load that takes over a minute.

`key-load-delay` makes a few megabytes load like many gigabytes.
"""

import os

import pytest

from redis_ha.cluster.changing import data_files, wait
from redis_ha.cluster.reading.client import redis_client, send
from redis_ha.cluster.reading.patience import patient
from redis_ha.nodes.environment import opened
from redis_ha.wait import now_s, wait_until
from tests.suites.support.local_set import started
from tests.suites.support.long_loads import DELAYS, KEYS, LOAD_S, SCENARIOS, SLOW, run

pytestmark = [pytest.mark.night, pytest.mark.timeout(1200)]

NETWORK = 172


@patient()
def slow_down(environment):
    node = environment.node(SLOW)
    with redis_client(environment, node) as client:
        client.mset({key: os.urandom(2000) for key in KEYS})
        wait_until(lambda: client.wait(2, 500) == 2, what="both replicas confirm", timeout_s=60)
        data_files.write(client, node, data_files.REWRITE)
        for setting in DELAYS.items():
            send(client, "CONFIG", "SET", *setting)
        send(client, "CONFIG", "REWRITE")


@pytest.mark.parametrize("task", SCENARIOS)
def test_task_waits_for_a_long_load_and_shows_it(tmp_path, monkeypatch, task):
    monkeypatch.setattr("tests.contract.inv.TIMEOUT_S", 900)
    inventory = tmp_path / f"long-load-{[*SCENARIOS].index(task)}.toml"
    with started(inventory, NETWORK) as nodes:
        slow_down(nodes.environment)
        start_s = now_s()
        *_, result = (run(nodes, step) for step in SCENARIOS[task])
        assert now_s() - start_s > LOAD_S
        assert task == "failover" or f"{SLOW}: loading" in result.err  # a drill has its own display
        with opened(str(inventory), "local") as environment, patient():
            wait.wait_healthy(environment)
            for node in environment.redis_nodes:
                with redis_client(environment, node) as client:
                    assert client.exists(*KEYS) == len(KEYS)
