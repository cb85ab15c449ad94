"""Each task that restarts a server or waits for one outlasts a load that takes over a minute.

`key-load-delay` makes a few megabytes load like many gigabytes.
"""

import os
import shutil
from pathlib import Path

import pytest

from redis_ha.cluster.changing import data_files, wait
from redis_ha.cluster.reading.client import redis_client, send
from redis_ha.cluster.reading.patience import patient
from redis_ha.nodes.environment import opened
from redis_ha.wait import now_s, wait_until
from tests.suites.support.local_set import started

pytestmark = [pytest.mark.night, pytest.mark.timeout(1200)]

NETWORK = 172
KEYS = [f"large:{number}" for number in range(1000)]
LOAD_S = wait.SETTLE_S + 10
DELAYS = {
    "key-load-delay": f"{LOAD_S / len(KEYS) * 1e6:.0f}",
    "loading-process-events-interval-bytes": "1024",
}
SLOW = "redis1"
"""The node that loads slowly. It is the first master."""


def set_databases(nodes):
    """`provision` removes the delays from redis.conf, but not from a file that it includes."""
    config = Path(nodes.environment.node(SLOW).path("/etc/redis/redis.conf"))
    included = config.with_name("delays.conf")
    included.write_text("".join(f"{name} {value}\n" for name, value in DELAYS.items()))
    config.write_text(f"{config.read_text()}include {included}\n")
    path = nodes.environment.topology.path
    path.write_text(f"{path.read_text()}\n[redis]\ndatabases = 40\n")


def lose_passwords(nodes):
    shutil.move(nodes.inv.folder / "secrets.json", nodes.inv.inventory.parent)


def reboot(nodes):
    nodes.environment.node(SLOW).units.restart("redis")


def kill(nodes):
    nodes.environment.node(SLOW).units.kill("redis")


def back_up_and_restore(nodes):
    folder = nodes.inv.inventory.with_name("backups")
    run(nodes, f"backup --to {folder}")
    return run(nodes, f"restore {next(folder.rglob('*.rdb'))} --yes")


SCENARIOS = {
    "up": ["down", "up"],
    "restart": ["restart"],
    "restart --rolling": ["restart --rolling"],
    "provision": [set_databases, "provision"],
    "provision --in-place": [set_databases, "provision --in-place"],
    "restore": [back_up_and_restore],
    "secrets.recover": [lose_passwords, "secrets.recover"],
    "maintenance": [f"maintenance {SLOW} on", reboot, f"maintenance {SLOW} off"],
    "heal": [kill, "heal"],
    "failover": ["failover --load 0.01"],  # the drill's own keys load slowly too
}
"""Commands and other steps, by the task that has to wait."""
SAME_WAITS = {
    "down": "up",
    "backup": "restore",
    "drill": "failover",
    "upgrade": "restart --rolling",  # local nodes have no packages
    **dict.fromkeys(("provision.redis", "provision.sentinel", "provision.guard"), "provision"),
}
"""Tasks that are part of a scenario, or use the same function."""
START_NO_REDIS = {
    *("adopt", "benchmark", "certificates.renew", "ci", "commander.package", "connect"),
    *("engine.install", "engine.stop", "hosts", "init", "leave", "monitor.rules"),
    *("monitor.services", "provision.commander", "provision.proxy", "provision.typo3"),
    *("provision.monitor", "provision.site"),
    *("provision.web", "report", "report.timeline", "reset-master", "run", "secrets.export"),
    *("secrets.import", "secrets.rotate", "shell", "switchover", "test", "typo3.ddev"),
    *("typo3.extension", "typo3.sync", "vagrant.box", "vagrant.install", "write-and-read"),
}


def run(nodes, step):
    return step(nodes) if callable(step) else nodes.run(*step.split())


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
