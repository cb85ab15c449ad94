"""What only the former master knew, for all clients: a pool may use any of its connections."""

from __future__ import annotations

import hashlib
from collections import Counter

MAX_SCRIPT_BYTES = 4 * 1024 * 1024
MAX_CURSORS = 10_000


class Scripts:
    """The scripts that clients have loaded, by their digests. The oldest ones make room."""

    def __init__(self) -> None:
        self.texts: dict[bytes, bytes] = {}
        self._size = 0

    def add(self, text: bytes) -> bytes:
        """Remember a script, and return its digest."""
        digest = hashlib.sha1(text, usedforsecurity=False).hexdigest().encode()
        if digest not in self.texts:
            self.texts[digest] = text
            self._size += len(text) + len(digest)
        while self._size > MAX_SCRIPT_BYTES:
            oldest = next(iter(self.texts))
            self._size -= len(self.texts.pop(oldest)) + len(oldest)
        return digest


class Cursors:
    """The cursors that clients hold, each as the hash of the command that would continue it."""

    def __init__(self) -> None:
        self._valid: Counter[int] = Counter()
        self._stale: Counter[int] = Counter()

    def advance(self, used: int, issued: int | None) -> None:
        """Record a step of a scan. The last one issues no cursor."""
        _take(self._valid, used)
        if issued is not None:
            self._valid[issued] += 1
            _trim(self._valid)

    def take_stale(self, cursor: int) -> bool:
        """Return True if a former master has issued this cursor, and forget it."""
        return _take(self._stale, cursor)

    def expire(self) -> None:
        """Make all cursors stale."""
        self._stale.update(self._valid)
        self._valid.clear()
        _trim(self._stale)


class Carryover:
    """The state that all sessions share.

    Attributes:
        synced_replicas: the replicas that have all that the master had when it took over.
        is_master_new: more replicas may be about to catch up.
    """

    def __init__(self) -> None:
        self.scripts, self.cursors = Scripts(), Cursors()
        self.synced_replicas, self.is_master_new = 0, False


def _take(counter: Counter[int], key: int) -> bool:
    count = counter.pop(key, 0)
    if count > 1:
        counter[key] = count - 1
    return count > 0


def _trim(counter: Counter[int]) -> None:
    while len(counter) > MAX_CURSORS:
        del counter[next(iter(counter))]
