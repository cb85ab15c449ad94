"""A small client for Redis and Sentinel."""

from __future__ import annotations

import socket
from collections.abc import Callable, Mapping, Sequence
from contextlib import closing, suppress
from functools import partial
from typing import Any

from .config import Config, Login
from .inquiry import Abandoned, Inquiry, hides_kills
from .stream import Command, Refused, Stream
from .system import System
from .view import PEER

TIMEOUT_S = 1.0
LONGEST_TIMEOUT_S = 3.0
"""The cap on timeouts. A guard waits for up to four replies between two watchdog heartbeats."""
HANG_S = 3600
"""How long a thread waits for a hung server, so that its command is among the first ones to run."""


class Connection:
    """A connection that opens on demand, and reopens after an error.

    Its methods raise `OSError` if the server does not respond.

    Attributes:
        name: its name in `CLIENT LIST`.
        timeout_s: the reply timeout. It grows after a timeout, and shrinks with quick replies.
        inquires: it notices that it was abandoned. Each late reply then costs a new connection.
        was_abandoned: it has ended with `Abandoned` since its owner last reset this flag.
    """

    def __init__(
        self, config: Config, system: System, endpoint: tuple[str, int], login: Login
    ) -> None:
        self.name, self.timeout_s = PEER, TIMEOUT_S
        self.inquires, self.was_abandoned = True, False
        self._config, self._system, self.endpoint, self._login = config, system, endpoint, login
        self._is_redis = endpoint[1] == config.port
        self._cas = [config.ca]
        if config.ca and config.may_be_plain:
            self._cas.append("")
        self._stream: Stream | None = None
        self._inquiry: Inquiry | None = None

    @property
    def is_open(self) -> bool:
        return not self.wait_closed(0) and self._stream is not None

    def open(self, is_hurried: Callable[[], bool] = lambda: False) -> None:
        """Connect and log in, unless the connection is already open. `Stream` explains a hurry."""
        if not self.is_open:
            self._connect(is_hurried)

    def call(self, *command: object) -> Any:
        """Run a command and return its reply. Raise `Refused` for an error reply."""
        return checked(self.pipeline(command))[0]

    def pipeline(self, *commands: Command) -> list[Any]:
        """Run commands and return their replies. Error replies are returned as `Refused`."""
        self.open()
        self.send(*commands)
        with suppress(Abandoned):  # `open` could not see that it was closed
            return self.receive(len(commands))
        self.open()
        self.send(*commands)
        return self.receive(len(commands))

    def batch(self, *commands: Command) -> list[Any]:
        """Run commands without reconnecting; return their replies, or raise `Refused`.

        Redis runs the commands of one packet without interleaving others. `MULTI` is not an option:
        at `maxmemory`, Redis 7.0 and 7.2 reject every command in a transaction.
        """
        self.send(*commands)
        return checked(self.receive(len(commands)))

    def send(self, *commands: Command) -> None:
        """Send commands in one packet, without reconnecting.

        Every promotion closes the server's connections, so a decision made before it fails here.
        """
        try:
            self._open_stream().send(commands)
        except OSError:
            self.close()
            raise
        if self._inquiry:
            self._inquiry.expect_reply()

    def receive(self, count: int, extra_s: float = 0) -> list[Any]:
        """Read `count` replies, allowing `extra_s` more for a blocking command."""
        start_s = self._system.monotonic()
        try:
            replies = self._receive(count, self.timeout_s + extra_s)
        except OSError as error:
            self._fail(error)
            raise
        self._set_timeout(3 * (self._system.monotonic() - start_s - extra_s))
        return replies

    def wait_readable(self, timeout_s: float) -> bool:
        """Wait for a reply without reading it; return False if none has arrived in time."""
        try:
            return (self._inquiry or self._open_stream()).wait_readable(timeout_s)
        except Abandoned:
            self.close()
            self.was_abandoned = True
            raise

    def wait_closed(self, timeout_s: float) -> bool:
        """Sleep until the timeout; return True early if the server closes the connection.

        Sentinel closes a server's connections when it reconfigures it, which wakes the guard.
        """
        if not self._stream:
            self._system.sleep(timeout_s)
            return False
        if not self._stream.wait_closed(timeout_s):
            return False
        self.close()
        return True

    def close(self) -> None:
        """Close the connection and reset its name, which may not suit the next Redis process."""
        if self._stream:
            self._stream.close()
        self._stream, self._inquiry, self.name = None, None, PEER

    def _receive(self, count: int, timeout_s: float) -> list[Any]:
        if self._inquiry and not self.wait_readable(timeout_s):
            raise socket.timeout("timed out")
        return self._open_stream().receive(count, timeout_s)

    def _open_stream(self) -> Stream:
        if not self._stream:
            raise ConnectionError("the connection is closed")
        return self._stream

    def _set_timeout(self, timeout_s: float) -> None:
        self.timeout_s = min(max(TIMEOUT_S, timeout_s), LONGEST_TIMEOUT_S)

    def _fail(self, error: OSError) -> None:
        """Close the connection after an error, and double the timeout if it had expired."""
        self.close()
        if isinstance(error, socket.timeout):
            self._set_timeout(2 * self.timeout_s)

    def _connect(self, is_hurried: Callable[[], bool]) -> None:
        user, password = self._login
        commands: list[Command] = [
            ("AUTH", user or "default", password),
            ("CLIENT", "SETNAME", self.name),
        ]
        if self._is_redis:  # `maxmemory-clients` must not close it
            commands += [("CLIENT", "NO-EVICT", "on"), ("HELLO",)]
        try:
            self._stream = self._system.connect(
                self.endpoint, self._cas[0], self.timeout_s, is_hurried
            )
            sent_s = self._system.monotonic()
            self._stream.send(commands)
            login, *_, hello = self._stream.receive(len(commands), self.timeout_s)
            checked([login])
        except OSError as error:
            self._fail(error)
            self._cas.reverse()  # while TLS is being turned on or off, alternate between both
            raise
        if self.inquires and isinstance(hello, list):
            self._prepare_inquiry(pairs(hello), self._system.monotonic() - sent_s)

    def _prepare_inquiry(self, hello: Mapping[str, str], round_trip_s: float) -> None:
        """Watch for a crash of the guard's own server, and for kills that a server hides."""
        if self.endpoint[0] == self._config.address or hides_kills(hello["version"]):
            is_gone = partial(self._is_gone, hello["id"])
            self._inquiry = Inquiry(self._system, self._open_stream(), is_gone, round_trip_s)

    def _is_gone(self, client_id: str) -> bool:
        """Return True if a new connection proves that the server no longer has this client."""
        with closing(Connection(self._config, self._system, self.endpoint, self._login)) as new:
            new.inquires = False
            try:
                new.open()
                hello, clients = new.batch(("HELLO",), ("CLIENT", "LIST", "ID", client_id))
            except OSError as error:
                return isinstance(error, ConnectionRefusedError)
        return not clients or int(pairs(hello)["id"]) <= int(client_id)  # a restart reuses the IDs


def exchange(commands: Mapping[Connection, Sequence[Command]]) -> dict[Connection, list[Any]]:
    """Send commands on several connections at once, and return the replies by connection.

    Connections that fail or reply with an error are left out.
    """
    for connection, its_commands in commands.items():
        with suppress(OSError):
            connection.send(*its_commands)
    replies = {}
    for connection, its_commands in commands.items():
        with suppress(OSError):
            replies[connection] = checked(connection.receive(len(its_commands)))
    return replies


def checked(replies: list[Any]) -> list[Any]:
    """Return the replies, or raise the first error among them."""
    for reply in replies:
        if isinstance(reply, Refused):
            raise reply
    return replies


def pairs(reply: Sequence[str]) -> dict[str, str]:
    """Convert a reply of alternating names and values to a dictionary."""
    return dict(zip(reply[::2], reply[1::2]))
