"""Markers and time limits decide which tests run."""

import pytest

from tests import skips, tiers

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


ALL_KINDS = (
    TESTS.format(module_marker="")
    + """
def test_limit(time_limit): pass

@pytest.mark.needs("TYPO3")
def test_typo3(): pass

@pytest.mark.release
@pytest.mark.only_on("docker", reason="it needs a machine")
def test_release(): pass
"""
)


@pytest.fixture
def all_kinds(pytester, monkeypatch):
    monkeypatch.delenv("PYTEST_ADDOPTS", raising=False)
    monkeypatch.setitem(skips.NEEDS, "TYPO3", lambda: None)
    pytester.makeconftest("from tests.conftest import *")
    pytester.makepyfile(test_all=ALL_KINDS)
    return pytester


@pytest.mark.parametrize(
    ("options", "names"),
    [
        ("", "day limit typo3"),
        ("--night --no-repeats", "night limit"),
        ("--week --no-repeats", "week typo3"),
        ("--release --no-repeats", "night week limit typo3 release"),
        ("--release", "day night week limit typo3 release"),
    ],
)
def test_a_scheduled_run_has_its_marked_tests_and_its_time_limits(all_kinds, options, names):
    result = all_kinds.runpytest("--collect-only", "--quiet", *options.split())
    selected = [line.partition("::test_")[2] for line in result.outlines if "::" in line]
    assert selected == names.split()


def test_listing_has_the_files_with_more_than_a_pull_request(all_kinds):
    all_kinds.makepyfile(test_plain="def test_it(): pass")
    collector = tiers.Collector()
    all_kinds.runpytest_inprocess("--collect-only", "--release", plugins=[collector])
    line = "test_all.py machine:release nightly pull_request timed weekly\n"
    assert collector.text == tiers.HEADER + line


def test_outdated_listing_fails_until_it_is_written(tmp_path, monkeypatch, capsys):
    (path := tmp_path / "tiers.txt").write_text("test_a.py nightly\n")
    monkeypatch.setattr(tiers, "COLLECTED", path)
    monkeypatch.delenv("GOLDEN", raising=False)
    assert tiers.compare("test_a.py weekly\n") == 1
    assert "-test_a.py nightly\n+test_a.py weekly\n" in capsys.readouterr().out
    monkeypatch.setenv("GOLDEN", "write")
    assert (tiers.compare("test_a.py weekly\n"), path.read_text()) == (0, "test_a.py weekly\n")
