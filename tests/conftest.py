"""Settings of every run of pytest in this project."""

import gc
from collections.abc import Callable

import pytest

from tests.skips import MARKERS, Skips

gc.set_threshold(50_000)  # with the default of 700, collections take a tenth of the time


def pytest_addoption(parser: pytest.Parser) -> None:
    help_ = "also check limits on time; this needs an idle machine"
    parser.addoption("--night", action="store_true", help=help_)


def pytest_configure(config: pytest.Config) -> None:
    for marker in MARKERS:
        config.addinivalue_line("markers", marker)
    config.pluginmanager.register(Skips(config.getoption("--provider", None)), "skips")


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
    """Return a check of a measured time against its limit, for tests that also check more.

    Only `--night` applies the limit: by day other tests slow the machine down.
    """

    def check(measured_s: float, limit_s: float) -> None:
        if request.config.getoption("--night"):
            assert measured_s <= limit_s

    return check
