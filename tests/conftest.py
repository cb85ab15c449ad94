"""Settings of every run of pytest in this project."""

import gc
import os
from collections.abc import Callable

import pytest

from tests.runner.workflows import slack
from tests.skips import MARKERS, Skips

pytest.register_assert_rewrite("tests.suites.support")  # its assertions show their values too
gc.set_threshold(50_000)  # with the default of 700, collections take a tenth of the time
os.environ.pop("PYTHONUNBUFFERED", None)  # commands must buffer their output, as they do for users

EXCEEDED = "over its limit"
"""A property of a test. It reaches the report also from a worker of pytest-xdist."""


def pytest_addoption(parser: pytest.Parser) -> None:
    help_ = "also run long tests, and check limits on time; this needs an idle machine"
    parser.addoption("--night", action="store_true", help=help_)


def pytest_configure(config: pytest.Config) -> None:
    for marker in MARKERS:
        config.addinivalue_line("markers", marker)
    skips = Skips(config.getoption("--provider", None), is_night=config.getoption("--night"))
    config.pluginmanager.register(skips, "skips")


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    if not config.getoption("--night"):
        config.hook.pytest_deselected(items=[item for item in items if _is_nightly(item)])
        items[:] = [item for item in items if not _is_nightly(item)]


def pytest_collection_finish() -> None:
    """Keep the garbage collector off the collected tests: its pauses exceed short timeouts."""
    gc.freeze()


def _is_nightly(item: pytest.Item) -> bool:
    return item.get_closest_marker("night") is not None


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
