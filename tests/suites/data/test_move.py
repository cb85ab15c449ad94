"""`up --from redis://…` on local nodes: a whole move, its refusals, and each known trap."""

import json
import os
import signal

import pytest

from redis_ha import proc
from redis_ha.cluster.changing import wait
from redis_ha.nodes import unfinished_move
from redis_ha.wait import now_s, pause_until, wait_until
from tests import servers
from tests.suites.support import move
from tests.suites.support.local_set import succeeded
from tests.suites.support.move import (
    PASSWORD,
    REDIS_7,
    REDIS_8,
    VALKEY_9,
    SourceServer,
    running,
    writing,
)

NETWORK = 86
HOST = f"{move.network(NETWORK)}.99"
NODES = ("redis1", "redis2", "redis3")
KEYS = 1000
FILLS = ("--enable-debug-command", "yes")
LOGIN = {"REDIS_HA_REDIS_PASSWORD": PASSWORD}


@pytest.fixture
def source(tmp_path):
    with running(SourceServer(tmp_path / "source", HOST, FILLS)) as server:
        server("DEBUG", "POPULATE", KEYS)
        yield server


@pytest.fixture
def nodes(tmp_path):
    with move.new_set(tmp_path / "move.toml", NETWORK) as new:
        yield new


def key_counts(nodes):
    counts = []
    for name in NODES:
        with nodes.client(name) as client:
            counts.append(client.info("keyspace").get("db0", {}).get("keys", 0))
    return counts


def wait_for_key(nodes, source, key):
    """Write a key to the source, and wait until the last node has it."""
    source("SET", key, 1)
    wait_until(lambda: nodes.has(NODES[-1], key), what=f"{key} has arrived", timeout_s=60)


def test_set_with_tls_and_users_moves_in_from_a_plain_source_under_load(tmp_path):
    tables = "[access]\ntls = true\n"
    old = SourceServer(tmp_path / "source", HOST, ("--min-replicas-max-lag", "7"), PASSWORD)
    with (
        running(old) as source,
        move.new_set(tmp_path / "move.toml", NETWORK, tables) as nodes,
    ):
        settings, inv = source.settings(), nodes.inv
        (password_file := tmp_path / "password").write_text(f"{PASSWORD}\r\n")
        password_file.chmod(0o600)
        options = ("--password-file", str(password_file))
        with (
            writing(source) as writes,
            nodes.asking(source.url, *options, typed_ahead="\n") as question,
        ):
            assert "its password and data are not encrypted" in question.text
            assert "during the full sync, the source needs up to" in question.text
            assert "can refuse writes that the source takes" in question.text
            assert "evicts keys" not in question.text
            assert "other replicas" not in question.text
            assert source.settings() == settings
            assert nodes.writable_nodes() == []
            status = inv("status", "--json")
            assert (status.status, status.record["healthy"]) == (1, False)
            assert f"the move from {source.url} is unfinished" in status.record["problems"][0]
            assert "is unfinished" in inv("restart").error
            prepared = succeeded(inv("connect", "env", "--site=shop")).out
            site = ("--site=default", "--sql-database=site")
            succeeded(inv("typo3.settings", "--mode", "sentinel", *site))
            source("CLIENT", "KILL", "TYPE", "replica")
            wait_for_key(nodes, source, "after the broken link")
            result = succeeded(question.answer("y"))

        with nodes.environment() as environment:
            environment.node("redis1").units.kill("redis")
            state = wait.wait_at_most(
                environment, lambda now: now.master not in (None, "redis1"), 20
            )
        assert state.master in NODES[1:]
        assert nodes.missing(writes) == 0
        assert not source.takes_writes()
        changed = {name for name, value in source.settings().items() if settings[name] != value}
        assert changed == {"min-replicas-to-write", "min-slaves-to-write"}
        assert "CONFIG SET min-replicas-to-write 0`" in result.out
        assert "Going back loses all writes since the switch" in result.out
        assert succeeded(inv("connect", "env", "--site=shop")).out == prepared
        assert nodes.files_with(PASSWORD) == []
        assert PASSWORD not in question.text + result.out + result.err
        assert "with `maxmemory-policy noeviction`" in result.out

        move.reopen(source, result.out, typed=PASSWORD)
        source("SET", "after going back", 1)
        again = inv("up", "--from", source.url, *options, "--yes")
        assert (again.status, "down --purge" in again.error) == (1, True)
        assert not nodes.has(state.master, "after going back")


REFUSALS = {
    "a replica": (("REPLICAOF", HOST, 1), f"is a replica; use its master, {HOST}:1"),
    "no lag": (("CONFIG", "SET", "min-replicas-max-lag", 0), "its writes cannot be stopped"),
    "closed": (("CONFIG", "SET", "min-replicas-to-write", 9999), "closed by an earlier move"),
    "no rights": (
        ("ACL", "SETUSER", "default", "-psync", "-config|set"),
        "`ACL SETUSER default +psync +config|set`",
    ),
    "a password": (("CONFIG", "SET", "requirepass", PASSWORD), "asks for a password"),
    "a high database": (("COPY", "key:0", "key:0", "DB", 9), "`redis.databases` to at least 10"),
    "too large": (("DEBUG", "POPULATE", 40, "big", 1 << 20), "`redis.maxmemory` is 32mb"),
}
LOSE_KEYS = ("no lag", "too large")
"""Pull requests test only these sources: moving them would lose writes or evict keys."""


@pytest.mark.parametrize(
    ("command", "message"),
    [
        pytest.param(*case, id=name, marks=[] if name in LOSE_KEYS else pytest.mark.night)
        for name, case in REFUSALS.items()
    ],
)
def test_unsuitable_source_is_refused_before_any_node_exists(tmp_path, source, command, message):
    source(*command)
    tables = '[redis]\ndatabases = 8\nmaxmemory = "32mb"\n'
    with move.new_set(tmp_path / "move.toml", NETWORK, tables) as nodes:
        result = nodes.inv("up", "--from", source.url, "--yes")
        assert result.status == 2
        assert message in result.error
        assert {path.name for path in nodes.inv.folder.iterdir()} <= {"lock"}


@pytest.mark.night
@pytest.mark.parametrize(
    ("options", "message"),
    [
        (("--cluster-enabled", "yes"), "is part of a cluster"),
        (("--rename-command", "CONFIG", ""), "has disabled or renamed CONFIG"),
        (("--rename-command", "PSYNC", ""), "has disabled or renamed PSYNC"),
    ],
)
def test_other_kinds_of_servers_are_refused(tmp_path, nodes, options, message):
    with running(SourceServer(tmp_path / "source", HOST, options)) as source:
        assert message in nodes.inv("up", "--from", source.url, "--yes").error


def test_without_a_terminal_it_needs_yes(source, nodes):
    assert "add `--yes`" in nodes.inv("up", "--from", source.url).error


def test_nodes_keep_their_copy_if_the_source_restarts_empty(source, nodes):
    with nodes.asking(source.url) as question:
        source.restart_empty()
        assert "the source has restarted since the copy began" in question.result().err
    pause_until(now_s() + 2.5)  # a replica reconnects every second
    assert key_counts(nodes) == [KEYS] * 3
    advice = nodes.inv("up", "--from", source.url, "--yes").error
    assert "has restarted" in advice
    assert "stop it first" in advice
    assert "is unfinished" in nodes.inv("up").error
    assert source.takes_writes()
    assert nodes.writable_nodes() == []

    assert "stop the source first" in nodes.inv("up", "--data-from", "redis1").error
    source.stop()
    nodes.follow(advice, "up --data-from *")
    assert key_counts(nodes) == [KEYS] * 3
    assert nodes.writable_nodes() == ["redis1"]


@pytest.mark.night
def test_move_continues_after_a_crash_of_the_first_node_a_no_and_down(source, nodes):
    with writing(source) as writes:
        with nodes.asking(source.url) as question, nodes.environment() as environment:
            environment.node("redis1").units.crash("redis")
            wait_for_key(nodes, source, "after the crash")
            assert nodes.writable_nodes() == []
            advice = question.answer("").err
            assert "the nodes keep replicating" in advice
        wait_for_key(nodes, source, "after the answer")
        succeeded(nodes.inv("down"))
        assert not [path for path in nodes.files_with(HOST) if path.suffix == ".conf"]
        assert source.takes_writes()
        nodes.follow(advice, "up --from *")
    assert nodes.missing(writes) == 0


@pytest.mark.night
def test_data_that_have_outgrown_the_memory_are_not_evicted(tmp_path, source):
    tables = '[redis]\nmaxmemory = "32mb"\nmaxmemory_policy = "allkeys-lru"\n'
    with move.new_set(tmp_path / "move.toml", NETWORK, tables) as nodes:
        with nodes.asking(source.url) as question:
            for number in range(48):
                source("SETRANGE", f"large:{number}", 1 << 20, "x")
            assert "`redis.maxmemory` is 32mb" in question.answer("y").err
        assert source.takes_writes()
        inventory = nodes.inv.inventory
        inventory.write_text(inventory.read_text().replace("32mb", "256mb"))
        succeeded(nodes.inv("up", "--from", source.url, "--yes"))
        assert key_counts(nodes) == [KEYS + 48] * 3


@pytest.mark.night
def test_files_that_were_deleted_during_the_wait_are_written_again(source, nodes):
    with nodes.asking(source.url) as question:
        for path in nodes.inv.folder.glob("redis2/var/lib/redis/appendonlydir/*"):
            path.unlink()
        succeeded(question.answer("y"))
    assert [*nodes.inv.folder.glob("redis2/var/lib/redis/appendonlydir/*.base.rdb")]


@pytest.mark.night
def test_write_that_a_node_cannot_apply_stops_the_switch(tmp_path, source):
    with move.new_set(tmp_path / "move.toml", NETWORK, "[redis]\ndatabases = 8\n") as nodes:
        with nodes.asking(source.url) as question:
            with source.client(database=9) as client:
                client.set("elsewhere", 1)
            advice = question.answer("y").err
        assert "could not apply a write of the source" in advice
        with nodes.inv.start(*move.advised(advice, "* logs.redis*").split()[1:2]) as logs:
            assert any("DB index is out of range" in line for line in logs.stdout)
            logs.terminate()
        nodes.follow(advice, "down --purge")
        assert source.takes_writes()


@pytest.mark.night
def test_source_opens_again_if_a_node_misses_the_last_writes(source, nodes):
    with nodes.asking(source.url) as question, nodes.environment() as environment:
        units = environment.node("redis3").units
        os.write(question.keyboard, b"y\n")
        wait_until(lambda: not source.takes_writes(), what="closed", timeout_s=30, interval_s=0)
        question.process.send_signal(signal.SIGSTOP)
        units.pause("redis")
        question.process.send_signal(signal.SIGCONT)
        result = question.result()
        units.resume("redis")
    assert result.status
    assert "the source takes writes again" in result.err
    assert source.takes_writes()
    assert nodes.writable_nodes() == []


@pytest.mark.night
def test_three_failed_full_syncs_name_the_output_buffer(source, nodes):
    source("CONFIG", "SET", "client-output-buffer-limit", "replica 1mb 1mb 0")
    source("CONFIG", "SET", "rdb-key-save-delay", 2000)
    with nodes.inv.start("up", "--from", source.url, "--yes") as process:
        while process.poll() is None:
            source("SET", "large", "x" * (1 << 20))
            pause_until(now_s() + 0.1)
        assert "`client-output-buffer-limit replica` on the source" in process.stderr.read()
    assert source("INFO")["sync_full"] in (3, 4)
    assert source.takes_writes()


@pytest.mark.night
def test_source_with_a_replica_and_a_sentinel(tmp_path, source, nodes):
    """A Sentinel that the login cannot see gets a warning, and cannot harm the new set."""
    source("ACL", "SETUSER", "default", "-pubsub")
    address = f"{move.network(NETWORK)}.98"
    options = ("--replicaof", HOST, str(move.PORT), "--replica-announce-ip", address)
    with (
        running(SourceServer(tmp_path / "replica", address, options)) as replica,
        move.watched(source) as sentinel,
    ):
        wait_until(lambda: source("INFO")["connected_slaves"], what="a replica", timeout_s=20)
        with writing(source) as writes, nodes.asking(source.url) as question:
            assert f"replicas: {address}:{move.PORT}. Stop their Sentinels first" in question.text
            wait_until(
                lambda: len(sentinel.sentinel_slaves(move.MASTER_NAME)) == 2,
                what="the Sentinel knows the first node",
                timeout_s=20,
            )
            succeeded(question.answer("y"))
        assert not source.takes_writes()
        assert not replica.takes_writes()
        source.stop()
        wait_until(replica.takes_writes, what="the failover of the old set", timeout_s=60)
        assert nodes.writable_nodes() == ["redis1"]
        assert nodes.missing(writes) == 0
        assert succeeded(nodes.inv("status", "--json")).record["failover_ready"]


@pytest.mark.night
def test_sentinels_know_all_replicas_as_soon_as_they_have_started(source, nodes):
    """A Sentinel that starts before the replicas have joined learns of them only after 10 s."""
    nodes.killed("move.switch:start_services:after", "up", "--from", source.url, "--yes")
    with nodes.environment() as environment:
        state = wait.wait_at_most(environment, knows_both_replicas, 5)
    assert knows_both_replicas(state)


def knows_both_replicas(state):
    return all(len(sentinel.replicas) == 2 for sentinel in state.sentinels)


@pytest.mark.night
def test_all_nodes_are_killed_right_after_the_promotion(source, nodes):
    source("DEBUG", "POPULATE", 500_000, "more")
    nodes.killed("move.switch:promote:after", "up", "--from", source.url, "--yes")
    with nodes.environment() as environment:
        for node in environment.redis_nodes:
            node.units.kill("redis")
    source.stop()
    succeeded(nodes.inv("up", "--from", source.url))
    assert key_counts(nodes) == [KEYS + 500_000] * 3


STEPS = (
    "operations.lifecycle:start_nodes:before",
    "operations.move_in:_provision:before",
    "operations.move_in:_provision:after",
    "move.replication:Replication._release:after",
    "move.replication:Replication.wait_ready:after",
    "move.source:Source.close:before",
    "move.source:Source.close:after",
    "move.switch:close_source:after",
    "move.switch:promote:before",
    "move.switch:open_gates:after",
    "move.switch:promote:after",
    "move.switch:_start:after",
    "move.switch:start_services:after",
    "operations.lifecycle:up:before",
    "operations.lifecycle:up:after",
)
BY_DAY = "move.source:Source.close:after"


@pytest.mark.parametrize(
    "step",
    [pytest.param(step, marks=[] if step == BY_DAY else pytest.mark.night) for step in STEPS],
)
def test_repeating_a_killed_command_finishes_the_move(tmp_path, nodes, step):
    with running(SourceServer(tmp_path / "source", HOST, password=PASSWORD)) as source:
        args = ("up", "--from", source.url, "--yes")
        with writing(source) as writes:
            nodes.killed(step, *args, **LOGIN)
            if writable := nodes.writable_nodes():
                assert not source.takes_writes()
                with nodes.client() as client:
                    client.set("written to the set", 1)
                    writes.confirmed.append("written to the set")
            succeeded(nodes.inv(*args, **LOGIN))
        assert writable in ([], ["redis1"])
        assert not source.takes_writes()
        assert nodes.missing(writes) == 0
        assert succeeded(nodes.inv("status", "--json")).record["failover_ready"]
        assert nodes.files_with(PASSWORD) == []


@pytest.mark.night
def test_purge_opens_the_source_before_the_promotion(source, nodes):
    source("CONFIG", "SET", "min-replicas-to-write", 1)
    nodes.killed("move.source:Source.close:after", "up", "--from", source.url, "--yes")
    succeeded(nodes.inv("down", "--purge"))
    assert source.settings()["min-replicas-to-write"] == "1"


@pytest.mark.night
def test_purge_prints_the_command_if_it_cannot_log_in(tmp_path, nodes):
    with running(SourceServer(tmp_path / "source", HOST, password=PASSWORD)) as source:
        args = ("up", "--from", source.url, "--yes")
        nodes.killed("move.source:Source.close:after", *args, **LOGIN)
        result = succeeded(nodes.inv("down", "--purge"))
        move.reopen(source, result.err, typed=PASSWORD)


@pytest.mark.night
def test_after_the_promotion_the_source_has_to_stay_closed(source, nodes):
    args = ("up", "--from", source.url, "--yes")
    nodes.killed("move.switch:promote:before", *args)
    assert "the source stays closed" in succeeded(nodes.inv("down")).err
    assert not source.takes_writes()
    source.restart_empty()
    advice = nodes.inv(*args).error
    assert "the source takes writes again, and the set may have" in advice
    source.stop()
    assert "not checked" in nodes.follow(advice, "up --from *").out
    assert key_counts(nodes) == [KEYS] * 3


@pytest.mark.night
def test_old_record_never_copies_over_a_set_that_has_taken_writes(source, nodes):
    args = ("up", "--from", source.url, "--yes")
    succeeded(nodes.inv(*args))
    with nodes.client() as client:
        client.set("written to the set", 1)
    record = nodes.inv.folder / unfinished_move.FILE
    record.write_text(json.dumps(json.loads(record.read_text()) | {"phase": "copying"}))
    source("CONFIG", "SET", "min-replicas-to-write", 0)
    advice = nodes.inv(*args).error
    assert "`--from` is for new nodes" in advice
    nodes.follow(advice, "up")
    assert key_counts(nodes) == [KEYS + 1] * 3
    nodes.follow(advice, "down --purge")


@pytest.mark.night
def test_source_with_tls_and_a_user_who_may_only_replicate(tmp_path):
    key, certificate = str(tmp_path / "key.pem"), str(tmp_path / "ca.pem")
    proc.run(
        *("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=source"),
        *("-keyout", key, "-out", certificate),
    )
    rules = ("on", f">{PASSWORD}", "+psync", "+replconf", "+ping", "+info", "+config")
    options = ("--tls-cert-file", certificate, "--tls-key-file", key, "--tls-auth-clients", "no")
    tls = {"ssl": True, "ssl_cert_reqs": None, "ssl_check_hostname": False}
    old = SourceServer(tmp_path / "source", HOST, (*options, "--user", "mover", *rules), tls=tls)
    with (
        running(old) as source,
        move.new_set(tmp_path / "move.toml", NETWORK, "[access]\ntls = true\n") as nodes,
    ):
        args = ("up", "--from", source.url.replace("//", "//mover@"), "--yes")
        assert "pass its CA with `--ca`" in nodes.inv(*args, **LOGIN).error
        source("CONFIG", "SET", "tls-ca-cert-file", certificate, "tls-auth-clients", "optional")
        source(move.advised(nodes.inv(*args, "--ca", certificate, **LOGIN).error, "CONFIG *"))
        with writing(source) as writes:
            result = succeeded(nodes.inv(*args, "--ca", certificate, **LOGIN))
        assert nodes.missing(writes) == 0
        assert not source.takes_writes()
        assert succeeded(nodes.inv("status", "--json")).record["changed"] == []
        move.reopen(source, result.out, typed=PASSWORD)


REDIS_6 = servers.Server(
    servers.Version("Redis", "6.2"), servers.from_conda_forge, servers.WITH_CONDA
)
ANY_6_2 = "from redis_ha.move import checks; checks.OLDEST = (6, 2)"
"""conda-forge has only 6.2.6. It is refused because of scripts, and these tests run none."""
LIBRARY = "#!lua name=shop\nredis.register_function('price', function() return 7 end)"


def fill(source):
    for database in (0, 5):
        with source.client(database) as client:
            client.set("text", b"\xff\r\n", ex=3600)
            client.hset("hash", mapping={"a": 1})
            client.rpush("list", *range(500))
            client.sadd("set", "a", "b")
            client.zadd("scores", {"a": 1.5})
            client.xadd("stream", {"job": 1})
            client.xgroup_create("stream", "workers", "0")
            client.xreadgroup("workers", "one", {"stream": ">"})


def content(client):
    client.connection_pool.disconnect()
    client.connection_pool.reset()
    client.connection_pool.connection_kwargs.update(decode_responses=False)
    groups = client.xinfo_groups("stream")
    return {
        "keys": sorted(client.keys()),
        "text": (client.get("text"), 3000 < client.ttl("text") <= 3600),
        "values": (client.hgetall("hash"), client.lrange("list", 0, -1), client.smembers("set")),
        "scores": client.zrange("scores", 0, -1, withscores=True),
        "stream": (client.xrange("stream"), client.xpending("stream", "workers")),
        "groups": [(group["name"], group["last-delivered-id"]) for group in groups],
    }


@pytest.mark.night
@pytest.mark.parametrize("new", servers.SERVERS, ids=lambda server: server.name)
@pytest.mark.parametrize("old", [REDIS_6, REDIS_7], ids=lambda server: server.name)
def test_all_kinds_of_data_arrive(tmp_path, old, new):
    with (
        running(SourceServer(tmp_path / "source", HOST, server=old)) as source,
        move.new_set(tmp_path / "move.toml", NETWORK, server=new) as nodes,
    ):
        fill(source)
        if old is REDIS_7:
            source("FUNCTION", "LOAD", LIBRARY)
        succeeded(nodes.patched(ANY_6_2, "up", "--from", source.url, "--yes"))
        for name, database in zip(NODES, (0, 5, 0), strict=True):
            with source.client(database) as expected, nodes.client(name, database) as client:
                assert content(client) == content(expected)
        if old is REDIS_7:
            with nodes.client() as client:
                assert client.fcall("price", 0) == 7


@pytest.mark.night
@pytest.mark.parametrize("server", [REDIS_8, VALKEY_9], ids=lambda server: server.name)
def test_newer_source_moves_only_to_its_own_kind(tmp_path, server):
    with (
        running(SourceServer(tmp_path / "source", HOST, server=server)) as source,
        move.new_set(tmp_path / "move.toml", NETWORK) as nodes,
    ):
        args, settings = ("up", "--from", source.url, "--yes"), source.settings()
        advice = nodes.inv(*args).error
        assert "cannot load the data" in advice
        nodes.follow(advice, "down --purge")
        assert source.settings() == settings
        with writing(source) as writes:
            succeeded(nodes.inv(*args, **server.variables))
        assert nodes.missing(writes) == 0
