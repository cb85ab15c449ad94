"""Disks whose syncs are slow."""

from pathlib import Path

from redis_ha import proc
from tests.suites.support import FILES


def slow_sync_library(folder: Path, flag: Path | str, delay_s: float) -> str:
    """Build a library for LD_PRELOAD that delays each sync while the file `flag` exists."""
    library = str(folder / "slow-sync.so")
    macros = (f'-DFLAG="{flag}"', f"-DDELAY_US={round(delay_s * 1e6)}")
    options = ("-shared", "-fPIC", "-nostdlib", *macros, "-o", library)
    proc.run("cc", *options, str(FILES / "slow-sync.c"))
    return library
