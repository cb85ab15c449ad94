"""Space out the full syncs of a replica whose disk is too full. The master forks for each one."""

from __future__ import annotations

PAUSES_S = (0, 0, 1, 2, 4, 8, 15, 30, 60)
"""The time between two attempts, by the number of syncs that have failed in a row."""


class SyncBackoff:
    """Counts failed syncs. A new master and more free space each allow an attempt at once."""

    def __init__(self) -> None:
        self._failures = 0
        # The arguments of the last attempt
        self._master, self._syncs, self._free_mib, self._attempt_s = "", 0, 0, 0.0

    def reset(self) -> None:
        """Forget the failures, because the replica is linked."""
        self._master = ""

    def allows(self, master: str, syncs: int, free_mib: int, now_s: float) -> bool:
        """Return True if the replica may join now, and count that as an attempt.

        Args:
            master: its `run_id`.
            syncs: how many full syncs it has begun. An attempt that began none has cost nothing.
                One can begin several, because Redis repeats a failed sync at once.
        """
        new_syncs = syncs - self._syncs
        is_futile = master == self._master and new_syncs > 0 and free_mib <= self._free_mib
        failures = min(self._failures + new_syncs, len(PAUSES_S) - 1) if is_futile else 0
        if now_s - self._attempt_s < PAUSES_S[failures]:
            return False
        self._failures = failures
        self._master, self._syncs, self._free_mib, self._attempt_s = master, syncs, free_mib, now_s
        return True
