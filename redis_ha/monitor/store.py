"""What the monitor keeps across restarts. It also works without, as on a full disk."""

import os
from collections.abc import Iterable
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from redis_ha import state
from redis_ha.errors import Unwritable


def file_name(name: str, subject: str) -> str:
    """Return the name of a file that the monitor of a set keeps."""
    return f"monitor-{name}.{subject}"


@dataclass(frozen=True)
class Store:
    """A file with lines of text. Without a path, it keeps nothing."""

    path: Path | None = None

    def load(self) -> list[str]:
        if not self.path:
            return []
        try:
            return self.path.read_text(encoding="utf-8", errors="replace").splitlines()
        except OSError:
            return []

    def save(self, lines: Iterable[str]) -> None:
        """Replace the lines. A check that root runs by hand leaves the service's file alone."""
        with suppress(OSError, Unwritable):
            if not self.path or self.path.parent.stat().st_uid != os.geteuid():
                return
            if text := "".join(f"{line}\n" for line in lines):
                state.write_private(self.path, text)
            else:
                self.path.unlink()
