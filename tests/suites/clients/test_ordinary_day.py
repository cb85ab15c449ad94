"""On a day without a failure, the clients of a set notice no more than those of a single Redis.

These are the loads and commands. `test_ordinary_day_search.py` draws stalls and outages.
"""

import resource
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from dataclasses import dataclass
from functools import partial

import pytest

from redis_ha.cluster.changing import wait
from redis_ha.wait import now_s, pause_until
from tests import servers
from tests.suites.conftest import SUMMARY
from tests.suites.support import applications, ordinary_day
from tests.suites.support.everyday_clients import Application, Harm, timing_stalls
from tests.suites.support.local_set import started
from tests.suites.support.ordinary_day import DIRECT, PROXY, ROUTES, SINGLE, Day, Harms
from tests.suites.support.slow_disks import slow_sync_library

FIRST_NETWORK = 110
CONNECTIONS = 5000
TABLES = f"""{applications.PROXY_NODE}
[redis]
maxmemory = "2048mb"
[proxy]
max_connections = {CONNECTIONS + 100}
"""
LONGEST_STALL_S = 1.5
"""Half a second less than `down_after_ms`. A longer stall may be taken for a failure."""
PING_S = 0.15
"""The time between two replies exceeds a stall by the interval of the pings, and their delay."""
AFTER_S = 1.0
"""The clients continue for this time after a disturbance."""

Disturbance = Callable[[Day, Harms], None]
DISTURBANCES: dict[str, Disturbance] = {
    "a value of 10 MB": partial(ordinary_day.large_value, 10),
    "a value of 100 MB": partial(ordinary_day.large_value, 100),
    "a bulk load of 200 MB": partial(ordinary_day.bulk_load, 200),
    "a rewrite": ordinary_day.rewrite,
    "syncs of 1.5 s": ordinary_day.slow_syncs,
    "a full copy": ordinary_day.full_copy,
    f"{CONNECTIONS:,} connections": partial(ordinary_day.many_connections, CONNECTIONS),
    "up": ordinary_day.up,
    "provision of a live setting": ordinary_day.live_setting,
    "backup": ordinary_day.backup,
    "status --watch": ordinary_day.status_watch,
}
SHORT_FORM = ("a value of 10 MB", "provision of a live setting")

pytestmark = pytest.mark.timeout(900)


@pytest.fixture(scope="module", params=["plain", pytest.param("tls", marks=pytest.mark.night)])
def day(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Day]:
    folder, server = tmp_path_factory.mktemp("day"), servers.SERVERS[-1]
    flag = folder / "slow"
    server.provide()  # the bundled one has no TLS
    variables = {**server.variables, "LD_PRELOAD": slow_sync_library(folder, flag, 1.5)}
    _, most_files = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most_files, most_files))
    inventory = folder / f"ordinary-day-{request.param}.toml"
    network = FIRST_NETWORK + [*applications.ACCESS].index(request.param)
    tables = TABLES + applications.ACCESS[request.param]
    with started(inventory, network, tables, variables) as nodes, ExitStack() as stack:
        day, patch = Day(nodes, flag), stack.enter_context(pytest.MonkeyPatch.context())
        for name, value in variables.items():
            patch.setenv(name, value)
        stack.enter_context(ordinary_day.single_redis(day, folder / "single"))
        yield day


@dataclass(frozen=True)
class Outcome:
    """One round of a disturbance.

    Args:
        stall_s: the longest time for which the master, a Sentinel or both replicas did not reply.
    """

    harms: dict[str, Harm]
    master_changes: int
    stall_s: float

    @property
    def is_ordinary(self) -> bool:
        """Return whether the servers replied in time. A slow machine can prevent that."""
        return self.stall_s <= LONGEST_STALL_S + PING_S

    def problems(self) -> Iterator[str]:
        """Yield what only the clients of the set have noticed."""
        if self.master_changes:
            yield "the master changed"
        for route in (DIRECT, PROXY):
            counts = zip(self.harms[route].counts, self.harms[SINGLE].counts, strict=True)
            if any(of_set > of_single for of_set, of_single in counts):
                yield f"{route}: {self.harms[route]}"

    def __str__(self) -> str:
        counts = (f"{name} {'/'.join(map(str, self.harms[name].counts))}" for name in ROUTES)
        return (
            f"errors/closed/doubled: {', '.join(counts)}; {self.master_changes} changes of master; "
            f"longest stall {self.stall_s:.2f} s{'' if self.is_ordinary else ', so not judged'}"
        )


def live_through(day: Day, disturb: Disturbance) -> Outcome:
    """Run the clients of all routes during a disturbance."""
    before = wait.wait_healthy(day.nodes.environment)
    with ExitStack() as stack:
        stalls = stack.enter_context(timing_stalls(day.servers))
        harms = {
            name: stack.enter_context(Application(route).running())
            for name, route in day.routes.items()
        }
        disturb(day, harms)
        pause_until(now_s() + AFTER_S)
    after = wait.wait_healthy(day.nodes.environment)
    epochs = [max(sentinel.epoch for sentinel in one.sentinels) for one in (before, after)]
    changes = max(epochs[1] - epochs[0], after.master != before.master)
    # One replica is enough for writes, so only the shorter of their stalls counts.
    of_replicas = [stalls.pop(f"redis of {replica.name}") for replica in before.replicas]
    if disturb is not ordinary_day.slow_syncs:  # replicas wait for each sync, on any machine
        stalls["the replicas"] = min(of_replicas)
    return Outcome(harms, int(changes), max(stalls.values()))


@pytest.mark.parametrize(
    "name",
    [
        pytest.param(name, marks=() if name in SHORT_FORM else pytest.mark.night)
        for name in DISTURBANCES
    ],
)
def test_clients_notice_no_more_than_with_a_single_redis(
    day: Day, name: str, rounds: int, is_night: bool, request: pytest.FixtureRequest
) -> None:
    outcomes = [live_through(day, DISTURBANCES[name]) for _ in range(rounds if is_night else 1)]
    label = f"{name}{', with TLS' if day.nodes.environment.tls.is_used else ''}"
    request.config.stash.setdefault(SUMMARY, []).extend(f"{label}: {one}" for one in outcomes)
    assert [problem for one in outcomes if one.is_ordinary for problem in one.problems()] == []


def test_a_change_of_master_is_noticed_on_both_routes(day: Day) -> None:
    outcome = live_through(day, lambda day, _: day.nodes.run("switchover"))
    problems = [problem.partition(":")[0] for problem in outcome.problems()]
    assert problems == ["the master changed", DIRECT, PROXY]
    assert outcome.harms[PROXY].counts == (0, 1, 0)  # only the subscriber is closed
    assert outcome.harms[SINGLE].counts == (0, 0, 0)


def test_a_write_that_runs_twice_is_counted(day: Day) -> None:
    application = Application(day.routes[SINGLE])
    with application.running() as harm, day.routes[SINGLE].client() as client:
        client.hincrby(application.runs, "0", 1)
    assert harm.counts == (0, 0, 1)
