"""The temporary folders that systemd gives a unit with `PrivateTmp`, and deletes when it ends."""

import os
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

MOUNTS = Path("/proc/self/mountinfo")


def files() -> set[Path]:
    """Return the files with content in those folders; none outside such a unit."""
    paths = (
        Path(parent, name)
        for folder in _folders()
        for parent, _, names in os.walk(folder)
        for name in names
    )
    return {*filter(_has_content, paths)}


def _folders() -> Iterator[str]:
    with suppress(OSError):
        for line in MOUNTS.read_text(encoding="utf-8", errors="replace").splitlines():
            source, folder = line.split(" ")[3:5]
            if "/systemd-private-" in source:
                yield folder


def _has_content(path: Path) -> bool:
    try:
        return path.stat().st_size > 0
    except OSError:
        return False
