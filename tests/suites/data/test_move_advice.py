"""The messages of a move on local nodes: each is true, and its commands work as printed."""

import json
import os
import pty
import re

import pytest

from redis_ha import proc
from redis_ha.nodes import unfinished_move
from redis_ha.wait import wait_until
from tests.suites.support import move
from tests.suites.support.local_set import succeeded
from tests.suites.support.move import PASSWORD, SourceServer, advised, reopen, running, writing

pytestmark = [pytest.mark.night, pytest.mark.timeout(900)]

NETWORK = 186
HOST = f"{move.network(NETWORK)}.99"
MOVE = ("up", "--from", f"redis://{HOST}:{move.PORT}", "--yes")
RELEASED_FIELDS = ("url", "password_file", "ca", "phase", "inventory", "run_id", "min_replicas")


@pytest.fixture
def source(tmp_path):
    options = ("--enable-debug-command", "yes", "--enable-module-command", "yes")
    with running(SourceServer(tmp_path / "source", HOST, options)) as server:
        server("SET", "old", 1)
        yield server


@pytest.fixture
def nodes(tmp_path):
    with move.new_set(tmp_path / "move-advice.toml", NETWORK) as new:
        yield new


def add_lines(nodes, *lines):
    with nodes.inv.inventory.open("a") as inventory:
        print(*lines, sep="\n", file=inventory)


def test_repeated_move_asks_the_source(source, nodes):
    assert "cannot save its refusal" in succeeded(nodes.inv(*MOVE)).err  # it has no file
    result = succeeded(nodes.inv(*MOVE))
    assert "Nothing was copied" in result.out
    with nodes.client() as client:
        client.set("new", 1)

    reopen(source, result.out)
    source("SET", "after going back", 1)
    source("CONFIG", "SET", "min-replicas-to-write", 9999)
    assert "was changed" in nodes.inv(*MOVE).error
    source.restart_empty()
    source("CONFIG", "SET", "min-replicas-to-write", 9999)
    assert "has restarted" in nodes.inv(*MOVE).error
    source("REPLICAOF", HOST, 1)
    refusal = nodes.inv(*MOVE)
    assert (refusal.status, "replica" in refusal.error) == (1, True)

    source.stop()
    nodes.follow(refusal.error, "up")
    assert "not checked" in succeeded(nodes.inv(*MOVE)).out
    assert all(nodes.has("redis1", key) for key in ("old", "new"))
    assert "redis-cli" not in succeeded(nodes.inv("down")).err
    nodes.follow(nodes.inv("up", "--from", f"redis://{HOST}:1").error, "down --purge")


def test_stopped_set_names_its_closed_source_with_a_record_of_0_7_0(source, nodes):
    succeeded(nodes.inv(*MOVE))
    path = nodes.inv.folder / unfinished_move.FILE
    path.write_text(json.dumps({key: json.loads(path.read_text())[key] for key in RELEASED_FIELDS}))
    assert "redis-cli" not in succeeded(nodes.inv("status")).err
    for args in (("down",), ("status",), ("up", "--from", "absent.rdb")):
        reopen(source, nodes.inv(*args).err)
        assert "redis-cli" not in nodes.inv(*args).err
        assert nodes.inv(*MOVE).status == 1
        source("CONFIG", "SET", "min-replicas-to-write", 9999)
    reopen(source, succeeded(nodes.inv("down", "--purge")).err)


@pytest.mark.parametrize("way_on", ["up --from *", "down --purge"])
def test_status_after_a_kill_during_the_switch(tmp_path, nodes, way_on):
    with running(SourceServer(tmp_path / "source", HOST, password=PASSWORD)) as source:
        nodes.killed("move.source:Source.close:after", *MOVE, *move.password_options(tmp_path))
        (advice,) = nodes.inv("status", "--json").record["problems"]
        assert advised(advice, "redis-cli *") in nodes.inv("up").error
        reopen(source, advice)
        source("SET", "meanwhile", 1)
        nodes.follow(advice, way_on)
        is_abandoned = way_on == "down --purge"
        assert source.takes_writes() is is_abandoned
        assert is_abandoned or nodes.has("redis1", "meanwhile")


def test_ctrl_c_before_the_set_serves(source, nodes):
    source("ACL", "SETUSER", "mover", "on", "nopass", "+@all", "~*")
    source("ACL", "SETUSER", "default", "-config")
    interrupt = move.KILLER.format(point="move.switch:promote:before").replace("SIGKILL", "SIGTERM")
    result = nodes.patched(interrupt, "up", "--from", source.url.replace("//", "//mover@"), "--yes")
    assert result.status == 2
    reopen(source, result.err)


def test_refusals_leave_no_record_and_their_commands_lead_to_a_move(source, nodes):
    def refusal(*args):
        result = nodes.inv(*(args or MOVE))
        assert result.status == 2
        assert unfinished_move.read(nodes.inv.folder) is None
        return result.error

    assert "redis://" in refusal("up", "--from", f"{HOST}:{move.PORT}")
    assert "not use TLS" in refusal("up", "--from", f"rediss://{HOST}:{move.PORT}", "--yes")
    source("CONFIG", "SET", "min-replicas-max-lag", 0, "min-replicas-to-write", 9999)
    source("ACL", "SETUSER", "default", "-psync")
    source(advised(refusal(), "ACL *"))
    source(advised(refusal(), "CONFIG *"))
    reopen(source, refusal())
    succeeded(nodes.inv(*MOVE))


def test_listed_lines_give_the_set_the_settings_of_the_source(source, nodes):
    settings = {
        "maxmemory": "0",
        "maxmemory-policy": "noeviction",
        "notify-keyspace-events": "xE",
        "timeout": "300",
        "appendfsync": "always",
        "lua-time-limit": "9000",
        "proto-max-bulk-len": "600000000",
        "client-output-buffer-limit": "pubsub 0 0 0",
    }
    for setting in settings.items():
        source("CONFIG", "SET", *setting)
    source("SCRIPT", "LOAD", "return 1")
    with nodes.asking(source.url) as question:
        advice = question.answer("n").err
    assert "can refuse writes" in question.text
    assert "NOSCRIPT" in question.text
    add_lines(nodes, "[redis]", *re.findall(r"`(\S+ = [^`]+)`", question.text))
    result = nodes.follow(advice, "up --from *")
    assert "can refuse writes" not in result.out + result.err
    assert "in the source" not in result.err
    with nodes.client() as client:
        assert client.config_get(*settings) == {name: source.settings()[name] for name in settings}
        assert client.set("new", 1)


def test_set_takes_the_policy_of_the_source_and_asks_for_allkeys(source, nodes):
    source("CONFIG", "SET", "maxmemory-policy", "allkeys-lfu")
    keyboard, terminal = pty.openpty()
    with os.fdopen(keyboard, "wb", 0) as keys, os.fdopen(terminal):
        keys.write(b"n\n")
        with nodes.inv.start("up", "--from", source.url, stdin=terminal) as refused:
            assert "takes the source's policy `allkeys-lfu`" in refused.communicate()[1]
    assert refused.returncode == 2
    for command in (MOVE, ("up",), ("status",)):
        succeeded(nodes.inv(*command))
        with nodes.client() as client:
            assert client.info()["maxmemory_policy"] == "allkeys-lfu"


def test_evict_is_advised_only_if_the_set_then_takes_writes(source, nodes):
    source("DEBUG", "POPULATE", 4000, "large", 10_000)
    add_lines(nodes, "[redis]", 'maxmemory = "32mb"')
    assert "--evict" not in nodes.inv(*MOVE).error
    assert nodes.inv(*MOVE, "--evict").status == 2
    add_lines(nodes, 'maxmemory_policy = "allkeys-lru"')
    succeeded(nodes.inv(*MOVE, advised(nodes.inv(*MOVE).error, "--evict")))
    with nodes.client() as client:
        assert client.set("new", 1)


def test_no_switch_while_a_sentinel_could_promote_a_replica(tmp_path, source, nodes):
    address = f"{move.network(NETWORK)}.98"
    replica = SourceServer(tmp_path / "replica", address, ("--replicaof", HOST, str(move.PORT)))
    with running(replica), writing(source) as writes:
        with move.watched(source):
            wait_until(lambda: source("INFO")["pubsub_channels"], what="a Sentinel", timeout_s=30)
            refusal = nodes.inv(*MOVE)
        assert (refusal.status, "Sentinels" in refusal.error) == (2, True)
        assert source.takes_writes()
        assert nodes.writable_nodes() == []
        nodes.follow(refusal.error, "up --from *")
    assert nodes.missing(writes) == 0


def test_source_that_cannot_save_and_then_restarts(source, nodes):
    source("CONFIG", "SET", "repl-diskless-sync", "no")
    (blocker := source.folder / "dump.rdb").mkdir()
    assert "disk" in nodes.inv(*MOVE).error
    source("CONFIG", "SET", "save", "3600 1")  # it now answers MISCONF
    advice = nodes.inv(*MOVE).error
    blocker.rmdir()
    source(advised(advice, "BGSAVE"))
    wait_until(source.takes_writes, what="the source has saved", timeout_s=30)
    with nodes.asking(source.url) as question:
        source.stop()
        source.start()
        advice = question.result().err
    nodes.follow(advice, "down --purge")
    succeeded(nodes.inv(*MOVE))
    assert nodes.has("redis1", "old")


def test_hosted_source_moves_with_a_dump(tmp_path, nodes):
    options = ("--rename-command", "PSYNC", "")
    with running(SourceServer(tmp_path / "source", HOST, options)) as source:
        source("SET", "old", 1)
        source("SAVE")
        advice = nodes.inv(*MOVE).error.replace("FILE", str(source.folder / "dump.rdb"))
        nodes.follow(advice, "up")
        nodes.follow(advice, "restore * --check")
    nodes.follow(advice, "restore *.rdb")
    assert nodes.has("redis1", "old")


def test_damaged_record_of_a_finished_move(source, nodes):
    succeeded(nodes.inv(*MOVE))
    (record := nodes.inv.folder / unfinished_move.FILE).write_text("{")
    advice = nodes.inv(*MOVE).error
    record.unlink()
    nodes.follow(advice, "up")
    assert nodes.has("redis1", "old")


def test_bundled_module_is_refused_only_while_it_is_used(tmp_path, source, nodes):
    module = str(tmp_path / "module.so")
    proc.run("cc", "-shared", "-fPIC", "-o", module, str(move.MODULE))
    source("MODULE", "LOAD", module)
    source("JSON.SET", "document")
    assert "ReJSON" in nodes.inv(*MOVE).error
    source("CONFIG", "RESETSTAT")  # as after a restart: only the snapshot shows the key
    advice = nodes.inv(*MOVE).error
    assert "ReJSON" in advice
    assert source.takes_writes()
    nodes.follow(advice, "down --purge")
    source("DEL", "document")
    succeeded(nodes.inv(*MOVE))
    assert nodes.has("redis1", "old")


def test_source_with_a_file_stays_closed_after_a_restart(source, nodes):
    source.stop()
    source.config = "maxclients 500"
    source.start()
    assert "cannot save its refusal" not in succeeded(nodes.inv(*MOVE)).err
    source.config = (source.folder / "redis.conf").read_text()
    source.restart_empty()
    assert not source.takes_writes()
