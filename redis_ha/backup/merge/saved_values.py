"""The private file with the old values that may be only partly restored."""

from __future__ import annotations

import os
from collections.abc import Sequence
from pathlib import Path

from .old_data import OldKey
from .protocol import Command, encode

OLDER = b":redis-ha:"
"""Several deletions may have removed a key. Each earlier value gets this and an id as a suffix."""


class SavedValues:
    """A file of commands that create old keys in another server. The first value creates it."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._deletions: dict[tuple[int, bytes], str] = {}

    def add(self, deletion: str, database: int, keys: Sequence[OldKey], *, syncs: bool) -> None:
        """Append keys that have their dumps.

        Args:
            syncs: wait for the disk, because the next run will skip these keys.
        """
        commands: list[Command] = [("SELECT", database)]
        for key in (key for key in keys if key.dump):
            is_first = self._deletions.setdefault((database, key.name), deletion) == deletion
            name = key.name if is_first else key.name + OLDER + deletion.encode()
            commands.append(("RESTORE", name, key.expires_ms, key.dump, "REPLACE", "ABSTTL"))
            key.is_saved = True
        if not commands[1:]:
            return
        self._path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        flags = os.O_WRONLY | os.O_CREAT | os.O_APPEND
        with os.fdopen(os.open(self._path, flags, 0o600), "wb") as file:
            file.write(encode(commands))
            file.flush()
            if syncs:
                os.fsync(file.fileno())
