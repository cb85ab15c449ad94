"""Checks of a drill's history: availability, lost writes, split brain, stale reads, web clients."""

from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field, replace
from itertools import pairwise

from redis_ha.drill.evidence import CheckResult, Evidence
from redis_ha.drill.history import RAN_TWICE, Count, History, Operation, Outcome, Seconds
from redis_ha.drill.timeline import Event
from redis_ha.drill.web_history import (
    LOGGED_OUT,
    OLD_TEXT,
    WENT_BACK,
    EditedPage,
    edit_number,
    edited_path,
)

THRESHOLD_S = 0.5
"""The minimum time between two acknowledged writes that counts as a gap."""


@dataclass(frozen=True)
class Gap:
    """A period over the threshold without an acknowledged write."""

    from_s: float
    """Start."""
    to_s: float
    """End."""
    open: bool = False
    """It lasted until the end of the drill."""

    @property
    def seconds(self) -> float:
        return self.to_s - self.from_s


@dataclass(frozen=True)
class Availability:
    """Availability for writers after a fault, in seconds.

    Args:
        gaps: periods over the threshold without an acknowledged write.
        longest_gap_s: the longest period without one, None without any.
        longest_wait_s: the longest duration of a write, whatever its result.
    """

    gaps: tuple[Gap, ...]
    longest_gap_s: float | None
    longest_wait_s: float | None

    @property
    def resumed_s(self) -> float | None:
        """Return the end of the last gap: 0 without gaps, None if it never ended."""
        if not self.gaps:
            return 0.0
        return None if self.gaps[-1].open else self.gaps[-1].to_s


def availability(writes: Iterable[Operation], since_s: float) -> Availability:
    """Find the gaps between acknowledged writes around a fault at `since_s`.

    A gap that started before the fault counts from the last acknowledged write.
    """
    operations = list(writes)
    ends = sorted(op.ended_s - since_s for op in operations if op.acknowledged)
    gaps = [Gap(start, end) for start, end in pairwise(ends) if end > 0]
    if ends:
        # A request that others have long overtaken may outlast the load, but is no outage.
        recent = [op for op in operations if op.invoked_s - since_s > ends[-1] - THRESHOLD_S]
        last_s = max((op.ended_s - since_s for op in recent), default=ends[-1])
        if last_s > ends[-1]:
            gaps.append(Gap(ends[-1], last_s, open=True))
    waits = [op.ended_s - op.invoked_s for op in operations if op.ended_s > since_s]
    return Availability(
        tuple(gap for gap in gaps if gap.seconds > THRESHOLD_S),
        max((gap.seconds for gap in gaps), default=None),
        max(waits, default=None),
    )


ENOUGH = 100
"""Minimum number of acknowledged writes for a verdict."""
APART_S = 0.25
"""Losses further apart than this are separate periods."""


@dataclass(frozen=True)
class Writes:
    """Number of writes by result.

    attempted = acknowledged + failed + indeterminate.
    """

    attempted: Count = 0
    """All writes before, during and after the fault."""
    acknowledged: Count = 0
    """Redis replied OK; for clients with WAIT, replicas confirmed the write as well."""
    failed: Count = 0
    """Refused, or never sent."""
    indeterminate: Count = 0
    """Sent without a reply, or not confirmed."""
    lost: Count = 0
    """Acknowledged, but missing on the master at the end."""
    recovered: Count = 0
    """Failed or indeterminate, but present at the end; no harm."""
    unknown: Count = 0
    """Acknowledged, but possibly lost: without a single master the result is undecided."""

    @property
    def verdict(self) -> CheckResult:
        """Return invalid for a loss, unknown for too few or undecided writes."""
        if self.lost:
            return CheckResult.INVALID
        if self.unknown:
            return CheckResult.UNKNOWN
        return CheckResult.VALID if self.acknowledged >= ENOUGH else CheckResult.UNKNOWN


@dataclass(frozen=True)
class Loss:
    """A period of acknowledged writes that are lost."""

    from_s: float
    """When the first one was acknowledged."""
    to_s: float
    """When the last one was acknowledged."""
    count: Count = 0
    """Number of lost writes."""
    node: str | None = None
    """The node that acknowledged them."""
    client: str = ""
    """The kind of client."""


def account_for(
    writes: Iterable[Operation], keys: Collection[str], undecided: Collection[str] = ()
) -> Writes:
    """Compare the results of writes with the keys that exist at the end.

    Args:
        undecided: keys that may or may not exist.
    """
    existing, possible = set(keys), set(undecided)
    by_outcome: dict[Outcome, list[str]] = {outcome: [] for outcome in Outcome}
    for write in writes:
        by_outcome[write.outcome].append(write.key)
    acknowledged, failed = by_outcome[Outcome.ACKNOWLEDGED], by_outcome[Outcome.FAILED]
    indeterminate = by_outcome[Outcome.INDETERMINATE]
    return Writes(
        attempted=len(acknowledged) + len(failed) + len(indeterminate),
        acknowledged=len(acknowledged),
        failed=len(failed),
        indeterminate=len(indeterminate),
        lost=len(set(acknowledged) - existing - possible),
        recovered=len(existing.intersection([*failed, *indeterminate])),
        unknown=len(possible.intersection(acknowledged) - existing),
    )


def lost_writes(writes: Iterable[Operation], keys: Collection[str], since_s: float) -> list[Loss]:
    """Return the periods of lost writes, in seconds after `since_s`.

    Args:
        keys: the keys that exist at the end.
    """
    existing = set(keys)
    lost = [write for write in writes if write.acknowledged and write.key not in existing]
    losses: list[Loss] = []
    for write in sorted(lost, key=lambda write: (write.kind, write.node or "", write.ended_s)):
        at_s = write.ended_s - since_s
        last = losses[-1] if losses else None
        if (
            last
            and (last.client, last.node) == (write.kind, write.node)
            and at_s - last.to_s <= APART_S
        ):
            losses[-1] = replace(last, to_s=at_s, count=last.count + 1)
        else:
            losses.append(Loss(at_s, at_s, 1, write.node, write.kind))
    return losses


def count_repeated(writes: Iterable[Operation]) -> int:
    """Count the writes that were sent once and have run twice."""
    return sum(write.error == RAN_TWICE for write in writes)


def count_denied(writes: Iterable[Operation], keys: Collection[str]) -> int:
    """Count the writes that have run, although their reply was a refusal."""
    return len({write.key for write in writes if write.refused}.intersection(keys))


READONLY = "READONLY"
"""The reply of a replica to a write."""


def _error_code(write: Operation) -> str | None:
    """Return the first word of the error reply to a write, None without one."""
    code = (write.error or "").partition(" ")[0]
    return code if write.refused and code.isalpha() and code.isupper() else None


def refusals(writes: Iterable[Operation]) -> dict[str, int]:
    """Count the refused writes by the first word of the reply."""
    return dict(sorted(Counter(filter(None, map(_error_code, writes))).items()))


def final_readonly_s(writes: Iterable[Operation]) -> float:
    """Return for how long a client got `READONLY` after its last acknowledged write."""
    times_s: list[float] = []
    for write in sorted(writes, key=lambda write: write.ended_s):
        if write.acknowledged:
            times_s.clear()
        elif _error_code(write) == READONLY:
            times_s.append(write.ended_s)
    return times_s[-1] - times_s[0] if times_s else 0.0


@dataclass(frozen=True)
class SplitBrain:
    """Writes that the old master acknowledged after the first write on the new one."""

    writes: Count = 0
    """Their number, of all clients; a problem unless all are of `naive` or third-party clients."""
    until_s: Seconds = None
    """Time of the last one, after the first write on the new master; null without any."""


def split_brain(
    writes: Iterable[Operation], old_master: str, new_master: str | None, since_s: float
) -> SplitBrain:
    """Find writes on the old master after the first one on the new, since a fault at `since_s`."""
    acknowledged = [op for op in writes if op.acknowledged and op.ended_s >= since_s]
    first_s = min((op.ended_s for op in acknowledged if op.node == new_master), default=None)
    if first_s is None or new_master == old_master:
        return SplitBrain(0)
    late = [
        op.ended_s - first_s
        for op in acknowledged
        if op.node == old_master and op.ended_s > first_s
    ]
    return SplitBrain(len(late), max(late, default=None))


@dataclass(frozen=True)
class SurvivingWrites:
    """The keys of a history that exist or may exist at the end."""

    existing: frozenset[str]
    """Keys that exist."""
    undecided: frozenset[str] = frozenset()
    """Keys that exist on some nodes only: the next master decides."""

    @property
    def possible(self) -> frozenset[str]:
        """Return all keys that may exist."""
        return self.existing | self.undecided


def surviving_writes(evidence: Evidence, keys: Collection[str]) -> SurvivingWrites:
    """Return which keys of a history exist at the end.

    The keys of the node `Evidence.authority` count. Without it a key is kept if every node has it,
    and lost if none has it; a node that did not reply may have any key.
    """
    by_node = evidence.survivors
    if evidence.authority in by_node:
        return SurvivingWrites(by_node[str(evidence.authority)])
    if not {node.name for node in evidence.after.nodes} <= set(by_node):
        return SurvivingWrites(frozenset(), frozenset(keys))
    existing = frozenset.intersection(*by_node.values())
    return SurvivingWrites(existing, frozenset.union(*by_node.values()) - existing)


def why_undecided(evidence: Evidence) -> str | None:
    """Return why it is undecided which keys exist; None if it is decided."""
    name = evidence.authority
    if name in evidence.survivors:
        return None
    if name is not None:
        reason = f": {evidence.unasked[name]}" if name in evidence.unasked else ""
        return f"{name} is master, but its keys could not be read{reason}"
    masters = ", ".join(node.name for node in evidence.after.masters) or "none"
    return f"no majority of Sentinels names a master; nodes with the role master: {masters}"


@dataclass(frozen=True)
class StaleReads:
    """Results of the reader."""

    reads: Count = 0
    """Reads with a reply."""
    master: Count = 0
    """Stale reads from a node with the role master."""
    replica: Count = 0
    """Stale reads from other nodes: replication is asynchronous, a few are normal."""
    oldest_s: Seconds = None
    """The longest time since a missing write was acknowledged; null without any."""


def stale_reads(history: History, events: Iterable[Event]) -> StaleReads:
    """Count the stale reads of a drill by the role of the node that answered."""
    acknowledged_s = {write.key: write.ended_s for write in history.writes() if write.acknowledged}
    changes = [event for event in events if event.kind == "role"]
    reads = history.reads()
    stale = [read for read in reads if read.outcome is Outcome.STALE]

    def is_from_master(read: Operation) -> bool:
        roles = [
            change.detail
            for change in changes
            if change.source == read.node and change.at_s <= read.invoked_s
        ]
        return roles[-1:] == ["master"]

    by_master = sum(map(is_from_master, stale))
    ages = [
        read.invoked_s - acknowledged_s[read.key] for read in stale if read.key in acknowledged_s
    ]
    return StaleReads(len(reads), by_master, len(stale) - by_master, max(ages, default=None))


@dataclass(frozen=True)
class Edits:
    """Results of the edits in a TYPO3 site."""

    saved: Count = 0
    """Edits that the backend acknowledged."""
    lost: Count = 0
    """Acknowledged edits that the database has lost, and that no later edit has replaced."""
    stale: tuple[str, ...] = ()
    """Pages that did not show the text in the database 30 s after the last edit."""
    unserved: tuple[str, ...] = ()
    """Pages that were not served then."""


def edits(operations: Iterable[Operation], edited_pages: Mapping[str, EditedPage]) -> Edits:
    """Compare the acknowledged edits with records and pages after the drill.

    Edits of a page have rising numbers: a record with a later edit has not lost an earlier one.
    """
    saved = [op.key for op in operations if op.acknowledged]
    in_records = {path: edit_number(page.record) for path, page in edited_pages.items()}
    lost = [
        key
        for key in saved
        if edit_number(key) > in_records.get(edited_path(key), edit_number(key))
    ]
    return Edits(
        saved=len(saved),
        lost=len(lost),
        stale=tuple(path for path, page in edited_pages.items() if page.is_stale),
        unserved=tuple(path for path, page in edited_pages.items() if not page.served),
    )


CLOCK_S = 0.002
"""Precision of the time difference between a web node and this machine."""


@dataclass(frozen=True)
class Locks:
    """Results of the session locks."""

    holds: Count = 0
    """Number of times that a lock was held."""
    doubled: Count = 0
    """Number of times that a request got a lock while another one held it."""
    doubled_s: Seconds = None
    """The longest time that two requests held a lock; null without any."""


def locks(holds: Iterable[Operation]) -> Locks:
    """Find locks that two requests held at the same time."""
    by_lock: dict[str, list[Operation]] = defaultdict(list)
    for hold in sorted(holds, key=lambda hold: hold.invoked_s):
        by_lock[hold.key.rpartition(":")[0]].append(hold)
    overlaps_s = []
    for same_lock in by_lock.values():
        until_s = float("-inf")
        for hold in same_lock:
            overlap_s = min(until_s, hold.ended_s) - hold.invoked_s
            if overlap_s > CLOCK_S:
                overlaps_s.append(overlap_s)
            until_s = max(until_s, hold.ended_s)
    count = sum(map(len, by_lock.values()))
    return Locks(count, len(overlaps_s), max(overlaps_s, default=None))


SERVED = "200"
LATE_S = 0.5
"""How long pages may still fail after the first write of a client with WAIT."""


@dataclass(frozen=True)
class Pages:
    """Results of page requests."""

    statuses: dict[str, Count] = field(default_factory=dict)
    """Number of pages by HTTP status, or by error without a response."""
    errors: Count = 0
    """Pages with a status other than 200, or without a response."""
    last_error_s: Seconds = None
    """End of the last error after the fault; null without any."""
    late_errors: Count = 0
    """Errors later than 0.5 s after the first write of a client with WAIT."""
    logged_out: Count = 0
    """Number of times that a visitor lost the session and got a new one."""
    went_back: Count = 0
    """Number of times that a page showed an older session than before."""
    outdated: Count = 0
    """Number of pages of a TYPO3 site with an older text than was saved before the request."""


def pages(operations: Iterable[Operation], since_s: float, first_write_s: float | None) -> Pages:
    """Evaluate the pages of one kind of client around a fault at `since_s`.

    Args:
        first_write_s: first acknowledged write of a client with WAIT after the fault.
    """
    requests = list(operations)
    errors_s = [op.ended_s - since_s for op in requests if not op.acknowledged]
    after_s = [at_s for at_s in errors_s if at_s > 0]
    defects = Counter(op.error for op in requests if op.acknowledged and op.error)
    statuses = Counter(SERVED if op.acknowledged else (op.error or "no answer") for op in requests)
    limit_s = float("inf") if first_write_s is None else first_write_s + LATE_S
    return Pages(
        statuses=dict(sorted(statuses.items())),
        errors=len(errors_s),
        last_error_s=max(after_s, default=None),
        late_errors=sum(at_s > limit_s for at_s in after_s),
        logged_out=defects[LOGGED_OUT],
        went_back=defects[WENT_BACK],
        outdated=defects[OLD_TEXT],
    )
