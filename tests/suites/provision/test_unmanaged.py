"""Unmanaged settings and users are reported, and remain after a change and a restart."""

from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager
from dataclasses import dataclass, replace

import pytest
import redis

from redis_ha.cluster.changing import wait
from redis_ha.cluster.reading import query
from redis_ha.cluster.reading.client import redis_client, send, sentinel_connection
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.operations.drift import FileDrift
from redis_ha.provision import files as provision_files
from tests import periods
from tests.suites.support.server_settings import provision_servers, run_ids, server_files

MakeChange = Callable[[Environment, Node], None]

UNUSED_ADDRESS = "127.0.0.99"
"""The address of a master that does not exist."""
RULES = ("on", ">a-password-of-others", "~app:*", "+@read")


@dataclass(frozen=True)
class ManualChange:
    """A manual change on a node.

    Args:
        make: makes the change.
        shown: its description in `diff`.
        line: the beginning of its line in the file of `process`.
        check: a command for the restarted server, and a part of its reply.
    """

    make: MakeChange
    shown: str
    line: str
    process: str = "redis"
    check: tuple[tuple[str, ...], str] = (("ACL", "USERS"), "default")


def add_line(line: str, process: str = "redis") -> MakeChange:
    """Return a function that adds a line to a server's file, without a restart."""

    def make(_: Environment, node: Node) -> None:
        path = node.path(node.processes.named(process).config)
        node.run("sed", "-i", f"$ a {line}", path, sudo=True)

    return make


def add_sentinel_line(line: str) -> MakeChange:
    """Do the same for Sentinel, with a restart: otherwise it would soon overwrite the line."""

    def make(environment: Environment, node: Node) -> None:
        add_line(line, "sentinel")(environment, node)
        node.units.restart("sentinel")
        wait.wait_healthy(environment)

    return make


def add_include(environment: Environment, node: Node) -> None:
    path = node.path("/etc/redis/others.conf")
    node.run("bash", "-c", f"echo slowlog-max-len 77 >'{path}' && chmod 644 '{path}'", sudo=True)
    add_line(f'include "{path}"')(environment, node)


def send_to_redis(*words: str) -> MakeChange:
    """Return a function that sends a command to the Redis of a node."""

    def make(environment: Environment, node: Node) -> None:
        with redis_client(environment, node) as client:
            send(client, *words)

    return make


def send_to_sentinel(*commands: tuple[str, ...]) -> MakeChange:
    """Return a function that sends commands to the Sentinel of a node."""

    def make(environment: Environment, node: Node) -> None:
        with server(environment, node, "sentinel") as client:
            for words in commands:
                send(client, *words)

    return make


CHANGES = {
    "setting of Sentinel": ManualChange(
        add_sentinel_line("loglevel verbose"),
        "loglevel verbose",
        "loglevel verbose",
        "sentinel",
    ),
    "user in redis.conf": ManualChange(
        add_line(" ".join(("user", "inline", *RULES))),
        "user inline",
        "user inline ",
        check=(("ACL", "USERS"), "inline"),
    ),
    "user at run time": ManualChange(
        send_to_redis("ACL", "SETUSER", "runtime", *RULES),
        "user runtime (only at run time; the next change or restart saves it)",
        "user runtime ",
        check=(("ACL", "USERS"), "runtime"),
    ),
    "user of Sentinel": ManualChange(
        send_to_sentinel(("ACL", "SETUSER", "watcher", *RULES)),
        "user watcher",
        "user watcher ",
        "sentinel",
        (("ACL", "USERS"), "watcher"),
    ),
    "directive in redis.conf": ManualChange(
        add_line("timeout 4242"),
        "timeout 4242",
        "timeout 4242",
        check=(("CONFIG", "GET", "timeout"), "4242"),
    ),
    "include": ManualChange(
        add_include,
        "include ",
        "include ",
        check=(("CONFIG", "GET", "slowlog-max-len"), "77"),
    ),
    "another master": ManualChange(
        send_to_sentinel(
            ("SENTINEL", "MONITOR", "others", UNUSED_ADDRESS, "6379", "5"),
            ("SENTINEL", "SET", "others", "auth-pass", "a-password-of-others"),
            ("SENTINEL", "SET", "others", "down-after-milliseconds", "4000"),
        ),
        "sentinel master others (auth-pass, ",
        "sentinel auth-pass others ",
        "sentinel",
        check=(("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "others"), UNUSED_ADDRESS),
    ),
}


@dataclass(frozen=True)
class NodeState:
    """The state of a node.

    Args:
        unmanaged: the unmanaged settings in `diff`, by process.
        texts: the configuration files, by process.
        drifted: the files that differ from the inventory.
        replies: the replies to the commands in `CHANGES`, by change.
    """

    unmanaged: dict[str, tuple[str, ...]]
    texts: dict[str, str | None]
    drifted: list[FileDrift]
    replies: dict[str, str]


def read_state(environment: Environment, node: Node) -> NodeState:
    files = server_files(environment)
    unmanaged_by_path = {file.path: file.unmanaged for file in files if file.node == node.name}
    unmanaged = {process.name: unmanaged_by_path[process.config] for process in node.servers}
    drifted = [file for file in files if file.differences or file.running]
    replies = {name: reply_to(environment, node, change) for name, change in CHANGES.items()}
    return NodeState(unmanaged, provision_files.read_configs(node), drifted, replies)


def reply_to(environment: Environment, node: Node, change: ManualChange) -> str:
    words, _ = change.check
    with server(environment, node, change.process) as client:
        return str(send(client, *words))


def server(
    environment: Environment, node: Node, process: str
) -> AbstractContextManager[redis.Redis]:
    if process == "redis":
        return redis_client(environment, node)
    return sentinel_connection(environment, node, node.spec.sentinels[0])


@pytest.fixture(scope="module")
def states(environment: Environment) -> Iterator[dict[str, NodeState]]:
    """Make all changes on a replica, then provision other settings.

    Return the state of the node after each step.
    """
    node = environment.node(query.read_snapshot(environment).replicas[0].name)
    with periods.quick(environment):
        for change in sorted(CHANGES.values(), key=lambda change: change.process, reverse=True):
            change.make(environment, node)
        states_ = {"manual change": read_state(environment, node)}
        ids = run_ids(environment)
        changed = with_redis_settings(environment, maxmemory="200mb")
        provision_servers(changed)
        assert run_ids(environment) == ids
        states_["live change"] = read_state(changed, node)
        changed = with_redis_settings(environment, maxmemory="200mb", databases=17)
        sentinel = replace(environment.topology.sentinel, parallel_syncs=2)
        changed = replace(changed, topology=changed.topology.with_tables(sentinel))
        provision_servers(changed)
        wait.wait_healthy(changed)
        states_["restart"] = read_state(changed, node)
        states_["second run"] = read_state(changed, node)
        assert provision_servers(changed)[0] == []
        yield states_
        undo_changes(environment, node)


def with_redis_settings(environment: Environment, **settings: object) -> Environment:
    redis = replace(environment.topology.redis, **settings)  # type: ignore[arg-type]
    return replace(environment, topology=environment.topology.with_tables(redis))


def undo_changes(environment: Environment, node: Node) -> None:
    """Delete the users and files, and provision the servers again."""
    for process, names in {"redis": ("inline", "runtime"), "sentinel": ("watcher",)}.items():
        with server(environment, node, process) as client:
            send(client, "ACL", "DELUSER", *names)
    for process_ in node.servers:
        node.run("truncate", "-s", "0", node.path(process_.config), sudo=True)
    node.run("rm", "-f", node.path("/etc/redis/others.conf"), sudo=True)
    provision_servers(environment)
    wait.wait_healthy(environment)


@pytest.mark.timeout(300)
@pytest.mark.parametrize("step", ["manual change", "live change", "restart", "second run"])
@pytest.mark.parametrize("change", CHANGES.values(), ids=CHANGES)
def test_an_unmanaged_setting_is_shown_and_is_no_drift(
    states: dict[str, NodeState], change: ManualChange, step: str
) -> None:
    assert states[step].drifted == []
    shown = change.shown if step == "manual change" else change.shown.partition(" (only")[0]
    assert any(words.startswith(shown) for words in states[step].unmanaged[change.process])
    assert "password" not in str(states[step].unmanaged)


@pytest.mark.parametrize(("name", "change"), CHANGES.items(), ids=CHANGES)
def test_an_unmanaged_setting_is_active_after_a_restart(
    states: dict[str, NodeState], name: str, change: ManualChange
) -> None:
    assert change.check[1] in states["restart"].replies[name]


@pytest.mark.parametrize("step", ["live change", "restart"])
@pytest.mark.parametrize("change", CHANGES.values(), ids=CHANGES)
def test_an_unmanaged_setting_stays_in_its_file(
    states: dict[str, NodeState], change: ManualChange, step: str
) -> None:
    lines = (states[step].texts[change.process] or "").splitlines()
    assert len([line for line in lines if line.startswith(change.line)]) == 1
