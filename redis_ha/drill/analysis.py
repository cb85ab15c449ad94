"""Turn the evidence of one injected fault into figures, problems and a verdict."""

import math
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from functools import cached_property

from redis_ha.drill import checks, external_clients, web_history
from redis_ha.drill import expected as drill_expected
from redis_ha.drill.checks import Availability, Edits, Locks, Pages, SurvivingWrites, Writes
from redis_ha.drill.clients import CONFIRMED, KINDS, NAIVE, PROXIED
from redis_ha.drill.evidence import CheckResult, Evidence, worst
from redis_ha.drill.expected import MOVES, Expected, Prediction
from redis_ha.drill.history import SITE, SITE_PAGE, History, Operation, per_interval
from redis_ha.drill.record import ClientFigures, Round
from redis_ha.drill.timeline import Event, Phases, election_events, has_handed_over, phase_times


@dataclass(frozen=True)
class Analysis:
    """Values derived from evidence and history alone; times in seconds after the fault."""

    evidence: Evidence
    history: History

    @property
    def old_master(self) -> str:
        return self.evidence.strike.master

    @cached_property
    def expected(self) -> Expected:
        return drill_expected.expected_result(self.evidence.strike)

    @property
    def moves(self) -> bool:
        """Return True if another node should be master at the end."""
        return self.expected in MOVES

    @cached_property
    def predicted(self) -> Prediction | None:
        injection = self.evidence.strike
        if self.evidence.declined:
            injection = replace(injection, hands_over=False)
        return drill_expected.predict(injection, self.evidence.ping_s)

    @cached_property
    def writes(self) -> list[Operation]:
        return self.history.writes()

    @cached_property
    def surviving(self) -> SurvivingWrites:
        return checks.surviving_writes(self.evidence, [write.key for write in self.writes])

    @cached_property
    def locks(self) -> Locks:
        return checks.locks(self.history.holds())

    @cached_property
    def pages(self) -> dict[str, Pages]:
        """Return the pages of each kind of web client."""
        first_s = self.first_write_s(CONFIRMED)
        return {
            kind: checks.pages(self.history.writes(kind), self.evidence.fault_s, first_s)
            for kind in web_history.ALL_KINDS
        }

    @cached_property
    def edits(self) -> Edits:
        return checks.edits(self.history.writes(web_history.EDITOR), self.evidence.stories)

    @cached_property
    def confirmed_availability(self) -> Availability:
        """Return the availability for clients with WAIT, which decides the verdict."""
        return self.availability(CONFIRMED)

    @cached_property
    def web_outage_s(self) -> float:
        """Return how long the web node could not get a write confirmed."""
        evidence = self.evidence
        is_cut_off = (
            evidence.fault == "partition-web" and self.old_master in evidence.strike.targets
        )
        gap_s = self.confirmed_availability.longest_gap_s
        pause_s = math.inf if gap_s is None else gap_s
        return max(pause_s, evidence.since(evidence.healed_s)) if is_cut_off else pause_s

    @cached_property
    def rto_s(self) -> float | None:
        """Return the recovery time; for a switchover the longest gap between writes."""
        if self.expected is Expected.SWITCHOVER:
            return self.confirmed_availability.longest_gap_s
        return self.first_write_s(CONFIRMED)

    @cached_property
    def phases(self) -> Phases:
        first_s = self.first_write_s(CONFIRMED)
        at_s = None if first_s is None else self.evidence.fault_s + first_s
        return phase_times(self.evidence.events, self.evidence.fault_s, self.old_master, at_s)

    def availability(self, kind: str) -> Availability:
        return checks.availability(self.history.writes(kind), self.evidence.fault_s)

    def first_write_s(self, kind: str) -> float | None:
        """Return when a write of this kind of client was acknowledged again."""
        if kind == SITE_PAGE:
            return self._served_again_s()
        has_node = any(write.acknowledged and write.node for write in self.history.writes(kind))
        if not self.moves or not has_node:
            return self.availability(kind).resumed_s
        fault_s = self.evidence.fault_s
        first = self.history.acknowledged_elsewhere(self.old_master, fault_s, {kind})
        return self.evidence.since(first.ended_s) if first else None

    def _served_again_s(self) -> float | None:
        """Return the first page after the last error; a slow site has gaps without any fault."""
        pages = self.history.writes(SITE_PAGE)
        errors_s = [page.invoked_s for page in pages if not page.acknowledged]
        first = self.history.acknowledged_after(
            max([self.evidence.fault_s, *errors_s]), {SITE_PAGE}
        )
        return self.evidence.since(first.ended_s) if first else None


OWN_HANDLER = "redis-ha"
"""The session handler (`web.sessions`) that waits for replicas to confirm each write."""
WAITING_CLIENTS = frozenset({NAIVE, *external_clients.EXTERNAL_KINDS})
"""These kinds of client may wait until a master that hung replies; the verdict ignores that."""
RESTORE = "restore"
"""This fault keeps the master, but stops all servers for as long as it lasts."""
HIDDEN_FAULTS = frozenset(
    {"kill", "hang", "host", "power", "switchover", "partition", "partition-web"}
)
"""Faults that pages wait out, so that visitors see no error."""
RECONNECT_S = 1.0
"""The time that a web node needs to find the master after an outage."""
NOT_ELECTED = "-failover-abort-not-elected"
SPLIT_VOTE = (
    "split vote: no Sentinel got a majority; the next election follows after 2 x failover-timeout"
)
DEMOTES_S = 8.0
"""After this time Sentinel demotes a former master, and closes the connections of its clients."""


def problems_of(analysis: Analysis) -> Iterator[str]:
    """Yield every problem except lost writes, which are counted."""
    evidence = analysis.evidence
    yield from drill_expected.convergence_problems(
        evidence.before, evidence.after, analysis.expected, evidence.strike.targets
    )
    yield from _missing_writes(analysis)
    yield from _forbidden_writes(analysis)
    yield from _stranded_clients(analysis)
    yield from _proxy_problems(analysis)
    yield from _replica_problems(analysis)
    yield from _disk_problems(analysis)
    yield from _visitor_problems(analysis)
    yield from _http_errors(analysis)
    yield from _site_problems(analysis)
    yield from _edit_problems(analysis)


def _missing_writes(analysis: Analysis) -> Iterator[str]:
    """Yield a problem if no write was confirmed although the set should have accepted writes."""
    evidence, history = analysis.evidence, analysis.history
    reply = _last_refusal(history, evidence.fault_s, evidence.healing_s)
    if analysis.moves:
        first = history.acknowledged_elsewhere(analysis.old_master, evidence.fault_s, {CONFIRMED})
        if not _is_during_fault(first, evidence):
            if any(event.kind == NOT_ELECTED for event in evidence.events):
                yield SPLIT_VOTE
            yield f"no other node took a write while the fault lasted{reply}"
    elif analysis.expected is Expected.STAYS and evidence.fault != RESTORE:
        first = history.acknowledged_after(evidence.fault_s, {CONFIRMED})
        if not _is_during_fault(first, evidence):
            yield f"no write was confirmed while the fault lasted{reply}"
    if history.acknowledged_after(evidence.healed_s, {CONFIRMED}) is None:
        reply = _last_refusal(history, evidence.fault_s, math.inf)
        yield f"no write was confirmed after the fault had healed{reply}"


def _is_during_fault(write: Operation | None, evidence: Evidence) -> bool:
    return write is not None and write.ended_s <= evidence.healing_s


def _forbidden_writes(analysis: Analysis) -> Iterator[str]:
    """Yield the writes that were acknowledged by mistake."""
    evidence, old_master = analysis.evidence, analysis.old_master
    if analysis.expected in drill_expected.STOPS:
        from_s = evidence.fault_s + drill_expected.stops_s(evidence.strike)
        if count := sum(
            write.acknowledged and write.invoked_s > from_s and write.ended_s < evidence.healing_s
            for write in analysis.writes
        ):
            yield f"{count} writes were acknowledged that {old_master} should have refused"
    writes = [write for write in analysis.writes if write.kind not in WAITING_CLIENTS]
    new_master = evidence.authority
    overlap = checks.split_brain(writes, old_master, new_master, evidence.fault_s)
    if overlap.writes:
        yield f"{old_master} acknowledged {overlap.writes} writes after {new_master} had begun to"


def _last_refusal(history: History, from_s: float, to_s: float) -> str:
    """Return the last error reply to a write in this period."""
    direct = (write for write in history if write.ended_s <= to_s and write.kind != PROXIED)
    last = History(direct).last_failure(from_s)
    return f": {last.node} replied {last.error}" if last and last.refused and last.node else ""


def _stranded_clients(analysis: Analysis) -> Iterator[str]:
    """Yield the clients that stay connected to a former master, where Sentinel would release them.

    Only third-party clients keep a connection after an error. One that stops for a reason of its
    own gets no `READONLY`.
    """
    if not analysis.evidence.strike.guards_disconnect:
        return
    for kind in external_clients.EXTERNAL_KINDS:
        seconds = checks.final_readonly_s(analysis.history.writes(kind))
        if seconds > DEMOTES_S:
            yield (
                f"{kind} never wrote again: it got {checks.READONLY} for {seconds:.0f} s, and "
                "Sentinel alone would have closed its connection"
            )


def _proxy_problems(analysis: Analysis) -> Iterator[str]:
    """Yield what no proxy may do, whether it confirms writes or not."""
    history, writes = analysis.history, analysis.history.writes(PROXIED)
    if count := checks.count_repeated(writes):
        yield f"{count} writes through the proxy ran twice"
    if count := checks.count_denied(writes, analysis.surviving.existing):
        yield f"{count} writes through the proxy were refused, but have run"
    if writes and not history.acknowledged_after(analysis.evidence.healed_s, {PROXIED}):
        yield "no write through the proxy succeeded after the fault had healed"


def _replica_problems(analysis: Analysis) -> Iterator[str]:
    """Yield the nodes that miss writes: the master's, or without a master any acknowledged ones."""
    evidence = analysis.evidence
    reason = checks.why_undecided(evidence)
    if reason and analysis.surviving.undecided:
        yield f"cannot tell which writes survived: {reason}"
    acknowledged = frozenset(write.key for write in analysis.writes if write.acknowledged)
    expected_keys = acknowledged if reason else analysis.surviving.existing
    source = "were acknowledged" if reason else f"{evidence.authority} has"
    for name, keys in evidence.survivors.items():
        if missing := len(expected_keys - keys):
            yield f"{name} lacks {missing} writes that {source}"


def _disk_problems(analysis: Analysis) -> Iterator[str]:
    """Explain losses after a total power outage: the writes were not on disk yet."""
    evidence, injection = analysis.evidence, analysis.evidence.strike
    if injection.syncs_always or not (injection.is_total_outage and injection.loses_cache):
        return
    writes = analysis.history.writes(CONFIRMED)
    if losses := checks.lost_writes(writes, analysis.surviving.possible, evidence.fault_s):
        first_s = -min(loss.from_s for loss in losses)
        # Slow machines still take writes for a moment after the fault has begun.
        unsynced = f"{first_s:.2f} s" if first_s > 0 else "writes"
        yield f"all nodes lost power before the last {unsynced} were on disk (appendfsync)"


def _visitor_problems(analysis: Analysis) -> Iterator[str]:
    """Yield the problems of web clients; the handler of php-redis guarantees less."""
    sessions = analysis.pages[web_history.SESSION]
    if count := sessions.logged_out + analysis.pages[web_history.VISITOR].logged_out:
        yield f"visitors were logged out {count} times"
    if count := analysis.pages[web_history.BACKEND].logged_out:
        yield f"the editor was logged out {count} times"
    if analysis.evidence.sessions == OWN_HANDLER:
        if sessions.went_back:
            yield f"sessions were rolled back {sessions.went_back} times"
        writes, keys = analysis.history.writes(web_history.SESSION), analysis.surviving.possible
        if lost := sum(write.acknowledged and write.key not in keys for write in writes):
            yield f"{lost} confirmed session writes are lost"
    injection = analysis.evidence.strike
    # Locks are not confirmed by replicas: one that only the lost master had is gone.
    may_lose_locks = injection.cuts or (
        injection.takes_redis and injection.takes_sentinels and injection.is_silent
    )
    if (count := analysis.locks.doubled) and not may_lose_locks:
        yield f"two requests held the same session lock {count} times"


def _http_errors(analysis: Analysis) -> Iterator[str]:
    """Yield the failed pages of clients that should have waited out the fault."""
    evidence = analysis.evidence
    if evidence.fault not in HIDDEN_FAULTS or analysis.expected in drill_expected.STOPS:
        return
    for kind, deadline_s in evidence.deadlines_s.items():
        pages = analysis.pages[kind]
        if pages.errors and analysis.web_outage_s + RECONNECT_S <= deadline_s:
            statuses = ", ".join(status for status in pages.statuses if status != checks.SERVED)
            yield (
                f"{pages.errors} pages of {kind} failed ({statuses}), although the outage of "
                f"{analysis.web_outage_s:.1f} s was shorter than their deadline"
            )


def _site_problems(analysis: Analysis) -> Iterator[str]:
    """Yield a problem if the site of `--site` does not come back with Redis."""
    history, healed_s = analysis.history, analysis.evidence.healed_s
    if history.writes(SITE_PAGE) and not history.acknowledged_after(healed_s, {SITE_PAGE}):
        yield "the site served no page after the fault had healed"


def _edit_problems(analysis: Analysis) -> Iterator[str]:
    """Yield lost edits and outdated pages: TYPO3 would show an old page for a day."""
    if lost := analysis.edits.lost:
        yield f"{lost} acknowledged edits are lost"
    if stale := analysis.edits.stale:
        yield f"pages with an old text 30 s after the last edit: {', '.join(stale)}"
    if unserved := analysis.edits.unserved:
        yield f"pages not served 30 s after the last edit: {', '.join(unserved)}"


ALL_KINDS = (*KINDS, *web_history.ALL_KINDS, *external_clients.EXTERNAL_KINDS)


def analyze(evidence: Evidence, history: History) -> Round:
    """Turn the recorded evidence into figures and a verdict."""
    analysis = Analysis(evidence, history)
    fault_s, old_master = evidence.fault_s, analysis.old_master
    predicted, rto_s = analysis.predicted, analysis.rto_s
    writes, problems = _account_for_writes(analysis, CONFIRMED), tuple(problems_of(analysis))
    recorded = history.kinds()
    kinds = [kind for kind in ALL_KINDS if kind in recorded]
    result = Round(
        old_master=old_master,
        new_master=evidence.after.master,
        targets=evidence.strike.targets,
        rto_s=rto_s,
        predicted_s=predicted.first_write_s if predicted else None,
        band_s=predicted.band_s if predicted else None,
        predicted_phases=predicted.phases if predicted else None,
        late_phase=predicted.late_phase(analysis.phases, rto_s) if predicted else None,
        elections=election_events(evidence.events, fault_s),
        by_handover=has_handed_over(evidence.events, fault_s),
        declined=evidence.declined,
        phases=analysis.phases,
        writes=writes,
        clients={kind: _client_figures(analysis, kind) for kind in kinds},
        used_proxy=evidence.used_proxy,
        switchovers=tuple(drill_expected.switchover_result(evidence, history, kinds)),
        losses=tuple(checks.lost_writes(analysis.writes, analysis.surviving.possible, fault_s)),
        gaps=analysis.confirmed_availability.gaps,
        longest_gap_s=analysis.confirmed_availability.longest_gap_s,
        overlap=checks.split_brain(analysis.writes, old_master, evidence.authority, fault_s),
        stale_reads=checks.stale_reads(history, evidence.events),
        healed_s=evidence.since(evidence.healed_s),
        converged_s=None if evidence.converged_s is None else evidence.since(evidence.converged_s),
        problems=problems,
        events=tuple(
            Event(evidence.since(event.at_s), event.source, event.kind, event.detail)
            for event in evidence.events
        ),
        series=per_interval(history.writes(CONFIRMED), fault_s),
        history=evidence.history,
        evidence=evidence.file,
        ping_s=evidence.ping_s,
        load_share=evidence.load_share,
        verdict=verdict_of(writes, problems),
    )
    return replace(result, verdict=CheckResult.INVALID) if result.lost_through_proxy else result


def verdict_of(writes: Writes, problems: Sequence[str]) -> CheckResult:
    """Return invalid for lost writes or any other problem."""
    return worst([CheckResult.INVALID if problems else CheckResult.VALID, writes.verdict])


def _account_for_writes(analysis: Analysis, kind: str) -> Writes:
    surviving, writes = analysis.surviving, analysis.history.writes(kind)
    if kind.startswith(SITE):  # pages are not keys in Redis; `edits` counts lost edits
        keys = {write.key for write in writes if write.acknowledged}
        return checks.account_for(writes, keys)
    return checks.account_for(writes, surviving.existing, surviving.undecided)


def _client_figures(analysis: Analysis, kind: str) -> ClientFigures:
    availability = analysis.availability(kind)
    return ClientFigures(
        **vars(_account_for_writes(analysis, kind)),
        first_write_s=analysis.first_write_s(kind),
        longest_gap_s=availability.longest_gap_s,
        longest_wait_s=availability.longest_wait_s,
        refusals=checks.refusals(analysis.history.writes(kind)),
        pages=analysis.pages.get(kind),
        locks=analysis.locks if kind == web_history.LOCK else None,
        edits=analysis.edits if kind == web_history.EDITOR else None,
    )
