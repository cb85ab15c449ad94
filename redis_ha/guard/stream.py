"""The Redis protocol on a socket, with or without TLS."""

from __future__ import annotations

import errno
import os
import select
import socket
import time
from collections.abc import Callable, Sequence
from contextlib import ExitStack
from functools import lru_cache
from pathlib import Path
from typing import TYPE_CHECKING, Any, BinaryIO

if TYPE_CHECKING:
    import ssl

CONNECT_S = 1.0
"""The connect timeout. It never grows: the kernel accepts connections even for a slow server."""
SYN_S = 0.05
"""The interval between connection attempts in a hurry. TCP repeats a lost SYN only after 1 s."""
Command = Sequence[object]


class Refused(OSError):
    """An error reply."""


class Stream:
    """An open connection. Its methods raise `OSError` if it fails.

    Args:
        ca: the CA certificate file; empty without TLS.
        timeout_s: the timeout of the TLS handshake.
        is_hurried: while it returns True, TCP connections race. Only the winner gets a handshake.
    """

    def __init__(
        self, endpoint: tuple[str, int], ca: str, timeout_s: float, is_hurried: Callable[[], bool]
    ) -> None:
        plain = _connect(endpoint, is_hurried)
        plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        plain.settimeout(timeout_s)
        self._socket = _encrypt(plain, ca) if ca else plain
        self._file = self._socket.makefile("rb")

    def send(self, commands: Sequence[Command]) -> None:
        """Send commands in one packet."""
        self._socket.sendall(b"".join(map(encode, commands)))

    def receive(self, count: int, timeout_s: float) -> list[Any]:
        """Read `count` replies. Error replies are returned as `Refused`."""
        self._socket.settimeout(timeout_s)
        return [read_reply(self._file) for _ in range(count)]

    def wait_readable(self, timeout_s: float) -> bool:
        """Wait for a reply or for the server to close the connection; False on a timeout."""
        readable, _, _ = select.select([self._socket], [], [], timeout_s)
        return bool(readable)

    def wait_closed(self, timeout_s: float) -> bool:
        """Wait for the server to close the connection. Call it only when no reply is pending."""
        return self.wait_readable(timeout_s)

    def close(self) -> None:
        """Close the connection."""
        self._file.close()
        self._socket.close()


def _connect(endpoint: tuple[str, int], is_hurried: Callable[[], bool]) -> socket.socket:
    """Return the first TCP connection that is established, and close the other attempts."""
    family, *_, address = socket.getaddrinfo(*endpoint, type=socket.SOCK_STREAM)[0]
    deadline_s = time.monotonic() + CONNECT_S
    attempts: list[socket.socket] = []
    with ExitStack() as stack:
        while not attempts or time.monotonic() < deadline_s:
            if not attempts or is_hurried():
                attempts.append(stack.enter_context(socket.socket(family)))
                attempts[-1].settimeout(0)
                _check(attempts[-1].connect_ex(address))
            ready: list[socket.socket] = select.select([], attempts, [], SYN_S)[1]
            if ready:
                _check(ready[0].getsockopt(socket.SOL_SOCKET, socket.SO_ERROR))
                return ready[0].dup()
    raise socket.timeout("timed out")


def _check(code: int) -> None:
    if code not in (0, errno.EINPROGRESS):
        raise OSError(code, os.strerror(code))


def _encrypt(plain: socket.socket, ca: str) -> socket.socket:
    with plain:
        return tls_context(ca).wrap_socket(plain)


def tls_context(ca: str) -> ssl.SSLContext:
    """Return the context that trusts the certificates which a file has now."""
    return _context(Path(ca).read_text(encoding="ascii"))


@lru_cache(maxsize=1)
def _context(trusted: str) -> ssl.SSLContext:
    import ssl  # imported late, because it takes 5 MB of memory

    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False  # Redis servers do not check each other's names either
    context.load_verify_locations(cadata=trusted)
    return context


def encode(command: Command) -> bytes:
    """Return a command as it is sent."""
    words = [
        word if isinstance(word, bytes) else str(word).encode(errors="surrogateescape")
        for word in command
    ]
    return b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(w), w) for w in words)


def read_reply(stream: BinaryIO) -> Any:
    """Read one reply in RESP2. Raise `ConnectionError` if the stream ends before it does."""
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
        return [read_reply(stream) for _ in range(int(text))]
    data = stream.read(int(text) + 2)
    if len(data) < int(text) + 2:
        raise ConnectionError("the server has closed the connection")
    return data[:-2].decode(errors="surrogateescape")
