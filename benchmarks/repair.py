"""Time the repair before a start, beside the time that the server needs to load the same file.

The file has a million commands: single SETs, or transactions of three. The table has the medians of
the elapsed times. The server is that of local nodes.

    .venv/bin/python -m benchmarks.repair --rounds 5
"""

import argparse
import os
import re
from collections.abc import Iterator
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory

from rich.console import Console
from rich.table import Table

from redis_ha import proc
from redis_ha.backup.aof import EXEC, MULTI
from redis_ha.backup.merge.protocol import encode
from redis_ha.providers.local import find_server
from redis_ha.roles import aof_repair
from redis_ha.templates import read_source
from redis_ha.wait import now_s, wait_until

COMMANDS = 1_000_000
TORN = MULTI + encode([("SET", "half", "a transaction")])[:-3]
FILE = "appendonlydir/appendonly.aof.1.incr.aof"


def main() -> None:
    """Measure both kinds of files, and print a table."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=5)
    rounds = parser.parse_args().rounds
    server, version = find_server()
    table = Table("commands", "clean stop", "power cut", f"{version} loads", box=None)
    with TemporaryDirectory() as name:
        prepare(folder := Path(name))
        for title, in_transactions in (("single", False), ("transactions", True)):
            content = b"".join(commands(in_transactions=in_transactions))
            times = [
                (
                    repair_s(folder, content),
                    repair_s(folder, content + TORN),
                    load_s(server, folder),
                )
                for _ in range(rounds)
            ]
            table.add_row(title, *(f"{median(each):.3f} s" for each in zip(*times, strict=True)))
    Console().print(table)


def prepare(folder: Path) -> None:
    """Give a data folder its manifest, and the files that a machine has for the repair."""
    files = {
        **aof_repair.as_folder(),
        "mend-aof.sh": read_source("redis/mend-aof.sh").encode(),
        "redis-repair": read_source(aof_repair.PROGRAM.source).encode(),
        "appendonlydir/appendonly.aof.manifest": f"file {Path(FILE).name} seq 1 type i\n".encode(),
        # On a machine, Redis's user cannot save compiled modules.
        f"{aof_repair.PACKAGE}/__pycache__": b"",
    }
    for name, content in files.items():
        (folder / name).parent.mkdir(exist_ok=True)
        (folder / name).write_bytes(content)


def commands(*, in_transactions: bool) -> Iterator[bytes]:
    """Yield the commands of the file. MULTI and EXEC count too."""
    borders = {0: MULTI, 4: EXEC} if in_transactions else {}
    for number in range(COMMANDS):
        yield borders.get(number % 5) or encode([("SET", f"key:{number}", "x" * 100)])


def repair_s(folder: Path, content: bytes) -> float:
    """Return the time for the repair of a file with this content."""
    (folder / FILE).write_bytes(content)
    with (folder / FILE).open("rb") as file:
        os.fsync(file.fileno())  # otherwise the repair's own sync would write the whole file
    start_s = now_s()
    proc.run("bash", str(folder / "mend-aof.sh"), str(folder))
    elapsed_s = now_s() - start_s
    if (folder / FILE).stat().st_size != len(content.removesuffix(TORN)):
        raise SystemExit("the repair has left a wrong file")
    return elapsed_s


def load_s(server: Path, folder: Path) -> float:
    """Return the time that the server reports for loading the file."""
    (log := folder / "log").write_text("")
    place = ("--port", "0", "--unixsocket", "socket", "--dir", str(folder), "--logfile", str(log))
    # A rewrite would add a file to the manifest, so that the next round repairs another case.
    settings = ("--appendonly", "yes", "--save", "", "--auto-aof-rewrite-percentage", "0")
    with proc.background(str(server), *place, *settings):
        seconds = wait_until(
            lambda: re.findall(r"from append only file: ([\d.]+) seconds", log.read_text()),
            what="the server loads the file",
            timeout_s=120,
        )
    return float(seconds[0])


if __name__ == "__main__":
    main()
