"""Visitors of the web node with the session handler of php-redis, and during a long outage."""

import dataclasses
import threading
import urllib.error
import urllib.request
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from statistics import median

import pytest

from redis_ha import faults, report, roles
from redis_ha.cluster.changing import wait
from redis_ha.cluster.reading import query
from redis_ha.drill import load as drill_load
from redis_ha.drill import web_history
from redis_ha.drill.checks import LATE_S
from redis_ha.drill.clients import CONFIRMED
from redis_ha.drill.history import History, Operation
from redis_ha.drill.load import Workload
from redis_ha.faults import target as faults_target
from redis_ha.nodes.environment import Environment
from redis_ha.optional.proxy import service as proxy_service
from redis_ha.optional.web import service as web_service
from redis_ha.optional.web.role import Web
from redis_ha.provision import apply
from redis_ha.wait import now_s, pause_until, ticks
from tests.suites.conftest import SaveRecord
from tests.suites.support import visitor_drills
from tests.suites.support.visitor_drills import VisitorRound
from tests.suites.support.writes_under_load import LIGHT_LOAD

pytestmark = [
    pytest.mark.week,
    pytest.mark.usefixtures("web_node", "settled"),
    pytest.mark.timeout(3600),
]

FAULTS = ("kill", "switchover", "hang", "power")
OUTAGE_S = 40.0
ERROR_TIMEOUT_S = 1.0
STATIC_TIMEOUT_S = 2.0
"""The time limit for a static page; the record also has the time without a fault."""


# --- the session handler of php-redis, for comparison


@pytest.fixture
def php_redis_sessions(environment: Environment) -> Iterator[None]:
    """Use the session handler of php-redis."""
    role = roles.registry()["web"]
    settings = dataclasses.replace(environment.topology.table(Web), sessions="php-redis")
    changed = dataclasses.replace(environment, topology=environment.topology.with_tables(settings))
    apply.provision(changed, [role], print)
    try:
        yield
    finally:
        apply.provision(environment, [role], print)


@pytest.mark.usefixtures("php_redis_sessions")
@pytest.mark.parametrize(
    ("fault", "target"), [*((name, "") for name in FAULTS), ("partition-web", "master")]
)
def test_drills_with_the_session_handler_of_php_redis_are_recorded(
    environment: Environment, save_record: SaveRecord, fault: str, target: str, rounds: int
) -> None:
    drill = visitor_drills.run_visitor_drill(environment, fault, target, rounds=rounds)
    results = [VisitorRound(round_) for round_ in drill.rounds]
    rollbacks = [result.pages.went_back for result in results]
    lines = [*visitor_drills.table(drill), f"  sessions rolled back by round: {rollbacks}"]
    save_record("web-rounds-php-redis", drill.as_json(), *lines)
    # Losses are only recorded. But visitors must get pages again after a change of the master.
    # After a partition, this handler's wait of 15 s for a lock can last longer than the round.
    if fault in FAULTS:
        assert all(result.page_after_s is not None for result in results)
    assert all(result.pages.statuses["200"] for result in results)


# --- without a master


@dataclass
class StaticPage:
    """The response times of a static page.

    Args:
        took_s: the time of each request and its duration.
        errors: the errors.
    """

    took_s: list[tuple[float, float]] = field(default_factory=list)
    errors: list[str] = field(default_factory=list)

    def load(self, url: str) -> None:
        start_s = now_s()
        try:
            with urllib.request.urlopen(url, timeout=10) as response:
                response.read()
        except (urllib.error.URLError, OSError) as error:
            self.errors.append(str(error))
        self.took_s.append((start_s, now_s() - start_s))

    def between(self, from_s: float, to_s: float) -> list[float]:
        return [took_s for at_s, took_s in self.took_s if from_s <= at_s <= to_s]


@contextmanager
def loading_static_page(environment: Environment) -> Iterator[StaticPage]:
    """Load a page without PHP twice a second during the block."""
    page, ended = StaticPage(), threading.Event()
    (node, *_) = drill_load.require_web_node(environment, web_history.OF_PAGE)
    with web_service.tunnel(environment, node) as url, ExitStack() as stack:

        def load_repeatedly() -> None:
            for _ in ticks(0.5):
                if ended.is_set():
                    return
                page.load(f"{url}index.html")

        thread = threading.Thread(target=load_repeatedly)
        stack.callback(thread.join)
        stack.callback(ended.set)
        thread.start()
        yield page


def first_success(history: History, at_s: float, kind: str) -> Operation:
    request = history.acknowledged_after(at_s, {kind})
    assert request, f"{kind} did not recover"
    return request


def test_without_redis_pages_fail_at_once_and_work_again_with_it(
    environment: Environment, save_record: SaveRecord, time_limit
) -> None:
    before = wait.wait_settled(environment)
    target_ = faults_target.make_target(
        environment, "all", faults.named("kill").affects, str(before.master)
    )
    clients = drill_load.visitor_config(environment, (web_history.SESSION,))
    file = report.HISTORIES / "all-down.csv"
    with (
        loading_static_page(environment) as static_page,
        Workload(environment, file, share=LIGHT_LOAD, web_loads=clients) as load,
    ):
        load.wait_warm()
        with faults.inject("kill", target_) as at_s:
            pause_until(at_s + OUTAGE_S)
            healing_s = now_s()
        load.wait_for(
            lambda history: history.acknowledged_after(healing_s, {CONFIRMED}), "a write", 60
        )
        pause_until(now_s() + 5)
    wait.wait_healthy(environment)
    grace_s = proxy_service.grace_s(environment.topology)
    requests = load.history.writes(web_history.SESSION)
    failed = [
        request
        for request in requests
        if at_s + grace_s + 1 < request.invoked_s and request.ended_s < healing_s
    ]
    times_s = sorted(request.ended_s - request.invoked_s for request in failed)
    first_s = first_success(load.history, healing_s, CONFIRMED).ended_s
    page_s = min(
        request.ended_s
        for request in requests
        if request.acknowledged and request.ended_s > healing_s
    )
    late_errors = [
        request
        for request in requests
        if not request.acknowledged and request.ended_s > first_s + LATE_S
    ]
    during_outage, before_outage = (
        static_page.between(at_s, healing_s),
        static_page.between(0, at_s),
    )
    save_record(
        "web-all-down",
        {"refused": len(times_s), "took_s": times_s, "page_after_s": page_s - first_s},
        f"no Redis for {OUTAGE_S:g} s, grace {grace_s:g} s: {len(times_s)} errors after it, median "
        f"{median(times_s):.3f} s, slowest {times_s[-1]:.3f} s",
        f"  static page: median {median(during_outage):.3f} s, slowest {max(during_outage):.3f} s; "
        f"before {median(before_outage):.3f} s; errors {static_page.errors}",
        f"  first page {page_s - first_s:+.2f} s after the first write with WAIT, "
        f"{len(late_errors)} errors later than {LATE_S} s after it",
        f"  master {before.master} -> {query.read_snapshot(environment).master}",
    )
    assert len(times_s) > 100
    assert not any(request.acknowledged for request in failed)
    time_limit(median(times_s), ERROR_TIMEOUT_S)
    assert static_page.errors == []
    time_limit(median(during_outage), STATIC_TIMEOUT_S)
    time_limit(page_s - first_s, LATE_S)
    assert late_errors == []
