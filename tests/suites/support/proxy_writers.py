"""Writes through the proxy like an application, and records the state of Redis and Sentinel."""

import socket
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass
from functools import partial
from threading import Event, Thread

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

from redis_ha.nodes.environment import Environment
from redis_ha.optional.proxy import service as proxy_service
from redis_ha.optional.proxy.role import Proxy
from redis_ha.wait import now_s, pause_until
from tests.suites.support.writer import Writer

WRITE_INTERVAL_S = 0.02
TIMEOUT_S = 12.0
"""The read timeout of the writers: longer than the proxy holds connections without a master."""
QUERY_INTERVAL_S = 0.01
QUERY_TIMEOUT_S = 0.3
MARGIN_S = 1.0
"""The time that is recorded before and after the block."""
KEY = "redis-ha:through"
KEPT, NEW = "kept", "new"
"""Kinds of writers: with one connection for all writes, or with a new one for each."""


@dataclass(frozen=True)
class Write:
    """A write through the proxy.

    Args:
        kind: `KEPT` or `NEW`.
        node: the node that acknowledged it, None if it failed.
        error: the error that the client got.
    """

    kind: str
    began_s: float
    ended_s: float
    node: str | None
    error: str = ""

    @property
    def took_s(self) -> float:
        return self.ended_s - self.began_s


class Connection:
    """A minimal client of the Redis protocol. Unlike a library it never retries."""

    def __init__(
        self, address: tuple[str, int], password: str, timeout_s: float = TIMEOUT_S
    ) -> None:
        self._socket = socket.create_connection(address, timeout=timeout_s)
        self._stream = self._socket.makefile("rb")
        try:
            self.send("AUTH", password)
        except BaseException:
            self.close()
            raise

    @property
    def server(self) -> str:
        """Return the address of the server behind the proxy."""
        return _server_address(self.send("CLIENT", "INFO"))

    def send(self, *words: str) -> str:
        """Send a command; return the reply, the parts of an array separated by spaces.

        Raises:
            OSError: the connection is closed, or the server replied with an error.
        """
        parts = [f"${len(word.encode())}\r\n{word}\r\n" for word in words]
        self._socket.sendall("".join([f"*{len(parts)}\r\n", *parts]).encode())
        return self._reply()

    def _reply(self) -> str:
        head = self._stream.readline().decode()
        if not head.endswith("\r\n"):
            raise ConnectionResetError("closed")
        kind, rest = head[0], head[1:].strip()
        if kind == "-":
            raise OSError(rest)
        if kind == "*":
            return " ".join(self._reply() for _ in range(int(rest)))
        return self._stream.read(int(rest) + 2)[:-2].decode() if kind == "$" else rest

    def close(self) -> None:
        self._stream.close()
        self._socket.close()


def _server_address(client_info: str) -> str:
    return client_info.partition(" laddr=")[2].split()[0].rpartition(":")[0]


@dataclass(frozen=True)
class ClusterState:
    """The state of the servers at one time.

    Args:
        named: the number of Sentinels that name each node as master.
        writable: the nodes that accept writes.
    """

    at_s: float
    named: dict[str, int]
    writable: frozenset[str]


@dataclass
class ProxyRecord:
    """The writes and the states of the cluster so far.

    Args:
        needed: the majority of the Sentinels.
    """

    writes: list[Write]
    states: list[ClusterState]
    needed: int

    def writes_of(self, kind: str) -> list[Write]:
        return [write for write in self.writes if write.kind == kind]

    def failed(self, kind: str) -> list[Write]:
        return [write for write in self.writes_of(kind) if write.node is None]

    def first_s(self, kind: str, after_s: float, except_node: str = "") -> float:
        """Return the time of the first successful write after a time, without those to one node.

        Args:
            except_node: the node whose writes do not count.
        """
        return next(
            write.ended_s
            for write in self.writes_of(kind)
            if write.ended_s > after_s and write.node not in (None, except_node)
        )

    def new_master_s(self, after_s: float, old: str) -> float:
        """Return when another master accepted writes and a majority of the Sentinels named it."""
        return next(
            state.at_s
            for state in self.states
            if state.at_s > after_s
            and any(
                name != old and state.named.get(name, 0) >= self.needed for name in state.writable
            )
        )

    def last_named_s(self, name: str, after_s: float) -> float:
        """Return the last time at which a majority of the Sentinels named a node."""
        return max(
            (state.at_s for state in self.states if state.named.get(name, 0) >= self.needed),
            default=after_s,
        )

    def written_to_old_master(self) -> list[Write]:
        """Return the writes to a node that began after a later master had acknowledged one."""
        writes = sorted((write for write in self.writes if write.node), key=lambda w: w.ended_s)
        masters = list(dict.fromkeys(write.node for write in writes))
        first_s = {
            name: next(write.ended_s for write in writes if write.node == name) for name in masters
        }
        return [
            write
            for write in writes
            for later in masters[masters.index(write.node) + 1 :]
            if write.began_s > first_s[later]
        ]


@contextmanager
def forwarded(environment: Environment) -> Iterator[tuple[str, int]]:
    """Yield an address at which this machine reaches the proxy."""
    (node,) = environment.nodes_with("proxy")
    port = environment.topology.table(Proxy).port
    with node.forwarded(proxy_service.address(node), port) as address:
        yield address


@contextmanager
def answered_writes(environment: Environment) -> Iterator[list[Writer]]:
    """Write on eight kept connections at full speed; check that no write ran without its reply."""
    login = environment.accounts.of("redis", "app")
    with forwarded(environment) as address, ExitStack() as stack:
        connect = partial(
            redis.Redis,
            *address,
            username=login.user or None,
            password=login.password,
            socket_timeout=TIMEOUT_S,
            retry=Retry(NoBackoff(), 0),
        )
        writers = [stack.enter_context(Writer(connect, interval_s=0, wait_ms=0)) for _ in range(8)]
        for writer in writers:
            writer.wait_for_more()
        yield writers
        for writer in writers:
            writer.wait_for_more()
            writer.stop()
        with connect() as client:
            unanswered = sum(writer.count_unanswered(client) for writer in writers)
            assert not unanswered, f"{unanswered} writes ran without a reply"
            for writer in writers:
                writer.assert_nothing_lost(client)
                writer.delete_keys(client)


@contextmanager
def writing(environment: Environment) -> Iterator[ProxyRecord]:
    """Write through the proxy with both kinds of writers, and record the servers' state."""
    record = ProxyRecord([], [], proxy_service.majority(environment.topology))
    ended = Event()
    with (
        forwarded(environment) as address,
        _recorded_states(environment, record),
        ExitStack() as stack,
    ):
        for write in (_write_kept, _write_new):
            stack.enter_context(_running(write, environment, address, record, ended))
        stack.callback(ended.set)
        pause_until(now_s() + MARGIN_S)
        yield record
        pause_until(now_s() + MARGIN_S)


def _write_new(
    environment: Environment, address: tuple[str, int], record: ProxyRecord, ended: Event
) -> None:
    while not ended.wait(WRITE_INTERVAL_S):
        began_s = now_s()
        try:
            with closing(Connection(address, environment.secrets.redis)) as connection:
                _write(environment, connection, NEW, began_s, record)
        except OSError as error:
            record.writes.append(Write(NEW, began_s, now_s(), None, str(error)))


def _write_kept(
    environment: Environment, address: tuple[str, int], record: ProxyRecord, ended: Event
) -> None:
    while not ended.wait(WRITE_INTERVAL_S):
        began_s = now_s()
        try:
            with closing(Connection(address, environment.secrets.redis)) as connection:
                while not ended.wait(WRITE_INTERVAL_S):
                    began_s = now_s()
                    _write(environment, connection, KEPT, began_s, record)
        except OSError as error:
            record.writes.append(Write(KEPT, began_s, now_s(), None, str(error)))


def _write(
    environment: Environment, connection: Connection, kind: str, began_s: float, record: ProxyRecord
) -> None:
    """Ask for the server in the transaction of the write, because the connection may move."""
    connection.send("MULTI")
    connection.send("SET", KEY, str(began_s), "EX", "60")
    connection.send("CLIENT", "INFO")
    address = _server_address(connection.send("EXEC"))
    node = environment.node_at(address)
    record.writes.append(Write(kind, began_s, now_s(), node.name if node else address))


@contextmanager
def _recorded_states(environment: Environment, record: ProxyRecord) -> Iterator[None]:
    """Query every Redis and Sentinel continuously, each over its own connection."""
    topology, secrets = environment.topology, environment.secrets
    get_master = ("SENTINEL", "GET-MASTER-ADDR-BY-NAME", topology.sentinel.master_name)
    queries = [
        *(
            (node, topology.redis.port, secrets.redis, ("INFO", "replication"))
            for node in environment.redis_nodes
        ),
        *(
            (node, port, secrets.sentinel, get_master)
            for node in environment.sentinel_nodes
            for port in node.spec.sentinels
        ),
    ]
    replies: dict[tuple[str, int], str] = {}
    ended = Event()
    with ExitStack() as stack:
        for node, port, password, words in queries:
            arguments = ((node.address, port), password, words, replies, ended)
            stack.enter_context(_running(_query_repeatedly, *arguments))
        stack.enter_context(_running(_record_states, environment, replies, record, ended))
        stack.callback(ended.set)
        yield


@contextmanager
def _running(target: Callable[..., None], *arguments: object) -> Iterator[None]:
    thread = Thread(target=target, args=arguments)
    thread.start()
    try:
        yield
    finally:
        thread.join()


def _query_repeatedly(
    address: tuple[str, int],
    password: str,
    words: tuple[str, ...],
    replies: dict[tuple[str, int], str],
    ended: Event,
) -> None:
    """Store the latest reply of a server; delete it if the server does not answer."""
    while not ended.wait(QUERY_INTERVAL_S):
        try:
            with closing(Connection(address, password, QUERY_TIMEOUT_S)) as connection:
                while not ended.wait(QUERY_INTERVAL_S):
                    replies[address] = connection.send(*words)
        except OSError:
            replies.pop(address, None)


def _record_states(
    environment: Environment, replies: dict[tuple[str, int], str], record: ProxyRecord, ended: Event
) -> None:
    port, min_replicas = (
        environment.topology.redis.port,
        environment.topology.redis.min_replicas_to_write,
    )
    servers = {node.address: node.name for node in environment.redis_nodes}
    while not ended.wait(QUERY_INTERVAL_S):
        latest = dict(replies)
        votes = Counter(
            servers[text.split()[0]]
            for (_, reply_port), text in latest.items()
            if reply_port != port
        )
        writable = {
            servers[address]
            for (address, reply_port), text in latest.items()
            if reply_port == port
            and "role:master" in text
            and not (min_replicas and "min_slaves_good_slaves:0" in text)
        }
        record.states.append(ClusterState(now_s(), dict(votes), frozenset(writable)))
