"""The optional services on local nodes, and drills with their visitors.

The site has a stand-in for the packages of TYPO3.
"""

import json
from pathlib import Path

import pytest

from redis_ha.nodes.pages import get_text
from redis_ha.optional.typo3.provision import REPOSITORY_VARIABLE
from redis_ha.optional.web.clients import SITE_REQUESTS_PER_S
from redis_ha.wait import now_s
from tests.contract.stand_in_packages import write_repository
from tests.options.checklist import covers
from tests.options.command_line import Shell
from tests.suites.support import local_set
from tests.web_server import serving

pytestmark = [pytest.mark.night, pytest.mark.needs("a site"), pytest.mark.timeout(600)]

NETWORK = 172
WEB_NODES = """
[[nodes]]
name = "web1"
host = 21
roles = ["proxy", "web", "typo3", "commander"]

[[nodes]]
name = "web2"
host = 22
roles = ["proxy", "web", "commander", "site"]

[[site.logins]]
kind = "typo3"
folder = "/etc/shop"
group = "www-data"
"""
SERVICES = ("commander", "proxy", "typo3", "web")


@pytest.fixture(scope="module")
def nodes(tmp_path_factory):
    folder = tmp_path_factory.mktemp("inventory")
    variables = {REPOSITORY_VARIABLE: str(write_repository(folder))}
    with local_set.started(folder / "options-web.toml", NETWORK, WEB_NODES, variables) as running:
        yield running


@pytest.fixture
def inv(nodes):
    return Shell.of(nodes.inv)


def process_of(node, task):
    """Return a process of the role that a task names."""
    return next(iter(node.processes.of(task.partition(".")[2]))).name


@covers(" ".join(f"provision.{role}" for role in SERVICES))
def test_role_starts_its_process(inv, nodes, task):
    web1 = nodes.environment.node("web1")
    nodes.inv.supervisor("stop", f"web1:{process_of(web1, task)}")
    assert not web1.units.is_active(process_of(web1, task))
    inv(task)
    assert web1.units.is_active(process_of(web1, task))


@covers(" ".join(f"logs.{role}" for role in SERVICES))
def test_log_of_the_role_is_shown(inv, nodes, task):
    web1 = nodes.environment.node("web1")
    *_, path = web1.units.log_command(process_of(web1, task), 1, follow=False)
    with Path(path).open("a") as log:
        log.write(f"a line for {task}\n")
    assert f"a line for {task}" in inv(task).out


@covers("provision.site")
def test_missing_login_is_installed(inv, nodes):
    file = Path(nodes.environment.node("web2").path("/etc/shop/redis-password"))
    file.unlink()
    inv("provision.site")
    assert f"REDIS_PASSWORD={file.read_text()}" in inv("connect env --no-cache").out


@covers("logs.site")
def test_role_without_a_process_has_no_log(inv):
    assert "has no process" in inv("logs.site").err


@covers("commander.open web.open --node")
def test_page_of_the_named_node_is_opened(inv, nodes, task):
    assert f"//{nodes.environment.node('web2').address}:" in inv(f"{task} --node web2").out


@covers("commander.open typo3.open web.open --password")
def test_only_the_password_is_printed(inv, nodes, task):
    password = nodes.environment.secrets[task.removesuffix(".open")]
    assert password not in inv(task).out
    assert inv(f"{task} --password").out == f"{password}\n"


def drill_of(inv, task, options):
    """Run a drill with a fault that ends soon, and return its record."""
    record = inv(f"{task} switchover --load 0.1 --json - {options}").record
    return record[0] if task == "drill" else record


@covers("failover drill --rounds --load --clients --json")
def test_each_round_has_the_load_and_the_clients(inv, task):
    rounds = drill_of(inv, task, "--rounds 2 --clients php-session")["rounds"]
    assert [result["load_share"] for result in rounds] == [0.1, 0.1]
    assert all(result["clients"]["php-session"]["acknowledged"] for result in rounds)


@covers("failover drill --site --requests")
def test_site_is_visited_at_the_typed_rate(inv, task):
    times_s = []
    with serving(lambda _: times_s.append(now_s()) or (200, "a page")) as url:
        (round_,) = drill_of(inv, task, f"--site {url} --requests 2")["rounds"]
    assert round_["clients"]["site-page"]["pages"]["statuses"]["200"]
    assert len(times_s) / (max(times_s) - min(times_s)) < SITE_REQUESTS_PER_S / 5


@covers("failover drill --mode")
def test_site_has_the_mode_only_during_the_drill(inv, task):
    url, _login = inv("typo3.open").out.splitlines()
    with inv.terminal(f"{task} switchover --load 0.1 --mode sentinel --clients php-lock") as drill:
        drill.expect("switchover master" if task == "failover" else "drills")
        assert "RedisSentinelSessions" in get_text(url)
    assert "RedisSessionBackend" in get_text(url)


@covers("failover --fault --target --min-replicas --verbose")
def test_writes_stop_without_the_replica_that_they_need(inv):
    options = "--fault hang --target replica --min-replicas 2 --verbose"
    result = inv(f"failover {options} --load 0.1 --json drill.json")
    drill = json.loads(Path("drill.json").read_text())
    (round_,) = drill["rounds"]
    assert drill["fault"] == "hang"
    assert round_["old_master"] not in round_["targets"]
    assert round_["clients"]["unconfirmed"]["refusals"]["NOREPLICAS"]
    assert "naive" in result.out  # only the table of clients has this one


@covers("failover --no-handover")
def test_sentinels_elect_the_new_master(inv):
    drill = inv("failover --no-handover --load 0.1 --json -").record
    (round_,) = drill["rounds"]
    assert round_["new_master"] != round_["old_master"]
    assert (drill["settings"]["handover"], round_["by_handover"]) == (False, False)


@covers("drill --faults --compare")
def test_fault_is_repeated_without_min_replicas(inv):
    drills = inv("drill --faults kill --compare kill --load 0.1 --json -").record
    rows = [(drill["fault"], drill["settings"]["min_replicas_to_write"]) for drill in drills]
    assert rows == [("kill", 1), ("kill", 0)]
