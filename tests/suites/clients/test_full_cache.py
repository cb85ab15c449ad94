"""The cache of another application fills the set: each warning comes before the harm."""

import os

import pytest
import redis

from redis_ha.cluster.changing import wait
from redis_ha.cluster.reading.client import redis_client
from redis_ha.cluster.reading.redis_replies import memory_counted
from redis_ha.memory import fill as typo3_data
from redis_ha.text import MIB
from redis_ha.wait import DAY_S, wait_until
from tests.suites.support.local_set import started
from tests.suites.support.server_settings import query_all
from tests.suites.support.small_disks import rewrite, small_disks

NETWORK = 132
SESSIONS, CACHE = 1, 3
TABLES = f"""
[redis]
maxmemory = "16mb"
maxmemory_policy = "volatile-ttl"
[backup]
history_hours = 24
[monitor]
precious = [{SESSIONS}]
[[access.users]]
name = "reports"
keys = ["*"]
commands = ["config|get"]
"""


@pytest.fixture(scope="module")
def nodes(tmp_path_factory):
    with started(tmp_path_factory.mktemp("set") / "full-cache.toml", NETWORK, TABLES) as running:
        yield running


@pytest.fixture
def master(nodes):
    environment = nodes.environment
    return environment.node(wait.wait_healthy(environment).master)


@pytest.fixture
def sessions(nodes, master):
    with redis_client(nodes.environment, master, database=SESSIONS) as client:
        store_sessions(client, ttl_s=1440)
        yield client


@pytest.fixture
def cache(nodes, master):
    with redis_client(nodes.environment, master, database=CACHE) as client:
        yield client
        client.flushall()
    query_all(nodes.environment, "CONFIG", "SET", "maxmemory-policy", "volatile-ttl")


def store_sessions(client, ttl_s):
    client.flushdb()
    for number in range(200):
        client.set(f"session:{number}", "data", ex=ttl_s)


def fill(client, ttl_s=None, share=0.88, prefix="posts"):
    while memory_counted(info := client.info("memory")) < share * info["maxmemory"]:
        client.set(f"{prefix}:{os.urandom(8).hex()}", "x" * 20_000, ex=ttl_s)
        client.wait(2, 500)


def overwrite_20_mb(client):
    for _ in range(200):
        client.set("posts:1", "x" * 100_000)
        client.wait(2, 500)


def memory_findings(nodes):
    return {one["name"]: one for one in nodes.inv("memory", "--json").record["findings"]}


def doctor_findings(nodes):
    return {one["name"]: one for one in nodes.inv("doctor", "--json").record}


def eviction_warnings(nodes, client):
    def is_sampled():
        entries = client.info("keyspace").values()
        return all(entry["avg_ttl"] for entry in entries if entry["expires"])

    wait_until(is_sampled, what="Redis knows the average lifetimes", timeout_s=30)
    return [warning for warning in nodes.status()["warnings"] if "precious" in warning]


def test_sessions_that_would_go_first_are_reported_until_they_live_longer(nodes, sessions, cache):
    fill(cache, ttl_s=DAY_S)
    (warning,) = eviction_warnings(nodes, cache)
    assert "database 1 first" in warning
    check = nodes.inv("monitor", "--once")
    assert (check.status, "database 1 first" in check.out) == (1, True)
    assert "posts:* in database 3" in memory_findings(nodes)["sessions"]["now"]
    assert sessions.dbsize() == 200

    store_sessions(sessions, ttl_s=2 * DAY_S)
    assert eviction_warnings(nodes, cache) == []


def test_keys_without_a_lifetime_get_advice_that_keeps_writes_working(nodes, sessions, cache):
    sessions.set("shop_cache:page", "text")
    fill(cache)
    findings = memory_findings(nodes)
    assert {"sessions", "database 1"} <= findings.keys()
    assert "allkeys-lru" in findings["keys without a TTL"]["mend"]
    assert len(eviction_warnings(nodes, cache)) == 1
    assert sessions.dbsize() == 201

    with pytest.raises(redis.OutOfMemoryError):
        fill(cache, share=2)
    status = nodes.inv("status", "--json").record
    assert "a cache needs a lifetime" in str(status["problems"] + status["warnings"])

    query_all(nodes.environment, "CONFIG", "SET", "maxmemory-policy", "allkeys-lru")
    assert cache.set("posts:new", "x" * 20_000)
    for findings in (memory_findings(nodes), doctor_findings(nodes)):
        assert findings["maxmemory-policy"]["mend"].startswith("keep it")


def test_full_typo3_cache_gives_no_warning(nodes, sessions, cache):
    store_sessions(sessions, ttl_s=2 * DAY_S)
    typo3_data.fill(nodes.environment, 2 * MIB)
    fill(cache, ttl_s=DAY_S, prefix="identData")
    assert eviction_warnings(nodes, cache) == []
    assert not {"sessions", "keys without a TTL", "database 1"} & memory_findings(nodes).keys()


def test_status_shows_a_history_that_is_larger_than_the_data(nodes, cache):
    overwrite_20_mb(cache)
    assert nodes.status()["history_bytes"] > 16 * MIB
    assert "MiB on a node" in " ".join(nodes.run("status").out.split())


def test_doctor_names_the_passwords_that_config_get_reveals(nodes):
    reason = doctor_findings(nodes)["user reports (commands)"]["detail"]
    assert ("`masterauth`" in reason, "`requirepass`" in reason) == (True, True)


@pytest.mark.night
@pytest.mark.needs("root")
def test_status_warns_when_the_history_does_not_fit(tmp_path):
    with (
        started(tmp_path / "short-history.toml", NETWORK + 2, TABLES) as nodes,
        small_disks(nodes.environment, 32),
    ):
        status = nodes.status()
        assert "shortened" not in str(status["warnings"])
        with redis_client(nodes.environment, nodes.environment.node(status["master"])) as client:
            overwrite_20_mb(client)
        rewrite(nodes.environment)
        wait_until(lambda: "shortened" in nodes.run("status").out, what="a warning", timeout_s=60)
