"""Machines that lose power and boot in an unlucky order, by `docker kill` and `docker start`."""

import subprocess
from contextlib import suppress

import pytest

from redis_ha.cluster.changing import wait
from redis_ha.cluster.reading import query
from redis_ha.cluster.reading.client import redis_client
from redis_ha.errors import RedisHaError
from redis_ha.nodes.environment import Environment
from redis_ha.wait import now_s, pause_until, wait_until
from tests.soak.writer import RETURNS_S

pytestmark = [pytest.mark.timeout(600), pytest.mark.only_on("docker", reason="it kills containers")]

KEYS = {f"power-cut:{number}": "confirmed" for number in range(1000)}
LAST_BOOT_S = 10


def write(environment: Environment) -> str | None:
    """Write the keys once; return the master if a replica has confirmed them."""
    if master := query.read_snapshot(environment).master:
        with suppress(RedisHaError), redis_client(environment, environment.node(master)) as client:
            client.mset(KEYS)
            return master if client.wait(1, 500) else None
    return None


def is_written(environment: Environment) -> bool:
    """With `appendfsync everysec`, Redis keeps writes in memory while the disk is busy."""
    nodes = query.read_snapshot(environment).nodes
    return not any(node.info.get("aof_buffer_length") for node in nodes)


def test_earlier_master_boots_before_the_last_one(running: Environment) -> None:
    containers = {name: entry["Id"] for name, entry in running.provider._entries().items()}

    def docker(command: str, *names: str) -> None:
        subprocess.run(["docker", command, *map(containers.get, names)], check=True)

    first = str(wait.wait_settled(running).master)
    docker("kill", first)
    last = wait_until(lambda: write(running), what="a confirmed write", timeout_s=RETURNS_S)
    wait_until(lambda: is_written(running), what="the keys are in the files", timeout_s=RETURNS_S)
    docker("kill", *containers.keys() - {first})
    docker("start", *containers.keys() - {last})
    pause_until(now_s() + LAST_BOOT_S)
    docker("start", last)

    wait_until(
        lambda: [view.link for view in query.read_snapshot(running).replicas],
        accept=["up", "up"].__eq__,
        what="both replicas have a link",
        timeout_s=RETURNS_S,
    )
    wait.wait_healthy(running)
    for node in running.redis_nodes:
        with redis_client(running, node) as client:
            assert client.exists(*KEYS) == len(KEYS), node.name
