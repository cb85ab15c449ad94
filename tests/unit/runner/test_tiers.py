"""The markers `night` and `week` decide which tests run."""

import pytest

pytest_plugins = ["pytester"]

TESTS = """
import pytest

{module_marker}

def test_day(): pass

@pytest.mark.night
def test_night(): pass

@pytest.mark.week
def test_week(): pass
"""


@pytest.mark.parametrize(
    ("module_marker", "options", "passed"),
    [
        ("", [], 1),
        ("", ["--night"], 2),
        ("", ["--week"], 3),
        ("pytestmark = pytest.mark.night", [], 2),
        ("pytestmark = pytest.mark.night", ["--week"], 3),
        ("pytestmark = pytest.mark.week", [], 3),
    ],
)
def test_a_suite_runs_its_first_tier_and_options_add_later_ones(
    pytester, monkeypatch, module_marker, options, passed
):
    monkeypatch.delenv("PYTEST_ADDOPTS", raising=False)
    pytester.makeconftest("from tests.conftest import *")
    pytester.makepyfile(TESTS.format(module_marker=module_marker))
    pytester.runpytest(*options).assert_outcomes(passed=passed, deselected=3 - passed)


def test_a_nightly_file_waits_if_it_is_collected_with_others(pytester, monkeypatch):
    monkeypatch.delenv("PYTEST_ADDOPTS", raising=False)
    pytester.makeconftest("from tests.conftest import *")
    pytester.makepyfile(
        test_one=TESTS.format(module_marker=""),
        test_other=TESTS.format(module_marker="pytestmark = pytest.mark.night"),
    )
    pytester.runpytest().assert_outcomes(passed=1, deselected=5)
