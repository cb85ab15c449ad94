"""Drills with a TYPO3 site: users stay logged in, and no page stays outdated."""

from collections.abc import Callable, Iterator

import pytest

from redis_ha import faults, report, roles
from redis_ha.cluster.changing import switchover, wait
from redis_ha.cluster.reading import query
from redis_ha.drill import load as drill_load
from redis_ha.drill import run as drill_run
from redis_ha.drill import web_history
from redis_ha.drill.clients import CONFIRMED
from redis_ha.drill.history import History
from redis_ha.drill.load import Workload
from redis_ha.faults import target
from redis_ha.inventory.access import Access
from redis_ha.nodes.environment import Environment
from redis_ha.nodes.tls import TlsPhase
from redis_ha.optional.typo3.drill import with_mode
from redis_ha.optional.typo3.role import NAME, SENTINEL, Typo3, asks_sentinels
from redis_ha.optional.web.role import Web
from redis_ha.provision import apply
from redis_ha.provision.access import certificates
from redis_ha.wait import now_s, pause_until
from tests.suites.conftest import SaveRecord
from tests.suites.support import site_drills
from tests.suites.support.site_drills import SiteRound
from tests.suites.support.steps import provision

pytestmark = [
    pytest.mark.week,
    pytest.mark.usefixtures("settled"),
    pytest.mark.timeout(3600),
    pytest.mark.needs("TYPO3"),
]

MODES = ("proxy", SENTINEL)
FAULTS = ("kill", "hang", "partition", "switchover", "sentinel-failover")
ROUNDS = 3
LOSSY_FAULT = "sentinel-failover"
"""A fault that loses writes and sessions. Even then no user is logged out."""
DOWN_S = 12.0
CURRENT_S = 2.0
RECOVERY_S = 5.0
"""The time limit for all kinds of pages, after Redis accepts writes again."""


@pytest.fixture(scope="module", params=MODES, ids=("proxy", "extension"))
def site(
    environment: Environment, web_node: None, request: pytest.FixtureRequest
) -> Iterator[Environment]:
    """Provision the site with this mode; the second one changes the running site."""
    changed = with_mode(environment, request.param)
    apply.provision(changed, [roles.registry()[NAME]], print)
    with pytest.MonkeyPatch.context() as patch:
        if asks_sentinels(changed.topology):  # no service has to repair pages first
            patch.setattr(drill_run, "AFTER_S", CURRENT_S)
        yield changed


def title(site: Environment) -> str:
    """Return version and mode of the site."""
    table = site.topology.table(Typo3)
    return f"TYPO3 {table.version} {table.mode}"


@pytest.mark.parametrize("fault", FAULTS)
def test_users_of_a_site_stay_logged_in_and_pages_are_current(
    site: Environment, save_record: SaveRecord, fault: str, rounds: int
) -> None:
    rounds = min(ROUNDS, rounds)
    drill = site_drills.run_site_drill(site, fault, rounds)
    save_record("site-drills", drill.as_json(), *site_drills.table(drill, title(site)))
    results = [SiteRound(round_) for round_ in drill.rounds]
    assert [result.total("logged_out") for result in results] == [0] * rounds
    assert [result.edits.stale for result in results] == [()] * rounds
    assert [result.edits.unserved for result in results] == [()] * rounds
    assert [result.edits.lost for result in results] == [0] * rounds
    if asks_sentinels(site.topology):
        assert [result.errors_without_session for result in results] == [0] * rounds
        assert fault == LOSSY_FAULT or not any(result.total("errors") for result in results)
    else:
        for result in results:
            assert result.total("errors") <= result.running_at_errors
    if fault != LOSSY_FAULT:
        assert drill.verdict == "valid"


@pytest.mark.parametrize("number", range(1, ROUNDS + 1))
def test_a_site_recovers_after_an_outage_of_all_redis_servers(
    site: Environment, save_record: SaveRecord, number: int, time_limit
) -> None:
    before = wait.wait_settled(site)
    target_ = target.make_target(site, "all", faults.named("kill").affects, str(before.master))
    clients = drill_load.visitor_config(site, site_drills.CLIENTS)
    file = report.HISTORIES / f"site-all-down-{title(site).replace(' ', '-')}-{number}.csv"
    with Workload(site, file, share=site_drills.LOAD, web_loads=clients) as load:
        load.wait_warm()
        with faults.inject("kill", target_) as at_s:
            pause_until(at_s + DOWN_S)
            healing_s = now_s()
        load.wait_for(
            lambda history: history.acknowledged_after(healing_s, {CONFIRMED}), "a write", 60
        )
        pause_until(now_s() + 10)
    wait.wait_healthy(site)
    pages = drill_run.read_edits(site, load, print)
    first_s = first_success_s(load.history, healing_s, CONFIRMED)
    recovery_s = {
        kind: round(first_success_s(load.history, healing_s, kind) - first_s, 2)
        for kind in (web_history.PAGE, web_history.NOW, web_history.VISITOR, web_history.BACKEND)
    }
    requests = {kind: load.history.writes(kind) for kind in web_history.OF_SITE}
    errors = {
        kind: sum(not request.acknowledged for request in done) for kind, done in requests.items()
    }
    slowest_s = {
        kind: round(max(request.ended_s - request.invoked_s for request in done), 2)
        for kind, done in requests.items()
    }
    logged_out = sum(
        request.error == web_history.LOGGED_OUT for done in requests.values() for request in done
    )
    stale = [path for path, page in pages.items() if page.is_stale or not page.served]
    save_record(
        "site-all-down",
        {"back_s": recovery_s, "errors": errors, "slowest_s": slowest_s, "stale": stale},
        f"{title(site)}, no Redis for {DOWN_S:g} s, round {number}",
        f"  requests: { ({kind: len(done) for kind, done in requests.items()}) }",
        f"  errors: {errors}, logged out {logged_out}",
        f"  slowest page, s: {slowest_s}",
        f"  first page, s after the first write: {recovery_s}",
        f"  outdated pages: {stale or 'none'}",
        f"  master {before.master} -> {query.read_snapshot(site).master}",
    )
    time_limit(max(recovery_s.values()), RECOVERY_S)
    assert stale == []
    assert logged_out == 0
    if asks_sentinels(site.topology):
        assert sum(errors[kind] for kind in site_drills.WITHOUT_SESSION) == 0


def test_a_site_and_php_sessions_use_tls_and_acl_users(environment: Environment) -> None:
    plain = with_mode(environment, SENTINEL).with_tables(Web(mode="sentinel"), Access(users=True))
    with_tls = plain.with_tables(Access(users=True, tls=True))
    provision(plain)
    store = certificates.store_of(with_tls)
    store.trust(store.complete(with_tls.server_nodes))  # the writers need the CA before

    assert failed_pages(with_tls, lambda: provision(with_tls)) == []
    assert with_tls.tls.phase is TlsPhase.TLS
    drill = site_drills.run_site_drill(with_tls, "kill")
    assert (drill.verdict, SiteRound(drill.rounds[0]).total("errors")) == ("valid", 0)

    direct, first = with_mode(with_tls, "direct"), environment.redis_nodes[0].name
    if wait.wait_settled(direct).master != first:
        switchover.switch_over(direct, first)
    provision(direct)
    assert failed_pages(direct, lambda: None) == []

    provision(with_tls)
    assert failed_pages(plain, lambda: provision(plain)) == []


def failed_pages(site: Environment, action: Callable[[], object]) -> list[tuple[str, str | None]]:
    """Return kind and error of each request that fails around an action."""
    kinds = (web_history.PAGE, web_history.VISITOR, web_history.SESSION)
    clients = drill_load.visitor_config(site, kinds, requests_per_s=5)
    file, either = report.HISTORIES / "site-tls.csv", site.with_tls(TlsPhase.ADDING)
    with Workload(either, file, share=site_drills.LOAD, web_loads=clients) as load:
        load.wait_warm()
        action()
        pause_until(now_s() + CURRENT_S)
    requests = (request for kind in kinds for request in load.history.writes(kind))
    return [(request.kind, request.error) for request in requests if not request.acknowledged]


def first_success_s(history: History, at_s: float, kind: str) -> float:
    """Return the time of the first successful request of a kind of client after a time."""
    times = [
        request.ended_s
        for request in history.writes(kind)
        if request.acknowledged and request.ended_s > at_s
    ]
    assert times, f"{kind} did not recover"
    return min(times)
