"""Figures and fields of records in words, for all forms of the report."""

from __future__ import annotations

import shlex
from itertools import chain
from typing import TYPE_CHECKING

from redis_ha.places import CMD

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from redis_ha.drill.checks import SplitBrain, StaleReads, Writes
    from redis_ha.drill.expected import SwitchoverResult
    from redis_ha.drill.record import Drill, FigureValue, Round
    from redis_ha.report.figures import Figures

PHASES = {
    "sdown_s": "s-down",
    "odown_s": "o-down",
    "elected_s": "elected",
    "promoted_s": "promoted",
    "visible_s": "visible",
    "first_write_s": "write",
}
STEPS = {key: name for key, name in PHASES.items() if key != "first_write_s"}
"""The phases before the first write."""
WRITES = ("attempted", "confirmed", "failed", "indeterminate", "lost", "recovered", "unknown")
"""The headings for the writes of clients with WAIT, in the order of `Writes`."""
WITHOUT_WAIT = ("unconfirmed", "role", "naive")
TYPO3_KINDS = ("typo3-page", "typo3-now", "typo3-visitor", "typo3-backend", "typo3-editor")
PROXIED = "proxy"
CLIENTS = ("sentinel", PROXIED, *WITHOUT_WAIT, "php-session", "php-lock", *TYPO3_KINDS)
"""Kinds of client in the order of tables; third-party clients follow."""
SITE_PAGE = "site-page"
IMPLIED = ("typo3-now", "typo3-backend", SITE_PAGE)
"""Kinds that run with another kind or with `--site`, and cannot be given to `--clients`."""
COMPARED = ("client", "longest gap, median", "errors", "succeeded", "lost")
"""Headings of the comparison of clients."""
REFUSALS = ("NOREPLICAS", "READONLY")
"""The errors that clients may get from a change of master."""
VISITORS = {
    "requests": "pages",
    "errors": "HTTP errors",
    "most_errors": "most in a round",
    "late_errors": "late HTTP errors",
    "logged_out": "logged out",
    "went_back": "older sessions",
    "doubled": "shared locks",
}
"""Headings of the results of web clients."""
EDITS = {
    "saved": "edits saved",
    "edits_lost": "edits lost",
    "outdated": "outdated pages",
    "stale": "stale pages",
    "unserved": "pages not served",
}
"""Headings of the results of edits in a TYPO3 site."""
EXPECTED = {
    "failover": "a failover",
    "stays": "the master remains master",
    "refuses": "the master refuses writes",
    "outage": "no writes during the fault",
    "either": "a failover, or the master remains master",
    "stall": "writes pause, then continue",
    "switchover": "a switchover",
}
SIGNS = {"valid": "✓", "invalid": "✗", "unknown": "?", "not applicable": "–", "comparison": "≈"}
NONE = "–"
MIN_REPLICAS = "min_replicas_to_write"
"""The setting that comparisons change."""


def seconds(value: float | None) -> str:
    """Return a time without its unit."""
    # Records keep milliseconds. Round as they do, so that the terminal and the report agree.
    return NONE if value is None else f"{round(value, 3):.2f}"


def with_unit(value: float | None) -> str:
    """Return a time with its unit."""
    return NONE if value is None else f"{seconds(value)} s"


def number_of(value: int | None) -> str:
    """Return a number with thousands separators."""
    return NONE if value is None else f"{value:,}"


def count_of(number: int, noun: str) -> str:
    """Return a number and what it counts."""
    return f"{number:,} {noun}{'' if number == 1 else 's'}"


def settings_text(settings: dict[str, FigureValue]) -> str:
    """Return settings in one line."""
    return ", ".join(f"{name} {_setting_text(value)}" for name, value in settings.items())


def _setting_text(value: FigureValue) -> str:
    if isinstance(value, bool):
        return "on" if value else "off"
    return str(value)


def setup_text(drill: Drill) -> str:
    """Return the server, the provider, and the setting that determines the recovery time."""
    server = drill.versions and f"{drill.server} {', '.join(drill.versions)}"
    down_after = drill.down_after_ms and f"down-after {drill.down_after_ms / 1000:g} s"
    return ", ".join(
        str(part) for part in (server, f"provider {drill.provider}", down_after) if part
    )


def command_line(drill: Drill) -> str:
    """Return the command that repeats a recorded drill."""
    clients = {
        kind for result in drill.rounds for kind, figures in result.clients.items() if figures.pages
    }
    share = min((result.load_share for result in drill.rounds), default=1.0)
    options = {
        "--rounds": len(drill.rounds) if len(drill.rounds) > 1 else None,
        "--min-replicas": drill.all_settings.get(MIN_REPLICAS) if drill.comparison else None,
        "--clients": ",".join(sorted(clients.difference(IMPLIED).union(drill.clients))) or None,
        "--load": f"{share:.2g}" if share < 1 else None,
        "--site": drill.all_settings.get("site"),
    }
    if drill.provider != "ddev":  # there the site selects the nodes
        options |= {"--provider": drill.provider, "--inventory": drill.inventory}
    given = {name: str(value) for name, value in options.items() if value is not None}
    return shlex.join((CMD, "failover", drill.fault, drill.target, *chain(*given.items())))


def unknown_text(number: int) -> str:
    """Return how many writes may be lost, to follow the number of lost ones."""
    return f", {number:,} unknown" if number else ""


def lost_text(writes: Writes | Drill, through_proxy: int = 0) -> str:
    """Return how many writes of the clients with WAIT are lost, and any that a proxy confirmed."""
    return (
        f"{writes.lost:,} of {writes.acknowledged:,} confirmed writes lost"
        f"{unknown_text(writes.unknown)}{proxy_loss_text(through_proxy)}"
    )


def proxy_loss_text(number: int) -> str:
    """Return how many writes that a proxy confirmed are lost, to follow other losses."""
    return f", {number:,} lost through the proxy" if number else ""


def proxy_writes(drills: Sequence[Drill]) -> Iterator[tuple[int, int, bool]]:
    """Yield the lost and all writes through a proxy, and whether it has confirmed them."""
    for confirms in (True, False):
        clients = [
            result.clients[PROXIED]
            for drill in drills
            for result in drill.rounds
            if PROXIED in result.clients and result.has_confirming_proxy == confirms
        ]
        if clients:
            lost = sum(client.lost for client in clients)
            yield lost, sum(client.acknowledged for client in clients), confirms


def proxy_obstacles(drills: Sequence[Drill]) -> list[str]:
    """Return why rounds have had no client behind the proxy of their set."""
    uses = (result.used_proxy for drill in drills for result in drill.rounds)
    reasons = dict.fromkeys(use.obstacle for use in uses if use and use.obstacle)
    return [f"the proxy was not tested: {reason}" for reason in reasons]


def without_wait(drills: Sequence[Drill]) -> Iterator[tuple[str, str, bool]]:
    """Yield the routes of clients without WAIT, their losses, and whether verdicts count those."""
    proxied = list(proxy_writes(drills))
    for lost, written, confirms in proxied:
        kind = "confirmed" if confirms else "unconfirmed"
        yield "through the proxy, ", f"{lost:,} of {written:,} {kind} writes lost", confirms
    if unconfirmed := unconfirmed_text(drills):
        yield "direct, " if proxied else "", unconfirmed, False


def unconfirmed_writes(drills: Sequence[Drill]) -> tuple[int, int] | None:
    """Return the lost and all writes of the drill's own clients without WAIT, if it had any."""
    clients = [
        figures
        for drill in drills
        for result in drill.rounds
        for kind, figures in result.clients.items()
        if kind in WITHOUT_WAIT
    ]
    lost = sum(client.lost for client in clients)
    written = sum(client.acknowledged for client in clients)
    return (lost, written) if clients else None


def unconfirmed_text(drills: Sequence[Drill]) -> str:
    """Return how many writes without WAIT are lost."""
    counts = unconfirmed_writes(drills)
    return "{:,} of {:,} unconfirmed writes lost".format(*counts) if counts else ""


def recovery_text(drill: Drill) -> str:
    """Return the median recovery time, or why there is none."""
    if drill.recovery_s is None:
        return "no recovery"
    return with_unit(drill.recovery_s) if drill.recovery_s else "no interruption"


def verdict_text(drill: Drill) -> str:
    """Return the result of a drill in one line."""
    if drill.reason:
        return drill.reason
    count = len(drill.recoveries_s)
    median = f" (median of {count})" if count > 1 and drill.recovery_s else ""
    lost = lost_text(drill, drill.lost_through_proxy)
    return f"{lost}, {resumed_text(drill.recovery_s)}{median}"


def resumed_text(recovery_s: float | None) -> str:
    """Return when writes continued."""
    if recovery_s is None:
        return "no recovery"
    return f"writes again after {with_unit(recovery_s)}" if recovery_s else "writes never stopped"


def expected_text(drill: Drill) -> str:
    """Return the expected result."""
    return EXPECTED.get(drill.expected or "", drill.expected or "not known")


def load_text(rounds: Sequence[Round]) -> str:
    """Return the lowest load of all rounds; nothing for the full load."""
    share = min((result.load_share for result in rounds), default=1.0)
    if share == 1:
        return ""
    ping_s = max((result.ping_s for result in rounds if result.ping_s), default=None)
    answers = "" if ping_s is None else f", response time {1000 * ping_s:.0f} ms"
    return f"Load: {share:.0%} of the full load{answers}."


def masters_text(result: Round) -> str:
    """Return the old and the new master of a round."""
    if result.old_master and result.old_master == result.new_master:
        return f"{result.old_master} stays"
    return f"{result.old_master or NONE} → {result.new_master or 'none'}"


def round_text(result: Round) -> str:
    """Return the recovery time of a round."""
    return "none" if result.rto_s is None else seconds(result.rto_s)


def range_text(band_s: tuple[float, float] | None) -> str:
    """Return the tolerance of a prediction."""
    return NONE if band_s is None else f"{band_s[0]:.2f} to {band_s[1]:.2f}"


def outlier_text(result: Round) -> str:
    """Return the phase that was outside the prediction, and a failed election; or nothing."""
    if not (key := result.late_phase):
        return ""
    phase = PHASES.get(key, PHASES.get(f"{key}_s", key))
    if result.elections > 1:
        return f"{phase}, {result.elections} elections"
    return f"{phase}, split vote" if result.has_split_vote else phase


def declined_text(result: Round) -> str:
    """Return why the guard did not hand over; nothing if it did, or did not try."""
    return f"the guard did not hand over: {result.declined}" if result.declined else ""


def refusals_text(client: Figures) -> str:
    """Return how often a client got each of `REFUSALS`; nothing if it got none."""
    counts = {code: client.refusals(code) for code in REFUSALS}
    return ", ".join(f"{count:,} {code}" for code, count in counts.items() if count)


def switchovers(result: Round) -> str:
    """Return the switchovers of a round, to follow its other results."""
    return "".join(f"; {switchover_text(switchover)}" for switchover in result.switchovers)


def switchover_text(switchover: SwitchoverResult) -> str:
    """Return the result of a switchover."""
    parts = [f"to {switchover.new_master}: writes paused for {with_unit(switchover.held_s)}"]
    if switchover.named_s is not None:
        parts.append(f"all Sentinels reported it after {with_unit(switchover.named_s)}")
    return ", ".join([*parts, info_timing(switchover)])


def info_timing(switchover: SwitchoverResult) -> str:
    """Describe whether Sentinel's INFO reached the new master before the promotion."""
    if switchover.by_handover:
        return "hand-over"
    if switchover.was_asked_early is None:
        return "COORDINATED"
    return "INFO too early" if switchover.was_asked_early else "INFO in time"


def write_resumed(switchover: SwitchoverResult) -> str:
    """Return when each kind of client wrote again after a switchover."""
    return ", ".join(
        f"{kind} {with_unit(at_s) if at_s is not None else 'never'}"
        for kind, at_s in switchover.again_s.items()
    )


def web_text(result: Round) -> str:
    """Return the results of web clients in a round, to follow its other results."""
    text = ""
    for kind, figures in result.clients.items():
        if (pages := figures.pages) and kind == SITE_PAGE:
            text += (
                f"; site: {count_of(figures.attempted, 'page')}, "
                f"{count_of(pages.errors, 'HTTP error')}, "
                f"slowest {figures.longest_wait_s or 0:.2f} s"
            )
        elif pages and kind not in TYPO3_KINDS:
            errors = count_of(pages.errors, "HTTP error")
            locks = f", {count_of(figures.locks.doubled, 'shared lock')}" if figures.locks else ""
            text += (
                f"; {kind}: {errors}, {pages.logged_out} logged out, "
                f"{count_of(pages.went_back, 'older session')}{locks}"
            )
    return text + _typo3_text(result)


def _typo3_text(result: Round) -> str:
    clients = [figures for kind, figures in result.clients.items() if kind in TYPO3_KINDS]
    pages = [figures.pages for figures in clients if figures.pages]
    if not pages:
        return ""
    parts = [
        count_of(sum(sum(page.statuses.values()) for page in pages), "page"),
        count_of(sum(page.errors for page in pages), "HTTP error"),
        f"{sum(page.logged_out for page in pages)} logged out",
    ]
    for edits in (figures.edits for figures in clients if figures.edits):
        parts.append(f"{edits.lost} of {count_of(edits.saved, 'edit')} lost")
        parts.append(count_of(len(edits.stale), "stale page"))
    return f"; TYPO3: {', '.join(parts)}"


def gap_text(client: Figures) -> str:
    """Return the median of a client's longest gaps, and how often it never wrote again."""
    if client.unrecovered == len(client.rounds):
        return "never again"
    never = f"never again in {client.unrecovered} of {len(client.rounds)}"
    gap = with_unit(client.median("longest_gap_s"))
    return f"{gap}, {never}" if client.unrecovered else gap


def split_brain_text(overlap: SplitBrain | None) -> str:
    """Return how many writes two masters acknowledged at the same time."""
    if overlap is None:
        return NONE
    duration = f", for {overlap.until_s:.2f} s" if overlap.until_s is not None else ""
    return f"{count_of(overlap.writes, 'write')}{duration}" if overlap.writes else "none"


def stale_reads_text(reads: StaleReads | None) -> list[str]:
    """Return the cells for reads: all, stale ones from master and replicas, the greatest age."""
    if reads is None:
        return [NONE] * 4
    oldest = NONE if reads.oldest_s is None else f"{reads.oldest_s:.3f}"
    return [number_of(reads.reads), number_of(reads.master), number_of(reads.replica), oldest]
