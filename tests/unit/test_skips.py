"""Markers skip tests with a reason. In CI any other skip is an error."""

from pathlib import Path
from unittest.mock import patch

import pytest

from tests import skips
from tests.runner.summary import read_results

pytest_plugins = ["pytester"]

CONFTEST = """
from tests import skips

def pytest_configure(config):
    for marker in skips.MARKERS:
        config.addinivalue_line("markers", marker)
    skips.NEEDS["a printer"] = lambda: "this machine has no printer"
    config.pluginmanager.register(skips.Skips("local"))
"""
TESTS = """
import pytest

@pytest.mark.only_on("docker", reason="only containers have a network of their own")
def test_network(): assert False, "skipped before it runs"

@pytest.mark.only_on("docker", "local", reason="not on this provider")
def test_both(): pass

@pytest.mark.needs("a printer")
def test_printer(): assert False, "skipped before it runs"
"""
WITHOUT_MARKER = """
def test_silent(): pytest.skip("not today")
"""


@pytest.fixture(autouse=True)
def _project(pytester: pytest.Pytester, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")  # each run would import them again
    pytester.makeconftest(CONFTEST)
    monkeypatch.syspath_prepend(Path(__file__).parents[2])
    monkeypatch.setenv("CI", "true")


def run(pytester: pytest.Pytester, tests: str, *flags: str) -> pytest.RunResult:
    pytester.makepyfile(test_it=tests)
    return pytester.runpytest_inprocess("-p", "no:cacheprovider", *flags)


def test_tests_that_local_nodes_cannot_run_can_be_selected(pytester: pytest.Pytester) -> None:
    result = run(pytester, TESTS, "-m", "machine", "--collect-only", "--quiet")
    assert [line for line in result.outlines if "::" in line] == ["test_it.py::test_network"]


def test_markers_skip_with_a_reason(pytester: pytest.Pytester) -> None:
    result = run(pytester, TESTS)
    assert result.ret == 0
    result.assert_outcomes(passed=1, skipped=2)
    result.stdout.fnmatch_lines(
        [
            "left out: only containers have a network of their own",
            "  test_it.py::test_network",
            "left out: this machine has no printer",
            "  test_it.py::test_printer",
        ]
    )


QUICK = """
import pytest

@pytest.mark.not_emulated(reason="it has a second")
def test_quick(): pass
"""


@pytest.mark.parametrize(
    ("provider", "is_emulated", "skipped"),
    [("vagrant", True, 1), ("vagrant", False, 0), ("docker", True, 0)],
)
def test_a_test_is_left_out_only_on_emulated_machines(
    provider: str, is_emulated: bool, skipped: int, pytester: pytest.Pytester
) -> None:
    pytester.makeconftest(CONFTEST.replace('"local"', f'"{provider}"'))
    with patch.object(skips, "is_vagrant_emulated", return_value=is_emulated):
        result = run(pytester, QUICK)
    result.assert_outcomes(passed=1 - skipped, skipped=skipped)
    reason = "left out: emulated processors are too slow: it has a second"
    assert result.outlines.count(reason) == skipped


def test_skip_without_a_marker_fails_in_ci(pytester: pytest.Pytester) -> None:
    result = run(pytester, TESTS + WITHOUT_MARKER)
    assert result.ret == pytest.ExitCode.TESTS_FAILED
    result.assert_outcomes(passed=1, skipped=3)
    result.stdout.fnmatch_lines(["skipped without a marker *::test_silent"])


@pytest.mark.parametrize(("ci", "errors"), [("true", 1), ("", 0)])
def test_a_scheduled_workflow_fails_if_it_lacks_what_a_test_needs(
    ci: str, errors: int, pytester: pytest.Pytester, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("CI", ci)
    pytester.makeconftest(CONFTEST.replace('"local"', '"local", is_night=True'))
    result = run(pytester, TESTS)
    result.assert_outcomes(passed=1, skipped=2 - errors, errors=errors)
    result.stdout.fnmatch_lines(["*this machine has no printer"])


def test_skipped_module_fails_in_ci(pytester: pytest.Pytester) -> None:
    result = run(pytester, "import pytest\npytest.skip('no', allow_module_level=True)")
    assert result.ret == pytest.ExitCode.TESTS_FAILED


def test_skip_without_a_marker_is_listed_outside_ci(
    pytester: pytest.Pytester, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.delenv("CI")
    result = run(pytester, TESTS + WITHOUT_MARKER)
    assert result.ret == 0
    result.stdout.fnmatch_lines(["skipped without a marker *::test_silent"])


NIGHT = """
import pytest

@pytest.mark.night
def test_speed(): assert False

def test_data_and_speed(time_limit): time_limit(6.0, 1.0)
"""


def test_limits_on_time_apply_only_at_night(pytester: pytest.Pytester) -> None:
    pytester.makeconftest("from tests.conftest import *")
    pytester.makeini("[pytest]\nmarkers = night")
    run(pytester, NIGHT).assert_outcomes(passed=1, deselected=1)
    run(pytester, NIGHT, "--night").assert_outcomes(failed=2)


SSH = """
import subprocess, pytest

@pytest.mark.programs("ssh")
def test_declared(): subprocess.run("ssh -V", shell=True, check=True)

def test_undeclared(): subprocess.run("ssh -V", shell=True, check=True)
"""


@pytest.mark.parametrize(("ci", "outcome"), [("true", "errors"), ("", "skipped")])
def test_a_missing_program_fails_only_in_ci(ci, outcome, pytester, monkeypatch) -> None:
    monkeypatch.setenv("CI", ci)
    monkeypatch.setenv("PATH", str(pytester.path))
    monkeypatch.setattr("redis_ha.tool.SYSTEM_FOLDERS", ())
    result = run(pytester, SSH, "-k", "test_declared")
    result.assert_outcomes(**{outcome: 1})
    result.stdout.fnmatch_lines(["*no ssh: *"])


@pytest.mark.programs("dpkg", "ssh")
def test_an_undeclared_program_is_hidden(pytester: pytest.Pytester) -> None:
    result = run(pytester, SSH, "-p", "tests.bare_path")
    result.assert_outcomes(passed=1, failed=1)
    result.stdout.fnmatch_lines(["FAILED *::test_undeclared*"])


def test_report_tells_a_lack_from_another_provider(pytester: pytest.Pytester) -> None:
    run(pytester, TESTS, "--junitxml=junit-it.xml")
    results = read_results(pytester.path, "it", 0)
    assert (len(results.skipped), results.lacking) == (2, {"a printer"})
