"""The faults that no visitor may notice, and the PHP pools in which they are tested."""

import json
import re
from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from redis_ha import faults
from redis_ha.cluster.reading import logs
from redis_ha.faults import Fault, processes
from redis_ha.faults.target import Target
from redis_ha.nodes.environment import Environment
from redis_ha.optional.web import service as web_service
from redis_ha.optional.web.role import FOLDER, PHP, ROLE
from redis_ha.wait import now_s, pause_until
from tests.suites.support import lost_machine, visitors

BUSY_S = 1.2
PAGE_MARGIN_S = 1.0
"""How much longer than the set's pause the slowest page may take."""
CRASH = re.compile(r"child \d+ exited on signal")

on_machines = pytest.mark.only_on("docker", "vagrant", reason="it needs a node's power or network")
on_local_nodes = pytest.mark.only_on("local", reason="it uses this machine's network and PHP")


@contextmanager
def lose_machine(target: Target) -> Iterator[float]:
    node = target.environment.node(target.master)
    with lost_machine.dropped(node.address):
        at_s = now_s()
        with lost_machine.frozen(node):
            yield at_s


@contextmanager
def stall(target: Target) -> Iterator[float]:
    with processes.pause_process(target) as at_s:
        pause_until(at_s + BUSY_S)
    yield at_s


OWN_FAULTS = {
    "lost-machine": Fault("all packets are dropped", lose_machine, faults.NODE, is_silent=True),
    "busy-replicas": Fault("the replicas stall for a moment", stall, leads_to="either"),
}
CASES = (
    *(pytest.param(fault, "master") for fault in ("kill", "switchover", "hang")),
    pytest.param("busy-replicas", "replicas"),
    pytest.param("lost-machine", "master", marks=on_local_nodes),
    *(pytest.param(fault, "master", marks=on_machines) for fault in ("power", "partition")),
    *(pytest.param("partition-web", side, marks=on_machines) for side in ("master", "replicas")),
)


def restart_pool(environment: Environment, kind: str) -> str:
    """Start a `dynamic` or `static` pool anew; return the kind that PHP reports."""
    (node,) = environment.nodes_with(ROLE.name)
    edit = f"s/^pm = .*/pm = {kind}/"
    node.run("sed", "-i", edit, node.path(f"{FOLDER}/pool.conf"), sudo=True)
    node.units.restart(PHP)
    web_service.wait_ready(environment, node)
    with web_service.tunnel(environment, node) as url:
        return str(json.loads(visitors.load(url, "ha/php?json").body)["process manager"])


def php_log(environment: Environment) -> list[str]:
    return [line for _, line in logs.merge_logs(logs.log_sources(environment, ROLE.name), 10_000)]
