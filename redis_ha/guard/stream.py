"""The Redis protocol on a socket, with or without TLS."""

from __future__ import annotations

import select
import socket
from collections.abc import Sequence
from functools import lru_cache
from pathlib import Path
from typing import TYPE_CHECKING, Any, BinaryIO

if TYPE_CHECKING:
    import ssl

CONNECT_S = 1.0
"""The connect timeout. It never grows: the kernel accepts connections even for a slow server."""
Command = Sequence[object]


class Refused(OSError):
    """An error reply."""


class Stream:
    """An open connection. Its methods raise `OSError` if it fails.

    Args:
        ca: the CA certificate file; empty without TLS.
        timeout_s: the timeout of the TLS handshake.
    """

    def __init__(self, endpoint: tuple[str, int], ca: str, timeout_s: float) -> None:
        plain = socket.create_connection(endpoint, CONNECT_S)
        plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        plain.settimeout(timeout_s)
        self._socket = _encrypt(plain, ca) if ca else plain
        self._file = self._socket.makefile("rb")

    def send(self, commands: Sequence[Command]) -> None:
        """Send commands in one packet."""
        self._socket.sendall(b"".join(map(_encode, commands)))

    def receive(self, count: int, timeout_s: float) -> list[Any]:
        """Read `count` replies. Error replies are returned as `Refused`."""
        self._socket.settimeout(timeout_s)
        return [_read(self._file) for _ in range(count)]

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


def _encrypt(plain: socket.socket, ca: str) -> socket.socket:
    with plain:
        return _context(Path(ca).read_text(encoding="ascii")).wrap_socket(plain)


@lru_cache(maxsize=1)
def _context(trusted: str) -> ssl.SSLContext:
    import ssl  # imported late, because it takes 5 MB of memory

    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False  # Redis servers do not check each other's names either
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
