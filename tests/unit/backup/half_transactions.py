"""Put half a transaction into the file of a running server, as a power cut and a start leave it."""

from pathlib import Path

from redis_ha.backup.merge.protocol import encode
from redis_ha.guard.mark import Mark
from redis_ha.roles import aof_repair
from redis_ha.templates import read_source
from redis_ha.wait import wait_until

MARK = encode([Mark("abc", 1, 1, 1, "def").command])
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


def commands(text: str) -> bytes:
    """Return the bytes of commands with commas between."""
    parts = (MARK if line == "MARK" else encode([line.split()]) for line in text.split(", "))
    return b"".join(parts) if text else b""


def install_repair(folder: Path) -> Path:
    """Give a folder the files of the repair, as a machine has them; return its script."""
    for file in aof_repair.FILES:
        path = folder / Path(file.path).relative_to(aof_repair.FOLDER)
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(str(file.made(None)) if file.made else read_source(file.source))
    return folder / "mend-aof.sh"
