"""Settings of every run of pytest in this project."""

import gc
import os
from collections.abc import Callable

import pytest

from tests import tiers
from tests.runner.sessions import PULL_REQUEST, RELEASE, SELECTED
from tests.runner.workflows import slack
from tests.skips import MARKERS, Skips

pytest.register_assert_rewrite("tests.suites.support")  # its assertions show their values too
gc.set_threshold(50_000)  # with the default of 700, collections take a tenth of the time
os.environ.pop("PYTHONUNBUFFERED", None)  # commands must buffer their output, as they do for users
os.environ.pop("GITHUB_STEP_SUMMARY", None)  # the drills of tests would flood a job's summary
os.environ.pop(SELECTED, None)  # it is not meant for a Nox that a test starts

TIER_MARKERS = (
    "slow: a unit test that is too slow for the quick tier",
    "night: a test that is too long for a pull request, or that measures time; see --night",
    "week: a test that is too long to run every night; see --week",
    "release: a test that only a release run needs; see --release",
)
EXCEEDED = "over its limit"
"""A property of a test. It reaches the report also from a worker of pytest-xdist."""


def pytest_addoption(parser: pytest.Parser) -> None:
    help_ = "also run long tests, and check limits on time; this needs an idle machine"
    parser.addoption("--night", action="store_true", help=help_)
    parser.addoption("--week", action="store_true", help="as --night, and the longest tests too")
    parser.addoption("--release", action="store_true", help="as --week, with all earlier releases")
    help_ = "with one of these three options: leave out the tests that an earlier tier has run"
    parser.addoption("--no-repeats", action="store_true", help=help_)


def pytest_configure(config: pytest.Config) -> None:
    config.option.week |= config.option.release
    config.option.night |= config.option.week
    for marker in (*TIER_MARKERS, *MARKERS):
        config.addinivalue_line("markers", marker)
    skips = Skips(config.getoption("--provider", None), is_night=config.getoption("--night"))
    config.pluginmanager.register(skips, "skips")


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Deselect the tests of other tiers."""
    wanted = _wanted_tiers(config, items)
    others = [item for item in items if not wanted & tiers.tiers_of(item)]
    config.hook.pytest_deselected(items=others)
    items[:] = [item for item in items if wanted & tiers.tiers_of(item)]


def _wanted_tiers(config: pytest.Config, items: list[pytest.Item]) -> set[str]:
    """Return the tiers that the options select. A suite that is marked as a whole needs none."""
    requested = [tier for tier, option in tiers.MARKERS.items() if config.getoption(option)]
    if requested and config.getoption("--no-repeats"):
        return {*requested} if RELEASE in requested else {requested[-1]}
    modules = filter(None, {item.getparent(pytest.Module) for item in items})
    first = min(map(tiers.first_tier, modules), key=tiers.ORDER.index, default=PULL_REQUEST)
    return {*requested, *tiers.ORDER[: tiers.ORDER.index(first) + 1]}


def pytest_collection_finish() -> None:
    """Keep the garbage collector off the collected tests: its pauses exceed short timeouts."""
    gc.freeze()


@pytest.fixture(scope="session")
def is_night(pytestconfig: pytest.Config) -> bool:
    """Return whether this is a scheduled run. Each test that asks also runs every night."""
    return bool(pytestconfig.getoption("--night"))


@pytest.fixture
def time_limit(request: pytest.FixtureRequest, is_night: bool) -> Callable[[float, float], None]:
    """Return a check of a measured time, or a ratio of times, against its limit.

    Only `--night` fails the test, because other tests slow the machine down by day. On a shared
    runner other users do, so it fails there at five times the limit. The summary reports each
    other figure above its limit.
    """

    def check(measured: float, limit: float) -> None:
        if is_night:
            assert measured <= limit * slack()
        if measured > limit:
            request.node.user_properties.append((EXCEEDED, f"{measured:.3g} > {limit:.3g}"))

    return check


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    for report in terminalreporter.getreports("passed"):
        for name, figures in report.user_properties:
            if name == EXCEEDED:
                terminalreporter.write_line(f"{EXCEEDED}: {report.nodeid}: {figures}")
