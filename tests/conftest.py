"""Settings of every run of pytest in this project."""

import gc
import os
from collections.abc import Callable, Iterable

import pytest

from tests.runner.workflows import slack
from tests.skips import MARKERS, Skips

pytest.register_assert_rewrite("tests.suites.support")  # its assertions show their values too
gc.set_threshold(50_000)  # with the default of 700, collections take a tenth of the time
os.environ.pop("PYTHONUNBUFFERED", None)  # commands must buffer their output, as they do for users
os.environ.pop("GITHUB_STEP_SUMMARY", None)  # the drills of tests would flood a job's summary

TIER_MARKERS = (
    "slow: a unit test that is too slow for the quick tier",
    "night: a test that is too long for a pull request, or that measures time; see --night",
    "week: a test that is too long to run every night; see --week",
)
RANKS = {"night": 1, "week": 2}
"""The markers that postpone a test. Each has an option of the same name."""
EXCEEDED = "over its limit"
"""A property of a test. It reaches the report also from a worker of pytest-xdist."""


def pytest_addoption(parser: pytest.Parser) -> None:
    help_ = "also run long tests, and check limits on time; this needs an idle machine"
    parser.addoption("--night", action="store_true", help=help_)
    parser.addoption("--week", action="store_true", help="as --night, and the longest tests too")


def pytest_configure(config: pytest.Config) -> None:
    config.option.night |= config.option.week
    for marker in (*TIER_MARKERS, *MARKERS):
        config.addinivalue_line("markers", marker)
    skips = Skips(config.getoption("--provider", None), is_night=config.getoption("--night"))
    config.pluginmanager.register(skips, "skips")


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Deselect the tests of later tiers. A suite that is marked as a whole needs no option."""
    requested = _rank(name for name in RANKS if config.getoption(name))
    modules = {item.getparent(pytest.Module) for item in items}
    limit = max(requested, min(map(_rank_of, modules), default=0))
    config.hook.pytest_deselected(items=[item for item in items if _rank_of(item) > limit])
    items[:] = [item for item in items if _rank_of(item) <= limit]


def pytest_collection_finish() -> None:
    """Keep the garbage collector off the collected tests: its pauses exceed short timeouts."""
    gc.freeze()


def _rank(names: Iterable[str]) -> int:
    return max((RANKS.get(name, 0) for name in names), default=0)


def _rank_of(node: pytest.Item | pytest.Module | None) -> int:
    return _rank(marker.name for marker in node.iter_markers()) if node else 0


@pytest.fixture
def time_limit(request: pytest.FixtureRequest) -> Callable[[float, float], None]:
    """Return a check of a measured time, or a ratio of times, against its limit.

    Only `--night` fails the test, because other tests slow the machine down by day. On a shared
    runner other users do, so it fails there at five times the limit. The summary reports each
    other figure above its limit.
    """

    def check(measured: float, limit: float) -> None:
        if request.config.getoption("--night"):
            assert measured <= limit * slack()
        if measured > limit:
            request.node.user_properties.append((EXCEEDED, f"{measured:.3g} > {limit:.3g}"))

    return check


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    for report in terminalreporter.getreports("passed"):
        for name, figures in report.user_properties:
            if name == EXCEEDED:
                terminalreporter.write_line(f"{EXCEEDED}: {report.nodeid}: {figures}")
