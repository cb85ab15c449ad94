"""A client that shows the exact bytes of each reply, in RESP2 and RESP3."""

import select
import socket

from redis_ha.guard.stream import encode

TIMEOUT_S = 30
SILENCE_S = 0.6
"""Longer than any time after which the proxy treats a barrier as overdue or stalled."""


def packet(*commands: str) -> bytes:
    """Return commands whose words are separated by spaces."""
    return b"".join(encode(command.split()) for command in commands)


class RawClient:
    def __init__(self, address: tuple[str, int]) -> None:
        self.socket = socket.create_connection(address, TIMEOUT_S)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self._buffer = bytearray()

    def send(self, *commands: str) -> None:
        self.socket.sendall(packet(*commands))

    def call(self, *commands: str) -> bytes:
        """Send commands in one packet, and return all their replies."""
        self.send(*commands)
        return self.read(len(commands))

    def read(self, count: int = 1) -> bytes:
        """Return the next replies. Raise `ConnectionError` if the connection ends before."""
        return b"".join(self._read_value() for _ in range(count))

    def read_to_end(self) -> bytes:
        """Return all that arrives until the connection is closed."""
        try:
            while True:
                self._fill()
        except ConnectionError:
            return self._take(len(self._buffer))

    def is_silent(self, seconds: float = SILENCE_S) -> bool:
        """Return True if it gets no byte, and stays open."""
        return not (self._buffer or select.select([self.socket], [], [], seconds)[0])

    def close(self) -> None:
        self.socket.close()

    def _read_value(self) -> bytes:
        while (end := self._buffer.find(b"\r\n")) < 0:
            self._fill()
        line = self._take(end + 2)
        kind = line[:1]
        if kind in b"$=!" and int(line[1:]) >= 0:
            return line + self._take(int(line[1:]) + 2)
        if kind in b"*~>%|":
            return line + self.read(int(line[1:]) * (2 if kind in b"%|" else 1) + (kind == b"|"))
        return line

    def _take(self, size: int) -> bytes:
        while len(self._buffer) < size:
            self._fill()
        data = bytes(self._buffer[:size])
        del self._buffer[:size]
        return data

    def _fill(self) -> None:
        data = self.socket.recv(1 << 20)
        if not data:
            raise ConnectionResetError("closed")
        self._buffer += data
