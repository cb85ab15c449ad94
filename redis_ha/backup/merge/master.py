"""The running master: write to it without an eviction, and wait for its replicas."""

from __future__ import annotations

import re
import socket
import ssl
from collections.abc import Sequence
from contextlib import ExitStack
from typing import Any, NamedTuple

from .protocol import Client, Command, Refused

TIMEOUT_S = 30
ALL_REPLICAS_MS, NEEDED_REPLICAS_MS = 1000, 10_000
"""How long a transaction waits for all replicas that answer, and for those that it needs."""
SPARE_SHARE = 0.02
"""This share of `maxmemory` stays free for the writes of clients."""
TABLE_BYTES = 32
"""For each key, what a database takes when it doubles its tables."""
IN_SYNC = re.compile(r"state=online,.*lag=[01]\b")


class Full(Exception):
    """The master has no room for more keys."""


class Access(NamedTuple):
    """How to reach the master.

    Args:
        logins: the arguments of AUTH, for each login to try.
        ca: the trusted certificates, empty without TLS.
        replicas: how many must confirm a write.
    """

    address: str
    port: int
    logins: Sequence[Sequence[str]]
    ca: str = ""
    replicas: int = 0


class Master(Client):
    """A connection to the master."""

    def __init__(self, access: Access, stack: ExitStack) -> None:
        connection = socket.create_connection((access.address, access.port), TIMEOUT_S)
        stack.enter_context(connection).setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if access.ca:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
            context.load_verify_locations(cadata=access.ca)
            connection = context.wrap_socket(connection, server_hostname=access.address)
        super().__init__(connection)
        stack.callback(self.close)
        self._needed, self._in_sync = access.replicas, 0
        self._log_in(access.logins)
        self.pipeline([("CLIENT", "SETNAME", "redis-ha"), ("CLIENT", "NO-EVICT", "on")])

    def _log_in(self, logins: Sequence[Sequence[str]]) -> None:
        for login in logins:
            try:
                self.call("AUTH", *login)
            except Refused:
                if login is logins[-1]:
                    raise
            else:
                return

    def free_bytes(self) -> float:
        """Return the memory that an undo may take. Also record how many replicas answer."""
        info = self.info("memory", "replication")
        self._in_sync = sum(bool(IN_SYNC.search(value)) for value in info.values())
        used = int(info["used_memory"]) - int(info["mem_not_counted_for_evict"])
        return (int(info["maxmemory"]) or float("inf")) * (1 - SPARE_SHARE) - used

    def require_room(self, size: int, new_keys: int = 0) -> None:
        """Check that some bytes and keys fit into the selected database.

        Raises:
            Full: they would make it evict keys, or refuse writes.
        """
        keys = self.call("DBSIZE")
        if max(0, keys - 1).bit_length() < (keys + new_keys).bit_length():
            size += TABLE_BYTES * keys
        if size > self.free_bytes():
            raise Full

    def commit(self, commands: Sequence[Command]) -> list[Any] | None:
        """Return the replies of a replicated transaction, None if a watched key was written.

        Raises:
            OSError: too few replicas confirm it.
        """
        replies: list[Any] | None = self.pipeline([("MULTI",), *commands, ("EXEC",)])[-1]
        if replies is None:
            return None
        confirmed = self.call("WAIT", self._in_sync, ALL_REPLICAS_MS)
        if confirmed < self._needed:
            confirmed = self.call("WAIT", self._needed, NEEDED_REPLICAS_MS)
        if confirmed < self._needed:
            raise TimeoutError("too few replicas confirmed the writes")
        return replies
