"""The replication buffers of a set with 10 GB. Delays for each key imitate its size."""

import os
from contextlib import suppress

import pytest

from redis_ha.cluster.changing import restart, wait
from redis_ha.cluster.reading.client import redis_client, send
from redis_ha.errors import RedisHaError
from redis_ha.wait import now_s, ticks, wait_until
from tests.suites.support.local_set import started

pytestmark = [pytest.mark.night, pytest.mark.timeout(600)]

NETWORK = 217
KEYS, SYNC_S, LOAD_S = 2000, 120, 40
LIMITS = "client-output-buffer-limit"
TABLES = '[redis]\nmaxmemory = "10gb"\n[redis.directives]\n'


@pytest.fixture
def nodes(tmp_path):
    with started(tmp_path / "buffers.toml", NETWORK, TABLES) as nodes:
        pairs = (word for number in range(KEYS) for word in (f"key:{number}", os.urandom(2000)))
        ask(nodes, "redis1", "MSET", *pairs)
        yield nodes


def client_of(nodes, name):
    return redis_client(nodes.environment, nodes.environment.node(name))


def ask(nodes, name, *command):
    with client_of(nodes, name) as client:
        return send(client, *command)


def ask_all(nodes, *command):
    for node in nodes.environment.redis_nodes:
        ask(nodes, node.name, *command)


def servers(nodes):
    return wait.wait_healthy(nodes.environment).nodes


def apply(nodes, old, new):
    inventory = nodes.inv.inventory
    inventory.write_text(inventory.read_text().replace(old, new))
    nodes.run("provision")


def test_limit_follows_maxmemory_until_an_operator_sets_it(nodes):
    def hard_limits_mib():
        return {int(server.settings[LIMITS].split()[5]) >> 20 for server in servers(nodes)}

    before = [server.info["run_id"] for server in servers(nodes)]
    assert hard_limits_mib() == {2560}
    for old, new, limit in (("10gb", "1gb", 256), ("1gb", "4gb", 1024), ("4gb", "8gb", 2048)):
        apply(nodes, old, new)
        assert hard_limits_mib() == {limit}
        nodes.run("diff")
    ask_all(nodes, "CONFIG", "SET", LIMITS, "replica 3gb 3gb 10")
    for new in ("8gb", "20gb"):
        apply(nodes, "8gb", new)
        assert hard_limits_mib() == {3072}
    assert [server.info["run_id"] for server in servers(nodes)] == before


def test_restart_reports_only_an_operators_limit_as_saved(nodes):
    ask(nodes, "redis2", "CONFIG", "SET", LIMITS, "pubsub 64mb 16mb 60")
    lines = []
    restart.restart_rolling(nodes.environment, lines.append)
    assert [line.split(":")[0] for line in lines if LIMITS in line] == ["redis2"]


def test_sync_of_two_minutes_finishes_under_writes(nodes):
    def full_syncs():
        return ask(nodes, "redis1", "INFO")["sync_full"]

    def is_linked():
        with suppress(RedisHaError):
            return ask(nodes, "redis3", "INFO")["master_link_status"] == "up"

    # A rewrite would be as slow, and delay the sync.
    slow = ("rdb-key-save-delay", SYNC_S * 10**6 // KEYS, "auto-aof-rewrite-percentage", 0)
    ask(nodes, "redis1", "CONFIG", "SET", *slow)
    before, written, start_s = full_syncs(), 0, now_s()
    nodes.environment.node("redis3").units.restart("redis")
    for time_s in ticks(0.2):
        size = int((time_s - start_s) * 1.5e6) - written
        ask(nodes, "redis1", "SET", "import", b"x" * size)
        written += size
        if is_linked() or time_s > start_s + 2 * SYNC_S:
            break
    print(f"the sync took {time_s - start_s:.0f} s")  # noqa: T201
    assert SYNC_S < time_s - start_s < 2 * SYNC_S
    assert full_syncs() == before + 1


def test_recommended_backlog_spares_a_lagging_replica_the_full_sync(nodes, time_limit):
    def confirms_write(name):
        with suppress(RedisHaError), client_of(nodes, name) as client:
            return client.set("probe", 1) and client.wait(1, 100)

    checks = nodes.inv("doctor", "--json").record
    (advised,) = (check["mend"] for check in checks if check["name"] == "repl-backlog-size")
    apply(nodes, TABLES, f'{TABLES}repl-backlog-size = "{advised}"\n')
    ask_all(nodes, "CONFIG", "SET", "key-load-delay", LOAD_S * 10**6 // KEYS)
    master, lagging = (nodes.environment.node(name).units for name in ("redis1", "redis3"))
    master.hold("redis")
    lagging.pause("redis")
    try:
        for _ in range(60):
            ask(nodes, "redis1", "SET", "import", b"x" * 10**6)
        wait_until(lambda: confirms_write("redis1"), what="redis2 has the writes", timeout_s=30)
        start_s = now_s()
        master.kill("redis")
    finally:
        lagging.resume("redis")
    wait_until(lambda: confirms_write("redis2"), what="a confirmed write", timeout_s=2 * LOAD_S)
    pause_s = now_s() - start_s
    print(f"writes paused for {pause_s:.2f} s")  # noqa: T201
    assert ask(nodes, "redis2", "INFO")["sync_full"] == 0
    time_limit(pause_s, 3)
