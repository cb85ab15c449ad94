"""Match one client's requests with their replies, and decide what may be sent again. No I/O."""

from __future__ import annotations

import re
from collections import deque

from . import commands
from .carryover import Carryover
from .commands import IS_FULL, READ, RESET, WRITE
from .replies import ReplyScanner
from .requests import COPY_LIMIT, Request, RequestParser
from .session import NULLS, Session, WrongResult

MAX_PENDING = 20_000
"""Beyond so many unanswered requests that are not plain, a conversation becomes opaque."""
MAX_ARGUMENT_BYTES = 1024
REPLY_BYTES = 64
"""So much of a reply shows an error, a null or a cursor."""
QUEUED = b"+QUEUED\r\n"
_UNBLOCKED = re.compile(rb"-UNBLOCKED force unblock|-REDIRECT ").match
_REFUSED = re.compile(rb"-(READONLY|MASTERDOWN|NOREPLICAS|REDIRECT) ").match


class Conversation:
    """The requests that a client has sent, until they have their replies.

    Attributes:
        unsent: requests that the server has not got.
        pending: requests that it has got, and not answered.
        is_opaque: its replies are no longer matched. All that follow a write count as writes.
        is_over: it takes no further requests.
        is_refused: a former master has refused the pending requests, so they have not run.
        is_replaying: the session is being restored on a new connection.
        farewell: the error with which the connection ends.
        reason: why the proxy has ended it; empty if the client has.
    """

    is_opaque = is_over = is_refused = is_replaying = _has_opaque_write = False
    _is_cut = False
    """The rest of a large request has been dropped."""
    unsent_size = _copy_size = _replay_errors = 0
    farewell = _tail = b""
    reason = ""

    def __init__(self, carryover: Carryover) -> None:
        self.session = Session(carryover)
        self.unsent: deque[Request] = deque()
        self.pending: deque[Request] = deque()
        self._parser, self._scanner = RequestParser(), ReplyScanner()

    @property
    def is_window_full(self) -> bool:
        """True if further requests should wait for replies, so that the connection can move.

        Those behind a blocking command could otherwise run at any time, even during a change.
        """
        is_behind_block = self.pending and self.pending[-1].may_block and not self.is_over
        return self._copy_size > COPY_LIMIT or bool(is_behind_block)

    @property
    def is_blocked(self) -> bool:
        """True if the next reply is that of a blocking command."""
        if not self.pending or self.session.transaction or self._scanner.missing:
            return False
        return self.pending[0].may_block

    @property
    def may_never_reply(self) -> bool:
        return self.is_opaque or self.is_blocked or self._is_cut or self._parser.is_streaming

    @property
    def is_reusable(self) -> bool:
        """True if its server connection can serve another client after `RESET`."""
        is_busy = self.pending or self.is_opaque or self._tail or self._parser.is_streaming
        return not is_busy and self.session.is_reusable

    def receive(self, data: bytes) -> None:
        """Take bytes from the client."""
        for request in self._parser.feed(data):
            self.unsent.append(request)
            self.unsent_size += len(request.data)
        if error := self._parser.error:
            problem = str(error).replace("\r", " ").replace("\n", " ")
            self.farewell = b"-ERR Protocol error: %s\r\n" % problem.encode("latin-1")
            self.is_over = True

    def end(self, reason: str = "") -> None:
        """Drop the unsent requests, and take no further ones."""
        self._is_cut |= any(not request.count for request in self.unsent)
        self.unsent.clear()
        self.unsent_size, self.farewell = 0, b""
        self.reason = self.reason if self.is_over else reason
        self.is_over = True

    def take_requests(self, highest_effect: int, is_reading: bool) -> bytes:
        """Return the bytes that may go to the server now.

        A full window stops them only while the client reads: some send a whole pipeline first.
        """
        unsent = self.unsent
        parts: list[bytes] = []
        while unsent and (request := unsent[0]).effect <= highest_effect:
            size = len(request.data)
            if self.pending and is_reading and request.count and self.is_window_full:
                break
            if request.name and not self._prepare(request):
                break
            unsent.popleft()
            self.unsent_size -= size
            parts.append(request.data)
            if self.is_opaque or self._copy_size > COPY_LIMIT or not request.is_whole:
                self._expect_without_copy(request)
            else:
                self.pending.append(request)
                self._copy_size += len(request.data)
        return b"".join(parts)

    def follow(self, data: bytes) -> tuple[bytes, bool]:
        """Take bytes from the server; return those for the client, and whether to confirm them."""
        if self._tail:
            data, self._tail = self._tail + data, b""
        scanner, pending = self._scanner, self.pending
        parts: list[bytes] = []
        start, size, has_write = 0, len(data), False
        while start < size and not self.is_refused:
            if self.is_opaque:
                return b"".join((*parts, data[start:])), has_write or self._has_opaque_write
            request = pending[0] if pending else None
            end, count = scanner.scan(
                data, start, request.count - request.answered if request else 1
            )
            part = data[start:end]
            if not part:
                self._tail = data[start:]
                break
            if request and not scanner.is_event:
                part, is_write = self._answer(request, part, count)
                has_write |= is_write
            elif not scanner.is_event:  # such as the error of a server at `maxclients`
                self._become_opaque()
            parts.append(part)
            start = end
        return b"".join(parts), has_write

    def rewind(self, *, is_paused: bool, has_hung: bool) -> None:
        """Make the pending requests unsent again, or end if it cannot continue elsewhere.

        Args:
            is_paused: the server was paused, so it has not served a blocking command.
            has_hung: it has stopped answering.
        """
        if self.is_replaying:
            self.pending.clear()
        has_not_run = self.is_refused or (is_paused and self.is_blocked)
        if not self._can_move():
            self.end("its state cannot move")
        elif not (has_not_run or self._can_repeat(has_hung=has_hung)):
            self.end("a command may have run")
        else:
            self._requeue(is_repeated=not (has_not_run and self.is_blocked))
        self.pending.clear()
        self._scanner, self._tail, self._copy_size = ReplyScanner(), b"", 0
        self.is_refused = self.is_replaying = False

    def replay(self) -> bytes:
        """Return the commands that restore the session. Their replies do not reach the client."""
        return self._send_first(*self.session.move())

    def probe(self) -> bytes:
        """Return a command that tests a new connection without a login, in place of a replay."""
        return self._send_first(Request(RESET, READ), errors=0)

    def _send_first(self, request: Request, errors: int) -> bytes:
        """Let the client's requests wait until this one has its replies, with so many errors."""
        self._replay_errors = errors
        if request.count:
            self.pending.append(request)
            self.is_replaying = True
        return request.data

    def _prepare(self, request: Request) -> bool:
        is_cut = not request.is_whole and (
            request.name not in commands.SCRIPTS or not request.args[1:]
        )
        if is_cut or request.name in commands.IRREGULAR:
            self._become_opaque()
        try:
            if self.is_opaque and (self.session.has_lost_state or self._is_moved_wait(request)):
                raise WrongResult
            return is_cut or self.session.prepare(request, is_settled=not self.pending)
        except WrongResult:
            self.end("a command needs what only the former master had")
            return False

    def _is_moved_wait(self, request: Request) -> bool:
        return self.session.has_moved and request.name in commands.WAITS

    def _expect_without_copy(self, request: Request) -> None:
        request.data, request.is_whole = b"", False
        is_large = self._copy_size > COPY_LIMIT and sum(map(len, request.args)) > MAX_ARGUMENT_BYTES
        if is_large or len(self.pending) > MAX_PENDING:
            self._become_opaque()
        last = self.pending[-1] if self.pending else None
        if self.is_opaque:
            self._has_opaque_write |= request.effect == WRITE
        elif last and not (last.is_whole or last.name or request.name):
            last.count += request.count
            last.effect = max(last.effect, request.effect)
        elif request.count:
            self.pending.append(request)

    def _become_opaque(self) -> None:
        self._has_opaque_write |= any(request.effect == WRITE for request in self.pending)
        self.pending.clear()
        self.is_opaque, self._copy_size = True, 0

    def _answer(self, request: Request, part: bytes, count: int) -> tuple[bytes, bool]:
        """Take a part of a request's replies; return it for the client, and whether to confirm."""
        errors, session = self._scanner.errors, self.session
        if errors and count == 1 and self._is_refusal(request, part):
            self.is_refused = True
            return b"", False
        request.answered += count
        if errors:
            request.errors += errors
        if self.is_replaying:
            self._check_replay(request, part)
            return b"", False
        is_write = request.effect == WRITE
        if request.name or session.transaction:
            return self._answer_followed(request, part, is_write=is_write)
        if request.answered == request.count:
            self.pending.popleft()
            self._copy_size -= len(request.data)
        return part, is_write

    def _answer_followed(
        self, request: Request, part: bytes, *, is_write: bool
    ) -> tuple[bytes, bool]:
        session = self.session
        request.reply += part[: REPLY_BYTES - len(request.reply)]
        is_queued = bool(session.transaction) and part == QUEUED * (len(part) // len(QUEUED))
        is_empty = request.name in commands.BLOCKING and request.reply in NULLS
        if request.answered == request.count:
            self._complete(request, is_queued=is_queued)
        if request.substitute and not request.errors:
            part = request.substitute
        elif self._is_moved_wait(request):
            part = session.limit_replicas(part)
        return part, is_write and not (is_queued or is_empty)

    def _complete(self, request: Request, *, is_queued: bool) -> None:
        self.pending.popleft()
        self._copy_size -= len(request.data)
        if is_queued and request.name in commands.SUBSCRIPTIONS:
            self._become_opaque()
        elif further := self.session.record(request):
            confirmations = Request(b"", READ, further)
            confirmations.is_whole = False
            self.pending.appendleft(confirmations)
        self._scanner.is_subscribed = self.session.is_subscribed_in_resp2
        if self.session.has_quit or (request.substitute and request.errors):
            self.session.is_pinned = True
            self.end()

    def _check_replay(self, request: Request, reply: bytes) -> None:
        if request.answered == request.count:
            self.pending.clear()
            self.is_replaying = False
            if request.data == RESET:
                self._check_probe(reply)
            elif request.errors != self._replay_errors:
                self.session.is_pinned = True
                self.end("the master has refused its login or its state")

    def _check_probe(self, reply: bytes) -> None:
        """Pass on the error at `maxclients`. Any other shows that the connection works."""
        if reply.startswith(f"-{IS_FULL}".encode()):
            self.session.is_pinned = True
            self.end("the master has closed it")
            self.farewell = reply

    def _is_refusal(self, request: Request, reply: bytes) -> bool:
        """Return True if a reply proves that no pending request has run, and they can move."""
        if self.is_replaying or not self._can_move():
            return False
        if self.is_blocked and _UNBLOCKED(reply):  # the server ignores what follows
            return True
        is_last = len(self.pending) == request.count - request.answered == 1
        may_have_begun = request.name and request.name not in commands.BLOCKING
        return is_last and not (may_have_begun or request.is_repeated) and bool(_REFUSED(reply))

    def _can_move(self) -> bool:
        if self.is_opaque or self._scanner.missing or not self.session.is_movable:
            return False
        return all(
            request.is_whole and not (request.name == b"XREAD" and b"$" in request.args)
            for request in self.pending
        )

    def _can_repeat(self, *, has_hung: bool) -> bool:
        """Return True if the pending requests have changed nothing, even if they have run."""
        highest_effect = READ if has_hung else commands.SLOW_READ
        is_queued = bool(self.session.transaction)
        for request in self.pending:
            is_queued &= request.name not in commands.TRANSACTION_ENDS
            if request.is_repeated or (request.effect > highest_effect and not is_queued):
                return False
        return True

    def _requeue(self, *, is_repeated: bool) -> None:
        if self.pending and self.pending[0].answered:
            self.session.record(self.pending[0].split_answered())
        for request in reversed(self.pending):
            request.is_repeated |= is_repeated
            self.unsent.appendleft(request)
            self.unsent_size += len(request.data)
