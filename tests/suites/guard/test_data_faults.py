"""A replica cannot copy its master's data, or the master loses its own: no write is lost."""

import secrets
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager, suppress
from functools import partial

import pytest

from redis_ha.cluster.changing import wait
from redis_ha.cluster.reading import query
from redis_ha.cluster.reading.client import redis_client
from redis_ha.errors import NotStarted
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.provision.apply import provision_required
from redis_ha.provision.scripts import ScriptRun
from redis_ha.wait import now_s, pause_until, poll
from tests.suites.conftest import SaveRecord
from tests.suites.support import FILES
from tests.suites.support.writes_under_load import FULL_LOAD, under_load

pytestmark = [
    pytest.mark.week,
    pytest.mark.timeout(5400),
    pytest.mark.usefixtures("quick_sentinels", "filled"),
]

DATA = "/var/lib/redis"
OLDER_REDIS = FILES / "older-redis.sh"
PACKAGES_S = 300
SMALL_DISK = "6m"
"""Less than the data of `KEYS`, but enough for an empty Redis."""
KEYS, VALUE_BYTES = 1000, 8000
PREFIX = "data-fault:"
FAILOVER_S = 40.0
"""The longest time for a failover on a busy machine."""
NOTICES_S = 3.0
"""The time in which a replica tries to copy the data."""
Fault = Callable[[Environment, Node], AbstractContextManager[None]]
"""Restarts a replica so that it has no data, and cannot copy those of its master."""


def delete_data(node: Node) -> None:
    node.run("find", node.path(DATA), "-mindepth", "1", "-delete", sudo=True)


@contextmanager
def stopped(node: Node) -> Iterator[None]:
    """Stop Redis while the block changes its files, and start it again."""
    node.units.hold("redis")
    node.units.kill("redis")
    try:
        yield
    finally:
        node.units.start("redis")


@contextmanager
def wrong_password(environment: Environment, node: Node) -> Iterator[None]:
    with redis_client(environment, node) as client:
        client.config_set("masterauth", "not-the-password")
        client.config_rewrite()
    with stopped(node):
        delete_data(node)
    yield  # `provision` sets the password again


@contextmanager
def full_disk(environment: Environment, node: Node) -> Iterator[None]:
    del environment
    with stopped(node):
        options = f"size={SMALL_DISK},mode=750,uid=redis,gid=redis"
        node.run("mount", "-t", "tmpfs", "-o", options, "redis-ha-test", DATA, sudo=True)
    try:
        yield
    finally:
        with stopped(node):
            node.run("umount", DATA, sudo=True)


@contextmanager
def older_server(environment: Environment, node: Node) -> Iterator[None]:
    del environment
    with node.upload({"older-redis.sh": OLDER_REDIS.read_bytes()}) as folder:
        script = ("bash", f"{folder}/older-redis.sh")
        with stopped(node):
            node.run(*script, "install", sudo=True, timeout_s=PACKAGES_S)
            delete_data(node)
        try:
            yield
        finally:
            with stopped(node):
                node.run(*script, "restore", sudo=True)


MACHINES = pytest.mark.only_on(
    "docker", "vagrant", reason="local nodes share the disk and the server of this machine"
)
FAULTS = (
    pytest.param(wrong_password, id="wrong masterauth"),
    pytest.param(full_disk, id="full disk", marks=MACHINES),
    pytest.param(older_server, id="older server", marks=MACHINES),
)


@pytest.fixture
def filled(environment: Environment) -> Iterator[None]:
    """Write data that do not fit on the small disk."""
    with redis_client(environment, current_master(environment)) as client:
        for number in range(KEYS):
            client.set(f"{PREFIX}{number}", secrets.token_hex(VALUE_BYTES // 2))
    yield
    with redis_client(environment, current_master(environment)) as client:
        client.unlink(*(f"{PREFIX}{number}" for number in range(KEYS)))


def current_master(environment: Environment) -> Node:
    return environment.node(str(wait.wait_settled(environment).master))


def remaining_keys(environment: Environment) -> list[int]:
    """Return the number of the filled keys on each node."""
    counts = []
    for node in environment.redis_nodes:
        with redis_client(environment, node) as client:
            counts.append(sum(1 for _ in client.scan_iter(f"{PREFIX}*", count=10_000)))
    return counts


def new_master(environment: Environment, old: Node, timeout_s: float = FAILOVER_S) -> str | None:
    """Wait until another node is master; return None if none is."""
    return poll(
        lambda: query.read_snapshot(environment).master,
        accept=lambda name: name not in (None, old.name),
        timeout_s=timeout_s,
    )


def run_rounds(
    environment: Environment, rounds: int, confirmations: int, strike: Callable[[Node, int], None]
) -> int:
    """Cause a fault and repair it in each round, under load; return the acknowledged writes.

    Args:
        confirmations: the number of replicas that confirm each write.
        strike: gets the master and the number of the round.
    """
    acknowledged = 0
    for number in range(rounds):

        def fault_and_repair(master: Node, number: int) -> None:
            strike(master, number)
            provision_required(ScriptRun.for_servers(environment, lambda _: None))  # as `up` does

        action = partial(fault_and_repair, current_master(environment), number)
        writes = under_load(
            environment,
            action,
            f"data-faults-{environment.topology.name}-{environment.choice.name}-{number}",
            confirmations,
            FULL_LOAD,
        )
        assert (writes.lost, writes.verdict) == (0, "valid")
        assert remaining_keys(environment) == [KEYS] * len(environment.redis_nodes)
        acknowledged += writes.acknowledged
    return acknowledged


def save(save_record: SaveRecord, name: str, rounds: int, acknowledged: int) -> None:
    record = {"fault": name, "rounds": rounds, "acknowledged": acknowledged, "lost": 0}
    line = f"{name}: {rounds} rounds, {acknowledged} acknowledged writes, 0 lost"
    save_record("data-faults", record, line)


@pytest.mark.parametrize("fault", FAULTS)
def test_replica_without_data_does_not_replace_its_master(
    environment: Environment, save_record: SaveRecord, rounds: int, fault: Fault
) -> None:
    def strike(master: Node, number: int) -> None:
        replicas = [node for node in environment.redis_nodes if node is not master]
        empty = replicas.pop(number % len(replicas))
        with fault(environment, empty):
            pause_until(now_s() + NOTICES_S)
            with stopped(master):
                limit_s = FAILOVER_S if replicas else wait.failover_limit_s(environment)
                successor = new_master(environment, master, limit_s)
        assert successor == (replicas[0].name if replicas else None)

    complete = len(environment.redis_nodes) - 2
    save(save_record, fault.__name__, rounds, run_rounds(environment, rounds, complete, strike))


def test_master_with_an_emptied_data_folder_is_replaced(
    environment: Environment, save_record: SaveRecord, rounds: int
) -> None:
    def strike(master: Node, number: int) -> None:
        del number
        with suppress(NotStarted), stopped(master):
            delete_data(master)
        assert new_master(environment, master)

    save(save_record, "emptied_folder", rounds, run_rounds(environment, rounds, 1, strike))
