"""A real TYPO3 with the printed settings goes on when the machine of the first Sentinel is lost.

A web server for each way to Redis goes through the same fault. `-- --rounds 3` prints the figures
of Results.
"""

import re
import shlex
import shutil
import statistics
import time
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from dataclasses import astuple, dataclass, field, fields
from itertools import pairwise
from pathlib import Path
from tempfile import TemporaryDirectory
from threading import Event

import pytest

from redis_ha.cluster.changing import wait
from redis_ha.wait import wait_until
from tests.extension import web_site
from tests.extension.web_site import Pool
from tests.suites.conftest import SUMMARY
from tests.suites.support.applications import ACCESS, PROXY, PROXY_NODE, new_set
from tests.suites.support.local_set import LocalSet
from tests.suites.support.lost_machine import lost
from tests.suites.support.typo3_user import Typo3User, visitor_of

pytestmark = [
    pytest.mark.night,
    pytest.mark.timeout(3600),
    *map(pytest.mark.needs, ("root", "TYPO3", "MariaDB")),
]

FIRST_NETWORK, FIRST = 77, "redis1"
AWAY_S, WATCH_S, THINK_S = 30, 6, 0.2
WAYS = {PROXY: ("proxy", 1), "extension": ("sentinel", 1), "extension, no APCu": ("sentinel", 0)}
"""The mode of the settings, and `apc.enabled`."""
PAGE, SESSION = "story-1", "members"


@dataclass(frozen=True)
class Cost:
    """What a lost machine costs the visitor of a page.

    Args:
        pause_s: the longest time without a page, beyond the usual one.
        beyond_s: the part of it that exceeds the set's own pause.
        request_s: how much longer a request takes while the machine is away.
        start_s: how much longer `cache:flush` then takes in a new process that knows nothing.
        errors: the number of failed requests.
    """

    pause_s: float
    beyond_s: float
    request_s: float
    start_s: float
    errors: float


Costs = Mapping[tuple[str, str], Cost]
"""By way and page."""


@dataclass
class Visitor:
    """Requests one page again and again."""

    user: Typo3User
    path: str
    pages: list[tuple[float, float]] = field(default_factory=list)
    """The start and the end of each successful request."""
    errors: int = 0

    def visit(self, end: Event) -> None:
        while not end.wait(THINK_S):
            start = time.time()
            status, page = self.user.request(self.path)
            if status != 200:
                self.errors += 1
                continue
            self.pages.append((start, time.time()))
            assert self.path != SESSION or visitor_of(page)[0] == "visitor"

    def request_s(self, since: float, until: float) -> float:
        return statistics.mean(end - start for start, end in self.pages if since <= start < until)

    def longest_gap_s(self, since: float) -> float:
        ends = pairwise(end for _, end in self.pages)
        return max(later - earlier for earlier, later in ends if later > since)


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Path]:
    with web_site.installed(tmp_path_factory.mktemp("web"), "13.4") as folder:
        yield folder


@contextmanager
def web_servers(site: Path, nodes: LocalSet) -> Iterator[dict[str, Pool]]:
    """Start a web server for each way. New ones begin at the first Sentinel."""
    lines = shlex.split(nodes.run("connect", "env", "--no-cache").out, comments=True)
    variables = dict(line.split("=", 1) for line in lines)
    (site / "redis-password").write_text(variables["REDIS_PASSWORD"])
    (site / "sentinel-password").write_text(variables["REDIS_SENTINEL_PASSWORD"])
    if ca := variables.get("REDIS_CA_FILE"):
        shutil.copy(ca, site)
    pools = {}
    with ExitStack() as stack:
        for number, (way, (mode, has_apcu)) in enumerate(WAYS.items()):
            options = ("--typo3=13.4", f"--mode={mode}", f"--folder={site}", f"--prefix={number}_")
            printed = nodes.run("typo3.settings", "--sql-database=site", *options).out
            advised = re.findall(r"default_socket_timeout = \d+", printed)
            php = [f"-d{line.replace(' ', '')}" for line in (f"apc.enabled={has_apcu}", *advised)]
            pools[way] = stack.enter_context(web_site.pool(site, printed=printed, php=php))
        yield pools


@contextmanager
def visiting(pools: Mapping[str, Pool]) -> Iterator[dict[tuple[str, str], Visitor]]:
    """Let a visitor without a session and one with a session use each web server."""
    visitors = {}
    for way, web in pools.items():
        wait_until(lambda web=web: web.is_cached(1), what=f"{way} caches a page", timeout_s=60)
        visitors[way, PAGE] = Visitor(web.user(), PAGE)
        visitors[way, SESSION] = Visitor(web.member(), SESSION)
    end = Event()
    with ThreadPoolExecutor(len(visitors)) as threads:
        visits = [threads.submit(visitor.visit, end) for visitor in visitors.values()]
        try:
            yield visitors
        finally:
            end.set()
            for visit in visits:
                visit.result()


def watch(visitors: Mapping[tuple[str, str], Visitor], seconds: float) -> float:
    """Wait until each visitor has got a page that it asked for that much later; return the time."""
    end = time.time() + seconds
    wait_until(
        lambda: all(each.pages and each.pages[-1][0] > end for each in visitors.values()),
        what="all visitors get pages",
        timeout_s=seconds + 60,
    )
    return time.time()


def flush_s(web: Pool) -> float:
    """Return the time of a command whose temporary folder names no Sentinel."""
    with TemporaryDirectory() as empty:
        start = time.time()
        web.typo3("cache:flush", "--group", "pages", php=(f"-dsys_temp_dir={empty}",))
        return time.time() - start


def lose_first_machine(site: Path, nodes: LocalSet) -> tuple[float, Costs]:
    """Lose the machine, and return the set's own pause and the cost for each visitor."""
    with web_servers(site, nodes) as pools, visiting(pools) as visitors:
        usual_flush_s = {way: flush_s(web) for way, web in pools.items()}
        usual = watch(visitors, 2), watch(visitors, WATCH_S)
        with lost(nodes.environment, FIRST) as loss:
            away = watch(visitors, 1), watch(visitors, 2 * WATCH_S)
            gaps_s = {name: each.longest_gap_s(loss.start) for name, each in visitors.items()}
            start_s = {way: flush_s(web) - usual_flush_s[way] for way, web in pools.items()}
            for web in pools.values():
                web.story(2)
                text = web.edit(2)
                assert text in web.story(2)
            watch(visitors, loss.start + AWAY_S - time.time())
        wait.wait_healthy(nodes.environment)
        watch(visitors, 0)
    costs = {}
    for (way, path), visitor in visitors.items():
        pause_s = gaps_s[way, path] - THINK_S - visitor.request_s(*usual)
        request_s = visitor.request_s(*away) - visitor.request_s(*usual)
        beyond_s = pause_s - loss.pause_s
        costs[way, path] = Cost(pause_s, beyond_s, request_s, start_s[way], visitor.errors)
    return loss.pause_s, costs


def medians(rounds: list[Costs]) -> Costs:
    columns = {
        name: zip(*(astuple(costs[name]) for costs in rounds), strict=True) for name in rounds[0]
    }
    return {name: Cost(*map(statistics.median, values)) for name, values in columns.items()}


def table(title: str, costs: Costs) -> Iterator[str]:
    yield f"{title:60}" + "".join(f"{column.name:>11}" for column in fields(Cost))
    for (way, path), cost in costs.items():
        yield f"  {way:30}{path:28}" + "".join(f"{value:11.3f}" for value in astuple(cost))


@pytest.mark.parametrize("access", ACCESS)
def test_a_site_goes_on_without_the_first_machine(
    site: Path,
    access: str,
    rounds: int,
    tmp_path: Path,
    time_limit: Callable[[float, float], None],
    request: pytest.FixtureRequest,
) -> None:
    network, tables = FIRST_NETWORK + [*ACCESS].index(access), PROXY_NODE + ACCESS[access]
    results: dict[str, list[tuple[float, Costs]]] = {"master": [], "replica": []}
    with new_set(tmp_path, f"lost-site-{access}", network, tables) as nodes:
        for role in [*results] * rounds:
            if role == "master" and wait.wait_healthy(nodes.environment).master != FIRST:
                nodes.run("switchover", FIRST)
            assert (wait.wait_settled(nodes.environment).master == FIRST) is (role == "master")
            results[role].append(lose_first_machine(site, nodes))
    costs = {role: medians([each for _, each in losses]) for role, losses in results.items()}
    for role, losses in results.items():
        own_s = statistics.median(pause_s for pause_s, _ in losses)
        title = f"TYPO3, {access}, with a {role}: the set pauses for {own_s:.2f} s"
        request.config.stash.setdefault(SUMMARY, []).extend(table(title, costs[role]))
    for role in results:
        for (way, _), cost in costs[role].items():
            assert cost.errors == 0 or way == PROXY, (role, way, cost)
            time_limit(cost.beyond_s if role == "master" else cost.pause_s, 1.5)
            time_limit(cost.request_s, 0.05)
            time_limit(cost.start_s, 1)
