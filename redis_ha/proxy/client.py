"""One client: its two sockets, its held replies, and back pressure in both directions."""

from __future__ import annotations

import socket
from collections import deque
from typing import TYPE_CHECKING

from .barrier import Batch
from .commands import NOTHING, WRITE
from .conversation import Conversation
from .loop import Channel, InternalError, ServerChannel
from .master import Master

if TYPE_CHECKING:
    from .router import Router

BUFFER_LIMIT = 256 * 1024
"""A socket is not read while so many of its bytes wait in the proxy."""
MAX_CONNECTING, MAX_IDLE_CONNECTING = 64, 8
"""Handshakes at the same time. Idle clients move slowly, so that they delay no request."""
CONNECT_S = 0.5
"""A connection attempt is repeated after this time. TCP would wait longer after an outage."""


class Client:
    """A connection from an application.

    `advance` does whatever is possible, and may be called at any time. The two handlers for data
    are its short cuts for the usual case.

    Attributes:
        active_s: when it last sent or received bytes.
    """

    _upstream: ServerChannel | None = None
    _master: Master | None = None
    """The master of its server connection, or of its last one."""
    _ca = ""
    _lost_s = 0.0
    _was_closed = False
    """That master has closed the connection outside of a planned change."""
    _unconfirmed: Master | None = None
    """The master that has answered its writes without a confirmation."""
    _waiting_s: float | None = None
    _is_linked = _needs_replay = _is_throttled = _has_passed_end = _is_closed = False
    _held_size = 0

    def __init__(self, router: Router, connection: socket.socket) -> None:
        self._router, self._loop = router, router.loop
        self._conversation = Conversation(router.carryover)
        self._held: deque[tuple[Batch, bytes]] = deque()
        self.active_s = self._loop.now_s
        downstream = self._downstream = Channel(self._loop, connection)
        downstream.on_data, downstream.on_ready = self._receive_requests, self.advance
        downstream.on_end = self._lose_client

    @property
    def is_quiet(self) -> bool:
        """True if it expects no reply that a planned change could cut off."""
        conversation = self._conversation
        return not (conversation.pending or self._must_finish) or conversation.is_blocked

    @property
    def _must_finish(self) -> bool:
        """True in a transaction that is too large to move. It may go on until the master pauses."""
        transaction = self._conversation.session.transaction
        return bool(transaction and not transaction.is_whole)

    def advance(self) -> None:
        """Move, connect, send, regulate and close, as far as each is due."""
        conversation, master = self._conversation, self._master
        if self._is_closed:
            return
        has_ended = master and self._upstream and master.ended_s is not None
        if master and has_ended and (master.is_gone or not conversation.pending):
            self._detach(has_hung=True)
        if conversation.is_refused:
            self._detach()
        if not (self._upstream or self._held or (conversation.is_over and not conversation.unsent)):
            self._attach()
        self._forward()
        if conversation.is_over and not conversation.unsent:
            self._finish()
        if not self._is_closed:
            self._regulate()
            self._track_wait()

    def stop(self) -> None:
        """Take no further requests, and close once the others have their replies."""
        self._conversation.is_over = True
        self.advance()

    def close(self) -> None:
        """Close both connections at once."""
        self._is_closed = True
        self._close_upstream()
        self._downstream.close()
        self._held.clear()
        self._router.remove(self, self._conversation.reason)

    def _receive_requests(self, data: bytes) -> None:
        conversation, master, upstream = self._conversation, self._master, self._upstream
        self.active_s = self._loop.now_s
        conversation.receive(data)
        if self._is_linked and master and upstream and not self._is_throttled:
            if data := conversation.take_requests(master.highest_effect, True):
                upstream.send(data)
            if not (conversation.unsent or conversation.is_over or upstream.backlog):
                return
        self.advance()

    def _receive_replies(self, data: bytes) -> None:
        conversation, downstream = self._conversation, self._downstream
        self.active_s = self._loop.now_s
        data, has_write = conversation.follow(data)
        if has_write or self._held:
            self._hold(data, has_write)
        elif data:
            downstream.send(data)
        is_usual = self._is_linked and not (conversation.is_over or conversation.is_refused)
        if not is_usual or conversation.unsent or downstream.backlog or self._is_throttled:
            self.advance()

    def _hold(self, data: bytes, has_write: bool) -> None:
        """Keep a reply until its write is confirmed, and all later replies behind it."""
        held, master = self._held, self._master
        if has_write and not self._router.confirms:
            self._unconfirmed, has_write = master, False
        if not (has_write or held):
            self._downstream.send(data)
            return
        batch = master.barrier.cover() if has_write and master else held[-1][0]
        if not held or batch is not held[-1][0]:
            batch.waiters.append(self._release)
        held.append((batch, data))
        self._held_size += len(data)
        if batch.is_lost:
            self._release()
        elif self._held_size > BUFFER_LIMIT:
            self._regulate()

    def _release(self) -> None:
        held, parts = self._held, []
        while held and held[0][0].is_confirmed:
            parts.append(held.popleft()[1])
        if data := b"".join(parts):
            self._held_size -= len(data)
            self._downstream.send(data)
        if held and held[0][0].is_lost:
            held.clear()
            self._abandon("its write was not confirmed")
        is_usual = self._is_linked and not (self._conversation.is_over or self._is_throttled)
        if not is_usual or self._downstream.backlog:
            self.advance()

    def _attach(self) -> None:
        master = self._router.master
        if not (master and master.is_open):
            return
        if master is self._master and master.checked_s <= self._lost_s:
            return  # it may be about to step down
        # While TLS is turned on or off, a server also closes connections of the wrong kind.
        if master is self._master and self._was_closed and self._ca == master.check.ca:
            self._abandon("the master has closed it")
        elif not self._has_its_writes(master):
            self._abandon("the new master may lack its unconfirmed writes")
        else:
            self._connect(master)

    def _connect(self, master: Master) -> None:
        is_urgent = self._conversation.unsent or self._master is None
        if len(master.connecting) >= (MAX_CONNECTING if is_urgent else MAX_IDLE_CONNECTING):
            return
        try:
            upstream = self._upstream = master.connect()
        except OSError:
            return
        self._needs_replay = self._master is not None
        self._master, self._was_closed, self._ca = master, False, master.check.ca
        self._unconfirmed = self._unconfirmed and master
        master.clients.add(self)
        master.connecting.add(self)
        upstream.on_data, upstream.on_ready = self._receive_replies, self.advance
        upstream.on_end = self._lose_server

    def _has_its_writes(self, master: Master) -> bool:
        """Return False if a master may lack writes that the client's next `WAIT` would confirm."""
        former = self._unconfirmed
        if former is None or former.first.identity == master.first.identity:
            return True
        return former.final is not None and master.first.has(former.final)

    def _forward(self) -> None:
        conversation, master, upstream = self._conversation, self._master, self._upstream
        if not (master and upstream and upstream.is_established):
            if master and upstream:
                self._limit_connect(master, upstream)
            return
        if self in master.connecting:
            master.connecting.remove(self)
            self._prepare(upstream)
        self._is_linked = not conversation.is_replaying
        if self._is_linked and conversation.unsent and len(upstream.backlog) < BUFFER_LIMIT:
            may_finish = self._must_finish and master.notices.step and master.ended_s is None
            highest_effect = WRITE if may_finish else master.highest_effect
            is_reading = len(self._downstream.backlog) < BUFFER_LIMIT
            if data := conversation.take_requests(highest_effect, is_reading):
                upstream.send(data)

    def _prepare(self, upstream: ServerChannel) -> None:
        """Send what has to succeed on a new connection before the client's requests follow."""
        if self._needs_replay and (replay := self._conversation.replay()):
            upstream.send(replay)
        elif self._router.config.may_be_plain:
            # A server that has just turned TLS on closes it, and a write could not be repeated.
            upstream.send(self._conversation.probe())

    def _limit_connect(self, master: Master, upstream: ServerChannel) -> None:
        is_late = not upstream.is_connected and self._loop.now_s - upstream.opened_s > CONNECT_S
        # A server that has just turned TLS off never answers the handshake.
        if is_late or self._ca != master.check.ca:
            self._detach()

    def _regulate(self) -> None:
        """Stop reading each socket while the other side does not take its bytes."""
        conversation, upstream = self._conversation, self._upstream
        requests_size = conversation.unsent_size + (len(upstream.backlog) if upstream else 0)
        takes_requests = requests_size < BUFFER_LIMIT
        takes_replies = self._held_size + len(self._downstream.backlog) <= BUFFER_LIMIT
        self._downstream.set_reading(takes_requests and not conversation.is_over)
        if upstream:
            upstream.set_reading(takes_replies)
        self._is_throttled = not (takes_requests and takes_replies)

    def _track_wait(self) -> None:
        """Be called again while it lacks a connection or has requests; give up after a time."""
        conversation, router, master = self._conversation, self._router, self._master
        is_done = conversation.is_over and not conversation.unsent
        if is_done or (self._is_linked and not conversation.unsent):
            router.waiting.pop(self, None)
            self._waiting_s = None
            return
        router.waiting[self] = None
        is_flowing = self._is_linked and master and master.highest_effect != NOTHING
        is_busy = self._is_throttled or conversation.is_window_full
        is_idle = master is not None and not conversation.unsent
        if is_idle or (is_flowing and is_busy and router.blocked_s is None):
            self._waiting_s = None
            return
        if self._waiting_s is None:
            self._waiting_s = self._loop.now_s
        if router.is_too_late(self._waiting_s, has_left=self._downstream.has_hung_up):
            conversation.end("no master has taken its commands in time")
            self.advance()

    def _finish(self) -> None:
        """Close once the last request has its reply."""
        conversation, upstream, master = self._conversation, self._upstream, self._master
        if self._is_linked and upstream and master:
            if conversation.may_never_reply and not self._has_passed_end:
                self._has_passed_end = True  # or a dead worker's blocking pop would swallow a job
                upstream.shut_down()
            if conversation.pending or self._has_passed_end:
                return
            if conversation.is_reusable and master.is_open:
                master.pool.put(upstream)
                self._upstream = None
        self._close_upstream()
        if conversation.farewell and not self._held:
            self._downstream.send(conversation.farewell)
            conversation.farewell = b""
        if not (self._held or self._downstream.backlog):
            self.close()

    def _lose_client(self, error: OSError | None) -> None:
        if isinstance(error, InternalError):
            self.close()
            return
        unsent = self._conversation.unsent
        if unsent and unsent[0].may_block:  # it would take a job that no worker gets
            self._conversation.end()
        self.stop()

    def _lose_server(self, error: OSError | None) -> None:
        master, upstream = self._master, self._upstream
        if isinstance(error, InternalError) or not (master and upstream):
            self.close()
            return
        is_paused = master.final is not None
        self._was_closed = upstream.is_established and not is_paused
        self._detach(is_paused=is_paused)
        self._router.check_soon()
        self.advance()

    def _detach(self, *, is_paused: bool = False, has_hung: bool = False) -> None:
        """Give up the server connection, and keep what can continue on another one."""
        self._close_upstream()
        self._lost_s = self._loop.now_s
        self._conversation.rewind(is_paused=is_paused, has_hung=has_hung)
        if self._has_passed_end:
            self._conversation.end()

    def _abandon(self, reason: str) -> None:
        """End the connection without any further reply."""
        self._close_upstream()
        self._conversation.end(reason)

    def _close_upstream(self) -> None:
        if self._upstream:
            self._upstream.close()
        if self._master:
            self._master.clients.discard(self)
            self._master.connecting.discard(self)
        self._upstream, self._is_linked = None, False
