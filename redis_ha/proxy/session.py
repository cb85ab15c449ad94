"""The state of a client's connection in Redis, and how it continues on another connection.

It changes only with the server's replies, so it has exactly what the server has accepted.
"""

from __future__ import annotations

import re
import time
from collections.abc import Callable, Iterator
from contextlib import suppress

from redis_ha.guard.stream import encode

from . import commands
from .carryover import Carryover
from .requests import COPY_LIMIT, Request

MAX_SCRIPTS = 256
"""A connection that has used more scripts does not move."""
SHORTEST_TIMEOUT_S = 0.01
NULLS = (b"*-1\r\n", b"$-1\r\n", b"_\r\n")
_NEXT_CURSOR = re.compile(rb"\*2\r\n\$\d+\r\n(\d+)\r\n").match
_HELLO_OPTIONS = {b"AUTH": ((b"AUTH",), 2), b"SETNAME": ((b"CLIENT", b"SETNAME"), 1)}
"""The command with the same effect, and the number of its arguments."""


class WrongResult(Exception):
    """After a move, a command would not mean what the client expects."""


class Transaction:
    """The commands that `MULTI` has queued. Beyond a limit, they are not kept."""

    def __init__(self) -> None:
        self.requests: list[Request] = []
        self.is_aborted, self.is_whole, self._size = False, True, 0

    def add(self, request: Request) -> None:
        self._size += len(request.data)
        # Whether these two abort a transaction depends on the version.
        is_doubtful = request.name in (b"MULTI", b"WATCH")
        self.is_whole &= request.is_whole and self._size <= COPY_LIMIT and not is_doubtful
        self.is_aborted |= request.errors > 0
        if self.is_whole:
            self.requests.append(request)

    def replay(self) -> Iterator[Request]:
        yield _command(b"MULTI")
        if self.is_aborted:
            yield _command(b"GET")  # it is refused without a key
        else:
            yield from self.requests


class Session:
    """One client's login, settings, transaction, subscriptions, scripts and cursor.

    Attributes:
        is_pinned: it has state that cannot be restored.
        has_moved: it has continued on another connection.
    """

    transaction: Transaction | None = None
    is_pinned = has_moved = has_quit = False
    _is_watching = _is_watch_lost = _has_lasting_setting = False
    _cursor: int | None = None

    def __init__(self, carryover: Carryover) -> None:
        self._carryover = carryover
        self._settings: dict[bytes, tuple[bytes, ...]] = {}
        self._channels: dict[bytes, set[bytes]] = {}
        self._scripts: set[bytes] = set()
        self._lost_scripts: set[bytes] = set()

    @property
    def is_movable(self) -> bool:
        if self.transaction and not (self.transaction.is_whole and self._knows_its_scripts()):
            return False
        return not (self.is_pinned or self._channels or self.has_quit)

    @property
    def is_reusable(self) -> bool:
        """True if `RESET` leaves nothing of it."""
        return not (self.is_pinned or self._channels or self.has_quit or self._has_lasting_setting)

    @property
    def has_lost_state(self) -> bool:
        return self._is_watch_lost or bool(self._lost_scripts)

    @property
    def is_resp3(self) -> bool:
        return self._settings.get(b"HELLO") == (b"HELLO", b"3")

    @property
    def is_subscribed_in_resp2(self) -> bool:
        return bool(self._channels) and not self.is_resp3

    def move(self) -> tuple[Request, int]:
        """Return the commands that restore it on a new connection, and how many of them fail."""
        texts = self._carryover.scripts.texts
        self.has_moved, self._cursor = True, None
        self._is_watch_lost = self._is_watching
        self._lost_scripts = self._scripts - texts.keys()
        # In this order, the login is first.
        requests = [_command(*self._settings[key]) for key in sorted(self._settings)]
        requests += [_command(b"SCRIPT", b"LOAD", texts[key]) for key in self._scripts & {*texts}]
        requests += self.transaction.replay() if self.transaction else ()
        data = b"".join(request.data for request in requests)
        replay = Request(data, commands.READ, sum(request.count for request in requests))
        return replay, int(bool(self.transaction and self.transaction.is_aborted))

    def prepare(self, request: Request, *, is_settled: bool) -> bool:
        """Adapt a command to what a move has changed; return False if it has to wait.

        Args:
            is_settled: all earlier commands have their replies.
        """
        name = request.name
        if name in commands.CURSORS:
            self._restart_stale_scan(request)
        elif name in commands.BLOCKING:
            _shorten_timeout(request)
        if not self.has_moved:
            return True
        if name in commands.WAITS:
            return self._may_wait(request)
        is_exec = name == b"EXEC" and self._is_watch_lost
        lacks_script = name in commands.SCRIPTS_BY_DIGEST and _digest(request) in self._lost_scripts
        if (is_exec or lacks_script) and is_settled and self.transaction:
            if lacks_script:
                raise WrongResult
            self._discard_instead(request, self.transaction)
        return is_settled or not (is_exec or lacks_script)

    def record(self, request: Request) -> int:
        """Record a request that has its replies; return how many more a subscription gets."""
        name = request.name
        if self.transaction and name not in commands.TRANSACTION_ENDS:
            self._enqueue(request, self.transaction)
        elif name == b"EXEC":
            self._end_transaction(request)
        elif name in commands.SCRIPTS:
            self._use_script(request)
        elif request.errors:
            if self.transaction:  # `DISCARD` was refused
                self.transaction.is_aborted = True
        elif name in commands.SUBSCRIPTIONS:
            return self._subscribe(request)
        elif name and name not in commands.BLOCKING:
            _RECORDERS.get(name, Session._pin)(self, request)
        return 0

    def limit_replicas(self, reply: bytes) -> bytes:
        """Correct a reply to `WAIT`: the new master does not know this client's earlier writes."""
        if not reply.startswith(b":"):
            return reply
        return b":%d\r\n" % min(int(reply[1:]), self._carryover.synced_replicas)

    def _enqueue(self, request: Request, transaction: Transaction) -> None:
        transaction.add(request)
        if request.name in commands.SCRIPTS:
            self._use_script(request)
        elif request.name and request.name not in commands.BLOCKING and not transaction.is_whole:
            self.is_pinned = True  # its effect on the connection is lost with the copy

    def _may_wait(self, request: Request) -> bool:
        if request.name == b"WAITAOF":
            raise WrongResult
        with suppress(IndexError, ValueError):  # the server reports it
            is_behind = self._carryover.synced_replicas < int(request.args[1])
            return not (is_behind and self._carryover.is_master_new)
        return True

    def _discard_instead(self, request: Request, transaction: Transaction) -> None:
        """Let `EXEC` fail as if a watched key had changed. An aborted one fails by itself."""
        if not transaction.is_aborted and len(request.args) == 1:
            request.data, request.effect = encode([b"DISCARD"]), commands.READ
            request.substitute = b"_\r\n" if self.is_resp3 else b"*-1\r\n"

    def _restart_stale_scan(self, request: Request) -> None:
        cursor = hash(_with_cursor(request))
        if cursor != self._cursor and self._carryover.cursors.take_stale(cursor):
            request.args = _with_cursor(request, b"0")
            request.data = encode(request.args)

    def _knows_its_scripts(self) -> bool:
        return self._scripts <= self._carryover.scripts.texts.keys()

    def _end_transaction(self, request: Request) -> None:
        transaction, self.transaction = self.transaction, None
        if not transaction:
            return
        self._unwatch(request)
        if request.reply.startswith(b"*") and request.reply not in NULLS:
            for queued in transaction.requests:
                self.record(queued)

    def _discard(self, request: Request) -> None:
        self.transaction = None
        self._unwatch(request)

    def _watch(self, _: Request) -> None:
        self._is_watching = True

    def _unwatch(self, _: Request) -> None:
        self._is_watching = self._is_watch_lost = False

    def _reset(self, request: Request) -> None:
        self._discard(request)
        self._channels.clear()
        kept = (b"CLIENT|CAPA", b"CLIENT|SETINFO")
        self._settings = {key: args for key, args in self._settings.items() if key.startswith(kept)}

    def _quit(self, _: Request) -> None:
        self.has_quit = True

    def _pin(self, _: Request) -> None:
        self.is_pinned = True

    def _set(self, request: Request) -> None:
        attribute = (
            b"".join(request.args[2:3]).upper() if request.name == b"CLIENT|SETINFO" else b""
        )
        self._settings[request.name + attribute] = request.args
        self._has_lasting_setting |= request.name in commands.LASTING_SETTINGS

    def _hello(self, request: Request) -> None:
        if len(request.args) > 1:
            self._settings[b"HELLO"] = (b"HELLO", request.args[1])
        options = request.args[2:]
        while options and options[0].upper() in _HELLO_OPTIONS:
            command, count = _HELLO_OPTIONS[options[0].upper()]
            self._settings[b"|".join(command)] = (*command, *options[1 : 1 + count])
            options = options[1 + count :]
        self.is_pinned |= bool(options)

    def _subscribe(self, request: Request) -> int:
        kind, names = request.name.replace(b"UN", b""), request.args[1:]
        channels = self._channels.pop(kind, set())
        count = len(names or channels)
        if request.name in commands.SUBSCRIBING:
            channels.update(names)
        else:
            channels.difference_update(names or [*channels])
        if channels:
            self._channels[kind] = channels
        return max(count - 1, 0)

    def _scan(self, request: Request) -> None:
        match = _NEXT_CURSOR(request.reply)
        is_open = match and match[1] != b"0"
        self._cursor = hash(_with_cursor(request, match[1])) if match and is_open else None
        self._carryover.cursors.advance(hash(_with_cursor(request)), self._cursor)

    def _use_script(self, request: Request) -> None:
        if request.name in commands.SCRIPTS_BY_DIGEST:
            self._add_script(_digest(request))
        elif not request.reply.startswith((b"-NOAUTH", b"-NOPERM", b"-ERR Error compiling")):
            self._load_script(request)

    def _load_script(self, request: Request) -> None:
        self._add_script(self._carryover.scripts.add(request.args[-1]))

    def _test_scripts(self, request: Request) -> None:
        for digest in request.args[2:]:
            self._add_script(digest.lower())

    def _add_script(self, digest: bytes) -> None:
        """Record a script whose presence on this server the client knows."""
        self._lost_scripts.discard(digest)
        if len(self._scripts) < MAX_SCRIPTS:
            self._scripts.add(digest[:40])
        else:
            self.is_pinned = True

    def _flush_scripts(self, _: Request) -> None:
        self._scripts.clear()
        self._lost_scripts.clear()


_RECORDERS: dict[bytes, Callable[[Session, Request], None]] = {
    **dict.fromkeys((b"AUTH", *commands.SETTINGS, *commands.LASTING_SETTINGS), Session._set),
    **dict.fromkeys(commands.CURSORS, Session._scan),
    b"HELLO": Session._hello,
    b"MULTI": lambda session, _: setattr(session, "transaction", Transaction()),
    b"DISCARD": Session._discard,
    b"WATCH": Session._watch,
    b"UNWATCH": Session._unwatch,
    b"RESET": Session._reset,
    b"QUIT": Session._quit,
    b"SCRIPT|LOAD": Session._load_script,
    b"SCRIPT|EXISTS": Session._test_scripts,
    b"SCRIPT|FLUSH": Session._flush_scripts,
}
"""How each command that has succeeded changes a session. Any other one pins it."""


def _command(*words: bytes) -> Request:
    return Request(encode(words), commands.READ)


def _digest(request: Request) -> bytes:
    return request.args[-1].lower()


def _with_cursor(request: Request, cursor: bytes | None = None) -> tuple[bytes, ...]:
    """Return the words of a scan, with its own cursor or another one."""
    position, args = commands.CURSORS[request.name], request.args
    middle = (cursor,) if cursor else args[position : position + 1]
    return (request.name, *args[1:position], *middle, *args[position + 1 :])


def _shorten_timeout(request: Request) -> None:
    """Let a blocking command that is sent again wait only for the rest of its time."""
    if not request.sent_s:
        request.sent_s = time.monotonic()
        return
    position, args = commands.timeout_position(request.name, request.args), [*request.args]
    units = 1000 if request.name in commands.WAITS | commands.STREAM_READS else 1
    with suppress(ValueError, OverflowError):  # the server reports it
        if position is not None and (timeout_s := float(args[position]) / units) > 0:
            rest_s = max(timeout_s - (time.monotonic() - request.sent_s), SHORTEST_TIMEOUT_S)
            args[position] = b"%.3f" % rest_s if units == 1 else b"%d" % (rest_s * units)
            request.data = encode(args)
