"""Differences between the nodes that clients would notice after a failover are reported."""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from redis_ha import proc
from redis_ha.cluster.changing import persist, switchover, wait
from redis_ha.cluster.reading import query
from redis_ha.cluster.reading.client import redis_client, send
from redis_ha.errors import CheckFailed
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.nodes.local import LocalNode
from redis_ha.providers import local
from redis_ha.provision.apply import provision_required
from redis_ha.provision.scripts import ScriptRun
from redis_ha.verdict import differences
from tests.suites.support import FILES

pytestmark = [pytest.mark.usefixtures("quick_sentinels"), pytest.mark.timeout(300)]

CLOCK_SOURCE = FILES / "ahead.c"
EVENTS = "notify-keyspace-events"
KEY, TTL_S = "redis-ha:half-an-hour", 1800
AS_REDIS = ("setpriv", "--reuid=redis", "--regid=redis", "--init-groups")


@pytest.fixture
def master(environment: Environment) -> Node:
    return environment.node(str(wait.wait_settled(environment).master))


def different_settings(environment: Environment) -> list[str]:
    return [
        difference.setting
        for difference in differences.node_differences(query.read_snapshot(environment))
    ]


def send_to(environment: Environment, node: Node, *words: str) -> None:
    with redis_client(environment, node) as client:
        send(client, *words)


def test_healthy_nodes_have_no_differences(environment: Environment, master: Node) -> None:
    assert different_settings(environment) == []


def test_a_user_and_a_setting_that_only_the_master_has_are_reported(
    environment: Environment, master: Node
) -> None:
    send_to(environment, master, "ACL", "SETUSER", "shop", "on", ">secret-of-a-shop", "~*", "+@all")
    send_to(environment, master, "CONFIG", "SET", EVENTS, "KEA")
    try:
        assert different_settings(environment) == ["user shop", EVENTS]
    finally:
        send_to(environment, master, "ACL", "DELUSER", "shop")
        send_to(environment, master, "CONFIG", "SET", EVENTS, "")
    assert different_settings(environment) == []


def test_provision_removes_a_user_that_a_crash_would_restore(
    environment: Environment, master: Node
) -> None:
    send_to(environment, master, "ACL", "SETUSER", "temp", "on", ">secret-of-temp", "~*", "+@all")
    send_to(environment, master, "CONFIG", "REWRITE")
    send_to(environment, master, "ACL", "DELUSER", "temp")
    deletions = persist.unsaved_deletions(environment, query.read_snapshot(environment))
    assert deletions == {master.name: {"temp"}}
    provision_required(ScriptRun.for_servers(environment, lambda _: None))
    assert persist.unsaved_deletions(environment, query.read_snapshot(environment)) == {}
    master.units.crash("redis")
    wait.wait_settled(environment)
    with redis_client(environment, master) as client:
        assert "temp" not in client.acl_users()


@contextmanager
def an_hour_ahead(environment: Environment, node: Node, library: Path) -> Iterator[None]:
    """Run the Redis of a node with a clock that is an hour ahead."""
    is_local = isinstance(node, LocalNode)
    program = [str(local.locate_server())] if is_local else [*AS_REDIS, "redis-server"]
    node.units.hold("redis")
    node.units.kill("redis")
    with node.upload({"ahead.so": library.read_bytes()}) as folder:
        node.run("chmod", "-R", "a+rX", folder, sudo=True)
        preloaded = ("env", f"LD_PRELOAD={folder}/ahead.so", *program)
        options = ("--daemonize", "yes", "--supervised", "no")
        node.run(*preloaded, node.path("/etc/redis/redis.conf"), *options, sudo=True)
        try:
            wait.wait_settled(environment)
            yield
        finally:
            with redis_client(environment, node) as client:
                client.shutdown(nosave=True)
            node.units.start("redis")
            wait.wait_settled(environment)


def test_switchover_refuses_a_node_whose_clock_is_ahead(
    environment: Environment, master: Node, tmp_path: Path
) -> None:
    library = tmp_path / "ahead.so"
    proc.run("cc", "-shared", "-fPIC", "-nostdlib", "-o", str(library), str(CLOCK_SOURCE))
    ahead, on_time = sorted(
        (node for node in environment.redis_nodes if node is not master),
        key=lambda node: node.spec.priority,
    )
    with redis_client(environment, master) as client:
        client.set(KEY, "1", ex=TTL_S)
    with an_hour_ahead(environment, ahead, library):
        assert different_settings(environment) == ["clock"]
        with pytest.raises(CheckFailed, match=f"{ahead.name}'s clock is 3600 s ahead .* deletes"):
            switchover.switch_over(environment, ahead.name)
        assert query.read_snapshot(environment).master == master.name
        assert switchover.switch_over(environment).new_master == on_time.name
        with redis_client(environment, on_time) as client:
            assert 0 < client.ttl(KEY) <= TTL_S
            client.delete(KEY)
    assert different_settings(environment) == []
