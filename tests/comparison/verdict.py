"""The results of the comparison, its verdict and its table. Nothing here connects to a server."""

import math
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from statistics import median

MARGIN_S = 1.5
"""A pause with guards may be this much longer than with Sentinel alone."""
NEVER = math.inf
"""The pause of a set that does not recover by itself."""


@dataclass(frozen=True)
class Result:
    """What clients have seen of a fault.

    Args:
        pause_s: the longest time without a confirmed write.
        lost: the number of confirmed writes that the master lacks at the end.
        errors: the kinds of errors of all clients.
        is_stranded: the client that keeps its connection has never written again.
    """

    pause_s: float
    lost: int = 0
    errors: frozenset[str] = frozenset()
    is_stranded: bool = False


@dataclass(frozen=True)
class Terms:
    """What a fault demands of the guards, or excuses.

    Args:
        limit_s: the longest pause, whatever Sentinel alone does.
        may_wait: a node that may have confirmed writes is absent.
        may_lose: an operator forces a failover while the master takes writes.
    """

    limit_s: float = NEVER
    may_wait: bool = False
    may_lose: bool = False


@dataclass(frozen=True)
class Comparison:
    """One fault with guards, and with Sentinel alone."""

    name: str
    terms: Terms
    guarded: Result
    plain: Result


def combined(rounds: Sequence[Result]) -> Result:
    """Return the median pause of several rounds, and all harm that any of them has done."""
    pauses_s = [result.pause_s for result in rounds]
    return Result(
        pause_s=NEVER if NEVER in pauses_s else median(pauses_s),
        lost=sum(result.lost for result in rounds),
        errors=frozenset().union(*(result.errors for result in rounds)),
        is_stranded=any(result.is_stranded for result in rounds),
    )


def harms(row: Comparison) -> Iterator[str]:
    """Yield what the guards must not do, however busy the machine is."""
    if row.guarded.lost and not row.terms.may_lose:
        yield f"{row.guarded.lost} confirmed writes are lost"
    if row.guarded.pause_s == NEVER:
        yield "the set does not recover"
    if row.guarded.is_stranded and not row.plain.is_stranded:
        yield "a client that keeps its connection never writes again"


def delays(row: Comparison) -> Iterator[str]:
    """Yield the limits that the pause with guards exceeds."""
    pause_s, plain_s = row.guarded.pause_s, row.plain.pause_s
    if pause_s > plain_s + MARGIN_S and not (row.plain.lost or row.terms.may_wait):
        yield f"writes pause for {pause_s:.1f} s, and with Sentinel alone for {plain_s:.1f} s"
    if pause_s > row.terms.limit_s:
        yield f"writes pause for {pause_s:.1f} s, and the limit is {row.terms.limit_s:g} s"


def table(rows: Sequence[Comparison]) -> str:
    """Return a table in Markdown, with two lines for each fault."""
    lines = [
        "| fault | set | pause | lost | errors | a kept connection writes again |",
        "|---|---|---:|---:|---|---|",
    ]
    for row in rows:
        lines.append(f"| {row.name} | guards | {cells(row.guarded)} |")
        lines.append(f"| | plain | {cells(row.plain)} |")
    return "".join(f"{line}\n" for line in lines)


def cells(result: Result) -> str:
    pause = "no end" if result.pause_s == NEVER else f"{result.pause_s:.1f}"
    errors = ", ".join(f"`{kind}`" if kind.isupper() else kind for kind in sorted(result.errors))
    return f"{pause} | {result.lost} | {errors or 'none'} | {'no' if result.is_stranded else 'yes'}"
