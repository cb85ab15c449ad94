"""A small client for Redis and Sentinel."""

from __future__ import annotations

import select
import socket
from collections.abc import Sequence
from functools import lru_cache
from pathlib import Path
from typing import TYPE_CHECKING, Any, BinaryIO

from .config import Config, Login
from .view import NAME

if TYPE_CHECKING:
    import ssl

TIMEOUT_S = 1.0
PEER = f"{NAME}-peer"
Command = Sequence[object]


class Refused(OSError):
    """An error reply."""


class Connection:
    """A connection that opens when it is needed, and again after an error."""

    def __init__(self, config: Config, address: str, port: int, login: Login) -> None:
        self.name = PEER
        self._config, self._place, self._login = config, (address, port), login
        self._kinds = [True] * bool(config.ca) + [False] * config.may_be_plain
        self._open: tuple[socket.socket, BinaryIO] | None = None

    def call(self, *command: object) -> Any:
        """Return the reply to a command.

        Raises:
            OSError: the server does not answer, or refuses.
        """
        return checked(self.pipeline(command))[0]

    def pipeline(self, *commands: Command) -> list[Any]:
        """Return the replies to commands. An error reply is returned as `Refused`.

        Raises:
            OSError: the server does not answer.
        """
        self.send(*commands)
        return self.receive(len(commands))

    def send(self, *commands: Command) -> None:
        """Send commands in one packet, without waiting for their replies."""
        if self.wait_closed(0) or not self._open:
            self._connect()
        self.write(commands)

    def write(self, commands: Sequence[Command]) -> None:
        """Send them only on the connection that is open: a later failover closes it."""
        try:
            self._parts()[0].sendall(b"".join(map(_encode, commands)))
        except OSError:
            self.close()
            raise

    def transaction(self, *commands: Command) -> None:
        """Run commands without others in between, and only on the connection that is open.

        Raises:
            OSError: it is closed, as after a promotion, or the server refuses.
        """
        self.write((("MULTI",), *commands, ("EXEC",)))
        checked(checked(self.receive(len(commands) + 2))[-1])

    def receive(self, count: int) -> list[Any]:
        """Return the next replies."""
        try:
            return [_read(self._parts()[1]) for _ in range(count)]
        except OSError:
            self.close()
            raise

    def wait_closed(self, timeout_s: float) -> bool:
        """Wait; return early if the server closes the connection, as Sentinel makes it do."""
        if not select.select(self._open[:1] if self._open else [], [], [], timeout_s)[0]:
            return False
        self.close()
        return True

    def close(self) -> None:
        """Close it if it is open. Its name may not be true for the next server process."""
        for part in self._open or ():
            part.close()
        self._open, self.name = None, PEER

    def _parts(self) -> tuple[socket.socket, BinaryIO]:
        if not self._open:
            raise ConnectionError("the connection is closed")
        return self._open

    def _connect(self) -> None:
        """While TLS is turned on or off, a failure makes the next attempt use the other kind."""
        user, password = self._login
        try:
            plain = socket.create_connection(self._place, TIMEOUT_S)
            plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            stream = _encrypt(plain, self._config.ca) if self._kinds[0] else plain
            self._open = stream, stream.makefile("rb")
            commands = [("AUTH", user or "default", password), ("CLIENT", "SETNAME", self.name)]
            if self._place[1] == self._config.port:  # `maxmemory-clients` must not close it
                commands.append(("CLIENT", "NO-EVICT", "on"))
            self.write(commands)
            checked(self.receive(len(commands))[:1])
        except OSError:
            self.close()
            self._kinds.reverse()
            raise


def checked(replies: list[Any]) -> list[Any]:
    """Return replies, or raise the first error among them."""
    for reply in replies:
        if isinstance(reply, Refused):
            raise reply
    return replies


def pairs(reply: Sequence[str]) -> dict[str, str]:
    """Return the names and values that alternate in a reply."""
    return dict(zip(reply[::2], reply[1::2]))


def _encrypt(plain: socket.socket, ca: str) -> socket.socket:
    with plain:
        return _context(Path(ca).read_text(encoding="ascii")).wrap_socket(plain)


@lru_cache(maxsize=1)
def _context(trusted: str) -> ssl.SSLContext:
    import ssl  # needs 5 MB

    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False  # like the servers among each other
    context.load_verify_locations(cadata=trusted)
    return context


def _encode(command: Command) -> bytes:
    words = [str(word).encode(errors="surrogateescape") for word in command]
    return b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(w), w) for w in words)


def _read(stream: BinaryIO) -> Any:
    line = stream.readline()
    kind, text = line[:1], line[1:-2].decode(errors="replace")
    if not line.endswith(b"\r\n") or kind not in b"+-:$*":
        raise ConnectionError("the server has closed the connection")
    if kind == b"-":
        return Refused(text)
    if kind in b"+:":
        return text
    if text == "-1":
        return None
    if kind == b"*":
        return [_read(stream) for _ in range(int(text))]
    data = stream.read(int(text) + 2)
    if len(data) < int(text) + 2:
        raise ConnectionError("the server has closed the connection")
    return data[:-2].decode(errors="surrogateescape")
