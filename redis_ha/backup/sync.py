"""Receive the snapshot that a Redis sends to a new replica.

This module also runs on nodes: Python 3.9, standard library only.
"""

from __future__ import annotations

import shutil
import sys
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path
from typing import IO, Any

from redis_ha.backup.merge.master import Access, Master
from redis_ha.backup.merge.protocol import Refused

ONLY_SNAPSHOT = ("REPLCONF", "rdb-only", "1")
"""The server then sends no changes after the snapshot. Servers before Redis 7 refuse it."""
CHUNK = 1 << 20


def announced_size(stream: IO[bytes]) -> int:
    """Wait for the reply to SYNC, and return the size of the snapshot that follows.

    Raises:
        Refused: the server sends none.
    """
    line = b"\n"
    while line == b"\n":
        line = stream.readline()
    if not line.startswith(b"$"):
        raise Refused(line.decode(errors="replace").strip("-\r\n") or "it closed the connection")
    return int(line[1:])


def copy(stream: IO[bytes], size: int, file: IO[bytes], on_progress: Callable[[int], None]) -> None:
    """Copy a number of bytes, and report how many are done.

    Raises:
        EOFError: the stream ends early.
    """
    done = 0
    while done < size:
        if not (chunk := stream.read(min(size - done, CHUNK))):
            raise EOFError
        file.write(chunk)
        done += len(chunk)
        on_progress(done)


def main(server: dict[str, Any], path: str) -> int:
    """Save the snapshot of a server to a file, and return its size."""
    with ExitStack() as stack, Path(path).open("xb") as file:
        client = Master(Access(**server), stack)
        client.call(*ONLY_SNAPSHOT)
        stream = client.stream("SYNC")
        size = announced_size(stream)
        _require_room(Path(path), size)
        copy(stream, size, file, lambda _: None)
    return size


def _require_room(path: Path, size: int) -> None:
    """Check that the disk holds a snapshot, and still has room for the server's next rewrite."""
    if shutil.disk_usage(path).free < 2 * size:
        sys.exit(f"{path.parents[1]} has too little room for a copy of the data")
