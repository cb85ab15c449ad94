"""Save the data of a running Redis by a diskless sync, for which the server needs no folder.

`redis-cli --rdb` does not name its version, so Valkey 9 would send it an older format, and fail on
data that this format lacks. This module runs on nodes: Python 3.9, standard library only.
"""

from __future__ import annotations

import json
import os
import re
import shutil
import socket
import ssl
import sys
from io import BufferedRWPair
from pathlib import Path
from typing import IO, Any

SILENCE_S = 60
CHUNK = 1 << 20
START = b"$EOF:"
"""Followed by the mark with which the snapshot ends."""


class Failure(Exception):
    """There is no complete snapshot."""


def save(path: Path, server: dict[str, Any]) -> None:
    """Write a snapshot to a private file.

    Half of the free space stays for Redis, which still appends to its deleted files.

    Args:
        server: its `address` and `port`, the words of its `login`, and its `ca` file if it has TLS.
    """
    draft, room = path.with_name(f"{path.name}.part"), shutil.disk_usage(path.parent).free // 2
    try:
        with _connect(server) as connection, connection.makefile("rwb") as stream:
            mark = _start_sync(stream, server["login"])
            draft.touch(mode=0o600)
            with draft.open("wb") as file:
                _receive(stream, mark, file, room)
        draft.rename(path)
    finally:
        draft.unlink(missing_ok=True)
    folder = os.open(path.parent, os.O_RDONLY)
    os.fsync(folder)
    os.close(folder)


def _connect(server: dict[str, Any]) -> socket.socket:
    connection = socket.create_connection((server["address"], server["port"]), SILENCE_S)
    if not server["ca"]:
        return connection
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.load_verify_locations(server["ca"])
    return context.wrap_socket(connection, server_hostname=server["address"])


def _start_sync(stream: BufferedRWPair, login: list[str]) -> bytes:
    """Ask for a snapshot in the server's own format; return the mark that ends it."""
    if login:
        _ask(stream, "AUTH", *login)
    info = stream.read(int(_ask(stream, "INFO", "server")[1:]) + 2)
    if version := re.search(rb"valkey_version:(\S+)", info):
        _ask(stream, "REPLCONF", "version", version[1].decode())
    _ask(stream, "REPLCONF", "capa", "eof", "rdb-only", "1")
    if not (line := _ask(stream, "SYNC")).startswith(START):
        raise Failure("the server does not sync without a file")
    return line[len(START) :]


def _ask(stream: BufferedRWPair, *words: str) -> bytes:
    """Send a command, and return the first line of its reply."""
    parts = (b"$%d\r\n%s\r\n" % (len(word), word) for word in map(str.encode, words))
    stream.write(b"*%d\r\n%s" % (len(words), b"".join(parts)))
    stream.flush()
    while (line := stream.readline()) == b"\n":  # a sign of life before the snapshot
        pass
    if not line or line.startswith(b"-"):
        raise Failure(f"{words[0]}: {line[1:].decode(errors='replace').strip() or 'no reply'}")
    return line.rstrip(b"\r\n")


def _receive(stream: BufferedRWPair, mark: bytes, file: IO[bytes], room: int) -> None:
    end = b""
    while end != mark:
        if not (chunk := stream.read1(CHUNK)):
            raise Failure("the server ended the transfer; its log has the reason")
        if file.tell() + len(chunk) > room:
            raise Failure(f"it is larger than half of the free space, {room >> 20} MiB")
        file.write(chunk)
        end = (end + chunk)[-len(mark) :]
    file.truncate(file.tell() - len(mark))
    os.fsync(file.fileno())


if __name__ == "__main__":
    try:
        save(Path(sys.argv[1]), json.loads(Path(__file__).with_name("server.json").read_bytes()))
    except (Failure, OSError) as error:
        sys.exit(f"cannot save a snapshot as {sys.argv[1]}: {error}")
