"""Planned restarts keep users and settings that a server has only in memory, and unread lines."""

from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager
from dataclasses import dataclass, replace
from hashlib import sha256

import pytest
import redis

from redis_ha import proc
from redis_ha.cluster.changing import gate, restart, switchover, wait
from redis_ha.cluster.reading import config_file, query
from redis_ha.cluster.reading.client import redis_client, send, sentinel_connection
from redis_ha.errors import RedisHaError
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.provision import files
from redis_ha.provision.apply import provision_required
from redis_ha.provision.scripts import ScriptRun
from tests.suites.support import FILES
from tests.suites.support.server_settings import (
    differing_nodes,
    provision_servers,
    query_all,
    run_ids,
)

pytestmark = [pytest.mark.usefixtures("quick_sentinels"), pytest.mark.timeout(600)]

MODULE = FILES / "others.c"
PASSWORD = "a-password-of-others"
RULES = ("on", f">{PASSWORD}", "~app:*", "+@read")
SAVED = "which existed only in memory"
VALUE = "7"
INCLUDED = "maxclients 777"
UNREAD = "timeout 4242"
"""A line that an operator adds to the file before a restart."""
START_ONLY = "always-show-logo yes"
"""The same for a setting that only a restart can change."""
Restart = Callable[[Environment, list[str]], None]


def restart_all(environment: Environment, log: list[str]) -> None:
    restart.restart_all(environment, log.append)


def restart_rolling(environment: Environment, log: list[str]) -> None:
    restart.restart_rolling(environment, log.append)


def change_databases(
    environment: Environment, log: list[str], *, more: int, in_place: bool
) -> None:
    """Change a setting that needs a restart."""
    redis = environment.topology.redis
    changed = environment.with_tables(replace(redis, databases=redis.databases + more))
    log += provision_servers(changed, in_place=in_place)[1]


def provision_in_place(environment: Environment, log: list[str]) -> None:
    change_databases(environment, log, more=1, in_place=True)


def provision_with_switchover(environment: Environment, log: list[str]) -> None:
    change_databases(environment, log, more=0, in_place=False)


def down_and_up(environment: Environment, log: list[str]) -> None:
    stops = map(gate.Stop, environment.server_nodes)
    gate.at_once(
        environment,
        gate.Intent.STOP_ALL,
        log.append,
        stops,
        lambda: environment.provider.down(purge=False),
    )
    environment.provider.up(print)
    provision_required(ScriptRun.for_servers(environment, print))


RESTARTS: dict[str, Restart] = {
    "restart": restart_all,
    "restart --rolling": restart_rolling,
    "provision --in-place": provision_in_place,
    "provision": provision_with_switchover,
    "down and up": down_and_up,
}
"""The order matters: the second change of `databases` reverts the first one."""
SETTINGS = (
    "maxmemory-samples",
    "acllog-max-len",
    "lfu-log-factor",
    "lfu-decay-time",
    "active-expire-effort",
)
"""Settings that are not in the templates, one for each way to restart."""


@dataclass(frozen=True)
class ExtendedNode:
    """A node whose Redis has an ACL file, a module and an included file, and their paths."""

    node: Node

    @property
    def users(self) -> str:
        return self.node.path("/var/lib/redis/users.acl")

    @property
    def module(self) -> str:
        return self.node.path("/etc/redis/others.so")

    @property
    def included(self) -> str:
        return self.node.path("/etc/redis/others.conf")


@pytest.fixture(scope="module")
def extended_node(
    environment: Environment, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[ExtendedNode]:
    """Restart a replica with an ACL file, a module and an included file."""
    node = environment.node(query.read_snapshot(environment).replicas[-1].name)
    extended, library = ExtendedNode(node), tmp_path_factory.mktemp("module") / "others.so"
    words = ("-shared", "-fPIC", "-nostdlib", "-o", str(library), str(MODULE))
    proc.run("cc", *words)
    with node.upload({"others.so": library.read_bytes()}) as folder:
        node.run("install", "-m", "755", f"{folder}/others.so", extended.module, sudo=True)
    write_file(node, extended.included, INCLUDED)
    with redis_client(environment, node) as client:
        write_file(node, extended.users, *send(client, "ACL", "LIST"))
    config = node.path("/etc/redis/redis.conf")
    node.run("sed", "-i", "/^user /d", config, sudo=True)
    lines = ("aclfile users.acl", f"loadmodule {extended.module}", f"include {extended.included}")
    for line in lines:
        add_line(node, line)
    restart.restart_all(environment)
    yield extended
    for node_ in environment.server_nodes:
        for process in node_.servers:  # provision replaces an empty file completely
            node_.run("truncate", "-s", "0", node_.path(process.config), sudo=True)
    provision_servers(environment)
    node.run("rm", "-f", extended.users, extended.module, extended.included, sudo=True)
    wait.wait_healthy(environment)


def write_file(node: Node, path: str, *lines: str) -> None:
    """Write a file with the owner and mode of redis.conf."""
    with node.upload({"file": "".join(f"{line}\n" for line in lines).encode()}) as folder:
        like = node.path("/etc/redis/redis.conf")
        node.run("cp", "--preserve=all", like, path, sudo=True)
        node.run("cp", f"{folder}/file", path, sudo=True)


def add_line(node: Node, line: str) -> None:
    """Add a line to redis.conf, without a restart."""
    node.run("sed", "-i", f"$ a {line}", node.path("/etc/redis/redis.conf"), sudo=True)


def read_config(node: Node) -> str:
    return files.read_configs(node)["redis"] or ""


def sentinel_client(environment: Environment, node: Node) -> AbstractContextManager[redis.Redis]:
    return sentinel_connection(environment, node, node.spec.sentinels[0])


def has_user(environment: Environment, user: str) -> list[bool]:
    """Say for each Redis and each Sentinel whether it has a user with the password."""
    replies = query_all(environment, "ACL", "LIST")
    for node in environment.sentinel_nodes:
        with sentinel_client(environment, node) as client:
            replies.append(send(client, "ACL", "LIST"))
    return [any(_is_user_line(line, user) for line in lines) for lines in replies]


def _is_user_line(line: str, user: str) -> bool:
    return line.startswith(f"user {user} on ") and sha256(PASSWORD.encode()).hexdigest() in line


def change_memory(environment: Environment, user: str, setting: str = "") -> None:
    """Create a user on every server, and change a setting of every Redis, only in memory."""
    for node in environment.redis_nodes:
        with redis_client(environment, node) as client:
            send(client, "ACL", "SETUSER", user, *RULES)
            if setting:
                send(client, "CONFIG", "SET", setting, VALUE)
    for node in environment.sentinel_nodes:
        with sentinel_client(environment, node) as client:
            send(client, "ACL", "SETUSER", user, *RULES)


def config_lines(node: Node, name: str) -> list[str]:
    return [line for line in read_config(node).splitlines() if line.split()[:1] == [name]]


@pytest.mark.parametrize("way", RESTARTS)
def test_a_restart_keeps_users_and_settings_that_are_only_in_memory(
    environment: Environment, extended_node: ExtendedNode, way: str
) -> None:
    number = [*RESTARTS].index(way)
    user, setting = f"app{number}", SETTINGS[number]
    ids, log = run_ids(environment), list[str]()
    change_memory(environment, user, setting)
    RESTARTS[way](environment, log)
    wait.wait_settled(environment)
    assert not {*ids.values()} & {*run_ids(environment).values()}
    assert all(
        reply == [setting, VALUE] for reply in query_all(environment, "CONFIG", "GET", setting)
    )
    assert all(has_user(environment, user))
    for node in environment.redis_nodes:
        assert f"{node.name}: redis: saved user {user}, {setting}, {SAVED}" in log
    assert PASSWORD not in str(log)


def test_a_restart_does_not_restore_deleted_users(
    environment: Environment, extended_node: ExtendedNode
) -> None:
    change_memory(environment, "revoked")
    restart.restart_all(environment)
    assert all(has_user(environment, "revoked"))
    for node in environment.redis_nodes:
        with redis_client(environment, node) as client:
            send(client, "ACL", "DELUSER", "revoked")
    for node in environment.sentinel_nodes:
        with sentinel_client(environment, node) as client:
            send(client, "ACL", "DELUSER", "revoked")
    log: list[str] = []
    restart.restart_rolling(environment, log.append)
    assert not any(has_user(environment, "revoked"))
    for node in environment.redis_nodes:
        text = "removed user revoked from its file after a deletion at run time"
        assert f"{node.name}: redis: {text}" in log


def test_a_restart_keeps_the_acl_file_the_module_and_the_include(
    environment: Environment, extended_node: ExtendedNode
) -> None:
    change_memory(environment, "saved")
    restart.restart_all(environment)
    names = ("aclfile", "loadmodule", "include")
    assert [len(config_lines(extended_node.node, name)) for name in names] == [1, 1, 1]
    assert config_lines(extended_node.node, "user") == []
    # Redis writes this line as well if a Sentinel changes its master.
    assert {*config_lines(extended_node.node, INCLUDED.split(maxsplit=1)[0])} <= {INCLUDED}
    with redis_client(environment, extended_node.node) as client:
        assert "others" in str(send(client, "MODULE", "LIST"))
        assert (
            send(client, "CONFIG", "GET", INCLUDED.split(maxsplit=1)[0])[1] == INCLUDED.split()[1]
        )
        saved = {config_file.read_line(line) for line in send(client, "ACL", "LIST")}
    text = next(iter(extended_node.node.read(extended_node.users).values())) or ""
    assert {config_file.read_line(line) for line in text.splitlines()} == saved
    assert ("user", "saved") in saved


def test_a_restart_applies_new_lines_of_redis_conf(
    environment: Environment, extended_node: ExtendedNode
) -> None:
    node = next(node for node in environment.redis_nodes if node is not extended_node.node)
    add_line(node, UNREAD)
    add_line(node, " ".join(("user", "unread", *RULES)))
    change_memory(environment, "beside")
    log: list[str] = []
    restart.restart_all(environment, log.append)
    with redis_client(environment, node) as client:
        assert send(client, "CONFIG", "GET", "timeout")[1] == UNREAD.split()[1]
        assert {"unread", "beside"} <= {*send(client, "ACL", "USERS")}
    expected = (
        f"{node.name}: redis: timeout will change from 0 to {UNREAD.split()[1]}, to match its file"
    )
    assert expected in log


def test_a_restart_reverts_settings_of_the_inventory_to_their_values(
    environment: Environment,
) -> None:
    node = environment.redis_nodes[0]
    with redis_client(environment, node) as client:
        send(client, "CONFIG", "SET", "maxmemory", str(100 << 20))
    log: list[str] = []
    restart.restart_all(environment, log.append)
    assert differing_nodes(environment) == []
    assert log == [
        f"{node.name}: redis: maxmemory will change from {100 << 20} to {256 << 20}, "
        "to match its file"
    ]


def test_a_restart_without_changes_in_memory_logs_nothing(environment: Environment) -> None:
    log: list[str] = []
    restart.restart_all(environment, log.append)
    assert log == []


def test_a_switchover_keeps_users_in_memory_and_unread_lines(
    environment: Environment, extended_node: ExtendedNode
) -> None:
    change_memory(environment, "handed")
    for node in environment.redis_nodes:
        add_line(node, START_ONLY)
    switchover.switch_over(environment)
    assert all(START_ONLY in read_config(node).splitlines() for node in environment.redis_nodes)
    assert all(has_user(environment, "handed"))
    log: list[str] = []
    restart.restart_all(environment, log.append)
    assert all(has_user(environment, "handed"))
    assert any(f"{extended_node.node.name}: redis: saved user handed" in line for line in log)


def test_a_restart_is_refused_if_memory_and_acl_file_have_different_users(
    environment: Environment, extended_node: ExtendedNode
) -> None:
    users = next(iter(extended_node.node.read(extended_node.users).values())) or ""
    write_file(extended_node.node, extended_node.users, users, " ".join(("user", "loaded", *RULES)))
    change_memory(environment, "saving")
    run_id = run_ids(environment)[extended_node.node.name]
    with pytest.raises(RedisHaError, match="have different users: run `ACL LOAD`") as error:
        restart.restart_all(environment)
    assert PASSWORD not in str(error.value)
    assert run_ids(environment)[extended_node.node.name] == run_id
    with redis_client(environment, extended_node.node) as client:
        send(client, "ACL", "SAVE")
    wait.wait_healthy(environment)
