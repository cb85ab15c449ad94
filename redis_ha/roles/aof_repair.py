"""The node files of the program that repairs the append-only files before each start."""

import os
import sys
from pathlib import Path

from redis_ha.roles.file import File, copies
from redis_ha.roles.layout import DEFAULT_LAYOUT, Layout
from redis_ha.templates import read_source

FOLDER = DEFAULT_LAYOUT.scripts
PACKAGE = "redis_repair"
SOURCES = Path(__file__).parents[1] / "backup"
MODULES = ("aof.py", "leftovers.py", "repair.py", "transactions.py")
PROGRAM = File("redis/redis-repair", f"{FOLDER}/redis-repair")
FILES = (
    *copies(SOURCES, MODULES, f"{FOLDER}/{PACKAGE}"),
    PROGRAM,
    File("redis/mend-aof.sh", f"{FOLDER}/mend-aof.sh", mode=0o755, only_machines=True),
)
NOTICE, REFUSAL = ".gap", "Redis must not start: "
"""As in `backup.repair`, which imports nothing from here because it runs on nodes."""


def wrapper(layout: Layout) -> tuple[str, ...]:
    """Return the command that starts a local node's Redis, which has no unit to run the repair."""
    program = f"{{root}}{layout.path(PROGRAM.path)}"
    return (os.path.realpath(sys.executable), "-ES", program, "start")


def as_folder() -> dict[str, bytes]:
    """Return the program as the files of a folder that Python can run, for an upload."""
    modules = {f"{PACKAGE}/{name}": (SOURCES / name).read_bytes() for name in MODULES}
    return {"__main__.py": read_source(PROGRAM.source).encode(), **modules}
