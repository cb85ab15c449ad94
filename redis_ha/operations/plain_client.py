"""Send one command without redis-cli, and format the replies as that program does.

redis-py connects, logs in and sends. Its parser is of no use here: it drops the difference between
a status and a string, which redis-cli shows.
"""

import os
import re
import socket
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import IO, cast

import redis

from redis_ha.errors import RedisHaError, Unreachable

STATUS, ERROR, INTEGER, STRING, ARRAY, NIL = b"+", b"-", b":", b"$", b"*", b"_"
LABELS = {STATUS: b"", ERROR: b"(error) ", INTEGER: b"(integer) ", NIL: b"(nil)"}
STREAMING = ("monitor", "subscribe", "psubscribe", "ssubscribe")
"""The commands whose replies do not end."""
REPORTS = re.compile(
    r"(?i)(info|lolwut|client (list|info)|memory (doctor|malloc-stats)|latency (doctor|graph))\b"
)
"""The commands whose reply is a text for people, which is not quoted in a terminal either."""
ESCAPES = {
    **{byte: rf"\x{byte:02x}" for byte in (*range(32), *range(127, 256))},
    **str.maketrans({"\n": r"\n", "\r": r"\r", "\t": r"\t", "\a": r"\a", "\b": r"\b"}),
    **str.maketrans({'"': r"\"", "\\": r"\\"}),
}


@dataclass(frozen=True)
class Reply:
    """A reply in RESP2. An array has items, and the other kinds have a value."""

    kind: bytes
    value: bytes = b""
    items: Sequence["Reply"] = ()


def send(client: redis.Redis, args: Sequence[str], *, is_terminal: bool) -> Iterator[bytes]:
    """Send a command once, and yield the output for each reply. It may block without a limit.

    Raises:
        Unreachable: the connection was lost.
    """
    connection = client.connection_pool.get_connection()
    connection.send_command(*map(os.fsencode, args))  # type: ignore[no-untyped-call]
    server = cast("socket.socket", connection._sock)
    server.settimeout(None)
    is_report = REPORTS.match(" ".join(args))
    with server.makefile("rb") as stream:
        while True:
            reply = _read(stream)
            if is_report:
                yield _raw(reply)
            else:
                yield b"\n".join(_annotated(reply) if is_terminal else [_raw(reply)]) + b"\n"
            if reply.kind == ERROR or args[0].lower() not in STREAMING:
                return


def _read(stream: IO[bytes]) -> Reply:
    line = _read_line(stream)
    kind, value = line[:1], line[1:]
    if kind in (STATUS, ERROR, INTEGER):
        return Reply(kind, value)
    if kind not in (STRING, ARRAY):
        raise RedisHaError("only redis-cli can show this reply, because it is not in RESP2")
    if (length := int(value)) < 0:
        return Reply(NIL)
    if kind == STRING:
        return Reply(kind, _read_line(stream, length))
    return Reply(kind, items=[_read(stream) for _ in range(length)])


def _read_line(stream: IO[bytes], length: int = 0) -> bytes:
    """Read a line, whose first `length` bytes may include line breaks."""
    with suppress(OSError):
        start, end = stream.read(length), stream.readline()
        if end.endswith(b"\n"):
            return start + end.removesuffix(b"\r\n")
    raise Unreachable(
        "the connection to the master was lost",
        fix="the command may have run, so check that before you repeat a write",
    )


def _raw(reply: Reply) -> bytes:
    """Return the output for a pipe."""
    if reply.kind == ARRAY:
        return b"\n".join(map(_raw, reply.items))
    return reply.value + b"\n" if reply.kind == ERROR else reply.value


def _annotated(reply: Reply) -> Iterator[bytes]:
    """Yield the lines for a terminal."""
    if reply.kind in LABELS:
        yield LABELS[reply.kind] + reply.value
    elif reply.kind == STRING:
        yield f'"{reply.value.decode("latin-1").translate(ESCAPES)}"'.encode()
    elif not reply.items:
        yield b"(empty array)"
    width = len(str(len(reply.items)))
    for number, item in enumerate(reply.items, 1):
        prefix = f"{number:>{width}}) ".encode()
        for line in _annotated(item):
            yield prefix + line
            prefix = b" " * len(prefix)
