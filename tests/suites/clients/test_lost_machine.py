"""Applications go on when the machine with the first Sentinel of their list is lost.

All of them go through the same fault side by side. `-- --rounds 3` prints the tables of Results.
"""

import statistics
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import nullcontext
from dataclasses import astuple, dataclass, fields
from pathlib import Path

import pytest

from redis_ha.cluster.changing import wait
from tests.suites.conftest import SUMMARY
from tests.suites.support import applications
from tests.suites.support.applications import (
    ACCESS,
    DIRECT,
    OLD,
    PROXY,
    PROXY_NODE,
    Application,
    Applications,
    folder,
    wait_for_work,
)
from tests.suites.support.local_set import LocalSet
from tests.suites.support.lost_machine import lost
from tests.suites.support.slow_network import delayed

__all__ = ["folder"]
pytestmark = [pytest.mark.night, pytest.mark.timeout(3600), pytest.mark.needs("root")]

FIRST_NETWORK = 68
FIRST = "redis1"
AWAY_S, WATCH_S = 30, 6
CASES = {"plain": ("plain", 0), "tls": ("tls", 0), "slow-tls": ("tls", 0.02)}
"""The access of each case, and the time that its network adds to a round trip."""
WITH_OLD_REDIS_PY = ("redis-py", "RQ", "Django")
"""The manual requires a newer version for Celery."""
APPLICATIONS = [
    application
    for way in (PROXY, DIRECT, OLD)
    for application in (*applications.programs(way), *applications.frameworks(way))
    if way != OLD or application.library in WITH_OLD_REDIS_PY
]


@dataclass(frozen=True)
class Cost:
    """What a lost machine costs an application, in seconds.

    Args:
        pause_s: its pause beyond that of the set.
        request_s: how much longer a request or a job takes while the machine is away.
        start_s: how much longer a new process then needs for its first success.
    """

    pause_s: float
    request_s: float
    start_s: float


Costs = Mapping[Application, Cost]
WIDE = Cost(pause_s=20, request_s=0.9, start_s=10)
"""The limits for every application on any machine."""


def limits(application: Application, role: str) -> Cost:
    """Return the limits without TLS and delay, on an idle machine."""
    if application.way == PROXY:
        return Cost(1.5, 0.05, 1)
    pause_s = {"Celery": WIDE.pause_s, "RQ": 3}.get(application.library, 1.5)
    if application.worker:
        return Cost(pause_s if role == "master" else 1.5, WIDE.request_s, WIDE.start_s)
    return Cost(pause_s, 0.3, 1.5)


def start_s(folder: Path, application: Application) -> float:
    """Return the time that a new process needs for its first success."""
    with applications.running(folder, application) as new:
        wait_for_work({application: new}, steady_s=0)
        return new.successes()[0] - new.start


def lose_first_machine(
    nodes: LocalSet, folder: Path, running: Applications, usual_start_s: Mapping[Application, float]
) -> tuple[float, Costs]:
    """Lose the machine, and return the set's own pause and the cost for each application."""
    usual_s = applications.usual_intervals_s(running, WATCH_S)
    with lost(nodes.environment, FIRST) as loss:
        wait_for_work(running)
        away_s = applications.usual_intervals_s(running, WATCH_S)
        starts_s = {name: start_s(folder, name) for name in running}
        wait_for_work(running, loss.start + AWAY_S - time.time())
    wait.wait_healthy(nodes.environment)
    wait_for_work(running)
    return loss.pause_s, {
        name: Cost(
            state.pause_s(loss.start, usual_s[name]) - loss.pause_s,
            away_s[name] - usual_s[name],
            starts_s[name] - usual_start_s[name],
        )
        for name, state in running.items()
    }


def median(costs: Sequence[Cost]) -> Cost:
    return Cost(*map(statistics.median, zip(*map(astuple, costs), strict=True)))


def table(title: str, costs: Costs) -> Iterator[str]:
    yield f"{title:60}" + "".join(f"{field.name:>11}" for field in fields(Cost))
    for name, cost in costs.items():
        yield f"  {name!s:58}" + "".join(f"{value:11.2f}" for value in astuple(cost))


@pytest.mark.parametrize("case", CASES)
def test_applications_go_on_without_the_first_machine(
    folder: Path,
    case: str,
    rounds: int,
    time_limit: Callable[[float, float], None],
    request: pytest.FixtureRequest,
) -> None:
    access, delay_s = CASES[case]
    network, tables = FIRST_NETWORK + [*CASES].index(case), PROXY_NODE + ACCESS[access]
    results: dict[str, list[tuple[float, Costs]]] = {"master": [], "replica": []}
    with (
        applications.new_set(folder, f"lost-{case}", network, tables) as nodes,
        delayed(nodes.environment, delay_s) if delay_s else nullcontext(),
        applications.all_running(folder, APPLICATIONS) as running,
    ):
        wait_for_work(running)
        usual_start_s = {name: start_s(folder, name) for name in running}
        for role in [*results] * rounds:
            if role == "master" and wait.wait_healthy(nodes.environment).master != FIRST:
                nodes.run("switchover", FIRST)
                wait_for_work(running)
            assert (wait.wait_settled(nodes.environment).master == FIRST) is (role == "master")
            results[role].append(lose_first_machine(nodes, folder, running, usual_start_s))
    medians = {}
    for role, losses in results.items():
        medians[role] = {name: median([costs[name] for _, costs in losses]) for name in running}
        own_s = statistics.median(pause_s for pause_s, _ in losses)
        title = f"{case}, with a {role}: the set pauses for {own_s:.2f} s"
        request.config.stash.setdefault(SUMMARY, []).extend(table(title, medians[role]))
    for role, costs in medians.items():
        for name, cost in costs.items():
            tight = limits(name, role) if case == "plain" else WIDE
            for value, wide, limit in zip(*map(astuple, (cost, WIDE, tight)), strict=True):
                assert value <= wide, f"{name}, with a {role}: {cost}"
                time_limit(value, limit)
