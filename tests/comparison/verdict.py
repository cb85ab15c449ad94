"""The results of the comparison, its verdict and its table. Nothing here connects to a server."""

import math
from collections.abc import Iterator, Sequence
from dataclasses import astuple, dataclass, field
from statistics import median

MARGIN_S = 1.5
"""A pause with guards may be this much longer than with Sentinel alone."""
UNCONFIRMED_MARGIN_S = 0.5
"""After a change of master, the unconfirmed writes of this much more time may be lost."""
CUT_OFF_S = 2.5
"""Guarantees lets a master that is cut off acknowledge unconfirmed writes for this long."""
NEVER = math.inf
"""The pause of a set that does not recover by itself."""


@dataclass(frozen=True)
class Ordinary:
    """What the clients without `WAIT` have seen: through the proxy, or direct on a plain set.

    Args:
        pause_s: the longest time without an acknowledged write.
        lost: the acknowledged writes that the master lacks at the end.
        shared_locks: the locks that a second client gets, although the first still holds them.
        repeated: the writes that ran twice.
        denied: the writes that ran, although their reply was a refusal.
        unanswered: the writes that ran without a reply, or with a refusal.
    """

    pause_s: float = 0
    acknowledged: int = 0
    lost: int = 0
    shared_locks: int = 0
    repeated: int = 0
    denied: int = 0
    unanswered: int = 0


@dataclass(frozen=True)
class Result:
    """What clients have seen of a fault.

    Args:
        pause_s: the longest time without a confirmed write.
        lost: the number of confirmed writes that the master lacks at the end.
        errors: the kinds of errors of all clients.
        is_stranded: the client that keeps its connection has never written again.
        changes: how often the confirmed writes have moved to another master.
        unconfirmed_s: for each round with such a change, the time whose unconfirmed writes are
            lost.
        given_up: the number of failovers that a Sentinel has given up for lack of a good replica.
        unanswered: the writes without `WAIT` that ran without a reply. A retry would repeat them.
        server: the product and its version, and whether the set has TLS.
    """

    pause_s: float
    lost: int = 0
    errors: frozenset[str] = frozenset()
    is_stranded: bool = False
    changes: int = 0
    unconfirmed_s: tuple[float, ...] = ()
    given_up: int = 0
    unanswered: int = 0
    ordinary: Ordinary = field(default_factory=Ordinary)
    server: str = ""


@dataclass(frozen=True)
class Terms:
    """What a fault demands of the guards, or excuses.

    Args:
        limit_s: the longest pause, whatever Sentinel alone does.
        gain_s: the pause is this much shorter than with Sentinel alone, and the Sentinels give up
            no failover for that.
        may_wait: a node that may have confirmed writes is absent.
        may_lose: an operator forces a failover while the master takes writes.
        cuts_off: a partition separates the master. The faster failover replaces it before a short
            partition ends, so unconfirmed writes have their own limit, not that of Sentinel alone.
        is_planned: every write that runs must get its reply.
    """

    limit_s: float = NEVER
    gain_s: float = 0
    may_wait: bool = False
    may_lose: bool = False
    cuts_off: bool = False
    is_planned: bool = False


@dataclass(frozen=True)
class Comparison:
    """One fault with guards, and with Sentinel alone."""

    name: str
    terms: Terms
    guarded: Result
    plain: Result
    rounds: int = 1


def combined(rounds: Sequence[Result]) -> Result:
    """Return the median pause of several rounds, and all harm that any of them has done."""
    pauses_s, *counts = zip(*(astuple(result.ordinary) for result in rounds), strict=True)
    return Result(
        pause_s=_typical_s([result.pause_s for result in rounds]),
        lost=sum(result.lost for result in rounds),
        errors=frozenset().union(*(result.errors for result in rounds)),
        is_stranded=any(result.is_stranded for result in rounds),
        changes=sum(result.changes for result in rounds),
        unconfirmed_s=tuple(lost_s for result in rounds for lost_s in result.unconfirmed_s),
        given_up=sum(result.given_up for result in rounds),
        unanswered=sum(result.unanswered for result in rounds),
        ordinary=Ordinary(_typical_s(pauses_s), *map(sum, counts)),
        server=rounds[0].server,
    )


def _typical_s(pauses_s: Sequence[float]) -> float:
    return NEVER if NEVER in pauses_s else median(pauses_s)


def harms(row: Comparison) -> Iterator[str]:
    """Yield what the guards must not do, however busy the machine is."""
    if row.guarded.lost and not row.terms.may_lose:
        yield f"{row.guarded.lost} confirmed writes are lost"
    if row.guarded.unanswered and row.terms.is_planned:
        yield f"{row.guarded.unanswered} writes ran without a reply"
    if row.guarded.pause_s == NEVER:
        yield "the set does not recover"
    if row.guarded.is_stranded and not row.plain.is_stranded:
        yield "a client that keeps its connection never writes again"
    if row.guarded.given_up and row.terms.gain_s:
        yield f"{row.guarded.given_up} failovers are given up for lack of a good replica"
    yield from proxy_harms(row.guarded.ordinary, row.terms)


def proxy_harms(result: Ordinary, terms: Terms) -> Iterator[str]:
    """Yield what must not happen to the clients of the proxy."""
    counts = {
        "acknowledged writes are lost": 0 if terms.may_lose else result.lost,
        "locks have two owners": 0 if terms.may_lose else result.shared_locks,
        "writes ran twice": result.repeated,
        "writes were refused, but have run": result.denied,
        "writes ran without a reply": result.unanswered if terms.is_planned else 0,
    }
    yield from (f"through the proxy, {count} {harm}" for harm, count in counts.items() if count)
    if result.pause_s == NEVER:
        yield "the clients of the proxy never write again"


def delays(row: Comparison, slack: float = 1) -> Iterator[str]:
    """Yield the limits on time that the set with guards exceeds, each multiplied by `slack`."""
    pause_s, plain_s, terms = row.guarded.pause_s, row.plain.pause_s, row.terms
    relative_s = plain_s - terms.gain_s if terms.gain_s else plain_s + MARGIN_S
    if pause_s > relative_s * slack and not (row.plain.lost or terms.may_wait):
        yield f"writes pause for {pause_s:.1f} s, and with Sentinel alone for {plain_s:.1f} s"
    if pause_s > terms.limit_s * slack:
        yield f"writes pause for {pause_s:.1f} s, and the limit is {terms.limit_s * slack:g} s"
    if row.guarded.unconfirmed_s and not terms.may_lose:
        yield from _unconfirmed_losses(row, slack)


def _unconfirmed_losses(row: Comparison, slack: float) -> Iterator[str]:
    # Redis counts its replicas in whole seconds, so single rounds differ by up to 2 s.
    lost_s = median(row.guarded.unconfirmed_s)
    loss = f"the unconfirmed writes of {lost_s:.1f} s are lost"
    if row.terms.cuts_off:
        if lost_s > CUT_OFF_S * slack:
            yield f"{loss}, and the limit is {CUT_OFF_S * slack:g} s"
    elif row.plain.unconfirmed_s:
        worst_s = max(row.plain.unconfirmed_s)
        if lost_s > (worst_s + UNCONFIRMED_MARGIN_S) * slack:
            yield f"{loss}, and with Sentinel alone those of {worst_s:.1f} s at most"


def table(rows: Sequence[Comparison]) -> str:
    """Return a table in Markdown, with two lines for each fault."""
    lines = [
        "| fault | set | pause | lost | unconfirmed | unanswered | changes | errors "
        "| a kept connection writes again |",
        "|---|---|---:|---:|---:|---:|---:|---|---|",
    ]
    for row in rows:
        lines.append(f"| {row.name} | guards | {cells(row.guarded)} |")
        lines.append(f"| | plain | {cells(row.plain)} |")
    return "".join(f"{line}\n" for line in lines)


def ordinary_table(rows: Sequence[Comparison]) -> str:
    """Return the same kind of table for the ordinary clients."""
    lines = [
        "| fault | server | rounds | set | pause | acknowledged | lost | shared locks | twice "
        "| unanswered |",
        "|---|---|---:|---|---:|---:|---:|---:|---:|---:|",
    ]
    for row in rows:
        title = f"{row.name} | {row.guarded.server} | {row.rounds}"
        lines.append(f"| {title} | proxy | {ordinary_cells(row.guarded.ordinary)} |")
        lines.append(f"| | | | plain | {ordinary_cells(row.plain.ordinary)} |")
    return "".join(f"{line}\n" for line in lines)


def ordinary_cells(one: Ordinary) -> str:
    counts = (one.acknowledged, one.lost, one.shared_locks, one.repeated, one.unanswered)
    return " | ".join((_pause(one.pause_s), *map(str, counts)))


def _pause(pause_s: float) -> str:
    return "no end" if pause_s == NEVER else f"{pause_s:.1f}"


def cells(result: Result) -> str:
    pause = _pause(result.pause_s)
    errors = ", ".join(f"`{kind}`" if kind.isupper() else kind for kind in sorted(result.errors))
    unconfirmed = f"{median(result.unconfirmed_s or [0]):.1f}"
    figures = (pause, str(result.lost), unconfirmed, str(result.unanswered), str(result.changes))
    return " | ".join((*figures, errors or "none", "no" if result.is_stranded else "yes"))
