"""Runs drills with visitors and editors of a TYPO3 site, and summarizes their results."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from redis_ha import archive, report
from redis_ha.drill import run, web_history
from redis_ha.drill.checks import Edits, Pages
from redis_ha.drill.clients import CONFIRMED
from redis_ha.drill.history import History, Operation
from redis_ha.drill.plan import DrillPlan
from redis_ha.drill.record import ClientFigures, Drill, Round
from redis_ha.nodes.environment import Environment
from tests.suites.support.output import print_round

LOAD = 0.1
"""The load of the writers as a share of the full load: the site needs the machine too."""
CLIENTS = (web_history.PAGE, web_history.VISITOR, web_history.EDITOR)

WITHOUT_SESSION = (web_history.PAGE, web_history.NOW)
"""Kinds of client in a history whose pages need no session."""


@dataclass(frozen=True)
class SiteRound:
    """The results of visitors and editors in one round."""

    round: Round

    @property
    def clients(self) -> dict[str, ClientFigures]:
        """Return the results by the kind of the client."""
        return {
            kind: figures
            for kind, figures in self.round.clients.items()
            if kind in web_history.OF_SITE
        }

    @property
    def pages(self) -> list[Pages]:
        return [figures.pages for figures in self.clients.values() if figures.pages]

    @property
    def edits(self) -> Edits:
        edits = self.clients[web_history.EDITOR].edits
        assert edits
        return edits

    @property
    def requests(self) -> int:
        return sum(sum(pages.statuses.values()) for pages in self.pages)

    def total(self, name: str) -> int:
        """Return the sum of a figure over all kinds of clients."""
        return sum(getattr(pages, name) for pages in self.pages)

    @property
    def errors_without_session(self) -> int:
        """Return the number of errors on pages that need no session."""
        return sum(pages.errors for kind in WITHOUT_SESSION if (pages := self.clients[kind].pages))

    @property
    def slowest_page_s(self) -> float:
        return max(figures.longest_wait_s or 0.0 for figures in self.clients.values())

    @property
    def running_at_errors(self) -> int:
        """Return how many requests a closing of the proxy's connections can have hit."""
        history = History()
        file = report.HISTORIES / str(self.round.history)
        history.read(archive.read_packed(file).decode().splitlines())
        return most_running([one for kind in self.clients for one in history.writes(kind)])

    @property
    def error_after_s(self) -> float | None:
        """Return the time from the first write of a client with WAIT to the last error."""
        first_s = self.round.clients[CONFIRMED].first_write_s
        ends = [pages.last_error_s for pages in self.pages if pages.last_error_s is not None]
        return max(ends) - first_s if ends and first_s is not None else None


def most_running(requests: Sequence[Operation]) -> int:
    """Return the largest number of requests that were running when one of them failed."""
    errors_s = [request.ended_s for request in requests if not request.acknowledged]
    running = (sum(one.invoked_s <= at_s <= one.ended_s for one in requests) for at_s in errors_s)
    return max(running, default=0)


def run_site_drill(
    environment: Environment, fault: str, rounds: int = 1, target: str = ""
) -> Drill:
    """Run a drill with writers, visitors and editors."""
    plan = DrillPlan(fault, report.HISTORIES, target, rounds, load=LOAD, clients=CLIENTS)
    return run.run_drill(environment, plan, print_round)


def table(drill: Drill, site: str) -> Iterator[str]:
    """Yield the results of a drill, one figure per line.

    Args:
        site: its version and mode.
    """
    rounds = [SiteRound(round_) for round_ in drill.rounds]
    requests = [visits.requests for visits in rounds]
    last_errors = [_s(visits.error_after_s) for visits in rounds]
    late_errors = [visits.total("late_errors") for visits in rounds]
    yield f"{site}, {drill.title}: {len(rounds)} rounds, pages {requests}"
    yield f"  HTTP errors by round: {[visits.total('errors') for visits in rounds]}"
    yield f"  without a session: {[visits.errors_without_session for visits in rounds]}"
    yield f"  last of them, s after the first write with WAIT: {last_errors}"
    yield f"  later than 0.5 s after this write: {late_errors}"
    yield f"  logged out {sum(visits.total('logged_out') for visits in rounds)}"
    yield f"  sessions rolled back {[visits.total('went_back') for visits in rounds]}"
    edits = [visits.edits for visits in rounds]
    yield f"  edits {[edit.saved for edit in edits]}, lost {[edit.lost for edit in edits]}"
    yield f"  outdated pages at the end {[len(edit.stale) for edit in edits]}"
    yield f"  pages outdated for a time {[visits.total('outdated') for visits in rounds]}"
    for kind in web_history.OF_SITE:
        figures = [visits.clients[kind] for visits in rounds if kind in visits.clients]
        statuses = [client.pages.statuses for client in figures if client.pages]
        gaps = [_s(client.longest_gap_s) for client in figures]
        waits = [_s(client.longest_wait_s) for client in figures]
        yield f"  {kind}: {statuses}; longest time without a page {gaps} s, slowest page {waits} s"
    for number, round_ in enumerate(drill.rounds, 1):
        yield from (f"  round {number}: {problem}" for problem in round_.problems)


def _s(value: float | None) -> float | None:
    return None if value is None else round(value, 2)
