"""A connection of the proxy's own, to a Redis or a Sentinel."""

from __future__ import annotations

import io
from collections import deque
from collections.abc import Callable
from typing import Any

from redis_ha.guard.config import Login
from redis_ha.guard.stream import Refused, encode, read_reply
from redis_ha.guard.view import NAME as GUARD

from .config import Server
from .loop import Loop, ServerChannel, ignore

NAME = f"{GUARD}-proxy"
"""With this prefix, it does not count as an application."""
MAX_REPLY_BYTES = 64 * 1024
"""Only a client that redirects `CLIENT TRACKING` to a subscription can cause a longer one."""
Replies = list[Any]


class Link:
    """A connection that logs in, and calls a function with the replies to each packet.

    Attributes:
        on_message: gets the replies that no request expects.
        on_close: gets the error with which it has ended by itself.
        is_open: it has not ended. It may still be connecting.
    """

    def __init__(self, loop: Loop, server: Server, ca: str, login: Login, name: str = NAME) -> None:
        self.ca, self.login, self.opened_s = ca, login, loop.now_s
        self.on_message: Callable[[Any], None] = ignore
        self.on_close: Callable[[OSError], None] = ignore
        self.is_open = True
        self._expected: deque[tuple[int, Callable[[Replies], None]]] = deque()
        self._replies: Replies = []
        self._tail = b""
        self._channel = ServerChannel(loop, server, ca)
        self._channel.on_data, self._channel.on_end = self._receive, self._fail
        commands = (
            ("AUTH", login.user or "default", login.password),
            ("CLIENT", "SETNAME", name),
            ("CLIENT", "NO-EVICT", "on"),  # a Sentinel refuses it, and needs none
        )
        self.request(b"".join(map(encode, commands)), len(commands), self._check_login)

    @property
    def is_connected(self) -> bool:
        return self._channel.is_connected

    @property
    def is_busy(self) -> bool:
        return bool(self._expected)

    def request(self, packet: bytes, count: int, callback: Callable[[Replies], None]) -> None:
        """Send encoded commands. Error replies are passed as `Refused`."""
        self._expected.append((count, callback))
        self._channel.send(packet)

    def send(self, packet: bytes) -> None:
        """Send encoded commands whose replies count as messages."""
        self._channel.send(packet)

    def close(self) -> None:
        """Close it, without any further callback."""
        self.is_open = False
        self._channel.close()
        self._expected.clear()
        # The callbacks refer to this link, and such a cycle would wait for the garbage collector.
        self.on_message = self.on_close = ignore

    def _receive(self, data: bytes) -> None:
        data = self._tail + data
        stream, position = io.BytesIO(data), 0
        while self.is_open and position < len(data):
            try:
                reply = read_reply(stream)
            except ConnectionError:
                break
            position = stream.tell()
            self._dispatch(reply)
        self._tail = data[position:]
        if self.is_open and len(self._tail) > MAX_REPLY_BYTES:
            self._fail(ConnectionError("its reply is too long"))

    def _dispatch(self, reply: object) -> None:
        if not self._expected:
            self.on_message(reply)
            return
        self._replies.append(reply)
        if len(self._replies) == self._expected[0][0]:
            replies, self._replies = self._replies, []
            self._expected.popleft()[1](replies)

    def _check_login(self, replies: Replies) -> None:
        if isinstance(replies[0], Refused):
            self._fail(replies[0])

    def _fail(self, error: OSError | None) -> None:
        on_close = self.on_close
        self.close()
        # At `maxclients`, a server sends its error and closes the connection.
        refusals = (reply for reply in self._replies if isinstance(reply, Refused))
        on_close(next(refusals, error or ConnectionError("it has closed the connection")))
