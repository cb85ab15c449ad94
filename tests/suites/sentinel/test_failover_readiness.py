"""Problems that would prevent a failover are reported, and `provision` fixes them."""

from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from redis_ha.cluster.changing import wait
from redis_ha.cluster.judging import health, processes
from redis_ha.cluster.reading.client import redis_client, send, sentinel_connection
from redis_ha.cluster.state import Snapshot
from redis_ha.errors import CheckFailed
from redis_ha.kinds import Kind
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.operations import drift
from redis_ha.provision import apply, plan
from redis_ha.provision.scripts import ScriptRun
from redis_ha.verdict.read import read_verdict

DETECTION_S = 10.0
"""The time in which a Sentinel detects that it cannot use a server."""


@pytest.fixture(autouse=True)
def healthy(environment: Environment) -> Iterator[None]:
    """Wait for a healthy cluster before and after each test."""
    wait.wait_healthy(environment)
    yield
    wait.wait_healthy(environment)


def wait_for_problem(environment: Environment, *words: str) -> Snapshot:
    """Wait until a problem contains all these texts; return the snapshot."""

    def has_problem(snapshot: Snapshot) -> bool:
        return any(all(word in problem for word in words) for problem in health.problems(snapshot))

    snapshot = wait.wait_at_most(environment, has_problem, DETECTION_S)
    assert has_problem(snapshot), health.problems(snapshot)
    return snapshot


def send_to_redis(environment: Environment, node: Node, *words: str) -> None:
    with redis_client(environment, node) as client:
        send(client, *words)


def send_to_sentinel(environment: Environment, node: Node, *words: str) -> str:
    with sentinel_connection(environment, node, node.spec.sentinels[0]) as client:
        return str(send(client, "SENTINEL", *words))


def provision_and_check(environment: Environment) -> None:
    """Provision, and check that there are no problems afterwards."""
    snapshot = apply.provision_required(ScriptRun.for_servers(environment, print))
    assert health.problems(snapshot) == []


@contextmanager
def sentinel_user(environment: Environment, node: Node, *rules: str) -> Iterator[None]:
    """Let one Sentinel use a user of its own.

    Args:
        rules: change the permissions of the user on `node`; on other nodes it has all.
    """
    master, password = environment.topology.sentinel.master_name, environment.secrets.redis
    sentinel = environment.sentinel_nodes[0]
    for other in environment.redis_nodes:
        changes = rules if other is node else ()
        user = ("ACL", "SETUSER", "watcher", "on", f">{password}", "~*", "&*", "+@all")
        send_to_redis(environment, other, *user, *changes)
    send_to_sentinel(
        environment, sentinel, "SET", master, "auth-user", "watcher", "auth-pass", password
    )
    try:
        yield
    finally:
        account = environment.accounts.of("redis", "sentinel")
        login = ("auth-user", account.user or "default", "auth-pass", account.password)
        send_to_sentinel(environment, sentinel, "SET", master, *login)
        for other in environment.redis_nodes:
            send_to_redis(environment, other, "ACL", "DELUSER", "watcher")


def test_provision_restores_permissions_of_the_sentinels(
    environment: Environment, monkeypatch: pytest.MonkeyPatch
) -> None:
    node = environment.redis_nodes[-1]
    user = environment.accounts.of("redis", "sentinel").user or "default"
    send_to_redis(environment, node, "ACL", "SETUSER", user, "-slaveof", "-exec")
    send_to_redis(environment, node, "CONFIG", "REWRITE")
    wait_for_problem(
        environment, f"{node.name} denies SLAVEOF NO ONE, EXEC to Sentinel's user {user}"
    )
    with monkeypatch.context() as patch:
        patch.setattr(wait, "STUCK_S", 0.5)
        with pytest.raises(CheckFailed, match="will not become healthy by itself"):
            wait.wait_healthy(environment)
    provision_and_check(environment)


@pytest.mark.parametrize(
    ("rules", "denied"),
    [
        (("-slaveof",), "SLAVEOF NO ONE"),
        (("resetchannels",), "SUBSCRIBE __sentinel__:hello"),
        (("-publish",), "PUBLISH __sentinel__:hello"),
        (("-client|setname",), "CLIENT SETNAME"),
    ],
)
def test_missing_permissions_of_another_sentinel_user_are_reported(
    environment: Environment, rules: tuple[str, ...], denied: str
) -> None:
    node = environment.redis_nodes[-1]
    with sentinel_user(environment, node, *rules):
        wait_for_problem(
            environment,
            f"{node.name} denies {denied}",
            "to Sentinel's user watcher",
            "ACL SETUSER watcher",
        )


def test_a_renamed_command_is_reported(environment: Environment) -> None:
    node = environment.redis_nodes[-1]
    path = node.path("/etc/redis/redis.conf")
    script = 'echo "rename-command SLAVEOF hidden" >>"$1"'
    node.run("sh", "-c", script, "sh", path, sudo=True)
    node.units.restart("redis")
    wait_for_problem(
        environment,
        f"{node.name} has renamed or disabled SLAVEOF NO ONE, which Sentinel needs",
        "rename-command",
    )
    node.run("sed", "-i", "/^rename-command /d", path, sudo=True)
    node.units.restart("redis")


def test_wrong_passwords_of_sentinels_are_reported(environment: Environment) -> None:
    without_redis, without_peers = environment.sentinel_nodes[-2:]
    master = environment.topology.sentinel.master_name
    send_to_sentinel(environment, without_redis, "SET", master, "auth-pass", "another")
    send_to_sentinel(environment, without_peers, "CONFIG", "SET", "sentinel-pass", "another")
    snapshot = wait_for_problem(
        environment, f"Sentinel {without_redis.name}", "cannot log in to", "`auth-pass` is rejected"
    )
    assert [view.quorum_ok for view in snapshot.sentinels if view.node == without_redis.name] == [
        True
    ]
    wait_for_problem(
        environment,
        f"Sentinel {without_peers.name}",
        "cannot log in to Sentinels",
        "`sentinel-pass`",
    )
    provision_and_check(environment)


@pytest.mark.parametrize("setting", ["appendonly no", "min-replicas-to-write 0"])
def test_replica_with_weaker_durability_is_reported(environment: Environment, setting: str) -> None:
    replica = wait.wait_healthy(environment).replicas[0].name
    send_to_redis(environment, environment.node(replica), "CONFIG", "SET", *setting.split())
    assert f"{replica} runs with `{setting}`" in str(*read_verdict(environment).problems)
    provision_and_check(environment)
    assert Kind.WEAK_DURABILITY not in {one.kind for one in read_verdict(environment).findings}


def test_different_settings_of_sentinels_are_reported(environment: Environment) -> None:
    nodes, master = environment.sentinel_nodes, environment.topology.sentinel.master_name
    quorum = str(environment.topology.sentinel.quorum + 1)
    send_to_sentinel(environment, nodes[0], "SET", master, "quorum", quorum)
    send_to_sentinel(environment, nodes[1], "SET", master, "down-after-milliseconds", "7000")
    wait_for_problem(environment, f"Sentinel {nodes[0].name}", f"runs with quorum {quorum}")
    wait_for_problem(
        environment, f"Sentinel {nodes[1].name}", "runs with down-after-milliseconds 7000"
    )
    provision_and_check(environment)


def test_two_sentinels_with_the_same_myid_are_reported(environment: Environment) -> None:
    first, second = environment.sentinel_nodes[:2]
    second_id, first_id = (send_to_sentinel(environment, node, "MYID") for node in (second, first))
    path = second.path(f"/etc/redis/{second.processes.of('sentinel').names[0]}.conf")

    def replace_id(old: str, new: str) -> None:
        second.units.hold("sentinel")
        second.units.kill("sentinel")
        second.run("sed", "-i", f"s/myid {old}/myid {new}/;/known-sentinel/d", path, sudo=True)
        second.units.start("sentinel")

    replace_id(second_id, first_id)
    try:
        wait_for_problem(
            environment, f"{first.name}:", f" and {second.name}:", "have the same myid"
        )
    finally:
        replace_id(first_id, second_id)


def test_a_replica_with_a_wrong_masterauth_is_reported_with_the_reason(
    environment: Environment,
) -> None:
    node = environment.node(wait.wait_healthy(environment).replicas[-1].name)
    send_to_redis(environment, node, "CONFIG", "SET", "masterauth", "another-password")
    send_to_redis(environment, node, "CLIENT", "KILL", "TYPE", "master")
    snapshot = wait_for_problem(environment, f"{node.name}: the link to its master is down")
    (reason,) = map(str, processes.diagnose_stops(environment, snapshot))
    assert reason.startswith(f"{node.name} cannot sync with its master: its master refuses")
    provision_and_check(environment)


@pytest.mark.only_on(
    "docker", "vagrant", reason="local servers run as the user who owns their files"
)
def test_files_that_servers_cannot_write_are_reported_and_provision_fixes_them(
    environment: Environment,
) -> None:
    # A suite that starts its own nodes leaves out the optional roles, which would count as drift.
    apply.provision(environment, plan.optional_roles(environment), print)
    node = environment.sentinel_nodes[-1]
    paths = ("/etc/redis", "/etc/redis/redis.conf", "/etc/redis/sentinel.conf")
    node.run("chown", "root:redis", *paths, sudo=True)
    node.run("chmod", "750", paths[0], sudo=True)
    assert [one.node for one in processes.diagnose_files(environment)] == [node.name]
    assert {*processes.unwritable_on(node)} == {*paths}
    assert drift.examine(environment).drifted == [node.name]
    provision_and_check(environment)
    assert processes.diagnose_files(environment) == []
    assert drift.examine(environment).drifted == []
