"""Split a client's bytes into requests.

The parser accepts no request that Redis could read differently, and rewrites inline commands. So
both always agree on the commands that they have seen.
"""

from __future__ import annotations

import re
from functools import lru_cache

from redis_ha.guard.stream import encode

from .commands import CONTAINERS, NOTHING, PLAIN, SCRIPTS, effect_of, timeout_position

COPY_LIMIT = 256 * 1024
"""A larger request is forwarded in pieces as it arrives."""
MAX_INLINE = 64 * 1024
"""As in Redis."""
MAX_NAME = 256
MAX_HEADER = 16
MAX_CACHED = 256
ARRAY, STRING = b"*$"
_HEAD = re.compile(rb"\*\d{1,10}\r\n\$\d{1,3}\r\n[^\r\n]{0,%d}\r\n" % MAX_NAME).match
_ARRAY_HEADER = re.compile(rb"\*(0|-?[1-9]\d{0,9})\r\n").match
_STRING_HEADER = re.compile(rb"\$(0|[1-9]\d{0,9})\r\n").match
_WORD = re.compile(
    rb"""\s*(?=\S)([^ \t\r\n"']*)(?:(?:"((?:\\.|[^"\\])*)"|'((?:\\'|\\(?!')|[^'\\])*)')(?!\S)"""
    rb"""|(?![^ \t\r\n]))""",
    re.DOTALL,
).match
_ESCAPE = re.compile(rb"\\x([0-9a-fA-F]{2})|\\(.)", re.DOTALL)
_ESCAPED = {b"n": b"\n", b"r": b"\r", b"t": b"\t", b"b": b"\b", b"a": b"\a"}


class ProtocolError(Exception):
    """Bytes that are not the protocol. The message is the one that Redis has for them."""


class Request:
    """One command, a run of plain commands, or a further piece of a large command.

    Attributes:
        count: the number of its replies. A further piece has none.
        name: the name of a command that is not plain; otherwise empty.
        args: the words of such a command. Of a script, only the first two.
        is_whole: `data` has all of it, so it can be sent again.
        answered, errors: how many replies have arrived, and how many of them were errors.
        reply: the beginning of the reply to a command with a name.
        sent_s: when a blocking command was first sent.
        substitute: the reply that the client gets instead of the server's.
        is_repeated: it has been sent a second time.
    """

    name = reply = substitute = b""
    args: tuple[bytes, ...] = ()
    is_whole, is_repeated, may_block = True, False, False
    answered = errors = 0
    sent_s = 0.0

    def __init__(self, data: bytes, effect: int, count: int = 1) -> None:
        self.data, self.effect, self.count = data, effect, count

    def split_answered(self) -> Request:
        """Remove the commands of a run that have their replies, and return them."""
        end = 0
        for _ in range(self.answered):
            end = _read_words(self.data, end)[1]
        first = Request(self.data[:end], self.effect, self.answered)
        first.errors = self.errors
        self.data, self.count = self.data[end:], self.count - self.answered
        self.answered = self.errors = 0
        return first


class RequestParser:
    """The parser of one connection.

    Attributes:
        is_streaming: a large request has been returned in part.
        error: why it has stopped. It must not be fed again.
    """

    is_streaming = False
    error: ProtocolError | None = None
    _tail = b""
    """An incomplete header, or an incomplete inline command."""
    _missing = _overhang = 0
    """The strings of an open request that have not begun, and the rest of the one that has."""

    def __init__(self) -> None:
        self._open = bytearray()

    def feed(self, data: bytes) -> list[Request]:
        """Return the requests that these bytes complete, up to the first error."""
        requests: list[Request] = []
        if self._tail:
            data, self._tail = self._tail + data, b""
        try:
            position = self._continue(data, 0, requests) if self._missing or self._overhang else 0
            while position < len(data):
                end = _read_complete(data, position, requests)
                position = end if end > position else self._read_other(data, position, requests)
        except ProtocolError as error:
            self.error = error
        return requests

    def _read_other(self, data: bytes, start: int, requests: list[Request]) -> int:
        """Read a request that is unusual, or not complete; return the position after it."""
        if data[start] != ARRAY:
            return self._read_inline(data, start, requests)
        header = _ARRAY_HEADER(data, start)
        if not header:
            self._keep_header(data[start:], "invalid multibulk length")
            return len(data)
        if int(header[1]) <= 0:  # Redis ignores it
            return header.end()
        self._open += header[0]
        self._missing = int(header[1])
        return self._continue(data, header.end(), requests)

    def _continue(self, data: bytes, start: int, requests: list[Request]) -> int:
        """Read on in the open request; return the position after it, or the end of the data."""
        end, self._missing = _skip_strings(data, start + self._overhang, self._missing)
        self._overhang = max(end - len(data), 0)
        is_complete = not (self._missing or self._overhang)
        if self._missing and end < len(data):
            if data[end] != STRING:
                raise ProtocolError(f"expected '$', got '{chr(data[end])}'")
            self._keep_header(data[end:], "invalid bulk length")
        if self.is_streaming:
            requests.append(_piece(data[start:end]))
        else:
            self._open += data[start:end]
            self._release_open(requests, is_complete=is_complete)
        self.is_streaming &= not is_complete
        return end if is_complete else len(data)

    def _release_open(self, requests: list[Request], *, is_complete: bool) -> None:
        if is_complete or len(self._open) + self._overhang > COPY_LIMIT:
            request = _classify(bytes(self._open))
            request.is_whole, self.is_streaming = is_complete, True
            requests.append(request)
            self._open.clear()

    def _keep_header(self, rest: bytes, problem: str) -> None:
        if len(rest) > MAX_HEADER or b"\n" in rest:
            raise ProtocolError(problem)
        self._tail = rest

    def _read_inline(self, data: bytes, start: int, requests: list[Request]) -> int:
        end = data.find(b"\n", start) + 1
        if (end or len(data)) - start > MAX_INLINE:
            raise ProtocolError("too big inline request")
        if not end:
            self._tail = data[start:]
            return len(data)
        if words := _split_inline(data[start:end].rstrip()):
            requests.append(_classify(encode(words)))
        return end


def _read_complete(data: bytes, start: int, requests: list[Request]) -> int:
    """Read a run of plain commands, or one other command; return where the request ends."""
    position, size, count, highest = start, len(data), 0, NOTHING
    while position < size and (head := _HEAD(data, position)):
        effect, missing = _read_head(head[0])
        if effect is None or (count and not effect):
            break
        end, missing = _skip_strings(data, head.end(), missing)
        if missing or end > size:
            break
        if not effect:
            requests.append(_classify(data[start:end]))
            return end
        position, count = end, count + 1
        if effect > highest:  # noqa: PLR1730 - `max` takes five times as long
            highest = effect
    if count:
        requests.append(Request(data[start:position], highest, count))
    return position


@lru_cache(maxsize=1024)
def _read_head(head: bytes) -> tuple[int | None, int]:
    """Return the effect of a command and the number of its arguments, from its beginning.

    The effect is `NOTHING` if the command is not plain, and None if its beginning is not valid.
    """
    array, _, name, _ = head.split(b"\r\n")
    count = int(array[1:])
    is_valid = count > 0 and head == b"*%d\r\n$%d\r\n%s\r\n" % (count, len(name), name)
    return PLAIN.get(name.upper(), NOTHING) if is_valid else None, count - 1


def _skip_strings(data: bytes, position: int, count: int) -> tuple[int, int]:
    """Return the position after some strings, which may be past the data, and how many remain."""
    while count and (header := _STRING_HEADER(data, position)):
        position = header.end() + int(header[1]) + 2
        count -= 1
    return position, count


def _read_words(data: bytes, start: int, limit: int = COPY_LIMIT) -> tuple[list[bytes], int]:
    """Return the first complete words of a valid request, and the position after them."""
    position, words = data.index(b"\n", start) + 1, []
    for _ in range(min(int(data[start + 1 : position]), limit)):
        header = _STRING_HEADER(data, position)
        if not header or (position := header.end() + int(header[1]) + 2) > len(data):
            break
        words.append(data[header.end() : position - 2])
    return words, position


def _classify(data: bytes) -> Request:
    """Return the request for one command. Of a large one, `data` may be the beginning."""
    describe = _describe_cached if len(data) <= MAX_CACHED else _describe
    effect, name, args, may_block = describe(data)
    request = Request(data, effect)
    request.name, request.args, request.may_block = name, args, may_block
    return request


def _describe(data: bytes) -> tuple[int, bytes, tuple[bytes, ...], bool]:
    """Return a command's effect, name and words, and whether it may block, as in `Request`."""
    words = _read_words(data, 0, 2)[0] or [b"?"]
    name = words[0].upper().replace(b"|", b"?") or b"?"
    if name in CONTAINERS:
        name = b"|".join((name, *words[1:])).upper()
    if name in PLAIN:
        return PLAIN[name], b"", (), False
    args = tuple(words if name in SCRIPTS else _read_words(data, 0)[0])
    return effect_of(name), name, args, timeout_position(name, args) is not None


_describe_cached = lru_cache(maxsize=256)(_describe)
"""All connections of an application begin with the same commands."""


def _piece(data: bytes) -> Request:
    request = Request(data, NOTHING, 0)
    request.is_whole = False
    return request


def _split_inline(line: bytes) -> list[bytes]:
    """Return the words of an inline command, with the quoting rules of Redis."""
    position, words = 0, []
    while position < len(line):
        word = _WORD(line, position)
        if not word:
            raise ProtocolError("unbalanced quotes in request")
        bare, double, single = word.groups(b"")
        words.append(bare + _ESCAPE.sub(_unescape, double) + single.replace(b"\\'", b"'"))
        position = word.end()
    return words


def _unescape(escape: re.Match[bytes]) -> bytes:
    return bytes([int(escape[1], 16)]) if escape[1] else _ESCAPED.get(escape[2], escape[2])
