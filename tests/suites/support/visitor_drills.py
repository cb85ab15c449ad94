"""Runs drills with visitors of the web node, and summarizes their results."""

from collections.abc import Iterator
from dataclasses import dataclass

from redis_ha import archive, report
from redis_ha.drill import evidence, run, web_history
from redis_ha.drill.checks import Locks, Pages
from redis_ha.drill.clients import CONFIRMED
from redis_ha.drill.evidence import Evidence
from redis_ha.drill.history import History
from redis_ha.drill.plan import DrillPlan
from redis_ha.drill.record import ClientFigures, Drill, Round
from redis_ha.nodes.environment import Environment
from tests.suites.support.output import print_round
from tests.suites.support.writes_under_load import LIGHT_LOAD

DISCONNECT_S = 0.6
"""The time within which the proxy closes connections to a node that no majority names any more."""


@dataclass(frozen=True)
class VisitorRound:
    """The results of visitors in one round, compared with those of clients with WAIT."""

    round: Round

    @property
    def visitors(self) -> ClientFigures:
        return self.round.clients[web_history.SESSION]

    @property
    def pages(self) -> Pages:
        assert self.visitors.pages
        return self.visitors.pages

    @property
    def locks(self) -> Locks:
        locks = self.round.clients[web_history.LOCK].locks
        assert locks
        return locks

    @property
    def page_after_s(self) -> float | None:
        """Return the time from the first write of a client with WAIT to the first page."""
        return self._after_s(self.visitors.first_write_s)

    @property
    def error_after_s(self) -> float | None:
        """Return the time from this write to the last error, None without errors.

        It is negative if the error was earlier.
        """
        return self._after_s(self.pages.last_error_s)

    def _after_s(self, at_s: float | None) -> float | None:
        first_s = self.round.clients[CONFIRMED].first_write_s
        return None if at_s is None or first_s is None else at_s - first_s


def run_visitor_drill(
    environment: Environment, fault: str, target: str = "", rounds: int = 1
) -> Drill:
    """Run a drill with writers, visitors, and clients that hold session locks."""
    plan = DrillPlan(
        fault, report.HISTORIES, target, rounds, load=LIGHT_LOAD, clients=web_history.OF_PAGE
    )
    return run.run_drill(environment, plan, print_round)


def table(drill: Drill) -> Iterator[str]:
    """Yield the results of visitors in a drill, one figure per line."""
    rounds = [VisitorRound(round_) for round_ in drill.rounds]
    errors = [visits.pages.errors for visits in rounds]
    requests = sum(sum(visits.pages.statuses.values()) for visits in rounds)
    yield f"{drill.title}: {len(rounds)} rounds, {drill.verdict}, {requests} pages"
    yield f"  HTTP errors by round: {errors}, most {max(errors)}"
    yield f"  logged out {sum(visits.pages.logged_out for visits in rounds)}"
    yield f"  sessions rolled back {sum(visits.pages.went_back for visits in rounds)}"
    yield f"  locks held twice {sum(visits.locks.doubled for visits in rounds)}"
    yield f"  first page, s after the first write with WAIT: {_times(rounds, 'page_after_s')}"
    yield f"  last HTTP error, s after this write: {_times(rounds, 'error_after_s')}"
    waits = [visits.visitors.longest_wait_s or 0.0 for visits in rounds]
    gaps = [visits.visitors.longest_gap_s or 0.0 for visits in rounds]
    yield f"  slowest page {max(waits):.2f} s, longest time without a page {max(gaps):.2f} s"
    for number, round_ in enumerate(drill.rounds, 1):
        yield from (f"  round {number}: {problem}" for problem in round_.problems)


def _times(rounds: list[VisitorRound], name: str) -> str:
    values = [value for visits in rounds if (value := getattr(visits, name)) is not None]
    if not values:
        return "none"
    return f"worst {max(values):+.2f}, all {[round(value, 2) for value in values]}"


def read_evidence(round_: Round) -> tuple[Evidence, History]:
    """Read the evidence and the history of a round."""
    history = History()
    lines = archive.read_packed(report.HISTORIES / str(round_.history)).decode().splitlines()
    history.read(lines)
    evidence_ = evidence.from_bytes(archive.read_packed(report.HISTORIES / str(round_.evidence)))
    return evidence_, history


def late_writes(round_: Round) -> int:
    """Count the writes that the proxy sent to the old master too late.

    This is `DISCONNECT_S` after a majority of the Sentinels has named another one.
    """
    evidence_, history = read_evidence(round_)
    switched_s: dict[str, float] = {}
    for event in evidence_.events:
        if event.kind == "+switch-master" and event.at_s >= evidence_.fault_s:
            switched_s.setdefault(event.source, event.at_s)
    sentinels = evidence_.strike.sentinels()
    needed = sentinels - sentinels // 2  # the other Sentinels are no majority
    if len(switched_s) < needed:
        return 0
    limit_s = sorted(switched_s.values())[needed - 1] + DISCONNECT_S
    return sum(
        write.acknowledged and write.node == round_.old_master and write.ended_s > limit_s
        for kind in web_history.OF_PAGE
        for write in history.writes(kind)
    )
