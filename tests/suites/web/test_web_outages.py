"""No single fault reaches a visitor of the web node, and a page without a fault stays as fast."""

import json
import shutil
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from functools import partial
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory

import pytest

from redis_ha import faults
from redis_ha.cluster.changing import wait
from redis_ha.cluster.reading import query
from redis_ha.drill.analysis import Analysis
from redis_ha.drill.web_history import OF_PAGE
from redis_ha.faults.target import make_target
from redis_ha.nodes.environment import Environment
from redis_ha.optional.web import service as web_service
from redis_ha.optional.web.role import ROLE, SESSIONS, Web
from redis_ha.provision import apply
from redis_ha.templates import PROJECT
from redis_ha.wait import wait_until
from tests.earlier_releases import check_out
from tests.php import servers
from tests.php.visits import count, visitor
from tests.suites.conftest import SaveRecord
from tests.suites.support import visitor_drills, visitors
from tests.suites.support.outages import (
    CASES,
    CRASH,
    OWN_FAULTS,
    PAGE_MARGIN_S,
    on_local_nodes,
    php_log,
    restart_pool,
)
from tests.suites.support.visitor_drills import VisitorRound

pytestmark = [pytest.mark.week, pytest.mark.usefixtures("settled"), pytest.mark.timeout(3600)]

SESSION_PAGE = "ha/probe/session.php?drill=outage&key=visitor:1"
QUICK_S = 0.5
TIMEOUT_S = 30
RELEASE = "0.6.0"
REQUESTS = 3000
SLOWDOWN = 1.05


@pytest.fixture(scope="module", params=["proxy", "sentinel"])
def mode(request: pytest.FixtureRequest, environment: Environment, web_node: None) -> Iterator[str]:
    """Let the session handler find the master through the proxy, or with the Sentinels."""
    table = replace(environment.topology.table(Web), mode=request.param)
    changed = replace(environment, topology=environment.topology.with_tables(table))
    apply.provision(changed, [ROLE], print)
    yield request.param
    apply.provision(environment, [ROLE], print)


@pytest.fixture(params=["dynamic", "static"])
def pool(request: pytest.FixtureRequest, environment: Environment, mode: str) -> str:
    return restart_pool(environment, request.param)


@pytest.mark.parametrize(("fault", "target"), CASES)
def test_visitors_wait_out_a_fault(
    environment: Environment,
    save_record: SaveRecord,
    monkeypatch: pytest.MonkeyPatch,
    time_limit,
    *,
    mode: str,
    pool: str,
    fault: str,
    target: str,
    rounds: int,
) -> None:
    for name, own in OWN_FAULTS.items():
        monkeypatch.setitem(faults.FAULTS, name, own)
    earlier = set(php_log(environment))
    drill = visitor_drills.run_visitor_drill(environment, fault, target, rounds)
    log = [line for line in php_log(environment) if line not in earlier]
    crashes = list(filter(CRASH.search, log))
    results = [VisitorRound(round_) for round_ in drill.rounds]
    analyses = [Analysis(*visitor_drills.read_evidence(round_)) for round_ in drill.rounds]
    excess_s = [
        (result.visitors.longest_wait_s or 0.0) - analysis.web_outage_s
        for result, analysis in zip(results, analyses, strict=True)
    ]
    late_writes = [visitor_drills.late_writes(round_) for round_ in drill.rounds]
    save_record(
        "web-outages",
        drill.as_json(),
        f"{mode}, {pool} pool:",
        *visitor_drills.table(drill),
        f"  slowest page, s more than the set's pause: {[round(s, 2) for s in excess_s]}",
        f"  crashed workers {len(crashes)}, late writes to the old master {late_writes}",
    )
    outage_s = max(analysis.web_outage_s for analysis in analyses)
    deadline_s = web_service.web_timeouts(environment.topology).read_s
    assert outage_s < deadline_s, "the set, or healing it, took longer than pages wait"
    errors = [analysis.pages[kind].errors for analysis in analyses for kind in OF_PAGE]
    assert sum(errors) == 0, [line for line in log if "redis-ha: " in line]
    assert sum(result.pages.logged_out + result.pages.went_back for result in results) == 0
    assert sum(result.locks.doubled for result in results) == 0
    assert crashes == []
    assert sum(late_writes) == 0
    assert all(result.page_after_s is not None for result in results)
    assert drill.verdict == "valid"
    time_limit(max(excess_s), PAGE_MARGIN_S)


def test_a_long_outage_gives_503_quickly(
    environment: Environment, save_record: SaveRecord, mode: str, time_limit
) -> None:
    (node,) = environment.nodes_with(ROLE.name)
    timeouts = web_service.web_timeouts(environment.topology)
    master = str(query.read_snapshot(environment).master)
    everything = make_target(environment, "all", faults.named("kill").affects, master)
    with web_service.tunnel(environment, node) as url:
        load_page = partial(visitors.load, url, SESSION_PAGE)
        with faults.inject("kill", everything):
            first, *later = (load_page() for _ in range(10))
        wait.wait_healthy(environment)
        wait_until(lambda: load_page().status == 200, what="a page", timeout_s=TIMEOUT_S)
    later_s = median(response.took_s for response in later)
    summary = f"{mode}: the first 503 after {first.took_s:.2f} s, the others after {later_s:.3f} s"
    save_record("web-outages", {"first_s": first.took_s, "later_s": later_s}, summary)
    assert {response.status for response in (first, *later)} == {503}
    assert later_s < timeouts.hold_s / 2 < first.took_s
    time_limit(first.took_s, timeouts.read_s + PAGE_MARGIN_S)
    time_limit(later_s, QUICK_S)


@contextmanager
def sites_of_both_releases(settings: dict[str, object]) -> Iterator[dict[str, servers.Site]]:
    """Run one php-fpm with the handler of `RELEASE`, and one with the present handler."""
    with TemporaryDirectory(prefix="redis-ha-php-") as path, ExitStack() as stack:
        sites = {}
        for name in ("released", "present"):
            folder = Path(path, name)
            if name == "released":
                check_out(RELEASE, folder, "php")
            else:
                shutil.copytree(PROJECT / "php", folder / "php", symlinks=True)
            sites[name] = stack.enter_context(
                servers.running_fpm(folder, settings, php=folder / "php", has_opcache=True)
            )
        yield sites


@on_local_nodes
def test_a_page_is_as_fast_as_with_the_released_handler(
    environment: Environment, save_record: SaveRecord, mode: str, time_limit
) -> None:
    """Both handlers use the same session in turn, so each reads what the other one has written."""
    (node,) = environment.nodes_with(ROLE.name)
    settings = json.loads(node.run("cat", node.path(SESSIONS)).stdout)
    with sites_of_both_releases(settings) as sites:
        cookie, counts = visitor(sites["released"]), []
        times_s: dict[str, list[float]] = {name: [] for name in sites}
        for _ in range(REQUESTS):
            for name, site in sites.items():
                start_s = time.perf_counter()
                response = site.get("counter", cookie)
                times_s[name].append(time.perf_counter() - start_s)
                counts.append(count(response))
    p50_ms = {name: round(1000 * median(times), 3) for name, times in times_s.items()}
    ratio = p50_ms["present"] / p50_ms["released"]
    save_record("web-speed", {"mode": mode, **p50_ms}, f"{mode}: {p50_ms} ms, ratio {ratio:.3f}")
    assert counts == list(range(2, 2 + len(counts)))
    time_limit(ratio, SLOWDOWN)
