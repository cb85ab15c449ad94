"""Fixtures of the suites. They use the running environment, or start one."""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest

from redis_ha import report, roles
from redis_ha.cluster.changing import wait
from redis_ha.drill import run
from redis_ha.nodes.environment import Environment, opened
from redis_ha.operations import lifecycle
from redis_ha.providers import PROVIDERS
from redis_ha.provision import apply
from redis_ha.provision.request import ProvisionRequest
from redis_ha.provision.scripts import ScriptRun
from tests import periods
from tests.contract.inv import Inv
from tests.node_logs import pytest_exception_interact  # noqa: F401 - a hook
from tests.runner.environments import borrowed
from tests.suites.support.other_machine import CLIENT, OUTSIDER, Container
from tests.suites.support.writes_under_load import light_share

SUMMARY = pytest.StashKey[list[str]]()
"""Lines that are printed at the end of the run."""


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--provider", choices=list(PROVIDERS), required=True)
    parser.addoption("--inventory", default="default")
    parser.addoption("--rounds", type=int, default=10, help="rounds of each fault in long suites")
    parser.addoption("--minutes", type=float, default=60, help="duration of endurance tests")
    parser.addoption("--seed", type=int, default=0, help="seed of random changes")
    parser.addoption("--every", type=int, default=1, help="kill at every Nth journal entry only")
    parser.addoption("--keep", action="store_true", help="keep nodes that this run has started")


@pytest.fixture
def rounds(request: pytest.FixtureRequest) -> int:
    """Return the number of rounds of each fault."""
    return int(request.config.getoption("--rounds"))


@pytest.fixture
def seed(request: pytest.FixtureRequest) -> int:
    """Return the seed of random changes."""
    return int(request.config.getoption("--seed"))


@contextmanager
def _selected(config: pytest.Config, *, check: bool) -> Iterator[Inv]:
    """Borrow the environment of the command line; save its logs if it does not start."""
    inventory, provider = config.getoption("--inventory"), config.getoption("--provider")
    with borrowed(inventory, provider, keep=config.getoption("--keep"), check=check):
        inv = Inv(Path(inventory), provider)
        try:
            yield inv
        finally:
            inv.save_logs_of_failure()


@pytest.fixture(scope="session")
def environment(pytestconfig: pytest.Config) -> Iterator[Environment]:
    with (
        _selected(pytestconfig, check=True) as inv,
        opened(str(inv.inventory), inv.provider) as environment,
    ):
        lifecycle.up(
            ScriptRun.for_servers(environment, print, print, ProvisionRequest(confirm=bool)),
            only_required=True,
        )
        with environment.changing():
            yield environment


@pytest.fixture(scope="session")
def web_node(environment: Environment) -> None:
    """Provision the proxy and the web node, which are optional."""
    for name in ("proxy", "web"):
        apply.provision(environment, [roles.registry()[name]], print)


@pytest.fixture(scope="session")
def site(environment: Environment, web_node: None) -> None:
    """Provision the TYPO3 site."""
    apply.provision(environment, [roles.registry()["typo3"]], print)


@pytest.fixture
def settled(environment: Environment) -> None:
    """Wait until the Sentinels know all servers; they have their default periods."""
    with periods.quick(environment):
        wait.wait_settled(environment)
    assert all(values == periods.shipped(environment) for values in periods.read(environment))


@pytest.fixture
def default_periods_until_healed(settled: None, monkeypatch: pytest.MonkeyPatch) -> None:
    """Use the default periods of Sentinel until a drill measures nothing more.

    This is the end of the fault in a drill with one round. Short periods save time afterwards.
    """
    wait_recovered = run._wait_recovered

    def wait_with_short_periods(environment: Environment, *arguments: Any) -> Any:
        with periods.quick(environment):
            return wait_recovered(environment, *arguments)

    monkeypatch.setattr(run, "_wait_recovered", wait_with_short_periods)


@pytest.fixture
def quick_sentinels(environment: Environment) -> Iterator[None]:
    """Shorten the periods of the Sentinels, for tests that measure no time."""
    with periods.quick(environment):
        yield


@pytest.fixture
def light_load(environment: Environment, quick_sentinels: None) -> float:
    """Return the load of drills that measure no time, as a share of the full load.

    Tests that run in parallel need the rest of the machine.
    """
    return light_share(environment)


@pytest.fixture(scope="module")
def containers(environment: Environment) -> Iterator[tuple[Container, Container]]:
    """Return a machine that a firewall refuses, and one that it allows."""
    made: list[Container] = []
    try:
        for host in (OUTSIDER, CLIENT):
            made.append(Container(environment, host))
        yield made[0], made[1]
    finally:
        for container in made:
            container.remove()


class SaveRecord:
    """Saves the records of a suite, and prints their paths and figures at the end of the run."""

    def __init__(self, environment: Environment, summary: list[str]) -> None:
        self._environment, self._summary = environment, summary

    def __call__(self, suite: str, data: object, *lines: str) -> None:
        path = report.keep_report(suite, self._environment.choice.name, data)
        self._summary += [*lines, f"record: {path}"]


@pytest.fixture
def save_record(environment: Environment, request: pytest.FixtureRequest) -> SaveRecord:
    return SaveRecord(environment, request.config.stash.setdefault(SUMMARY, []))


def pytest_terminal_summary(
    terminalreporter: pytest.TerminalReporter, config: pytest.Config
) -> None:
    for line in config.stash.get(SUMMARY, []):
        terminalreporter.write_line(line)


@pytest.fixture(scope="module")
def inv(pytestconfig: pytest.Config) -> Iterator[Inv]:
    """Return `./inv` for the environment; commands lock it themselves."""
    with _selected(pytestconfig, check=False) as command:
        up = command("up")
        assert up.status == 0, up.err
        yield command


@pytest.fixture
def running(inv: Inv) -> Iterator[Environment]:
    with opened(str(inv.inventory), inv.provider) as environment:
        yield environment
