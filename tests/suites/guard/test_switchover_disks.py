"""Switchovers with missing append-only files, and with slow disks."""

import shutil
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from itertools import pairwise
from pathlib import Path
from threading import Event

import pytest

from redis_ha.cluster.changing import data_files, switchover, wait
from redis_ha.cluster.changing.switchover import Switchover
from redis_ha.cluster.reading.client import redis_client
from redis_ha.concurrency import for_each
from redis_ha.errors import RedisHaError
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.provision.files import DATA
from redis_ha.roles.guard import CANDIDATE
from redis_ha.wait import now_s
from tests.suites.conftest import SUMMARY
from tests.suites.support.local_set import LocalSet, started
from tests.suites.support.slow_disks import slow_sync_library

pytestmark = [pytest.mark.night, pytest.mark.timeout(600)]

NETWORK = 164
EVERYSEC = '[redis]\nappendfsync = "everysec"\n'
PAUSE_S = 0.5
"""A longer time between two writes counts as a pause."""
UNREPORTED_S = 1.5
"""A master also stalls while it saves its configuration to a slow disk."""


@pytest.fixture(scope="module")
def flag(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Return the file that makes each sync take 0.4 s."""
    return tmp_path_factory.mktemp("disks") / "slow"


@pytest.fixture(scope="module")
def nodes(flag: Path, request: pytest.FixtureRequest) -> Iterator[LocalSet]:
    tables = getattr(request, "param", "")
    library = slow_sync_library(flag.parent, flag, 0.4)
    inventory = flag.with_name("switchover-disks.toml")
    with started(inventory, NETWORK, tables, variables={"LD_PRELOAD": library}) as local_set:
        yield local_set


def test_replica_is_promoted_only_with_its_files(nodes: LocalSet) -> None:
    environment = nodes.environment
    preferred, intact = (
        environment.node(it.name) for it in wait.wait_settled(environment).replicas
    )
    for node in (preferred, intact):
        with redis_client(environment, node) as client:
            data_files.wait_complete(client, node, print)
    shutil.rmtree(Path(preferred.path(DATA), "appendonlydir"))

    nodes.run("switchover")
    assert wait.wait_healthy(environment).master == intact.name
    nodes.run("switchover", preferred.name)
    assert wait.wait_healthy(environment).master == preferred.name
    with redis_client(environment, preferred) as client:
        assert data_files.find_damage(client, preferred) == ""


def pauses_s(environment: Environment, done: Event) -> list[float]:
    """Write to all servers at once, and return the times in which none accepted a write."""
    times = [now_s()]

    def write(node: Node) -> None:
        while not done.wait(0.02):
            with suppress(RedisHaError), redis_client(environment, node) as client:
                client.set("key", "1")
                times.append(now_s())

    for_each(environment.redis_nodes, write)
    gaps_s = (end - start for start, end in pairwise(sorted([*times, now_s()])))
    return [round(gap_s, 2) for gap_s in gaps_s if gap_s > PAUSE_S]


def switch_on_slow_disks(nodes: LocalSet, flag: Path) -> tuple[Switchover, list[float]]:
    """Return a switchover under a writer, and the pauses that the writer has seen."""
    wait.wait_settled(nodes.environment)
    flag.touch()
    with ThreadPoolExecutor() as pool:
        writer = pool.submit(pauses_s, nodes.environment, done := Event())
        try:
            result = switchover.switch_over(nodes.environment)
        finally:
            done.set()
            flag.unlink()
    return result, writer.result()


def test_replicas_that_sync_each_write_are_waited_for(nodes: LocalSet, flag: Path) -> None:
    result, _ = switch_on_slow_disks(nodes, flag)
    snapshot = wait.wait_healthy(nodes.environment)
    assert snapshot.master == result.new_master != result.old_master
    assert {node.running_priority for node in snapshot.nodes} == {CANDIDATE}


@pytest.mark.parametrize("nodes", [EVERYSEC], indirect=True, ids=["everysec"])
def test_reported_pause_is_what_a_writer_sees(
    nodes: LocalSet, flag: Path, pytestconfig: pytest.Config, time_limit
) -> None:
    """A master that syncs each write would make each of them look like a pause."""
    result, pauses = switch_on_slow_disks(nodes, flag)
    pytestconfig.stash.setdefault(SUMMARY, []).append(f"{result}; the writer waited {pauses} s")
    assert result.timing.declined
    time_limit(sum(pauses), result.timing.held_s + UNREPORTED_S)
