"""Drain the proxies before a planned hand-over, so that short requests see only a delay.

Each proxy subscribes to a channel on every server; see files/proxy/haproxy.cfg.j2. The proxy closes
its clients itself, so direct clients and our own connections stay open. It also lets each message
expire, so a hand-over that dies leaves nothing to revert.
"""

from __future__ import annotations

from collections.abc import Collection

from .connection import Connection
from .server import client_fields, is_application
from .system import System
from .view import NAME

CHANNEL = "__sentinel__:drain:"
"""The ACL keeps applications from publishing under `__sentinel`. The master's address follows,
because its replicas repeat each message."""
LISTENER = f"{NAME}-listener"
"""The name of a proxy's subscription. With this prefix, it does not count as an application."""
HOLD, CLOSE = "hold", "close"
"""The two messages: let new connections wait, and close the open ones."""
REACTION_S = 0.07
"""A proxy acts on a message at its next decision, which is due within this time."""
REQUEST_S = 0.25
"""How long the requests in progress get to finish."""
RECEIPT_S = 0.3
"""How long a distant or busy proxy gets to confirm `CLOSE`, which it does by disconnecting."""
YOUNG_S = 1
"""An older connection is not waited for: it is unlikely to belong to a single request."""
POLL_S = 0.01


class Drain:
    """The proxies that listen to a master. Methods raise `OSError` if the master fails."""

    def __init__(self, address: str, system: System, master: Connection) -> None:
        self._channel, self._system, self._master = f"{CHANNEL}{address}", system, master
        subscribers = self._clients("TYPE", "pubsub")
        self.listeners = [client["id"] for client in subscribers if client["name"] == LISTENER]

    def run(self) -> None:
        """Have the proxies hold new connections, and close the others after the short requests."""
        self._master.call("PUBLISH", self._channel, HOLD)
        self._system.sleep(REACTION_S)
        self._wait_until_gone(self._requests(), REQUEST_S)
        self._master.call("PUBLISH", self._channel, CLOSE)
        self._wait_until_gone(self.listeners, RECEIPT_S)
        self._system.sleep(REACTION_S)

    def _requests(self) -> list[str]:
        """Return the IDs of the applications' young connections."""
        clients = filter(is_application, self._clients("TYPE", "normal"))
        return [client["id"] for client in clients if int(client["age"]) <= YOUNG_S]

    def _wait_until_gone(self, ids: Collection[str], timeout_s: float) -> None:
        deadline_s = self._system.monotonic() + timeout_s
        while ids and self._system.monotonic() < deadline_s:
            self._system.sleep(POLL_S)
            ids = [client["id"] for client in self._clients("ID", *ids)]

    def _clients(self, *selection: str) -> list[dict[str, str]]:
        lines = self._master.call("CLIENT", "LIST", *selection).splitlines()
        return [client_fields(line) for line in lines]
