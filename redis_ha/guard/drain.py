"""Drain the proxies in a planned hand-over: requests finish, and every write gets its reply.

Each proxy subscribes to a channel on every server; see files/proxy/haproxy.cfg.j2. The proxy closes
its clients itself, so direct clients and our own connections stay open. It also lets each message
expire, so a hand-over that dies leaves nothing to revert.
"""

from __future__ import annotations

import math
from collections.abc import Collection
from contextlib import closing

from .config import Config
from .connection import Connection
from .heir import Declined
from .server import UNPAUSE, client_fields, is_application
from .system import System
from .view import NAME

CHANNEL = "__sentinel__:drain:"
"""The ACL keeps applications from publishing under `__sentinel`. The master's address follows,
because its replicas repeat each message."""
LISTENER = f"{NAME}-listener"
"""The name of a proxy's subscription. With this prefix, it does not count as an application."""
HOLD, CLOSE = "hold", "close"
"""The two messages: let new connections wait, and close the open ones."""
HOLD_MARGIN_MS = 650
"""`HOLD` expires this long after the time for requests."""
CLOSE_MS = 1700
"""`CLOSE` holds new connections until a health check has seen the master step down."""
TICK_MS = 100
"""The unit in which a proxy measures time, so a message can expire this much earlier."""
ATTEMPTS = 2
"""How often a hand-over may send `HOLD`. A subscription acts on this many."""
REACTION_S = 0.07
"""A proxy acts on a message at its next decision, which is due within this time."""
REPLIES_S = 0.08
"""How long the replies to the last writes get to pass the proxies, ahead of `CLOSE`."""
RECEIPT_S = 0.3
"""How long a distant or busy proxy gets to confirm `CLOSE`, which it does by disconnecting."""
RESUBSCRIBE_S = 1.0
"""How long the proxies get to subscribe to the new master. With TLS, they try every 0.4 s."""
POLL_S = 0.01


class Expired(Declined):
    """The hand-over has stalled, and clients may be using the master again."""


class Drain:
    """The proxies that listen to a master. Methods raise `OSError` if the master fails."""

    def __init__(self, config: Config, system: System, master: Connection) -> None:
        self._config, self._system, self._master = config, system, master
        self._channel, self._drain_ms = f"{CHANNEL}{config.address}", config.drain_ms
        self._held_until_s: float | None = None
        self._listener_count = 0

    def hold(self) -> None:
        """Have the proxies hold new connections, and wait for the requests in progress."""
        expiry_s = self._expiry_s(self._drain_ms + HOLD_MARGIN_MS)
        self._master.call("PUBLISH", self._channel, HOLD)
        self._held_until_s = expiry_s
        self._system.sleep(REACTION_S)
        self._wait_until_gone(self._requests(), self._drain_ms / 1000)

    def close(self, paused_until_s: float) -> None:
        """Have the holding proxies close their connections, while the master's writes are paused.

        A pause blocks `PUBLISH` too, so one packet lifts it, publishes, and restores it. Redis runs
        no other command in between, and drops the paused writes of a closed connection.

        Raises:
            Expired: the hold has ended, or the pause would end before the connections are closed.
        """
        if self._held_until_s is None:
            return
        self._system.sleep(REPLIES_S)
        subscriptions = listeners(self._master)
        self._listener_count = len(subscriptions)
        self.check_hold()
        remaining_s = paused_until_s - self._system.monotonic()
        if remaining_s < RECEIPT_S + REACTION_S:
            raise Expired("the hand-over took too long")
        self._held_until_s = self._expiry_s(CLOSE_MS)
        pause = ("CLIENT", "PAUSE", int(remaining_s * 1000), "WRITE")
        self._master.batch(UNPAUSE, ("PUBLISH", self._channel, CLOSE), pause)
        self._wait_until_gone(subscriptions, RECEIPT_S)
        self._system.sleep(REACTION_S)

    def wait_for_listeners(self, new_master: str) -> None:
        """Wait until the drained proxies listen to the new master, so that it can drain them too.

        Its promotion has closed their subscriptions.
        """
        if not self._listener_count:
            return
        config, system = self._config, self._system
        deadline_s = system.monotonic() + RESUBSCRIBE_S
        with closing(Connection(config, system, (new_master, config.port), config.redis)) as server:
            while len(listeners(server)) < self._listener_count and system.monotonic() < deadline_s:
                system.sleep(POLL_S)

    def check_hold(self) -> None:
        """Raise `Expired` if the proxies may have let new connections through again."""
        if self._held_until_s is not None and self._system.monotonic() > self._held_until_s:
            raise Expired("the hand-over took too long")

    def _expiry_s(self, lifetime_ms: int) -> float:
        """Return the earliest time at which a message that is sent now can expire."""
        return self._system.monotonic() + (lifetime_ms - TICK_MS) / 1000

    def _requests(self) -> list[str]:
        """Return the IDs of the applications' connections that are young enough to be requests."""
        max_age_s = math.ceil(self._drain_ms / 1000)  # Redis reports whole seconds
        clients = filter(is_application, _clients(self._master, "TYPE", "normal"))
        return [client["id"] for client in clients if int(client["age"]) <= max_age_s]

    def _wait_until_gone(self, ids: Collection[str], timeout_s: float) -> None:
        deadline_s = self._system.monotonic() + timeout_s
        while ids and self._system.monotonic() < deadline_s:
            self._system.sleep(POLL_S)
            ids = [client["id"] for client in _clients(self._master, "ID", *ids)]


def listeners(server: Connection) -> list[str]:
    """Return the IDs of the proxies' subscriptions on a server."""
    subscribers = _clients(server, "TYPE", "pubsub")
    return [client["id"] for client in subscribers if client["name"] == LISTENER]


def _clients(server: Connection, *selection: str) -> list[dict[str, str]]:
    lines = server.call("CLIENT", "LIST", *selection).splitlines()
    return [client_fields(line) for line in lines]
