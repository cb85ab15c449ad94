"""The console: installation without a network, access, and the master after a failover."""

import urllib.error
import urllib.request
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import pytest

from redis_ha import report
from redis_ha.cluster.changing import wait
from redis_ha.cluster.reading import query
from redis_ha.cluster.reading.client import redis_client
from redis_ha.drill import run
from redis_ha.drill.plan import DrillPlan
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.optional.commander import service as commander_service
from redis_ha.optional.commander.role import ROLE, SETTINGS
from redis_ha.provision import apply
from redis_ha.provision.scripts import StepResult
from redis_ha.wait import now_s, wait_until
from tests.suites.conftest import SaveRecord
from tests.suites.support import browser, console_api
from tests.suites.support.output import print_round

KEY, VALUE = "typo3:commander:suite:page", "seen-in-the-browser"
TIMEOUT_S = 60


def provision_console(environment: Environment) -> dict[str, str]:
    steps: list[StepResult] = []
    apply.provision(environment, [ROLE], steps.append, print)
    return {step.step: step.result for step in steps}


@pytest.fixture(scope="module")
def node(environment: Environment) -> Node:
    provision_console(environment)
    return environment.nodes_with("commander")[0]


@pytest.fixture(scope="module")
def url(environment: Environment, node: Node) -> Iterator[str]:
    with commander_service.tunnel(environment, node) as address:
        yield address


@pytest.fixture
def key(environment: Environment) -> str:
    master = environment.node(str(wait.wait_settled(environment, TIMEOUT_S).master))
    with redis_client(environment, master) as client:
        client.set(KEY, VALUE)
    return KEY


def test_second_provision_changes_nothing(environment: Environment, node: Node) -> None:
    assert set(provision_console(environment).values()) == {"ok"}


def test_console_is_installed_without_a_network(
    environment: Environment, node: Node, save_record: SaveRecord, monkeypatch: pytest.MonkeyPatch
) -> None:
    node.run("rm", "-r", node.path("/opt/redis-commander"), sudo=True)
    start_s = now_s()
    with cut_off(node, monkeypatch):
        results = provision_console(environment)
    took_s = round(now_s() - start_s, 1)
    save_record(
        "commander", {"provisioned_s": took_s}, f"console provisioned in {took_s} s, cut off"
    )
    assert (results["package"], results["commander"]) == ("changed", "changed")


@contextmanager
def cut_off(node: Node, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """Prevent new connections of a machine; for local nodes set a proxy that does not exist."""
    with without_network(node) if node.is_machine else without_registry(monkeypatch):
        yield


@contextmanager
def without_registry(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    with monkeypatch.context() as patch:
        for name in ("HTTP_PROXY", "HTTPS_PROXY", "ALL_PROXY", "http_proxy", "https_proxy"):
            patch.setenv(name, "http://127.0.0.1:9")
        yield


@contextmanager
def without_network(node: Node) -> Iterator[None]:
    chain = "add chain inet cut out { type filter hook output priority 0; policy accept; }"
    rules = (
        "add rule inet cut out ct state established accept",
        # Docker's resolver asks a host's systemd-resolved from outside the container.
        "add rule inet cut out ip daddr 127.0.0.11 drop",
        "add rule inet cut out oif lo accept",
    )
    for rule in ("add table inet cut", chain, *rules, "add rule inet cut out ct state new drop"):
        node.run("nft", rule, sudo=True)
    try:
        assert not node.run("timeout", "3", "getent", "ahosts", "example.org", check=False).ok
        yield
    finally:
        node.run("nft", "delete table inet cut", sudo=True)


def test_passwords_are_only_in_a_private_file(environment: Environment, node: Node) -> None:
    settings = node.path(SETTINGS)
    mode = node.run("stat", "--format=%a", settings, sudo=True).stdout.strip()
    assert mode == ("640" if node.is_machine else "600")
    output = node.run("ps", "axww", "-o", "args").stdout
    assert "redis-commander" in output
    if node.is_machine:
        output += node.run("systemctl", "cat", "redis-commander").stdout
        output += node.run("systemctl", "show", "redis-commander").stdout
    assert environment.secrets.masked(output) == output


def test_console_refuses_a_wrong_password(environment: Environment, url: str, node: Node) -> None:
    with pytest.raises(urllib.error.HTTPError, match="401") as refusal:
        urllib.request.urlopen(f"{url}apiv2/server/info", timeout=10)
    refusal.value.close()
    with browser.page(url) as page:
        browser.sign_in(page, commander_service.settings(environment).user, "not-this-one")
        page.wait_for_timeout(browser.SHORT_TIMEOUT_MS)
        browser.picture(page, f"commander-refused-{environment.choice.name}")
        assert page.locator("#signinPassword").is_visible()
        assert page.locator("#keyTree a.jstree-anchor").count() == 0


@pytest.mark.only_on("local", reason="machines protect the port with a packet filter instead")
def test_console_of_local_nodes_has_a_loopback_address(
    environment: Environment, node: Node
) -> None:
    assert commander_service.address(environment, node).startswith("127.")


@pytest.mark.only_on("docker", "vagrant", reason="local nodes have no packet filter")
def test_other_machines_cannot_reach_the_console(environment: Environment, node: Node) -> None:
    port = commander_service.settings(environment).port
    with pytest.raises(urllib.error.URLError):
        urllib.request.urlopen(f"http://{node.address}:{port}/", timeout=3)
    assert f"tcp dport {port} drop" in node.run("nft", "list", "ruleset", sudo=True).stdout


def test_console_shows_a_key_and_refuses_writes(
    environment: Environment, url: str, key: str
) -> None:
    user, password = commander_service.settings(environment).user, environment.secrets["commander"]
    with browser.page(url) as page:
        browser.sign_in(page, user, password)
        *levels, leaf = KEY.split(":")
        browser.wait_for_branch(page, levels[0])
        for level in levels:
            browser.branch(page, level).locator("i.jstree-ocl").first.click()
        page.locator("a.jstree-anchor", has_text=leaf).last.click()
        page.locator("#stringValue").wait_for()
        assert page.locator("#stringValue").input_value() == VALUE
        browser.picture(page, f"commander-key-{environment.choice.name}")
    refused = console_api.run_command(environment, url, f"SET {key} no")
    assert "read" in refused.lower()
    with redis_client(
        environment, environment.node(str(query.read_snapshot(environment).master))
    ) as client:
        assert client.get(key) == VALUE


@pytest.mark.timeout(300)
@pytest.mark.parametrize("fault", ["kill", pytest.param("switchover", marks=pytest.mark.night)])
def test_an_open_page_shows_the_new_master_after_a_failover(
    environment: Environment,
    node: Node,
    url: str,
    save_record: SaveRecord,
    *,
    fault: str,
    light_load: float,
) -> None:
    before = str(wait.wait_settled(environment, TIMEOUT_S).master)
    process = node.units.pid(ROLE.name)
    plan = DrillPlan(fault, report.HISTORIES, load=light_load)
    with browser.page(url) as page, ThreadPoolExecutor(1) as pool:
        browser.sign_in(
            page, commander_service.settings(environment).user, environment.secrets["commander"]
        )
        wait_until(
            lambda: browser.is_connected_to(page, run_id(environment, before)),
            what="the master on the page",
            timeout_s=TIMEOUT_S,
        )
        drill = pool.submit(run.run_drill, environment, plan, print_round)
        new = wait_until(
            lambda: query.read_snapshot(environment).named_master(),
            accept=lambda name: name not in (None, before),
            what="a new master",
            timeout_s=TIMEOUT_S,
        )
        switched_s = now_s()
        wait_until(
            lambda: browser.is_connected_to(page, run_id(environment, str(new))),
            what="the new master on the page",
            timeout_s=TIMEOUT_S,
        )
        took_s = round(now_s() - switched_s, 1)
        browser.picture(page, f"commander-{fault}-{environment.choice.name}")
        assert drill.result().verdict == "valid"
    save_record(
        "commander", {fault: took_s}, f"{fault}: the page shows the new master after {took_s} s"
    )
    assert node.units.pid(ROLE.name) == process != 0


def run_id(environment: Environment, name: str) -> str:
    with redis_client(environment, environment.node(name)) as client:
        return str(client.info("server")["run_id"])
