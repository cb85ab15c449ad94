"""What becomes of a connection in each state, in a planned change and in a failover."""

import hashlib
import re
import signal
import time
from contextlib import closing
from pathlib import Path

import pytest

from redis_ha.guard import drain
from redis_ha.optional.proxy.role import PROGRAM
from redis_ha.wait import now_s, pause_until, wait_until
from tests.suites.support.bare_proxy import DROP_CLIENTS, NODES, BareProxy
from tests.suites.support.raw_client import RawClient, packet

OK, QUEUED, PONG = b"+OK\r\n", b"+QUEUED\r\n", b"+PONG\r\n"
SCRIPT = "return(redis.call('INCR','n'))"
DIGEST = hashlib.sha1(SCRIPT.encode()).hexdigest()

pytestmark = pytest.mark.timeout(120)
both_changes = pytest.mark.parametrize("change", [BareProxy.switch_over, BareProxy.crash])


def after(bare: BareProxy, *commands: str) -> RawClient:
    client = bare.raw()
    client.call(*commands)
    return client


def is_closed(client: RawClient) -> bool:
    return client.read_to_end() == b""


@both_changes
def test_an_idle_connection_keeps_its_login_and_its_settings(bare: BareProxy, change) -> None:
    for name in NODES:
        with bare.admin(name) as server:
            server.call("ACL", "SETUSER", "shop", "on", ">secret", "~*", "+@all")
    client = after(bare, "HELLO 3 AUTH shop secret SETNAME till", "SELECT 2", "CLIENT NO-EVICT on")
    # Redis 8.8 omits its reply to a wrong password if another reply is waiting
    client.call("AUTH shop wrong", "SELECT 99", "SET key value")
    bare.wait_for_replicas(2)
    change(bare)
    fields = {*client.call("CLIENT INFO").decode().split()}
    assert {f"laddr={bare.address('redis2')}:6379", "user=shop", "name=till", "flags=e"} <= fields
    assert client.call("GET key", "GET absent") == b"$5\r\nvalue\r\n_\r\n"


@both_changes
def test_transactions_continue(bare: BareProxy, change) -> None:
    queued = after(bare, "MULTI", "INCR n", "SELECT 1")
    refused = after(bare, "MULTI", "INCR n", "INCR")
    watching = after(bare, "WATCH key", "GET key")
    watching_in_multi = after(bare, "HELLO 3", "WATCH key", "MULTI", "INCR n")
    unwatched = after(bare, "WATCH key", "UNWATCH")
    selected = after(bare, "MULTI", "SELECT 3", "SET where 3", "EXEC")
    discarded = after(bare, "MULTI", "SELECT 3", "DISCARD")
    reset = after(bare, "SELECT 3", "RESET")
    bare.wait_for_replicas(2)
    change(bare)
    assert refused.call("EXEC").startswith(b"-EXECABORT")
    assert watching.call("MULTI", "INCR n", "EXEC", "PING") == OK + QUEUED + b"*-1\r\n" + PONG
    assert watching_in_multi.call("EXEC") == b"_\r\n"
    assert queued.call("INCR n", "EXEC") == QUEUED + b"*3\r\n:1\r\n+OK\r\n:1\r\n"
    for client in (unwatched, watching):
        assert client.call("MULTI", "PING", "EXEC") == OK + QUEUED + b"*1\r\n" + PONG
    assert (selected.call("EXISTS where"), discarded.call("EXISTS where")) == (b":1\r\n", b":0\r\n")
    assert reset.call("PING").startswith(b"-NOAUTH")


@both_changes
def test_connections_that_must_learn_of_the_change_are_closed(bare: BareProxy, change) -> None:
    states = ("SUBSCRIBE news", "CLIENT TRACKING on BCAST", "CLIENT ID", "DEBUG SLEEP 0", "MONITOR")
    clients = [after(bare, "HELLO 3", state) for state in states]
    unsubscribed = after(bare, "SUBSCRIBE news", "UNSUBSCRIBE")
    change(bare)
    for client in clients:
        client.read_to_end()
    assert unsubscribed.call("PING") == PONG


def test_a_blocked_worker_gets_its_job_from_the_new_master(bare: BareProxy) -> None:
    worker, member = bare.raw(), after(bare, "XGROUP CREATE events group $ MKSTREAM")
    newest_only = bare.raw()
    worker.send("BLPOP jobs 0", "INCR done")
    member.send("XREADGROUP GROUP group BLOCK BLOCK 0 STREAMS events >")
    newest_only.send("XREAD BLOCK 0 STREAMS events $")
    bare.wait_for_blocked(3)
    for _ in range(2):
        bare.switch_over()
        bare.wait_for_blocked(2)
    after(bare, "RPUSH jobs job", "XADD events 1-1 name value")
    assert worker.read(2) == b"*2\r\n$4\r\njobs\r\n$3\r\njob\r\n:1\r\n"
    assert b"1-1" in member.read()
    assert is_closed(newest_only)


def test_a_worker_that_dies_during_the_change_swallows_no_job(bare: BareProxy) -> None:
    worker = bare.raw()
    worker.send("BLPOP jobs 0")
    bare.wait_for_blocked()
    with bare.admin("redis1") as old, bare.admin("redis2") as new:
        old.call("REPLICAOF", "127.0.0.1", 0)
        bare.wait_for(lambda status: status.master is None)
        worker.close()
        new.batch(("REPLICAOF", "NO", "ONE"), ("CONFIG", "SET", "min-replicas-to-write", 0))
        new.call("RPUSH", "jobs", "job")
    bare.fail_over("redis2", "redis3")
    bare.wait_for(lambda status: status.master == "redis2" and not status.connections)
    assert bare.raw().call("LLEN jobs") == b":1\r\n"


def test_a_blocking_command_waits_only_for_the_rest_of_its_time(
    bare: BareProxy, time_limit
) -> None:
    worker, start_s = bare.raw(), now_s()
    worker.send("BLPOP jobs 1.5")
    pause_until(start_s + 1)
    bare.switch_over()
    assert worker.read() == b"*-1\r\n"
    assert now_s() - start_s > 1.45
    time_limit(now_s() - start_s, 2)


def test_a_failover_repeats_reads_and_closes_what_may_have_run(bare: BareProxy) -> None:
    reader, writer, worker, publisher, slow, late = (bare.raw() for _ in range(6))
    worker.send("BLPOP jobs 0")
    bare.wait_for_blocked()
    with bare.frozen("redis1"):
        writer.send("INCR n")
        publisher.send("PUBLISH news once")
        reader.send("GET n", "PING")
        slow.send("KEYS *")
        bare.wait_for(lambda status: status.is_late)
        late.send("INCR late")
        bare.fail_over("redis2", "redis3")
        assert reader.read(2) == b"$-1\r\n" + PONG
        assert late.read() == b":1\r\n"
        assert all(map(is_closed, (writer, worker, publisher, slow)))
        assert reader.call("GET n") == b"$-1\r\n"


def test_a_reply_that_has_begun_is_not_repeated(bare: BareProxy) -> None:
    client = after(bare, "SETRANGE large 50000000 x")
    client.send("GET large")
    assert not client.is_silent(30)
    bare.wait_for_replicas(2)
    bare.crash()
    assert 0 < len(client.read_to_end()) < 50_000_000


def test_a_request_that_arrives_during_the_change_runs_once(bare: BareProxy) -> None:
    client, data = bare.raw(), packet("INCR n", "INCR n")
    client.socket.sendall(data[:-3])
    assert client.read() == b":1\r\n"
    bare.switch_over()
    client.socket.sendall(data[-3:])
    assert client.read() == b":2\r\n"


def test_a_write_that_a_former_master_refuses_runs_on_the_new_one(bare: BareProxy) -> None:
    client = bare.raw()
    with bare.frozen("proxy"), bare.admin("redis1") as old:
        old.call("REPLICAOF", "127.0.0.1", 0)
        client.send("INCR n")
    pause_until(now_s() + 0.1)
    bare.fail_over("redis2", "redis3")
    assert client.read() == b":1\r\n"


def test_a_scan_starts_over_on_any_connection(bare: BareProxy) -> None:
    first, second = bare.raw(), bare.raw()
    first.call("MSET " + " ".join(f"key{number} x" for number in range(1000)))

    def step(client: RawClient, cursor: bytes) -> tuple[bytes, set[bytes]]:
        reply = client.call(f"SCAN {cursor.decode()} COUNT 100")
        return reply.split()[2], {*re.findall(rb"key\d+", reply)}

    cursor, keys = b"0", set()
    for number in range(1000):
        cursor, found = step(second if number % 2 else first, cursor)
        keys |= found
        if number == 4:
            bare.switch_over()
        if cursor == b"0":
            break
    assert (cursor, len(keys)) == (b"0", 1000)


def test_scripts_are_loaded_again(bare: BareProxy) -> None:
    by_text, by_digest = after(bare, f"EVAL {SCRIPT} 0"), after(bare, f"SCRIPT EXISTS {DIGEST}")
    bare.switch_over()
    assert by_digest.call("MULTI", f"EVALSHA {DIGEST} 0", "EXEC").endswith(b"*1\r\n:2\r\n")
    assert by_text.call(f"EVALSHA {DIGEST.upper()} 0") == b":3\r\n"


def test_a_transaction_does_not_run_without_its_script(bare: BareProxy) -> None:
    with bare.admin("redis1") as master:
        master.call("SCRIPT", "LOAD", SCRIPT)
    plain, transaction = (after(bare, f"EVALSHA {DIGEST} 0") for _ in range(2))
    bare.switch_over()
    transaction.send("MULTI", "INCR other", f"EVALSHA {DIGEST} 0", "EXEC")
    assert transaction.read_to_end() == OK + QUEUED
    assert plain.call(f"EVALSHA {DIGEST} 0").startswith(b"-NOSCRIPT")
    assert plain.call("EXISTS other") == b":0\r\n"


def test_wait_counts_only_replicas_that_have_the_earlier_writes(bare: BareProxy) -> None:
    client, syncing = after(bare, "SET key value"), after(bare, "SET key value")
    bare.switch_over()
    assert client.call("WAIT 2 0") == b":2\r\n"
    syncing.send("WAITAOF 1 0 0")
    assert is_closed(syncing)


@pytest.mark.parametrize(
    ("change", "moves"), [(BareProxy.switch_over, True), (BareProxy.crash, False)]
)
def test_unconfirmed_writes_move_only_in_a_planned_change(bare: BareProxy, change, moves) -> None:
    bare.reload(confirm_writes=False)
    writer, reader = after(bare, "SET key value"), after(bare, "GET key")
    change(bare)
    assert reader.call("PING") == PONG
    assert writer.call("PING") == PONG if moves else is_closed(writer)


def test_a_refused_login_closes_the_connection(bare: BareProxy) -> None:
    client = after(bare, "ACL SETUSER local on >secret +@all", "AUTH local secret")
    bare.switch_over()
    assert is_closed(client)


def test_a_master_that_closes_a_connection_closes_its_client(bare: BareProxy) -> None:
    client = bare.raw()
    with bare.admin("redis1") as master:
        master.call(*DROP_CLIENTS)
    assert is_closed(client)
    assert bare.raw().call("INCR n") == b":1\r\n"


def test_after_a_drained_kill_only_clients_without_a_valid_login_are_closed(
    bare: BareProxy,
) -> None:
    valid, worker = after(bare, "SELECT 1"), bare.raw()
    revoked = after(bare, "ACL SETUSER shop on >old +@all", "AUTH shop old")
    worker.send("BLPOP jobs 0")
    bare.wait_for_blocked()
    with bare.admin("redis1") as master:
        master.call("ACL", "SETUSER", "shop", "<old", ">new")
        with drain.drained(master, bare.address("redis1"), time):
            master.call(*DROP_CLIENTS)
        assert is_closed(revoked)
        assert "shop" in master.call("ACL", "LOG")[0]
    assert valid.call("MOVE absent 1").startswith(b"-ERR source and destination")
    after(bare, "RPUSH jobs job")
    assert worker.read().endswith(b"job\r\n")


def test_a_frozen_proxy_delays_the_change_briefly_and_loses_nothing(bare, time_limit) -> None:
    client = after(bare, "INCR n")
    with bare.frozen("proxy"):
        client.send("INCR n")
        start_s = now_s()
        bare.switch_over()
        time_limit(now_s() - start_s, 1.2)
    try:
        expected = client.read()
    except ConnectionError:
        expected = b":1\r\n"
    assert bare.raw().call("INCRBY n 0") == expected


def test_a_reload_closes_no_connection(bare: BareProxy) -> None:
    client, subscriber = after(bare, "SELECT 1"), after(bare, "SUBSCRIBE news")
    state = bare.document()
    servers = [{key: one[key] for key in ("name", "address", "port")} for one in state["servers"]]
    assert bare.reload(port=6380, servers=servers[:2], grace_s=9)["config_error"] is None
    refusal = bare.reload(addresses=[bare.address("redis1")], port=6379)["config_error"]
    assert refusal == f"cannot listen on {bare.address('redis1')}:6379: Address already in use"
    assert client.call("INCR n", "PUBLISH news text") == b":1\r\n:1\r\n"
    assert subscriber.read().endswith(b"text\r\n")
    RawClient((bare.node.address, 6380)).close()


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGHUP], ids=["stop", "new program"])
def test_a_write_gets_its_reply_before_the_program_ends(bare: BareProxy, number: int) -> None:
    client, process = bare.raw(), bare.processes["proxy"]
    Path(bare.node.path(PROGRAM)).touch()
    assert bare.document()["runs_old_program"]
    with bare.frozen("redis2", "redis3"):
        client.send("INCR n")
        bare.wait_for_blocked()
        process.send_signal(number)
        assert client.is_silent()
    assert client.read_to_end() == b":1\r\n"
    if number == signal.SIGTERM:
        assert process.wait(30) == 0
    else:
        assert bare.raw().call("INCR n") == b":2\r\n"  # it is never refused
        assert not bare.document()["runs_old_program"]


def test_the_next_client_gets_a_connection_without_any_state(bare: BareProxy) -> None:
    def identity(client: RawClient) -> bytes:
        return re.search(rb"id=\d+", client.call("CLIENT INFO"))[0]

    def leave(client: RawClient) -> None:
        client.close()
        wait_until(lambda: not bare.document()["connections"], what="its end", timeout_s=30)
        bare.document()

    first = after(bare, "HELLO 3 SETNAME first", "SELECT 1", "WATCH key")
    known = identity(first)
    first.call("MULTI", "INCR n")
    leave(first)
    second = bare.enter_context(closing(RawClient((bare.node.address, 6379))))
    assert second.call("GET n").startswith(b"-NOAUTH")
    assert second.call(f"AUTH {bare.password}", "CLIENT GETNAME") == OK + b"$-1\r\n"
    assert identity(second) == known
    assert b" db=0 " in second.call("CLIENT INFO", "CLIENT NO-EVICT on")
    leave(second)
    assert identity(bare.raw()) != known
