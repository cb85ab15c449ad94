"""No single fault reaches a visitor or an editor of a TYPO3 site with the extension."""

import subprocess

import pytest

from redis_ha import faults
from redis_ha.drill.analysis import Analysis
from redis_ha.nodes.environment import Environment
from redis_ha.optional.typo3.role import ROLE
from redis_ha.provision import apply
from tests.suites.conftest import SaveRecord
from tests.suites.support import machines, outages, site_drills, visitor_drills
from tests.suites.support.site_drills import SiteRound

pytestmark = [
    pytest.mark.week,
    pytest.mark.usefixtures("settled"),
    pytest.mark.timeout(3600),
    pytest.mark.needs("TYPO3"),
]

WEB_CPU_SHARES = 4096
"""Four times the default of a container."""


@pytest.fixture(scope="module")
def site(environment: Environment, web_node: None) -> None:
    apply.provision(environment, [ROLE], print)
    if environment.choice.name == "docker":
        prioritize_web_node(environment)


def prioritize_web_node(environment: Environment) -> None:
    """Keep a booting node from slowing the site: unlike servers, containers share their CPUs."""
    (node,) = environment.nodes_with(ROLE.name)
    container = machines.container(environment, node)
    subprocess.check_output(("docker", "update", f"--cpu-shares={WEB_CPU_SHARES}", container))


@pytest.fixture(params=["dynamic", "static"])
def pool(request: pytest.FixtureRequest, environment: Environment, site: None) -> str:
    return outages.restart_pool(environment, request.param)


@pytest.mark.parametrize(("fault", "target"), outages.CASES)
def test_a_site_waits_out_a_fault(
    environment: Environment,
    save_record: SaveRecord,
    monkeypatch: pytest.MonkeyPatch,
    time_limit,
    *,
    pool: str,
    fault: str,
    target: str,
    rounds: int,
) -> None:
    for name, own in outages.OWN_FAULTS.items():
        monkeypatch.setitem(faults.FAULTS, name, own)
    earlier = set(outages.php_log(environment))
    drill = site_drills.run_site_drill(environment, fault, rounds, target)
    log = [line for line in outages.php_log(environment) if line not in earlier]
    crashes = list(filter(outages.CRASH.search, log))
    results = [SiteRound(round_) for round_ in drill.rounds]
    excess_s = [
        result.slowest_page_s - Analysis(*visitor_drills.read_evidence(result.round)).web_outage_s
        for result in results
    ]
    save_record(
        "site-outages",
        drill.as_json(),
        *site_drills.table(drill, f"{pool} pool"),
        f"  slowest page, s more than the set's pause: {[round(s, 2) for s in excess_s]}",
        f"  crashed workers {len(crashes)}",
    )
    for figure in ("errors", "logged_out", "went_back"):
        assert [result.total(figure) for result in results] == [0] * rounds, figure
    assert crashes == []
    assert drill.verdict == "valid"
    time_limit(max(excess_s), outages.PAGE_MARGIN_S)
