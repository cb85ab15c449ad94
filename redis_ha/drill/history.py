"""The history of a drill: every operation with its result, on one clock."""

import csv
from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass
from enum import StrEnum
from statistics import median
from typing import Annotated

from pydantic import Field

from redis_ha.text import printable

Count = Annotated[int, Field(ge=0)]
Seconds = float | None
"""A time; None if it did not happen or is not known."""


NO_MASTER = "no master"
"""The error of a write whose client had not found a master."""
RAN_TWICE = "ran twice"
"""The error of an acknowledged write that found its own key, although it was sent only once."""
SITE_PAGE = "site-page"
"""The kind of the visitors of `--site`."""
SITE = ("typo3-", SITE_PAGE)
"""Prefixes of the client types that request pages instead of writing keys."""


class Outcome(StrEnum):
    """The result of an operation as its client sees it."""

    ACKNOWLEDGED = "acknowledged"
    FAILED = "failed"
    """Refused or never sent: the key must not exist."""
    INDETERMINATE = "indeterminate"
    """Sent without a reply, or not confirmed: the key may exist."""
    FRESH = "fresh"
    """A read that returned the last acknowledged write."""
    STALE = "stale"
    """A read that did not return it."""
    HELD = "held"
    """A lock, from when it was acquired until just before its release."""


READER = "reader"
READS = (Outcome.FRESH, Outcome.STALE)


@dataclass(frozen=True, slots=True)
class Operation:
    """One attempt to write or read a unique value; times in seconds on the clock of the drill.

    Args:
        client: its name, KIND-NUMBER.
        node: the node that replied, or the last one that was tried.
        error: the reply to a failed write; for a page that was served, what was wrong with it.
    """

    client: str
    key: str
    invoked_s: float
    ended_s: float
    outcome: Outcome
    node: str | None = None
    error: str | None = None

    @property
    def kind(self) -> str:
        return self.client.rpartition("-")[0]

    @property
    def acknowledged(self) -> bool:
        return self.outcome is Outcome.ACKNOWLEDGED

    @property
    def refused(self) -> bool:
        """Return True if a server refused the operation."""
        return self.outcome is Outcome.FAILED and self.error != NO_MASTER


COLUMNS = ("client", "key", "invoked_s", "ended_s", "outcome", "node", "error")
"""The columns of a history file (CSV, in the order in which operations ended)."""


def to_row(op: Operation) -> tuple[object, ...]:
    """Return an operation as a row of the file, with times in microseconds."""
    times = (f"{op.invoked_s:.6f}", f"{op.ended_s:.6f}")
    last = (op.outcome, op.node or "", op.error or "")
    return (op.client, op.key, *times, *last)


def from_row(row: Sequence[str]) -> Operation:
    """Parse a row of the file."""
    client, key, invoked, ended, outcome, node, error = row
    client, node, error = printable(client), printable(node), printable(error)
    times = (float(invoked), float(ended))
    return Operation(client, key, *times, Outcome(outcome), node or None, error or None)


class History:
    """The operations of one drill."""

    def __init__(self, operations: Iterable[Operation] = ()) -> None:
        self._operations = list(operations)

    def read(self, lines: Iterable[str]) -> None:
        """Append the operations of complete lines of a history file; skip the header."""
        self._operations += [from_row(row) for row in csv.reader(lines) if row != list(COLUMNS)]

    def __iter__(self) -> Iterator[Operation]:
        return iter(self._operations)

    def __len__(self) -> int:
        return len(self._operations)

    def writes(self, kind: str | None = None) -> list[Operation]:
        """Return all writes, or all operations of one kind of client, pages among them."""
        return [
            op
            for op in self.attempts()
            if (op.kind == kind if kind else not op.kind.startswith(SITE))
        ]

    def attempts(self) -> Iterator[Operation]:
        """Yield all writes and all page requests."""
        others = (*READS, Outcome.HELD)
        yield from (op for op in self if op.outcome not in others and op.kind != READER)

    def reads(self) -> list[Operation]:
        """Return the reads that got a reply."""
        return [op for op in self if op.outcome in READS]

    def holds(self) -> list[Operation]:
        """Return when locks were held; the key has the name of the lock before its last `:`."""
        return [op for op in self if op.outcome is Outcome.HELD]

    def kinds(self) -> list[str]:
        """Return the kinds of clients in the order of their first operation."""
        return list(dict.fromkeys(op.kind for op in self.attempts()))

    def acknowledged_elsewhere(
        self, than: str, after_s: float, kinds: Collection[str] = ()
    ) -> Operation | None:
        """Return the first write after `after_s` that was acknowledged by any node but `than`.

        Args:
            kinds: the kinds of clients to include; all when empty.
        """
        writes = (
            op
            for op in self
            if op.acknowledged
            and op.ended_s >= after_s
            and op.node not in (None, than)
            and (not kinds or op.kind in kinds)
        )
        return min(writes, key=lambda op: op.ended_s, default=None)

    def acknowledged_after(self, after_s: float, kinds: Collection[str] = ()) -> Operation | None:
        """Return the first write that was sent after `after_s` and acknowledged by any node."""
        writes = (
            op
            for op in self
            if op.acknowledged and op.invoked_s >= after_s and (not kinds or op.kind in kinds)
        )
        return min(writes, key=lambda op: op.ended_s, default=None)

    def last_failure(self, after_s: float = 0.0) -> Operation | None:
        """Return the last failed write after `after_s`, if possible one that a server refused.

        Other failures say little: after each one, the client has no master for a while.
        """
        failed = [op for op in self.attempts() if op.ended_s >= after_s and not op.acknowledged]
        refused = [op for op in failed if op.refused]
        return max(refused or failed, key=lambda op: op.ended_s, default=None)


STEP_S = 0.1
LONGEST_S = 120.0


@dataclass(frozen=True)
class Series:
    """Writes of clients with WAIT by interval; each list has one entry per interval."""

    from_s: float
    """Start of the first interval."""
    step_s: Annotated[float, Field(gt=0)]
    """Length of an interval."""
    acknowledged: tuple[Count, ...] = ()
    """Acknowledged writes."""
    failed: tuple[Count, ...] = ()
    """Failed and indeterminate writes."""
    median_ms: tuple[Seconds, ...] = ()
    """Median latency of the acknowledged writes; null without any."""
    worst_ms: tuple[Seconds, ...] = ()
    """Highest latency of the acknowledged writes; null without any."""

    @property
    def to_s(self) -> float:
        """Return the end of the last interval."""
        steps = map(len, (self.acknowledged, self.failed, self.median_ms, self.worst_ms))
        return self.from_s + self.step_s * max(steps)


def per_interval(writes: Iterable[Operation], since_s: float) -> Series:
    """Group the writes around a fault at `since_s` into intervals."""
    ended = sorted(writes, key=lambda op: op.ended_s)
    numbers = [int((op.ended_s - since_s) // STEP_S) for op in ended]
    first = numbers[0] if numbers else 0
    last = min(numbers[-1], first + int(LONGEST_S / STEP_S)) if numbers else -1
    intervals: list[list[Operation]] = [[] for _ in range(first, last + 1)]
    for number, op in zip(numbers, ended, strict=True):
        if number <= last:
            intervals[number - first].append(op)
    latencies = [
        [1000 * (op.ended_s - op.invoked_s) for op in interval if op.acknowledged]
        for interval in intervals
    ]
    return Series(
        from_s=round(first * STEP_S, 1),
        step_s=STEP_S,
        acknowledged=tuple(len(times) for times in latencies),
        failed=tuple(
            len(interval) - len(times) for interval, times in zip(intervals, latencies, strict=True)
        ),
        median_ms=tuple(median(times) if times else None for times in latencies),
        worst_ms=tuple(max(times, default=None) for times in latencies),
    )
