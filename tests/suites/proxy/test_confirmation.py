"""A write gets its reply only once a replica has it."""

import socket
from pathlib import Path

import pytest

from redis_ha.proxy import commands
from redis_ha.wait import now_s, pause_until
from tests.servers import SERVERS
from tests.suites.support.bare_proxy import NODES, REPLICATING, BareProxy

REPLICAS = ("redis2", "redis3")
OK = b"+OK\r\n"
LIBRARY = (
    "#!lua name=a\nredis.register_function('f', function() return redis.call('INCR', 'n') end)"
)
WRITES = {
    "command": ("SET key value",),
    "write that changes nothing": ("DEL absent",),
    "pipeline": ("GET key", "incr n", "GET key"),
    "script": ("EVAL return(redis.call('INCR','n')) 0",),
    "function": ("FCALL f 0",),
    "unknown command": ("JSON.SET key $ 1",),
    "large value": (f"SET key {'x' * 1_000_000}",),
}

pytestmark = pytest.mark.timeout(120)


def assert_held(bare: BareProxy, *writes: str) -> None:
    client = bare.raw()
    client.call("SET confirmed before")
    with bare.frozen(*REPLICAS):
        client.send(*writes)
        assert client.is_silent()
    client.read(len(writes))


@pytest.mark.parametrize("protocol", [2, 3])
def test_each_kind_of_write_waits_for_a_replica(bare: BareProxy, protocol: int) -> None:
    with bare.admin("redis1") as master:
        master.call("FUNCTION", "LOAD", LIBRARY)
    clients = {name: bare.raw() for name in (*WRITES, "transaction", "inline", "pop")}
    for client in clients.values():
        client.call(f"HELLO {protocol}", "SET confirmed before")
    assert clients["transaction"].call("MULTI", "INCR n") == OK + b"+QUEUED\r\n"
    clients["pop"].send("BLPOP jobs 0")
    bare.wait_for_blocked()
    with bare.frozen(*REPLICAS):
        for name, writes in WRITES.items():
            clients[name].send(*writes)
        clients["transaction"].send("EXEC")
        clients["inline"].socket.sendall(b'"SET" key value\n')
        bare.raw(bare.address("redis1")).call("RPUSH jobs job")
        assert clients["command"].is_silent()
        assert [name for name, client in clients.items() if not client.is_silent(0)] == []
    assert clients["pop"].read().endswith(b"job\r\n")
    assert clients["inline"].read() == clients["command"].read() == OK
    assert all(client.read() for name, client in clients.items() if name in [*WRITES][1:])


@pytest.mark.parametrize("first", ["CLIENT REPLY SKIP", "SUBSCRIBE a b"])
def test_writes_wait_after_commands_with_irregular_replies(bare: BareProxy, first: str) -> None:
    client = bare.raw()
    client.call("HELLO 3")
    client.send(first, "PING", "ECHO last")
    while b"last" not in client.read():
        pass
    with bare.frozen(*REPLICAS):
        client.send("SET key value")
        assert client.is_silent()
    assert client.read() == OK


def test_a_refused_multi_does_not_hide_a_write(bare: BareProxy) -> None:
    client = bare.raw()
    assert client.call("MULTI now").startswith(b"-ERR")
    with bare.frozen(*REPLICAS):
        client.send("EVAL return(redis.status_reply('QUEUED')) 0")
        assert client.is_silent()


def test_reads_and_queued_commands_do_not_wait_for_other_writes(bare: BareProxy) -> None:
    writer, reader = bare.raw(), bare.raw()
    with bare.frozen(*REPLICAS):
        writer.send("SET key value")
        assert writer.is_silent()
        assert reader.call("GET key", "SELECT 1", "PING") == b"$5\r\nvalue\r\n+OK\r\n+PONG\r\n"
        assert reader.call("SCRIPT KILL").startswith(b"-NOTBUSY")
        assert bare.raw().call("INFO keyspace")


def test_reads_add_nothing_to_the_replication_stream(bare: BareProxy) -> None:
    client = bare.raw()
    client.call("SET key value", "HELLO 3", "SUBSCRIBE channel")
    with bare.admin("redis1") as master:
        before = master.offset
        client.call("GET key", "SCAN 0", "MULTI", "SET key other", "DISCARD", "BLPOP none 0.01")
        assert master.offset == before


def test_a_stalled_barrier_keeps_further_writes_and_drops_those_of_a_client_that_left(
    tmp_path: Path,
) -> None:
    with BareProxy(tmp_path, min_replicas=1, down_after_ms=2000) as bare:
        bare.start_replicated()
        first, patient, impatient = (bare.raw() for _ in range(3))
        with bare.frozen(*REPLICAS), bare.admin("redis1") as master:
            first.send("INCR first")
            assert first.is_silent()
            patient.send("INCR patient")
            impatient.send("INCR impatient")
            impatient.socket.shutdown(socket.SHUT_WR)
            assert impatient.read_to_end() == b""
            assert master.call("MGET", "first", "patient") == ["1", None]
        assert first.read() == patient.read() == b":1\r\n"
        assert first.call("EXISTS impatient") == b":0\r\n"


def test_a_client_that_closes_its_side_gets_its_held_replies(bare: BareProxy) -> None:
    client = bare.raw()
    client.send("INCR n", "INCR n")
    client.socket.shutdown(socket.SHUT_WR)
    assert client.read_to_end() == b":1\r\n:2\r\n"


def test_a_dead_worker_swallows_no_job(bare: BareProxy) -> None:
    worker = bare.raw()
    worker.send("BLPOP jobs 0")
    bare.wait_for_blocked()
    worker.close()
    bare.wait_for_blocked(0)
    assert bare.raw().call("RPUSH jobs job", "LLEN jobs") == b":1\r\n:1\r\n"


def refused_barrier(bare: BareProxy) -> None:
    bare.raw().call("SET confirmed before")
    with bare.admin("redis1") as master:
        master.call("ACL", "SETUSER", "default", "-spublish")
    assert_held(bare, "SET key value")
    assert bare.document()["confirmation"]["error"].startswith("NOPERM")


def restarted_master(bare: BareProxy) -> None:
    """The new process has replicas, but not the write."""
    client = bare.raw()
    with bare.frozen(*REPLICAS):
        client.send("SET key value", "QUIT")
        assert client.is_silent()
        with bare.frozen("proxy"):
            for name in NODES:
                bare.kill(name)
            bare.start_redis("redis1", REPLICATING)
            bare.start_redis("redis2", bare.replica_settings)
            bare.wait_for_replicas(1)
    assert client.read_to_end() == b""


def write_pause(bare: BareProxy) -> None:
    """The pause stops the barrier, so only the replicas' offsets can confirm the write."""
    client = bare.raw()
    with bare.frozen(*REPLICAS):
        client.send("SET key value", "CLIENT PAUSE 60000 WRITE")
        assert client.is_silent()
    assert not client.is_silent(5)
    assert client.read(2) == OK * 2


def lagging_replicas(bare: BareProxy) -> None:
    assert_held(bare, "SET key value")


@pytest.mark.parametrize("scenario", [refused_barrier, restarted_master, write_pause])
def test_no_shortcut_confirms_a_write(bare: BareProxy, scenario) -> None:
    scenario(bare)


PLANTED = {
    "WAIT alone": ('("SPUBLISH", CHANNEL, "")', '("INFO", "cpu")', lagging_replicas),
    "unchecked message": (
        "published, count = replies",
        'published, count = "0", replies[1]',
        refused_barrier,
    ),
    "any process": (', self.info["run_id"], self.info["master_replid"]', "", restarted_master),
    "timeout": (
        "< self._replicas:\n                break",
        "< self._replicas and self.age_s < STALLED_S:\n                break",
        lagging_replicas,
    ),
    "no offsets": ("batch.position or own.position", "None", write_pause),
    "any offset": ('["master_repl_offset"]) >= position.offset', '["loading"]) == 0', write_pause),
}
"""A rule that is broken on purpose, and the scenario that must notice it."""


@pytest.mark.night
@pytest.mark.parametrize(("old", "new", "scenario"), PLANTED.values(), ids=PLANTED)
def test_the_scenarios_notice_a_broken_rule(tmp_path: Path, old: str, new: str, scenario) -> None:
    assert any(old in path.read_text() for path in Path(commands.__file__).parent.glob("*.py"))
    SERVERS[-1].provide()  # on Redis 7.0, any command makes `WAIT` cover all earlier writes
    with BareProxy(tmp_path, min_replicas=1, variables=SERVERS[-1].variables) as bare:
        bare.edit = lambda text: text.replace(old, new)
        bare.start_replicated()
        with pytest.raises(AssertionError):
            scenario(bare)


def test_the_barrier_continues_on_a_new_connection(bare: BareProxy) -> None:
    client = bare.raw()
    with bare.frozen(*REPLICAS), bare.admin("redis1") as master:
        client.send("SET key value")
        bare.wait_for_blocked()
        (barrier,) = (one for one in master.call("CLIENT", "LIST").splitlines() if "=wait" in one)
        master.call("CLIENT", "KILL", "ID", barrier.split()[0].removeprefix("id="))
        assert client.is_silent()
    assert client.read() == OK


def test_a_full_master_still_confirms(bare: BareProxy) -> None:
    client = bare.raw()
    client.call("SET key value", "CONFIG SET maxmemory 1")
    assert client.call("SET other value").startswith(b"-OOM")
    assert client.call("DEL key") == b":1\r\n"


def test_a_set_of_caches_can_turn_it_off_without_closing_a_connection(bare: BareProxy) -> None:
    client = bare.raw()
    client.call("SET key value")
    confirmation = bare.document()["confirmation"]
    assert confirmation["is_on"]
    assert 0 < confirmation["median_ms"] <= confirmation["max_ms"]
    assert not bare.reload(confirm_writes=False)["confirmation"]["is_on"]
    pause_until(now_s() + 0.1)
    with bare.frozen(*REPLICAS):
        assert client.call("SET key other") == OK


def test_the_tables_of_commands_agree_with_the_server(bare: BareProxy) -> None:
    with bare.admin("redis1") as master:
        entries = master.call("COMMAND")
    flags = {one[0].upper().encode(): one[2] for top in entries for one in (top, *top[9])}
    for name, its_flags in flags.items():
        plain = commands.PLAIN.get(name, commands.PLAIN.get(name.partition(b"|")[0]))
        effect = plain or commands.effect_of(name)
        assert effect == commands.WRITE or "write" not in its_flags, name
        assert not (plain and "blocking" in its_flags), name
        assert name in commands.BLOCKING or "blocking" not in its_flags, name
