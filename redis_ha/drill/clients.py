"""Clients of the kinds that applications use: with Sentinel support and without."""

from collections import defaultdict, deque
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, nullcontext, suppress
from dataclasses import dataclass
from threading import Lock
from typing import Protocol

import redis

from redis_ha.cluster.reading import client as cluster_client
from redis_ha.cluster.reading.client import connect, send
from redis_ha.cluster.reading.sentinel import SentinelClient
from redis_ha.drill.history import NO_MASTER
from redis_ha.nodes.accounts import Account
from redis_ha.nodes.environment import Environment
from redis_ha.nodes.tls import client_context
from redis_ha.roles.users import APP

TIMEOUT_S = 0.25
"""Timeout of a Sentinel-aware client for one reply, of a Sentinel or of Redis."""
NAIVE_TIMEOUT_S = 5.0
"""Timeout of a static client: most applications set none."""


@dataclass(frozen=True)
class ClientSettings:
    """The configuration of a client; it has only what an application would have.

    Args:
        nodes: the address of every Redis by name.
        sentinels: address and port of every Sentinel.
        user: its ACL user, empty for `default`.
        trusted: the CAs for TLS as PEM, empty without TLS.
        may_be_plain: with TLS, also use servers without it.
        sentinel_user: its user in the Sentinels, if that differs.
    """

    nodes: dict[str, str]
    port: int
    sentinels: tuple[tuple[str, int], ...]
    master_name: str
    redis_password: str
    sentinel_password: str
    user: str = ""
    trusted: str = ""
    may_be_plain: bool = False
    sentinel_user: str | None = None

    def connect(self, address: str, timeout_s: float = TIMEOUT_S) -> redis.Redis:
        """Return a client for the Redis at an address; it connects at its first command."""
        return self._connect(address, self.port, Account(self.user, self.redis_password), timeout_s)

    def connect_sentinel(self, address: str, port: int) -> redis.Redis:
        """Return a client for a Sentinel."""
        user = self.user if self.sentinel_user is None else self.sentinel_user
        return self._connect(address, port, Account(user, self.sentinel_password), TIMEOUT_S)

    def _connect(self, address: str, port: int, login: Account, timeout_s: float) -> redis.Redis:
        return connect(
            address,
            port,
            login.password,
            timeout_s,
            name=None,
            user=login.user or None,
            tls=client_context(self.trusted) if self.trusted else None,
            may_be_plain=self.may_be_plain,
        )

    @property
    def names(self) -> dict[str, str]:
        """Return the name of every Redis by address."""
        return {address: name for name, address in self.nodes.items()}


def client_settings(environment: Environment, only: Sequence[str] = ()) -> ClientSettings:
    """Return the settings of a client of this environment.

    Args:
        only: names of the nodes on the side of the client in a partition; all when empty.
    """
    topology, reachable = environment.topology, only or environment.nodes
    login = environment.accounts.of("redis", APP)
    return ClientSettings(
        nodes={
            node.name: node.address for node in environment.redis_nodes if node.name in reachable
        },
        port=topology.redis.port,
        sentinels=tuple(
            (node.address, port)
            for node in environment.sentinel_nodes
            for port in node.spec.sentinels
            if node.name in reachable
        ),
        master_name=topology.sentinel.master_name,
        redis_password=login.password,
        sentinel_password=environment.accounts.of("sentinel", APP).password,
        user=login.user,
        sentinel_user=environment.accounts.of("sentinel", APP).user,
        trusted=environment.tls.trusted,
        may_be_plain=environment.tls.is_changing,
    )


class NoMaster(Exception):
    """The client has not found a master.

    Args:
        reply: the error that a possible master replied to ROLE.
    """

    def __init__(self, reply: str | None = None) -> None:
        super().__init__(reply or NO_MASTER)


class WritingClient(Protocol):
    """Finds the node to write to; each kind does so in its own way.

    Args:
        node: the name of the current or last node.
    """

    node: str | None

    def get(self) -> redis.Redis:
        """Return a connection to the node to write to.

        Raises:
            NoMaster: there is no master at the moment.
        """

    def failed(self) -> None:
        """Report that the last operation failed."""


_handshake_locks: defaultdict[str, Lock] = defaultdict(Lock)


@contextmanager
def _one_handshake(address: str) -> Iterator[None]:
    """Let one client at a time reconnect to a server with TLS.

    If all try at once, a busy server finishes no handshake in time, and the retries keep it busy.

    Raises:
        NoMaster: another client is still waiting for that server.
    """
    lock = _handshake_locks[address]
    if not lock.acquire(timeout=TIMEOUT_S):
        raise NoMaster
    try:
        yield
    finally:
        lock.release()


class SentinelAware:
    """Asks the Sentinels for the master, checks its role, and asks again after a failure.

    After a failure, the Sentinel that reported the old master is asked last: if it is on the old
    master's side of a partition, it keeps reporting that master until the partition ends.
    """

    def __init__(self, settings: ClientSettings) -> None:
        self._settings = settings
        self._client: redis.Redis | None = None
        self._sentinels = deque(
            SentinelClient(
                settings.connect_sentinel(address, port),
                settings.master_name,
                f"Sentinel {address}:{port}",
            )
            for address, port in settings.sentinels
        )
        self.node: str | None = None

    def get(self) -> redis.Redis:
        self._client = self._client or self._find()
        return self._client

    def failed(self) -> None:
        if self._client is not None:
            self._client.close()
            self._sentinels.rotate(-1)
        self._client = None

    def _find(self) -> redis.Redis:
        """Connect to the master; the Sentinel that reports it moves to the front."""
        error = NoMaster()
        for _ in range(len(self._sentinels)):
            with suppress(redis.RedisError):
                address = self._sentinels[0].address()
                if address and (name := self._settings.names.get(address[0])):
                    try:
                        return self._connect_master(name)
                    except NoMaster as reason:
                        error = reason
            self._sentinels.rotate(-1)
        raise error

    def _connect_master(self, name: str) -> redis.Redis:
        """Connect to a node and check its role.

        Raises:
            NoMaster: the node is not a master, or replies with an error.
        """
        address = self._settings.nodes[name]
        is_tls_reconnect = self._settings.trusted and self.node is not None
        client, self.node = self._settings.connect(address), name
        reply = None
        try:
            with _one_handshake(address) if is_tls_reconnect else nullcontext():
                if has_master_role(client):
                    return client
        except redis.RedisError as error:
            reply = cluster_client.server_reply(error)
        client.close()
        raise NoMaster(reply)


class RoleChecking:
    """Finds the master by the role of each node, without Sentinels."""

    def __init__(self, settings: ClientSettings) -> None:
        self._settings = settings
        self._clients = {
            name: settings.connect(address) for name, address in settings.nodes.items()
        }
        self._has_master = False
        self.node: str | None = None

    def get(self) -> redis.Redis:
        if not self._has_master:
            self.node = self._find()
            self._has_master = True
        return self._clients[str(self.node)]

    def failed(self) -> None:
        self._has_master = False

    def _find(self) -> str:
        # The node that just failed comes last: it may still report the role master.
        for name in sorted(self._clients, key=lambda name: name == self.node):
            with suppress(redis.RedisError):
                if has_master_role(self._clients[name]):
                    return name
        raise NoMaster


class Naive:
    """Always uses the node that was master at its first write."""

    def __init__(self, settings: ClientSettings) -> None:
        self._settings = settings
        self._client: redis.Redis | None = None
        self.node: str | None = None

    def get(self) -> redis.Redis:
        if self._client is None:
            lookup = SentinelAware(self._settings)
            lookup.get().close()
            self.node = str(lookup.node)
            self._client = self._settings.connect(self._settings.nodes[self.node], NAIVE_TIMEOUT_S)
        return self._client

    def failed(self) -> None:
        """Do nothing: the next attempt uses the same node."""


class ProxyClient:
    """Uses the proxy that is the only node of its settings. It never learns who is master."""

    node: str | None = None

    def __init__(self, settings: ClientSettings) -> None:
        (address,) = settings.nodes.values()
        self._client = settings.connect(address, NAIVE_TIMEOUT_S)

    def get(self) -> redis.Redis:
        return self._client

    def failed(self) -> None:
        self._client.close()


def has_master_role(client: redis.Redis) -> bool:
    """Return True if a node replies to ROLE that it is master.

    Raises:
        redis.RedisError: there is no reply, or an error.
    """
    return bool(send(client, "ROLE")[0] == "master")


EXPIRY_S = 3600
"""Expiry of the keys of a drill, in case it cannot delete them."""
CONFIRM_MS = 100
"""Timeout of WAIT."""


def set_and_wait(
    client: redis.Redis, key: str, confirmations: int, confirm_ms: int = CONFIRM_MS
) -> tuple[object, int]:
    """Return the reply to SET and the number of replicas that confirmed it.

    Without confirmations, the reply is None if the key exists already.
    """
    if not confirmations:
        return client.set(key, key, ex=EXPIRY_S, nx=True), 0
    pipeline = client.pipeline(transaction=False)
    pipeline.set(key, key, ex=EXPIRY_S)
    pipeline.wait(confirmations, confirm_ms)
    result, confirmed = pipeline.execute(raise_on_error=False)
    return result, confirmed if isinstance(confirmed, int) else 0


CONFIRMED = "sentinel"
"""The kind that decides the verdict: Sentinel-aware, and replicas confirm each write (WAIT)."""
NAIVE = "naive"
"""A kind that the verdict ignores: it waits 5 s for a reply, and a master that hung replies to
waiting commands before it checks its replicas again."""
PROXIED = "proxy"
"""The kind that writes through a proxy without WAIT. Its losses count if the proxy confirms."""
KINDS: dict[str, Callable[[ClientSettings], WritingClient]] = {
    CONFIRMED: SentinelAware,
    PROXIED: ProxyClient,
    "unconfirmed": SentinelAware,
    NAIVE: Naive,
    "role": RoleChecking,
}
