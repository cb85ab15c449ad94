"""No client can harm the others: the proxy's memory stays bounded, and nothing deadlocks."""

import resource
import socket
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path

import pytest

from redis_ha.guard.stream import encode
from redis_ha.wait import now_s, pause_until, wait_until
from tests.suites.support.bare_proxy import NODES, REDIS_PORT, BareProxy
from tests.suites.support.raw_client import RawClient, packet

MB = 1024 * 1024
MAX_GROWTH = 16 * MB

pytestmark = pytest.mark.timeout(300)


def peak_memory(bare: BareProxy) -> int:
    status = Path(f"/proc/{bare.processes['proxy'].pid}/status").read_text()
    return int(status.partition("VmHWM:")[2].split()[0]) * 1024


def open_files(bare: BareProxy) -> int:
    return len([*Path(f"/proc/{bare.processes['proxy'].pid}/fd").iterdir()])


@pytest.mark.parametrize("size_mb", [48, pytest.param(512, marks=pytest.mark.night)])
def test_a_large_value_passes_a_slow_reader(tmp_path: Path, size_mb: int) -> None:
    with BareProxy(tmp_path, min_replicas=1) as bare:
        bare.start_replicated("client-output-buffer-limit replica 0 0 0")
        client, neighbour, before = bare.raw(), bare.raw(), peak_memory(bare)
        value = b"x" * (size_mb * MB)
        client.socket.sendall(encode(("SET", "large", value)))
        assert client.read() == b"+OK\r\n"
        client.send("GET large")
        pause_until(now_s() + 0.5)
        assert neighbour.call("INCR n") == b":1\r\n"
        is_whole = client.read() == b"$%d\r\n%s\r\n" % (len(value), value)
        assert is_whole
        assert peak_memory(bare) - before < MAX_GROWTH


@pytest.mark.parametrize(
    "commands",
    [("INCR n", f"ECHO {'x' * 1000}"), ("MULTI", "INCR n", f"ECHO {'x' * 1000}", "EXEC")],
    ids=["plain", "transactions"],
)
def test_a_client_may_send_a_whole_pipeline_before_it_reads(bare: BareProxy, commands) -> None:
    client, before, count = bare.raw(), peak_memory(bare), 40_000
    client.socket.sendall(packet(*commands) * count)
    assert bare.raw().call("PING") == b"+PONG\r\n"
    client.read(len(commands) * count)
    assert client.call("INCR n") == b":%d\r\n" % (count + 1)
    assert peak_memory(bare) - before < MAX_GROWTH
    with bare.frozen("redis2", "redis3"):
        client.send("INCR n")
        assert client.is_silent()


def test_an_endless_pipeline_is_slowed_down_while_the_master_is_silent(bare: BareProxy) -> None:
    client, before = bare.raw(), peak_memory(bare)
    client.socket.settimeout(2)
    with bare.frozen("redis1"), pytest.raises(TimeoutError):
        client.socket.sendall(packet("INCR n") * 4_000_000)
    assert peak_memory(bare) - before < MAX_GROWTH


def test_a_busy_pipeline_moves_without_a_loss(bare: BareProxy) -> None:
    client, count = bare.raw(), 150_000
    with ThreadPoolExecutor() as pool:
        replies = pool.submit(client.read, count)
        pool.submit(client.socket.sendall, packet("INCR n") * count)
        bare.switch_over()
        is_complete = replies.result() == b"".join(b":%d\r\n" % (n + 1) for n in range(count))
    assert is_complete


def test_thousands_of_connections_wait_for_a_master(tmp_path: Path, time_limit) -> None:
    count, (_, limit) = 3000, resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (limit, limit))
    with BareProxy(tmp_path, min_replicas=1, max_connections=count) as bare:
        bare.start_replicated()
        before = open_files(bare)
        bare.name_master("redis3", *NODES)
        bare.wait_for(lambda status: status.master is None)
        address = bare.node.address, REDIS_PORT
        clients = [bare.enter_context(closing(RawClient(address))) for _ in range(count)]
        for client in clients:
            client.send(f"AUTH {bare.password}", "INCR n")
        bare.wait_for(lambda status: status.connections == count)
        start_s = now_s()
        bare.name_master("redis1", *NODES)
        assert len({client.read(2) for client in clients}) == count
        time_limit(now_s() - start_s, 1.5)
        for client in clients:
            client.close()
        wait_until(lambda: open_files(bare) <= before + 2, what="closed files", timeout_s=30)


def test_further_connections_wait_until_another_one_closes(tmp_path: Path) -> None:
    with BareProxy(tmp_path, max_connections=10) as bare:
        bare.start()
        clients = [bare.raw() for _ in range(10)]
        with closing(RawClient((bare.node.address, REDIS_PORT))) as further:
            further.send(f"AUTH {bare.password}")
            assert further.is_silent()
            clients[0].close()
            assert further.read() == b"+OK\r\n"


def test_silent_readers_of_the_status_delay_no_client(bare: BareProxy) -> None:
    for _ in range(20):
        bare.enter_context(socket.create_connection((bare.node.address, 8404))).send(b"GET /")
    assert bare.raw().call("INCR n") == b":1\r\n"
    assert bare.document()["master"] == "redis1"


def test_idle_connections_are_closed_on_request(bare: BareProxy) -> None:
    client = bare.raw()
    bare.reload(idle_timeout_s=1)
    assert client.is_silent(0.5)
    assert client.read_to_end() == b""
