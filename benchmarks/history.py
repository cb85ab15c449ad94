"""Measure the processor time and the memory that `history` needs on a node, beside release 0.5.0.

The file has transactions with two deletions each, as a cache or a session handler sends them, and a
mark after every tenth. The memory is the peak of the process, without the files that it maps.

    .venv/bin/python -m benchmarks.history --transactions 4000000
"""

import argparse
import json
import os
import re
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path
from tempfile import TemporaryDirectory

from rich.console import Console
from rich.table import Table

from redis_ha.backup.merge.protocol import Command, encode
from redis_ha.guard.mark import Mark
from redis_ha.templates import PROJECT
from redis_ha.wait import poll
from tests.earlier_releases import check_out

RELEASE = "0.5.0"
PROGRAM = (
    "import json, sys; sys.path.insert(0, sys.argv[1]); "
    "from redis_ha.backup.history_files import main; "
    "json.dump(main(**json.loads(sys.argv[2])), sys.stdout)"
)
PER_MARK = 10
LOADS: dict[str, Callable[[int], list[Command]]] = {
    "deletions": lambda _: [],
    "databases": lambda number: [("SELECT", number % 2)],
    "values": lambda number: [("SET", f"page:{number}", "x" * 1000)],
}
"""What each transaction has besides its deletions."""


def main() -> None:
    """Measure both releases, and print a table."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--transactions", type=int, default=4_000_000)
    parser.add_argument("--load", choices=LOADS, default="deletions")
    options = parser.parse_args()
    table = Table("release", "processor time", "memory", box=None)
    with TemporaryDirectory() as name:
        manifest = write_files(Path(name), options.transactions, LOADS[options.load])
        for release, root in ((RELEASE, extract(Path(name))), ("this checkout", PROJECT)):
            seconds, peak_bytes = measure(root, manifest)
            table.add_row(release, f"{seconds:.1f} s", f"{peak_bytes / 1e6:.0f} MB")
    Console().print(table)


def write_files(folder: Path, count: int, others: Callable[[int], list[Command]]) -> Path:
    """Write append-only files that end with a flush, and return their manifest."""
    start_ms = int(time.time() * 1000) - 100 * (count // PER_MARK + 1)
    (folder / "base").touch()
    with (folder / "incr").open("wb") as file:
        for number in range(count):
            deletions = ("UNLINK", f"page:{number}:tags"), ("UNLINK", f"page:{number}")
            file.write(encode([("MULTI",), *others(number), *deletions, ("EXEC",)]))
            if not number % PER_MARK:
                mark = Mark("abc", 1, 1, start_ms + 100 * number // PER_MARK, "def")
                file.write(encode([mark.command]))
        file.write(encode([("FLUSHDB",)]))
    (manifest := folder / "manifest").write_text("file base seq 1 type b\nfile incr seq 1 type i\n")
    return manifest


def extract(folder: Path) -> Path:
    """Return a folder with the code that the earlier release runs on nodes."""
    check_out(RELEASE, folder, "redis_ha/backup", "redis_ha/guard")
    (folder / "redis_ha/__init__.py").touch()
    return folder


def measure(root: Path, manifest: Path) -> tuple[float, int]:
    """Return the processor time and the memory for reading the files with the code in a folder."""
    request = {"history": f"{manifest}.none", "manifest": str(manifest), "now_s": time.time()}
    command = (sys.executable, "-I", "-c", PROGRAM, str(root), json.dumps(request))
    before, peak_kib = os.times(), 0
    with (output := manifest.with_name("output")).open("wb") as file:
        process = subprocess.Popen(command, stdout=file)

    def has_ended() -> bool:
        nonlocal peak_kib
        status = Path(f"/proc/{process.pid}/status").read_text()
        peak_kib = max([peak_kib, *map(int, re.findall(r"RssAnon:\s+(\d+)", status))])
        return process.poll() is not None

    with process:
        poll(has_ended, accept=bool, timeout_s=3600, interval_s=0.01)
    (chain,) = json.loads(output.read_text())
    if [deletion["command"] for deletion in chain["deletions"]] != ["FLUSHDB"]:
        raise SystemExit(f"the code in {root} has not listed just the flush")
    after = os.times()
    user_s = after.children_user - before.children_user
    return user_s + after.children_system - before.children_system, peak_kib * 1024


if __name__ == "__main__":
    main()
