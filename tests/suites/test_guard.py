"""Only a replica with all data is promoted, and no master starts without its data."""

from collections.abc import Iterator
from contextlib import ExitStack

import pytest

from redis_ha.cluster import data, processes, query, wait
from redis_ha.cluster.client import redis_client
from redis_ha.cluster.state import Snapshot
from redis_ha.errors import NotStarted
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.provision.apply import provision_required
from redis_ha.roles.redis import NOTES
from redis_ha.wait import now_s, pause_until, poll, wait_until

pytestmark = [pytest.mark.timeout(600), pytest.mark.usefixtures("quick_sentinels")]

KEYS = 1000
FAILOVER_S = 40
DATA = "/var/lib/redis/appendonlydir"


def are_notes_current(environment: Environment) -> bool:
    """Say whether the guards, which save notes every second, know that all nodes are in sync."""
    paths = [(node, node.path(NOTES)) for node in environment.redis_nodes]
    notes = [data.ReplicationNote.read(node.read(path)[path] or "") for node, path in paths]
    states = {(note.history, note.is_synced, note.keys) for note in notes if note}
    return all(notes) and {state[1:] for state in states} == {(True, KEYS)} and len(states) == 1


@pytest.fixture
def nodes(environment: Environment) -> Iterator[tuple[Node, Node, Node]]:
    """Return the master and both replicas, filled with data; all are started again afterwards."""
    master = str(wait.wait_settled(environment).master)
    with redis_client(environment, environment.node(master)) as client:
        client.flushall()
        client.mset({f"guard:{number}": number for number in range(KEYS)})
        client.wait(2, 900)
    wait_until(
        lambda: are_notes_current(environment),
        what="the notes of all guards",
        timeout_s=30,
    )
    first, second = (node for node in environment.redis_nodes if node.name != master)
    try:
        yield environment.node(master), first, second
    finally:
        for node in environment.redis_nodes:
            node.units.start("redis")
        wait.wait_healthy(environment)


def kill(*nodes: Node) -> None:
    """Kill Redis on nodes; it stays down until the test starts it."""
    for node in nodes:
        node.units.hold("redis")
    for node in nodes:
        node.units.kill("redis")


def wait_for_new_master(environment: Environment, old: Node) -> Snapshot:
    return poll(
        lambda: query.read_snapshot(environment),
        accept=lambda snapshot: snapshot.master not in (None, old.name),
        timeout_s=FAILOVER_S,
    )


def key_count(environment: Environment, name: str | None) -> int:
    assert name
    with redis_client(environment, environment.node(name)) as client:
        return client.dbsize()


def test_a_replica_without_data_is_not_promoted(
    environment: Environment, nodes: tuple[Node, Node, Node]
) -> None:
    master, empty, synced = nodes
    with ExitStack() as stack:
        with redis_client(environment, empty) as client:
            client.config_set("masterauth", "not-the-password")
            client.config_rewrite()

        def restore_password() -> None:
            with redis_client(environment, empty) as client:
                client.config_set(
                    "masterauth", environment.accounts.of("redis", "replica").password
                )
                client.config_rewrite()

        stack.callback(restore_password)
        empty.run("rm", "-rf", empty.path(DATA), sudo=True)
        empty.units.restart("redis")
        pause_until(now_s() + 3)
        kill(master)
        assert wait_for_new_master(environment, master).master == synced.name
        assert key_count(environment, synced.name) == KEYS


def test_after_a_short_outage_of_all_nodes_a_replica_replaces_the_lost_master(
    environment: Environment, nodes: tuple[Node, Node, Node]
) -> None:
    master, *replicas = nodes
    kill(*nodes)
    for node in replicas:
        node.units.start("redis")
    snapshot = wait_for_new_master(environment, master)
    assert snapshot.master in {node.name for node in replicas}
    assert key_count(environment, snapshot.master) == KEYS


def test_after_a_long_outage_no_replica_is_promoted_until_up_allows_it(
    environment: Environment, nodes: tuple[Node, Node, Node]
) -> None:
    master, *replicas = nodes
    kill(*nodes)
    for node in replicas:
        node.units.kill("guard")
        node.run("sed", "-i", "s/^time=[0-9]*/time=1766100000/", node.path(NOTES), sudo=True)
        node.units.start("redis")
        node.units.start("guard")
    pause_until(now_s() + environment.topology.sentinel.down_after_s + 6)
    snapshot = query.read_snapshot(environment)
    assert snapshot.masters == []
    (problem,) = processes.promotion_problems(environment, snapshot)
    assert f"{master.name} has the newest data: `./inv up`" in problem
    after = provision_required(environment, lambda step: None)
    assert key_count(environment, after.master) == KEYS


def test_a_master_without_its_data_does_not_start_and_becomes_a_replica(
    environment: Environment, nodes: tuple[Node, Node, Node]
) -> None:
    master = nodes[0]
    kill(master)
    master.run("rm", "-rf", master.path(DATA), sudo=True)
    with pytest.raises(NotStarted, match=f"had {KEYS} keys on .* is its disk mounted"):
        master.units.start("redis")
    snapshot = wait_for_new_master(environment, master)
    assert key_count(environment, snapshot.master) == KEYS
    provision_required(environment, lambda step: None)
    assert key_count(environment, master.name) == KEYS


def test_replicas_can_be_promoted_again_after_their_guards_were_killed(
    environment: Environment, nodes: tuple[Node, Node, Node]
) -> None:
    _, *replicas = nodes
    for node in replicas:
        node.run("kill", "-KILL", str(node.units.pid("guard")), sudo=True)
        node.units.restart("redis")
    priorities = poll(
        lambda: [view.running_priority for view in query.read_snapshot(environment).replicas],
        accept=[100, 100].__eq__,
        timeout_s=30,
    )
    assert priorities == [100, 100]
