"""Sentinels that do not play their part in a failover or a hand-over."""

import re
import select
import socket
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from socketserver import BaseRequestHandler, ThreadingTCPServer
from threading import Thread

from redis_ha.cluster.reading.client import all_sentinels, send, server_connection
from redis_ha.nodes import read_from_all
from redis_ha.nodes.environment import Environment
from redis_ha.wait import wait_until
from tests.soak.nodes import GUARD, MASTER_NAME, SENTINEL, SENTINEL_PORT, Nodes
from tests.soak.writer import RETURNS_S

PROXY_PORT = SENTINEL_PORT + 1
VOTE = "is-master-down-by-addr"
ANNOUNCED = f",{MASTER_NAME},".encode()
"""The name of the set in a hello message. In no other command do commas surround it."""


def split_the_vote(environment: Environment, master: str) -> None:
    """Let each Sentinel vote for another candidate. They then wait twice `failover-timeout`."""
    server = environment.node(master).address, str(environment.topology.redis.port)
    epoch = latest_epoch(environment) + 1
    for number, sentinel in enumerate(all_sentinels(environment)):
        candidate = f"{number:040}"
        with server_connection(environment, sentinel) as client:
            reply = send(client, "SENTINEL", VOTE, *server, str(epoch), candidate)
        assert reply[1:] == [candidate, epoch]


@contextmanager
def longer_failover_timeout(environment: Environment, factor: int) -> Iterator[None]:
    """Multiply `failover-timeout` during the block, and with it the wait after a split vote."""
    settings = environment.topology.sentinel

    def set_timeout(timeout_ms: int) -> None:
        words = ("SENTINEL", "SET", settings.master_name, "failover-timeout", str(timeout_ms))
        for sentinel in all_sentinels(environment):
            with server_connection(environment, sentinel) as client:
                send(client, *words)

    try:
        set_timeout(factor * settings.failover_timeout_ms)
        yield
    finally:
        set_timeout(settings.failover_timeout_ms)


def latest_epoch(environment: Environment) -> int:
    """Return the epoch of the last election. No command shows it."""
    texts = read_from_all(environment.sentinel_nodes, "/etc/redis/sentinel.conf").values()
    return max(int(re.findall(r"sentinel current-epoch (\d+)", text)[0]) for text in texts)


@contextmanager
def without_right(nodes: Nodes, right: str) -> Iterator[None]:
    """Let the Sentinels answer a command of the guards with an error."""
    _to_sentinels(nodes, "ACL", "SETUSER", GUARD, f"-{right}")
    yield
    _to_sentinels(nodes, "ACL", "SETUSER", GUARD, f"+{right}")


@contextmanager
def in_later_epoch(nodes: Nodes) -> Iterator[None]:
    """Let the Sentinels vote about another master. They then refuse votes in earlier epochs."""
    state = nodes.ask(nodes.names[0], "SENTINEL", "MASTER", MASTER_NAME, role=SENTINEL)
    epoch = int(state[state.index("config-epoch") + 1]) + 100
    other = (f"{nodes.network}.1", "1")
    _to_sentinels(nodes, "SENTINEL", "MONITOR", "other", *other, "2")
    _to_sentinels(nodes, "SENTINEL", VOTE, *other, str(epoch), "a" * 40)
    _to_sentinels(nodes, "SENTINEL", "REMOVE", "other")
    yield


@contextmanager
def ignoring_announcements(nodes: Nodes) -> Iterator[None]:
    """Put a proxy between the guards and each Sentinel, which hides that a message is for it."""
    with ExitStack() as stack:
        proxies = [stack.enter_context(_running_proxy(nodes.address(one))) for one in nodes.names]
        _point_guards_at(nodes, PROXY_PORT)
        yield
        _point_guards_at(nodes, SENTINEL_PORT)
    assert any(proxy.has_hidden for proxy in proxies), "no guard has announced a master"


def _to_sentinels(nodes: Nodes, *words: str) -> None:
    for name in nodes.names:
        assert nodes.ask(name, *words, role=SENTINEL)


def _point_guards_at(nodes: Nodes, port: int) -> None:
    line = " ".join(["sentinels", *(f"{nodes.address(name)}:{port}" for name in nodes.names)])
    nodes.kill(nodes.names, GUARD)
    for path in nodes.folder.glob("*/etc/redis/guard.conf"):
        path.write_text(re.sub(r"(?m)^sentinels .*", line, path.read_text()))
    logs = {path: path.stat().st_size for path in nodes.folder.glob("*/var/log/guard.log")}
    nodes.start(nodes.names, GUARD)
    wait_until(
        lambda: all(path.stat().st_size > size for path, size in logs.items()),
        what="the guards have started",
        timeout_s=RETURNS_S,
    )


class _Proxy(ThreadingTCPServer):
    allow_reuse_address = daemon_threads = True
    has_hidden = False


class _Forwarder(BaseRequestHandler):
    def handle(self) -> None:
        address = self.server.server_address[0]
        with suppress(OSError), socket.create_connection((address, SENTINEL_PORT)) as sentinel:
            peers = {self.request: sentinel, sentinel: self.request}
            while True:
                (source, *_), _, _ = select.select(list(peers), [], [])
                if not (data := source.recv(2**16)):
                    return
                self.server.has_hidden |= ANNOUNCED in data
                peers[source].sendall(data.replace(ANNOUNCED, ANNOUNCED.swapcase()))


@contextmanager
def _running_proxy(address: str) -> Iterator[_Proxy]:
    with _Proxy((address, PROXY_PORT), _Forwarder) as proxy:
        Thread(target=proxy.serve_forever, args=(0.05,)).start()
        try:
            yield proxy
        finally:
            proxy.shutdown()
