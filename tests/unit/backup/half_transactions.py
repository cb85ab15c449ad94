"""Put half a transaction into the file of a running server, as a power cut and a start leave it."""

from pathlib import Path

from redis_ha.backup.merge.protocol import encode
from redis_ha.wait import wait_until

FILLER = ("SET", "filler", "x" * 200)
"""The server runs this first. It would overwrite bytes that a test appends to its file."""


def replace_filler(data: Path, *commands: tuple[object, ...]) -> None:
    """Write an open transaction in the place of the `FILLER` in a data folder."""
    (path,) = data.glob("appendonlydir/*.incr.aof")
    old, new = encode([FILLER]), encode([("MULTI",), *commands, ("SELECT", 0)])
    wait_until(lambda: old in path.read_bytes(), what="the filler in the file", timeout_s=60)
    with path.open("r+b") as file:
        file.seek(path.read_bytes().index(old))
        file.write(new + b"\r\n".rjust(len(old) - len(new), b"#"))
