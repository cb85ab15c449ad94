"""In a short disturbance, no client gets an error or loses its connection.

`--seed N --rounds K` runs the seeds from N to N + K - 1. A seed fixes the set and the steps, but
not their timing.
"""

from collections.abc import Iterator
from itertools import groupby

import pytest

from tests.soak.nodes import REDIS
from tests.suites.conftest import SUMMARY
from tests.suites.support import drawn_day
from tests.suites.support.disturbances import (
    ALL,
    COMMANDS,
    MASTER,
    OUTAGE,
    PAUSE,
    PROMISED_OUTAGES_S,
    PROXY,
    REPLICAS,
    STALL,
    Layout,
    Round,
    Step,
    draw_layout,
    draw_round,
)
from tests.suites.support.drawn_day import DrawnSet, Outcome

FIXED_SEEDS = range(30, 33)
COVERED_SHARE, ENOUGH_ROUNDS = 0.6, 50
"""A search of this many rounds proves too little if the rule covers a smaller share of them."""
MIGRATION = Round((Step(OUTAGE, MASTER, PROMISED_OUTAGES_S[2], "both"),))
SLOW_SERIES = Round((Step(COMMANDS, MASTER, 1.2, count=4, gap_s=0.02),), round_trip_s=0.02)
KNOWN_CASES = {
    Layout(): (
        MIGRATION,
        Round(MIGRATION.steps, round_trip_s=0.05),
        Round((Step(OUTAGE, PROXY, 1.4, "both"),), round_trip_s=0.05),
        SLOW_SERIES,
        Round((Step(COMMANDS, MASTER, 1.4, count=4, gap_s=0.05),), round_trip_s=0.02),
        Round((Step(STALL, MASTER, 1.25, REDIS),), round_trip_s=0.15),
    ),
    Layout(tls=True): (MIGRATION, SLOW_SERIES),
    Layout(tls=True, down_after_s=3, away=("Sentinel",)): tuple(
        Round((Step(PAUSE, REPLICAS, 2.2, after_s=after_s),), round_trip_s=0.2)
        for after_s in (1.5, 2, 2.5)  # at different moments of the proxy's slow check
    ),
    Layout(down_after_s=2.5): (Round((Step(OUTAGE, MASTER, PROMISED_OUTAGES_S[2.5], "both"),)),),
    Layout(down_after_s=5): (
        Round((Step(OUTAGE, MASTER, 2.5, "both"),)),
        Round((Step(COMMANDS, MASTER, 2, count=3, gap_s=0.05),), round_trip_s=0.02),
        Round((Step(PAUSE, MASTER, 2.7), Step(PAUSE, REPLICAS, 3), Step(PAUSE, PROXY, 3))),
        Round((Step(PAUSE, ALL, 4.3),)),
        Round((Step(STALL, REPLICAS, 4.3, REDIS),)),
    ),
}
"""Rounds that have closed connections or stopped a healthy master, or come close to a limit."""
REPEATS = 3

pytestmark = [pytest.mark.timeout(4 * 3600), pytest.mark.needs("a root process")]


class Results:
    """Collects outcomes for the summary, and judges them."""

    def __init__(self, request: pytest.FixtureRequest, *, is_night: bool) -> None:
        self._summary = request.config.stash.setdefault(SUMMARY, [])
        self._name, self._is_night = request.node.name, is_night
        self._outcomes: list[tuple[str, Outcome]] = []

    def add(self, label: str, outcome: Outcome) -> None:
        print(f"{label}: {outcome}", flush=True)  # noqa: T201
        self._outcomes.append((label, outcome))

    def check(self) -> None:
        """Fail for each violation. By day, an overloaded machine excuses a round too."""
        covered = [
            (label, one)
            for label, one in self._outcomes
            if not one.excuse and (self._is_night or one.is_calm)
        ]
        violations = [f"{label}: {one}" for label, one in covered if one.is_violation]
        count = len(self._outcomes)
        self._summary.append(
            f"{self._name}: {count} rounds, {count - len(covered)} not covered by the rule, "
            f"{len(violations)} violations"
        )
        assert not violations, "\n".join(violations)
        if self._is_night:
            assert len(covered) >= (COVERED_SHARE * count if count >= ENOUGH_ROUNDS else 1)


@pytest.fixture
def results(request: pytest.FixtureRequest, is_night: bool) -> Results:
    return Results(request, is_night=is_night)


@pytest.fixture(scope="class")
def shipped() -> Iterator[DrawnSet]:
    with drawn_day.started(draw_layout(FIXED_SEEDS[0])) as drawn:
        yield drawn


class TestOnOneSet:
    def test_fixed_seeds(self, shipped: DrawnSet, results: Results) -> None:
        for seed in FIXED_SEEDS:
            results.add(f"seed {seed}", shipped.live_through(draw_round(seed, shipped.timing)))
        results.add("a live migration", shipped.live_through(MIGRATION))
        results.check()

    def test_closed_connections_are_noticed(
        self, shipped: DrawnSet, monkeypatch: pytest.MonkeyPatch
    ) -> None:
        def close_subscribers(_: Round) -> float:
            assert shipped.nodes.ask(shipped.master, "CLIENT", "KILL", "TYPE", "pubsub")
            return 0.0

        monkeypatch.setattr(shipped, "disturb", close_subscribers)
        outcome = shipped.live_through(Round((), is_busy=False))
        assert [problem.partition(":")[0] for problem in outcome.problems] == ["direct", "proxy"]


@pytest.mark.night
@pytest.mark.parametrize("layout", KNOWN_CASES, ids=str)
def test_known_cases(layout: Layout, results: Results) -> None:
    with drawn_day.started(layout) as drawn:
        for round_ in KNOWN_CASES[layout] * REPEATS:
            results.add(str(layout), drawn.live_through(round_))
    results.check()


@pytest.mark.night
def test_search(seed: int, rounds: int, results: Results) -> None:
    for layout, seeds in groupby(range(seed, seed + rounds), draw_layout):
        with drawn_day.started(layout) as drawn:
            for one in seeds:
                outcome = drawn.live_through(draw_round(one, drawn.timing))
                results.add(f"seed {one} ({layout})", outcome)
    results.check()
