"""A binary-safe Redis client. `aof` parses the commands in files."""

from __future__ import annotations

import re
import socket
from collections.abc import Iterable, Sequence
from typing import IO, Any

Command = Sequence[object]


class Refused(OSError):
    """An error reply."""


class Client:
    """A connection to a server. All methods raise `OSError` if it does not answer."""

    def __init__(self, connection: socket.socket) -> None:
        self._connection, self._replies = connection, connection.makefile("rb")

    def call(self, *command: object) -> Any:
        """Return the reply to a command, or raise it as `Refused`."""
        return self.pipeline([command])[0]

    def pipeline(self, commands: Sequence[Command]) -> list[Any]:
        """Return the replies to commands, or raise the first error among them."""
        self._connection.sendall(encode(commands))
        replies = [self.receive() for _ in commands]
        for reply in replies:
            if isinstance(reply, Refused):
                raise reply
        return replies

    def stream(self, *command: object) -> IO[bytes]:
        """Send a command, and return the stream with its raw reply."""
        self._connection.sendall(encode([command]))
        return self._replies

    def receive(self) -> Any:
        """Return the next reply. An error is returned as `Refused`."""
        line = self._replies.readline()
        kind, text = line[:1], line[1:-2]
        if not line.endswith(b"\r\n"):
            raise ConnectionError("the server has closed the connection")
        if kind == b"+":
            return text
        if kind == b"-":
            return Refused(text.decode(errors="replace"))
        number = int(text)
        if kind == b":":
            return number
        if number < 0:
            return None
        if kind == b"*":
            return [self.receive() for _ in range(number)]
        value = self._replies.read(number + 2)
        if len(value) < number + 2:
            raise ConnectionError("the server has closed the connection")
        return value[:-2]

    def info(self, *sections: str) -> dict[str, str]:
        text = self.call("INFO", *sections).decode(errors="replace")
        return dict(re.findall(r"^(\w+):(.*)\r$", text, re.MULTILINE))

    def close(self) -> None:
        self._replies.close()
        self._connection.close()


def encode(commands: Iterable[Command]) -> bytes:
    """Encode commands in the Redis protocol."""
    parts = []
    for command in commands:
        parts.append(b"*%d\r\n" % len(command))
        for arg in command:
            data = arg if isinstance(arg, bytes) else str(arg).encode()
            parts.append(b"$%d\r\n%s\r\n" % (len(data), data))
    return b"".join(parts)
