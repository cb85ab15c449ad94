"""Find where a server's replies end, in RESP2 and RESP3, without building any objects."""

from __future__ import annotations

import re

RUN = 16
"""So many short values are skipped at once, by a regular expression."""
MAX_SHORT = 300
MAX_LINE = 1024
"""An incomplete line up to this length is left for the next scan."""
ERROR, ARRAY, PUSH = b"-*>"
_STRINGS = frozenset(b"$=!")
_AGGREGATES = {
    **dict.fromkeys(b"*~", (1, 0)),
    ord("%"): (2, 0),
    ord("|"): (2, 1),
    PUSH: (1, 1),
}
"""The values for each counted element, and 1 if the aggregate only precedes the expected value."""
_FIRST_WORD = re.compile(rb".\d+\r\n.*\r\n(.*)\r\n").match


def _short_string(digits: bytes) -> bytes:
    """Return a pattern for the rest of a string whose length begins with these digits."""
    options = [rb"\r\n.{%d}" % (int(digits) + 2)] if digits else []
    for digit in b"0123456789" if digits != b"0" else b"":
        if int(longer := digits + bytes([digit])) < MAX_SHORT:
            options.append(bytes([digit]) + _short_string(longer))
    return b"(?:%s)" % b"|".join(options)


_SHORT_VALUES = re.compile(
    rb"(?:\$%s|\$-1\r\n|[+:,#_][^\n]*\n){%d}" % (_short_string(b""), RUN), re.DOTALL
).match


class ReplyScanner:
    """The position in one connection's replies.

    Attributes:
        is_subscribed: the connection is subscribed in RESP2, where messages look like replies.
        is_event: the last scan has read a message or another push, and no reply.
        errors: the error replies that the last scan has found.
        missing: the values that the open reply still lacks; 0 between replies.
    """

    is_subscribed = is_event = False
    errors = missing = 0
    _overhang = 0
    """The rest of the open string, or -1 in a long line."""

    def scan(self, data: bytes, start: int, limit: int) -> tuple[int, int]:
        """Read up to `limit` replies, or one event; return the position and the completed replies.

        The position is `start` only if more bytes are needed.
        """
        position, size, count = start, len(data), 0
        self.errors = 0
        if self.missing:
            position = self._skip_values(data, self._skip_overhang(data, position))
            return position, int(not (self.missing or self.is_event))
        self.is_event = False
        while count < limit and position < size:
            kind = data[position]
            if kind == PUSH or (kind == ARRAY and self.is_subscribed):
                return (position, count) if count else self._scan_push(data, position)
            if not count % RUN and limit - count >= RUN and (run := _SHORT_VALUES(data, position)):
                position, count = run.end(), count + RUN
                continue
            self.missing = 1
            end = self._skip_values(data, position)
            if end == position:
                self.missing = 0
                break
            position = end
            self.errors += kind == ERROR
            if self.missing:
                break
            count += 1
        return position, count

    def _scan_push(self, data: bytes, start: int) -> tuple[int, int]:
        """Read a push. Those that confirm a subscription or a ping are replies."""
        first = _FIRST_WORD(data, start)
        if not first:
            return start, 0
        self.is_event = not first[1].endswith((b"subscribe", b"pong"))
        position = data.index(b"\n", start) + 1
        self.missing = int(data[start + 1 : position])
        position = self._skip_values(data, position)
        return position, int(not (self.missing or self.is_event))

    def _skip_overhang(self, data: bytes, position: int) -> int:
        if not self._overhang:
            return position
        if self._overhang > 0:
            end = position + self._overhang
            self._overhang = max(end - len(data), 0)
        elif end := data.find(b"\n", position) + 1:
            self._overhang = 0
        if self._overhang:
            return len(data)
        self.missing -= 1
        return end

    def _skip_values(self, data: bytes, position: int) -> int:  # noqa: C901 - the hottest loop
        """Skip the missing values, as far as the data go."""
        missing, size, retry_at = self.missing, len(data), 0
        while missing and position < size:
            if missing >= RUN and position >= retry_at:
                if run := _SHORT_VALUES(data, position):
                    position, missing = run.end(), missing - RUN
                    continue
                retry_at = position + MAX_SHORT
            end = data.find(b"\n", position) + 1
            if not end:
                if size - position > MAX_LINE:
                    position, self._overhang = size, -1
                break
            kind = data[position]
            if kind in _STRINGS:
                length = int(data[position + 1 : end])
                end += length + 2 if length >= 0 else 0
            elif kind in _AGGREGATES:
                factor, extra = _AGGREGATES[kind]
                missing += factor * max(int(data[position + 1 : end]), 0) + extra
            if end > size:
                position, self._overhang = size, end - size
                break
            position, missing = end, missing - 1
        self.missing = missing
        return position
