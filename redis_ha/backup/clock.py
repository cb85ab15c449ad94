"""Find the periods in which the marks do not show the real time.

This module runs on nodes: Python 3.9, standard library only.

Mark times never decrease. So while the master's clock is behind its last mark, each new mark
is only a millisecond later than the one before it. If the clock had been ahead, earlier marks are
wrong too. A step forward looks like a time without writes, so any such gap may have been the step.
"""

from __future__ import annotations

import time
from array import array
from itertools import groupby

MARK_INTERVAL_MS = 90
"""Marks that follow writes are at least this far apart."""
REACH = 10
"""A clock is assumed to be ahead for at most this many times as long as its error."""
NODES_DIFFER_S, MACHINES_DIFFER_S = 5, 60
"""How far the clock of a master may be ahead of another node's, or the operator's."""
Period = tuple[float, "float | None"]
"""A start and an end in seconds since the epoch. The end is None if it is ongoing."""


class Clock:
    """The times of the marks of a chain, after the time of its first base."""

    def __init__(self, start_s: float) -> None:
        self._times_ms = array("q", [int(start_s * 1000)])
        self._is_stuck = bytearray(1)
        self._last_ms = 0

    @staticmethod
    def horizon_s(operator_s: float) -> float:
        """Return the latest time that a correct mark can have now."""
        return min(time.time() + NODES_DIFFER_S, operator_s + MACHINES_DIFFER_S)

    def add(self, time_ms: int) -> None:
        self._times_ms.append(time_ms)
        self._is_stuck.append(time_ms == self._last_ms + 1)
        self._last_ms = time_ms

    def skip(self, time_ms: int) -> None:
        """Record a mark that only repeats an earlier time."""
        self._last_ms = max(self._last_ms, time_ms)

    def uncertain(self, horizon_s: float) -> list[Period]:
        """Return the periods in which times may be wrong."""
        times_ms, periods = self._times_ms, []
        horizon_ms = horizon_s * 1000

        def is_wrong(number: int) -> bool:
            return bool(self._is_stuck[number]) or times_ms[number] > horizon_ms

        for is_run, group in groupby(range(len(times_ms)), is_wrong):
            if not is_run:
                continue
            numbers = [*group]
            first, last = numbers[0], numbers[-1]
            stuck_ms = MARK_INTERVAL_MS * sum(self._is_stuck[first : last + 1])
            start_ms = self._before_step(first, max(stuck_ms, times_ms[last] - horizon_ms))
            end_s = times_ms[last + 1] / 1000 if last + 1 < len(times_ms) else None
            periods.append((min(start_ms, horizon_ms - NODES_DIFFER_S * 1000) / 1000, end_s))
        return periods

    def _before_step(self, first_wrong: int, least_error_ms: float) -> int:
        """Return the time before the earliest gap that may have been a step forward."""
        times_ms = self._times_ms
        for number in range(1, first_wrong):
            gap_ms = times_ms[number] - times_ms[number - 1]
            distance_ms = times_ms[first_wrong] - times_ms[number]
            if gap_ms >= least_error_ms and distance_ms <= REACH * gap_ms:
                return times_ms[number - 1]
        return times_ms[max(0, first_wrong - 1)]
