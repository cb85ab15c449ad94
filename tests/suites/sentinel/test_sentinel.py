"""The Sentinels agree on the cluster, and unexpected servers are reported."""

from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial

import pytest
import redis

from redis_ha import faults, recover
from redis_ha.cluster.changing import restart, switchover, wait
from redis_ha.cluster.judging import health
from redis_ha.cluster.reading import peers, query
from redis_ha.cluster.reading.client import connect, redis_client, send
from redis_ha.cluster.state import Snapshot, UnexpectedServer
from redis_ha.faults import target
from redis_ha.nodes import Node, uploaded
from redis_ha.nodes.environment import Environment
from redis_ha.operations import benchmark, checks
from redis_ha.wait import wait_until
from tests.suites.conftest import SaveRecord

pytestmark = pytest.mark.usefixtures("quick_sentinels")
LEARNS_S = 3.0
"""Two intervals in which Sentinels exchange messages, and a margin."""


def test_all_sentinels_agree(environment: Environment, save_record: SaveRecord) -> None:
    record = checks.check_sentinels(environment)
    save_record("sentinel", record.as_json())
    assert [check for check in record.checks if not check.ok] == []
    assert len(record.checks) == 4 * sum(len(node.sentinels) for node in environment.topology.nodes)


def test_a_sentinel_that_is_down_is_reported(
    environment: Environment, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(wait, "LEARNS_S", LEARNS_S)
    node = environment.sentinel_nodes[-1]
    node.units.hold("sentinel")
    node.units.kill("sentinel")
    try:
        record = checks.check_sentinels(environment)
    finally:
        node.units.start("sentinel")
    assert not record.ok
    assert [check.sentinel for check in record.checks if check.check == "answers"] == [
        f"{node.name}:{node.spec.sentinels[0]}"
    ]


# --- unexpected servers


PORT = 6390
HELLO = "{address},{port},{id:040x},0,{master},{at},{redis},0"
"""The message with which a Sentinel announces itself on the master's channel."""


@contextmanager
def unexpected_replica(environment: Environment, node: Node, priority: int) -> Iterator[str]:
    """Start a replica that is not in the inventory; yield its address."""
    master = environment.node(str(query.read_snapshot(environment).master))
    port = str(environment.topology.redis.port)
    replica, watcher = (environment.accounts.of("redis", user) for user in ("replica", "sentinel"))
    settings = {
        "save": "",
        "masteruser": replica.user,
        "masterauth": replica.password,
        "replica-priority": str(priority),
        "requirepass": environment.secrets.redis,
        "replica-announce-ip": node.address,
    }
    with uploaded(node, benchmark.SCRIPT) as script:
        flags = ("--port", str(PORT), "--address", node.address, *node.provision_flags())
        script.run("start", *flags)
        try:
            with connect(node.address, PORT, "") as client:
                wait_until(partial(_is_up, client), what="the new replica", timeout_s=30)
                for name, value in settings.items():
                    send(client, "CONFIG", "SET", name, value)
                rules = ("on", f">{watcher.password}", "&*", "+@all")
                send(client, "ACL", "SETUSER", watcher.user or "default", *rules)
                send(client, "REPLICAOF", master.address, port)
            yield f"{node.address}:{PORT}"
        finally:
            script.run("stop", *flags)


def _is_up(client: redis.Redis) -> bool:
    try:
        return bool(client.ping())
    except redis.RedisError:
        return False


def wait_for_unexpected(environment: Environment, *expected: UnexpectedServer) -> Snapshot:
    """Wait until all Sentinels know exactly these unexpected servers; return the snapshot."""

    def is_known(snapshot: Snapshot) -> bool:
        return peers.unexpected_servers(snapshot) == list(expected) and all(
            len(view.strangers) == len(expected) for view in snapshot.sentinels
        )

    snapshot = wait.wait_for(environment, is_known)
    assert is_known(snapshot), peers.unexpected_servers(snapshot)
    return snapshot


def test_heal_makes_sentinels_forget_an_unexpected_replica_after_it_has_stopped(
    environment: Environment,
) -> None:
    before, log = wait.wait_settled(environment), list[str]()
    last = max(before.replicas, key=lambda view: view.priority)
    with unexpected_replica(environment, environment.node(last.name), priority=60) as address:
        snapshot = wait_for_unexpected(
            environment, UnexpectedServer("replica", address, lives=True, priority=60)
        )
        assert health.problems(snapshot) == [
            f"replica {address} is not in the inventory, but confirms writes and may be promoted; "
            "stop it, then `./inv heal` makes the Sentinels forget it"
        ]
        assert peers.unexpected_servers(
            recover.heal(environment, log.append)
        ) == peers.unexpected_servers(snapshot)
        assert switchover.switch_over(environment, last.name).new_master == last.name
        assert log == []
    wait_for_unexpected(environment, UnexpectedServer("replica", address, lives=False))
    healed = recover.heal(environment, log.append)
    assert health.diagnose(healed) == []
    assert log == [
        f"resetting Sentinel {view.name} to forget {address}" for view in healed.sentinels
    ]


def test_heal_makes_sentinels_forget_a_dead_sentinel_unless_the_master_is_down(
    environment: Environment,
) -> None:
    before = wait.wait_settled(environment)
    master = environment.node(str(before.master))
    dead_sentinel = UnexpectedServer("Sentinel", f"{master.address}:{PORT}", lives=False)
    hello = HELLO.format(
        address=master.address,
        port=PORT,
        id=PORT,
        master=environment.topology.sentinel.master_name,
        at=master.address,
        redis=environment.topology.redis.port,
    )
    with redis_client(environment, master) as client:
        client.publish("__sentinel__:hello", hello)
    (problem,) = health.problems(wait_for_unexpected(environment, dead_sentinel))
    assert "is gone, but counts toward the majority (a failover needs 3 votes, and 3 " in problem
    kill = faults.named("kill")
    target_ = target.make_target(environment, master.name, kill.affects, master.name)
    with faults.inject("kill", target_):
        assert not restart.can_reset(query.read_snapshot(environment))
        wait.wait_for(environment, lambda snapshot: snapshot.named_master() != master.name)
        assert peers.dead_entries(query.read_snapshot(environment)) == [dead_sentinel]
    assert health.diagnose(recover.heal(environment, print)) == []
