"""The event loop, and sockets that never block. With asyncio, a request took a third longer."""

from __future__ import annotations

import errno
import logging
import os
import select
import socket
import ssl
import time
import traceback
from collections.abc import Callable
from select import EPOLLIN, EPOLLOUT, EPOLLRDHUP

from redis_ha.guard.stream import tls_context

from .config import Server

READ_BYTES = 120 * 1024
LONGEST_TURN_S = 0.25
WOULD_BLOCK = (BlockingIOError, ssl.SSLWantReadError, ssl.SSLWantWriteError)


def ignore(*_: object) -> None:
    """Do nothing."""


class Loop:
    """Calls a handler for each socket that is ready.

    Attributes:
        now_s: the time of this turn. It skips stalls of the process, so they make no server late.
        buffer: serves all reads. A new one for each, cut to its content, would fragment the heap.
    """

    def __init__(self) -> None:
        self.epoll = select.epoll()
        self.handlers: dict[int, Callable[[int], None]] = {}
        self.buffer = memoryview(bytearray(READ_BYTES))
        self.now_s = self._real_s = time.monotonic()

    def turn(self, timeout_s: float) -> None:
        """Wait for events, and handle them."""
        ready, handlers = self.epoll.poll(timeout_s, 256), self.handlers
        real_s = time.monotonic()
        elapsed_s, self._real_s = real_s - self._real_s, real_s
        self.now_s += elapsed_s if elapsed_s < LONGEST_TURN_S else LONGEST_TURN_S
        for descriptor, events in ready:
            if descriptor in handlers:
                handlers[descriptor](events)

    def watch(self, descriptor: int, events: int, handler: Callable[[int], None]) -> None:
        """Change the events of a socket. Without any, epoll would still report its errors."""
        if not events:
            if self.handlers.pop(descriptor, None):
                self.epoll.unregister(descriptor)
        elif descriptor in self.handlers:
            self.epoll.modify(descriptor, events)
        else:
            self.epoll.register(descriptor, events)
            self.handlers[descriptor] = handler


class Channel:
    """A connection that buffers what it cannot send yet. Only the loop calls its callbacks.

    Attributes:
        on_data: gets the bytes that arrive.
        on_ready: is called when it is established, and when its backlog has been sent.
        on_end: is called once the peer has closed its side, with the error if there was one.
        is_connected: TCP is established, and `is_established` TLS too.
        has_hung_up: the peer has closed its side, perhaps behind unread bytes.
    """

    is_connected = is_established = is_reading = True
    has_hung_up = _has_ended = _must_shut_down = False
    _events = 0

    def __init__(self, loop: Loop, connection: socket.socket) -> None:
        self._loop, self._socket, self._descriptor = loop, connection, connection.fileno()
        self.on_data: Callable[[bytes], None] = ignore
        self.on_ready: Callable[[], None] = ignore
        self.on_end: Callable[[OSError | None], None] = ignore
        self.backlog = bytearray()
        connection.setblocking(False)
        self._watch(EPOLLIN)

    def send(self, data: bytes) -> None:
        """Send bytes, now or later. After an error they are dropped, and reading reports it."""
        if self.backlog or not self.is_established:
            self.backlog += data
            return
        try:
            sent = self._socket.send(data)
        except WOULD_BLOCK:
            sent = 0
        except OSError:
            return
        if sent < len(data):
            self.backlog += memoryview(data)[sent:]
            self._flush()

    def set_reading(self, is_reading: bool) -> None:
        """Start or stop reading."""
        if is_reading is not self.is_reading:
            self.is_reading = is_reading
            self._update_events()

    def shut_down(self) -> None:
        """Close this side, after the backlog."""
        self._must_shut_down = True
        self._flush()

    def close(self) -> None:
        """Close it at once."""
        self._loop.handlers.pop(self._descriptor, None)
        self._socket.close()
        self._descriptor, self._has_ended = -1, True
        self.on_data = self.on_ready = self.on_end = ignore
        self.backlog.clear()

    def _handle(self, events: int) -> None:
        try:
            if events != EPOLLIN and not self._handle_other(events):
                return
            buffer = self._loop.buffer
            try:
                size = self._socket.recv_into(buffer)
            except WOULD_BLOCK:
                return
            except OSError as error:
                self._end(error)
                return
            if size:
                self.on_data(buffer[:size].tobytes())
            else:
                self._end(None)
        except Exception as error:  # a defect ends one connection. Its message might show data.
            frames = "".join(traceback.format_tb(error.__traceback__))
            logging.error("closing a connection after %s:\n%s", type(error).__name__, frames)
            self._end(InternalError())

    def _handle_other(self, events: int) -> bool:
        """Handle events besides data; return True if it should be read too."""
        if events & ~(EPOLLIN | EPOLLOUT) and not self.is_reading:
            self.has_hung_up = True
        self._flush()
        if not self.backlog:
            self.on_ready()
        return bool(events & ~EPOLLOUT) and self.is_reading and not self._has_ended

    def _flush(self) -> None:
        try:
            while self.backlog:
                del self.backlog[: self._socket.send(self.backlog)]
            if self._must_shut_down:  # the method of `SSLSocket` would also end the decryption
                socket.socket.shutdown(self._socket, socket.SHUT_WR)
        except WOULD_BLOCK:
            pass
        except OSError:
            self.backlog.clear()
        self._update_events()

    def _end(self, error: OSError | None) -> None:
        self._has_ended = self.has_hung_up = True
        self.on_end(error)
        self._update_events()

    def _update_events(self) -> None:
        if self._has_ended or (self.has_hung_up and not self.is_reading):
            events = 0
        else:
            events = EPOLLIN if self.is_reading else EPOLLRDHUP
        if self.is_established:
            self._watch(events | (EPOLLOUT if self.backlog else 0))

    def _watch(self, events: int) -> None:
        if events != self._events and self._descriptor >= 0:
            self._events = events
            self._loop.watch(self._descriptor, events, self._handle)


class InternalError(OSError):
    """A callback has failed, so its state cannot be trusted."""


class ServerChannel(Channel):
    """A connection to a server, with TLS if there is a CA file.

    Raises:
        OSError: it cannot even begin to connect.
    """

    is_connected = is_established = False

    def __init__(self, loop: Loop, server: Server, ca: str) -> None:
        self._context = tls_context(ca) if ca else None
        connection = socket.socket(socket.AF_INET6 if ":" in server.address else socket.AF_INET)
        set_options(connection)
        super().__init__(loop, connection)
        self.opened_s = loop.now_s
        code = connection.connect_ex((server.address, server.port))
        if code not in (0, errno.EINPROGRESS):
            self.close()
            raise OSError(code, os.strerror(code))
        self._watch(EPOLLOUT)

    def _watch(self, events: int) -> None:
        super()._watch(events)
        if not self.is_established:
            self._loop.handlers[self._descriptor] = self._establish

    def _establish(self, _: int) -> None:
        try:
            self._shake_hands()
        except (BlockingIOError, ssl.SSLWantWriteError):
            self._watch(EPOLLOUT)
        except ssl.SSLWantReadError:
            self._watch(EPOLLIN)
        except OSError as error:
            self._end(error)
        else:
            self.is_established = True
            self._loop.handlers[self._descriptor] = self._handle
            self._handle(EPOLLOUT)

    def _shake_hands(self) -> None:
        if not self.is_connected:
            self._socket.send(b"")  # raises the error of the connection attempt
            self.is_connected = True
            if self._context:
                self._socket = self._context.wrap_socket(
                    self._socket, do_handshake_on_connect=False
                )
        if isinstance(self._socket, ssl.SSLSocket):
            self._socket.do_handshake()


def set_options(connection: socket.socket) -> None:
    """Send at once, and notice a dead peer. Accepted sockets inherit both from their listener."""
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
