"""Many switchovers and restarts at full load."""

from collections.abc import Iterator
from contextlib import contextmanager, suppress
from functools import partial
from statistics import median

import pytest

from redis_ha import report
from redis_ha.cluster.changing import switchover as switching
from redis_ha.drill import run
from redis_ha.drill.clients import NAIVE
from redis_ha.drill.plan import DrillPlan
from redis_ha.drill.record import Drill
from redis_ha.errors import ServerRefused
from redis_ha.memory import fill
from redis_ha.nodes.environment import Environment
from redis_ha.wait import wait_until
from tests.suites.conftest import SaveRecord
from tests.suites.support.output import print_round
from tests.suites.support.server_settings import file_differences
from tests.suites.support.writes_under_load import FULL_LOAD

pytestmark = [pytest.mark.week, pytest.mark.usefixtures("settled"), pytest.mark.timeout(3600)]

COMPARED_ROUNDS = 3
"""The number of rounds without waiting for the right moment."""
MAX_RATIO = 0.8
"""The stall may be this share of that without waiting for the right moment. Measured: a third."""
ROUNDS_PER_EARLY_INFO = 5
"""One of so many rounds may have an INFO that came too early. Measured: one of more than twenty."""
DATA = 180 << 20
FILL_TIMEOUT_S = 60
WRITES_PER_ERROR = 200
"""One of so many writes may fail during a live change, as on a busy machine without a change."""
MAX_STALLS = 2
"""The maximum number of gaps over half a second in a rolling restart."""


def run_rounds(
    environment: Environment, fault: str, rounds: int, *, handover: bool = True
) -> Drill:
    plan = DrillPlan(fault, report.HISTORIES, rounds=rounds, load=FULL_LOAD, handover=handover)
    return run.run_drill(environment, plan, print_round)


@contextmanager
def without_waiting() -> Iterator[None]:
    """Start switchovers at once, without waiting for the right moment."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(switching, "_is_just_before_next_info", lambda *_: True)
        yield


def stalls(drill: Drill) -> list[float]:
    """Return the longest gap of the clients with WAIT in each round."""
    return [round_.longest_gap_s or 0.0 for round_ in drill.rounds]


def fill_to(environment: Environment, size: int) -> None:
    """Fill Redis up to a size; repeat it if writes are refused because replicas lag."""

    def try_fill() -> bool:
        with suppress(ServerRefused):
            fill.fill(environment, size)
            return True
        return False

    wait_until(try_fill, what=f"{size} bytes of data", timeout_s=FILL_TIMEOUT_S)


def early_infos(drill: Drill) -> int:
    return sum(
        bool(switchover.was_asked_early)
        for round_ in drill.rounds
        for switchover in round_.switchovers
    )


def lost_writes(drill: Drill) -> int:
    """Return the lost writes of all clients that look up the master."""
    return sum(
        figures.lost
        for round_ in drill.rounds
        for kind, figures in round_.clients.items()
        if kind != NAIVE
    )


def table(name: str, drill: Drill) -> Iterator[str]:
    """Yield the results of a drill."""
    gaps = stalls(drill)
    paused = [switchover.held_s for round_ in drill.rounds for switchover in round_.switchovers]
    announced = [
        switchover.named_s or 0.0 for round_ in drill.rounds for switchover in round_.switchovers
    ]
    rounded = [round(gap, 2) for gap in gaps]
    yield f"{name}: {len(gaps)} rounds, {drill.verdict}, {drill.acknowledged} writes with WAIT"
    yield f"  stall: median {median(gaps):.3f} s, worst {max(gaps):.3f} s, all {rounded}"
    if paused:
        yield f"  writes paused: median {median(paused):.2f} s, worst {max(paused):.2f} s"
        yield f"  announced by all: median {median(announced):.2f} s, worst {max(announced):.2f} s"
    yield f"  INFO too early {early_infos(drill)}, lost {lost_writes(drill)}"
    for kind in drill.rounds[0].clients:
        errors = sum(
            round_.clients[kind].failed + round_.clients[kind].indeterminate
            for round_ in drill.rounds
        )
        yield f"  {kind}: {errors} errors"


@pytest.mark.parametrize("size", [0, DATA], ids=["empty", "with data"])
def test_a_switchover_at_the_right_moment_has_shorter_stalls(
    environment: Environment, save_record: SaveRecord, rounds: int, size: int, time_limit
) -> None:
    """Only a switchover by Sentinel has to wait for its moment."""
    by_sentinel = partial(run_rounds, environment, "switchover", handover=False)
    fill_to(environment, size)
    try:
        with without_waiting():
            unplanned = by_sentinel(min(COMPARED_ROUNDS, rounds))
        drill = by_sentinel(rounds)
    finally:
        fill_to(environment, 0)
    ratio = median(stalls(drill)) / median(stalls(unplanned))
    save_record(
        "planned-rounds",
        drill.as_json(),
        *table(f"switchover, {size >> 20} MiB", drill),
        *table("without waiting", unplanned),
        f"  ratio {ratio:.2f}",
    )
    assert (drill.verdict, lost_writes(drill)) == ("valid", 0)
    assert early_infos(drill) <= max(1, rounds // ROUNDS_PER_EARLY_INFO)
    time_limit(ratio, MAX_RATIO)


@pytest.mark.parametrize("fault", ["rolling-restart", "setting-restart"])
def test_rolling_restarts_have_few_stalls(
    environment: Environment, save_record: SaveRecord, rounds: int, fault: str, time_limit
) -> None:
    drill = run_rounds(environment, fault, rounds)
    save_record("planned-rounds", drill.as_json(), *table(fault, drill))
    assert (drill.verdict, lost_writes(drill)) == ("valid", 0)
    time_limit(max(len(round_.gaps) for round_ in drill.rounds), MAX_STALLS)
    assert file_differences(environment) == []


def test_a_live_change_of_a_setting_fails_almost_no_write(
    environment: Environment, save_record: SaveRecord, rounds: int
) -> None:
    drill = run_rounds(environment, "setting", rounds)
    save_record("planned-rounds", drill.as_json(), *table("setting", drill))
    assert (drill.verdict, lost_writes(drill)) == ("valid", 0)
    clients = [client for round_ in drill.rounds for client in round_.clients.values()]
    errors = sum(client.failed + client.indeterminate for client in clients)
    assert errors <= sum(client.attempted for client in clients) // WRITES_PER_ERROR
    assert file_differences(environment) == []
