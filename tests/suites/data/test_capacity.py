"""No setting and no buffer drops sessions: one small set, by the command line.

Pull requests use the server of this machine, the night all supported ones.
"""

import socket
from contextlib import ExitStack, contextmanager

import pytest

from redis_ha.cluster.changing import wait
from redis_ha.cluster.reading.client import redis_client
from redis_ha.wait import wait_until
from tests.servers import SERVERS
from tests.suites.support import advice
from tests.suites.support.local_set import started
from tests.suites.support.writes_under_load import under_load

NETWORK, FULL_NETWORK = 205, 130
SESSIONS = [f"session:{number}" for number in range(2000)]
TABLES = '[redis]\nmaxmemory_policy = "volatile-ttl"\nmaxmemory = "24mb"\ndatabases = 64\n'
SERVER_CASES = [
    pytest.param(None, id="this machine"),
    *(pytest.param(server, id=server.name, marks=pytest.mark.night) for server in SERVERS),
]


@pytest.fixture(scope="module", params=SERVER_CASES)
def nodes(request, tmp_path_factory):
    if server := request.param:
        server.provide()
    inventory = tmp_path_factory.mktemp("set") / "capacity.toml"
    with started(inventory, NETWORK, TABLES, server and server.variables) as nodes:
        with master(nodes) as client:
            pipeline = client.pipeline(transaction=False)
            for name in SESSIONS:
                pipeline.set(name, "s" * 2000, ex=3600)
            pipeline.execute()
        yield nodes


def master(nodes, database=0):
    environment = nodes.environment
    name = wait.wait_healthy(environment).master
    return redis_client(environment, environment.node(name), database=database)


def assert_sessions_exist(nodes):
    with master(nodes) as client:
        assert client.exists(*SESSIONS) == len(SESSIONS)


@contextmanager
def edited(nodes, old, new):
    text = nodes.inv.inventory.read_text()
    assert old in text
    nodes.inv.inventory.write_text(text.replace(old, new))
    try:
        yield
    finally:
        nodes.inv.inventory.write_text(text)


def test_set_of_an_earlier_release_gets_the_settings_without_a_restart(nodes):
    environment = nodes.environment
    for node in environment.redis_nodes:
        with redis_client(environment, node) as client:
            client.config_set("repl-backlog-size", "32mb", "maxmemory-clients", "0")
            client.config_rewrite()
        node.run("sed", "-i", "/^maxmemory-clients/d", node.path("/etc/redis/redis.conf"))
    before = [server.info["run_id"] for server in wait.wait_healthy(environment).nodes]
    writes = under_load(environment, lambda: nodes.run("up"), "capacity")
    assert (writes.lost, writes.failed) == (0, 0)
    after = wait.wait_healthy(environment).nodes
    assert [server.info["run_id"] for server in after] == before
    assert {server.settings["maxmemory-clients"] for server in after} == {str(6 << 20)}


def test_backlog_leaves_room_for_the_sessions(nodes):
    with master(nodes) as client:
        for _ in range(400):
            client.set("page", "p" * 100_000, ex=7200)
    assert_sessions_exist(nodes)


def test_clients_that_do_not_read_are_disconnected(nodes):
    def own_connections():
        return {one["id"] for one in client.client_list() if one["user"] in ("sentinel", "replica")}

    login = f"AUTH app {nodes.environment.secrets['user_app']}\r\n"
    request = f"MGET {' '.join(SESSIONS[:1000])}\r\n" * 8
    with master(nodes) as client, ExitStack() as stack:
        before, place = own_connections(), client.get_connection_kwargs()
        for _ in range(14):
            connection = socket.create_connection((place["host"], place["port"]))
            stack.enter_context(connection).sendall(f"{login}{request}".encode())
        wait_until(lambda: client.info()["evicted_clients"] >= 8, what="evictions", timeout_s=30)
        assert own_connections() >= before
        guards = {one["flags"] for one in client.client_list() if one["user"] == "guard"}
        assert guards
        assert all("e" in flags for flags in guards)
        assert_sessions_exist(nodes)


def test_flush_of_a_removed_database_does_not_reach_another_one(nodes):
    with master(nodes, 40) as client:
        client.set("page", "1")
        client.flushdb()
        with edited(nodes, "databases = 64", ""):
            assert "removes database 40, which the client" in nodes.inv("up").error
    nodes.run("down")
    with edited(nodes, "databases = 64", ""):
        assert "has commands for it" in nodes.inv("up").error
    nodes.run("up")
    with edited(nodes, "databases = 64", ""):
        nodes.run("up", "--in-place")
        assert_sessions_exist(nodes)
    nodes.inv.inventory.write_text(nodes.inv.inventory.read_text().replace("databases = 64", ""))


def test_lower_limit_evicts_only_with_its_flag(nodes):
    with edited(nodes, "24mb", "4mb"):
        assert "would evict keys" in nodes.run("provision", "--check").out
        refused = nodes.inv("up", "--yes")
        assert (refused.status, "`--evict`" in refused.error) == (2, True)
        assert_sessions_exist(nodes)
        nodes.run("up", "--evict")
    with master(nodes) as client:
        wait_until(lambda: client.info()["evicted_keys"], what="evictions", timeout_s=30)


@pytest.mark.parametrize("task", ["up", pytest.param("provision", marks=pytest.mark.night)])
@pytest.mark.parametrize("server", SERVER_CASES)
def test_full_set_takes_more_memory_and_another_policy(tmp_path, server, task):
    if server:
        server.provide()
    tables = '[redis]\nmaxmemory = "16mb"\nmaxmemory_policy = "noeviction"\n'
    with started(tmp_path / "full.toml", FULL_NETWORK, tables, server and server.variables) as full:
        for old, new in (("16mb", "32mb"), ("noeviction", "allkeys-lru")):
            advice.check_full_set_takes(full.inv, full.environment, task, old, new)


@pytest.mark.night
def test_full_set_takes_more_memory_beside_a_change_that_needs_a_restart(tmp_path):
    with started(tmp_path / "full.toml", FULL_NETWORK, TABLES) as full:
        advice.fill(full.environment)
        with edited(full, '"24mb"\ndatabases = 64', '"48mb"\ndatabases = 65'):
            assert "switched the master" in full.run("up").err
            assert full.run("status", "--json").record["warnings"] == []


@pytest.mark.night
def test_set_that_a_runtime_limit_has_filled_takes_a_new_one(tmp_path):
    with started(tmp_path / "full.toml", FULL_NETWORK, TABLES) as full:
        with master(full) as client:
            client.config_set("maxmemory", "12mb")
        advice.check_full_set_takes(full.inv, full.environment, "up", "24mb", "48mb")
