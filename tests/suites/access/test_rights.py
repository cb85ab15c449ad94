"""The rights of `app`, `monitor` and `replica` with the programs that log in as these users."""

import json
import os
import re
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from functools import partial
from pathlib import Path

import pytest
import redis
from redis.sentinel import Sentinel

from redis_ha import proc
from redis_ha.cluster.changing import wait
from redis_ha.cluster.reading import acl
from redis_ha.cluster.reading.client import (
    all_servers,
    connect,
    redis_client,
    send,
    sentinel_connection,
    server_connection,
)
from redis_ha.nodes.environment import Environment
from redis_ha.operations.status import read_status
from redis_ha.wait import wait_until
from tests import prometheus
from tests.contract.inv import Result, run
from tests.suites.support import FILES

pytestmark = [pytest.mark.timeout(300), pytest.mark.usefixtures("quick_sentinels")]

CLIENTS = FILES / "rights"
NODE_LIBRARIES = ("ioredis", "node-redis")
SENTINEL_PORT = 26379


def master_of(environment: Environment):
    return environment.node(str(wait.wait_healthy(environment).master))


def logged_in(environment: Environment, user: str, port: int) -> redis.Redis:
    address, password = master_of(environment).address, environment.secrets[f"user_{user}"]
    return connect(address, port, password, 10, user=user, name=None)


def denied(environment: Environment, user: str) -> set[str]:
    """Return what the servers have denied a user, and clear their logs."""
    entries = []
    for server in all_servers(environment):
        with server_connection(environment, server) as client:
            entries += acl.log_entries(send(client, "ACL", "LOG", "128"))
            send(client, "ACL", "LOG", "RESET")
    return {entry["object"] for entry in entries if entry["username"] == user}


@contextmanager
def started(*argv: object, **variables: str) -> Iterator[None]:
    with subprocess.Popen([*map(str, argv)], env={**os.environ, **variables}) as process:
        try:
            yield
        finally:
            process.kill()


@pytest.fixture
def login(environment: Environment) -> str:
    """Return what the programs in `rights/` need to log in as `app`."""
    fields = {
        "name": environment.topology.sentinel.master_name,
        "host": environment.sentinel_nodes[0].address,
        "port": SENTINEL_PORT,
        "username": "app",
        "password": environment.secrets["user_app"],
    }
    return json.dumps(fields)


@pytest.fixture(scope="module")
def node_program(tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = shutil.copytree(CLIENTS, tmp_path_factory.mktemp("clients") / "node")
    proc.run("npm", "ci", "--ignore-scripts", "--no-audit", cwd=folder, timeout_s=240)
    return folder / "client.mjs"


def wait_for_keys(environment: Environment, node, *keys: str) -> None:
    """Wait until clients have written these keys to a node, and delete them."""
    with redis_client(environment, node) as client:
        wait_until(
            lambda: [key for key in keys if not client.exists(key)],
            accept=lambda missing: not missing,
            what=f"all clients write to {node.name}",
            timeout_s=60,
        )
        client.delete(*keys)


def test_libraries_find_the_master_and_are_denied_nothing(
    environment: Environment, login: str, node_program: Path
) -> None:
    master, fields = master_of(environment), json.loads(login)
    account = {"username": "app", "password": fields["password"]}
    sentinel = Sentinel([(fields["host"], SENTINEL_PORT)], sentinel_kwargs=account, **account)
    assert len(sentinel.discover_slaves(fields["name"])) == 2
    with sentinel.master_for(fields["name"]) as client:
        client.set("redis-py", "written")
    sentinel.sentinels[0].close()
    proc.run("php", str(CLIENTS / "client.php"), "phpredis", env={**os.environ, "LOGIN": login})
    with ExitStack() as stack:
        for library in NODE_LIBRARIES:
            stack.enter_context(started("node", node_program, library, library, LOGIN=login))
        wait_for_keys(environment, master, "redis-py", "phpredis", *NODE_LIBRARIES)
    # Libraries try this command of Redis Enterprise, and go on without it.
    assert denied(environment, "app") <= {"client|maint_notifications"}


@pytest.mark.night
def test_node_redis_leaves_a_master_that_hangs(
    environment: Environment, login: str, node_program: Path
) -> None:
    old = master_of(environment)
    with started("node", node_program, "node-redis", "key", LOGIN=login):
        wait_for_keys(environment, old, "key")
        old.units.pause("redis")
        try:
            new = wait.wait_for(environment, lambda now: now.master not in (None, old.name)).master
            has_deleted = partial(deletes_key, environment, str(new))
            wait_until(has_deleted, what="the new master takes writes", timeout_s=60)
            wait_for_keys(environment, environment.node(str(new)), "key")
        finally:
            old.units.resume("redis")


def deletes_key(environment: Environment, name: str) -> bool:
    with redis_client(environment, environment.node(name)) as client, suppress(redis.ResponseError):
        client.delete("key")
        return True
    return False


SUBSCRIPTIONS = {
    "go-redis": "SUBSCRIBE +switch-master +replica-reconf-done",
    "Lettuce": "SUBSCRIBE +elected-leader +reset-master +switch-master +slave +sdown -sdown "
    "fix-slave-config +convert-to-slave +role-change failover-end failover-end-for-timeout "
    "+sentinel -odown",
    "every event": "PSUBSCRIBE *",
}
"""From `setSentinel` of go-redis, and from `SentinelTopologyRefresh` of Lettuce."""


@pytest.mark.parametrize("command", SUBSCRIPTIONS.values(), ids=SUBSCRIPTIONS)
def test_application_may_subscribe(environment: Environment, command: str) -> None:
    kind, channel, *others = command.split()
    with logged_in(environment, "app", SENTINEL_PORT) as client:
        assert send(client, kind, channel, *others) == [kind.lower(), channel, 1]


def test_limited_user_finds_the_master_with_its_own_password(environment: Environment) -> None:
    name = environment.topology.sentinel.master_name
    with logged_in(environment, "shop", SENTINEL_PORT) as client:
        address, _ = send(client, "SENTINEL", "GET-MASTER-ADDR-BY-NAME", name)
        assert address == master_of(environment).address
        with pytest.raises(redis.exceptions.NoPermissionError):
            send(client, "SENTINEL", "FAILOVER", name)


def test_application_cannot_publish_and_reads_no_password(environment: Environment) -> None:
    password = environment.secrets["user_sentinel"]
    change = ("SENTINEL", "SET", environment.topology.sentinel.master_name, "auth-pass", password)
    with logged_in(environment, "app", SENTINEL_PORT) as client, client.pubsub() as events:
        with pytest.raises(redis.exceptions.NoPermissionError):
            client.publish(acl.HELLO, "1")
        events.subscribe("+set")
        assert events.get_message(timeout=10)["type"] == "subscribe"
        with sentinel_connection(environment, master_of(environment), SENTINEL_PORT) as sentinel:
            send(sentinel, *change)
        event = events.get_message(timeout=10)["data"]
    assert "auth-pass" in event
    assert password not in event


def status_as_monitor(environment: Environment) -> Result:
    password = environment.secrets["user_monitor"]
    return run(
        *("status", "--json", "--sentinels", environment.sentinel_nodes[0].address),
        *("--user", "monitor", "--sentinel-user", "monitor"),
        REDIS_HA_REDIS_PASSWORD=password,
        REDIS_HA_SENTINEL_PASSWORD=password,
    )


def test_monitor_sees_whether_the_master_takes_writes(environment: Environment) -> None:
    with redis_client(environment, master_of(environment)) as client:
        assert status_as_monitor(environment).record["problems"] == []
        client.config_set("min-replicas-to-write", 3)
        try:
            (problem,) = status_as_monitor(environment).record["problems"]
        finally:
            client.config_set("min-replicas-to-write", 1)
    assert "rejects writes" in problem
    assert denied(environment, "monitor") == {"config|get", "acl|list", "sentinel|config"}


@pytest.mark.parametrize(
    "command",
    ["GET key", "GET redis-ha:probe", "DEL key", "SCAN 0", "SLOWLOG GET", "MONITOR", "ACL LIST"],
)
def test_monitor_reads_no_values(environment: Environment, command: str) -> None:
    with (
        logged_in(environment, "monitor", 6379) as client,
        pytest.raises(redis.exceptions.NoPermissionError),
    ):
        send(client, *command.split())


@pytest.mark.night
def test_redis_exporter_sees_all_replicas(environment: Environment) -> None:
    address, password = master_of(environment).address, environment.secrets["user_monitor"]
    program = prometheus.program("prometheus-redis-exporter")

    def scrape(port: int) -> dict[str, str]:
        with suppress(OSError):
            page = prometheus.get(f"http://{address}:9121/scrape?target=redis://{address}:{port}")
            return dict(re.findall(r"^(redis_\w+)\S* (\S+)$", page, re.MULTILINE))
        return {}

    listen = ("-web.listen-address", f"{address}:9121", "-redis.addr", "")
    with started(program, *listen, REDIS_USER="monitor", REDIS_PASSWORD=password):
        of_redis = wait_until(lambda: scrape(6379), what="the exporter answers", timeout_s=60)
        of_sentinel = scrape(SENTINEL_PORT)
    assert (of_redis["redis_up"], of_redis["redis_connected_slaves"]) == ("1", "2")
    assert of_sentinel["redis_sentinel_master_ok_slaves"] == "2"


def test_replica_copies_all_data_on_two_channels(environment: Environment) -> None:
    """Only Valkey has the setting; Redis 8 uses two channels by itself."""
    master = master_of(environment)
    for node in environment.redis_nodes:
        with redis_client(environment, node) as client:
            if client.config_get(setting := "dual-channel-replication-enabled"):
                client.config_set(setting, "yes")
    replica = next(node for node in environment.redis_nodes if node is not master)
    with redis_client(environment, master) as client:
        copies = client.info()["sync_full"]
        client.config_set("repl-backlog-size", "16kb")
        replica.units.pause("redis")
        client.config_set("min-replicas-to-write", 0)
        client.client_kill_filter(_type="replica")
        client.set("large", "x" * 200_000)
        for _ in range(20):  # each write trims the backlog a little
            client.set("small", "x" * 20_000)
        client.config_set("min-replicas-to-write", 1)
        replica.units.resume("redis")
        wait.wait_healthy(environment)
        assert client.info()["sync_full"] > copies
    assert denied(environment, "replica") == set()


def kinds(diagnoses) -> set[tuple[str, str]]:
    return {(diagnosis.kind, diagnosis.node) for diagnosis in diagnoses}


@pytest.mark.night
def test_status_names_a_guard_that_hangs_and_an_excluded_replica(environment: Environment) -> None:
    one, other = (environment.node(node.name) for node in wait.wait_settled(environment).replicas)
    with redis_client(environment, other) as client:
        client.config_set("replica-priority", 0)
        one.units.pause("guard")
        try:
            status = wait_until(
                lambda: read_status(environment),
                accept=lambda status: any("guard is hung" in text for text in status.problems),
                what="status names the guard",
                timeout_s=30,
            )
        finally:
            one.units.resume("guard")
            client.config_set("replica-priority", 100)
    assert kinds(status.found.problems) == {("unguarded", one.name)}
    assert ("excluded", other.name) in kinds(status.found.warnings)
