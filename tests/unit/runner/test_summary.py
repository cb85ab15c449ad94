"""The summary of all test results."""

import os
from pathlib import Path

import pytest

from tests.runner.summary import Case, Outcome, Results, read_results, summary_lines

JUNIT = """<testsuites><testsuite>
<testcase name="test_a"/>
<testcase name="test_b"><failure message="no"/></testcase>
<testcase name="test_c[a b]"><error message="no"/></testcase>
<testcase name="test_d[x]"><skipped message="no means"/></testcase>
</testsuite></testsuites>"""
BATS = """<testsuites><testsuite>
<testcase name="one that stays"/>
<testcase name="a file is taken"><failure type="failure">(in test file try.bats, line 36)
  `[ "$status" -eq 0 ]&#39; failed</failure></testcase>
<testcase name="a module"><skipped>no module here</skipped></testcase>
</testsuite></testsuites>"""


def lines_of_failed(reports: Path, *sessions: str) -> list[str]:
    outcomes = [Outcome(name, 1, tests=read_results(reports, name, 0)) for name in sessions]
    return list(summary_lines(outcomes))


def test_failed_and_skipped_tests_are_listed_with_the_reason(tmp_path: Path) -> None:
    for name in ("unit", "units-docker", "web-local"):
        (tmp_path / f"junit-{name}.xml").write_text(JUNIT)
    repeat = "repeat with: .venv/bin/nox -s"
    assert lines_of_failed(tmp_path, "web(local)", "unit") == [
        "skipped: no means",
        "  web(local): test_d[x]",
        "  unit: test_d[x]",
        "2 passed, 4 failed, 2 skipped",
        f"failed: web(local): test_b: no; {repeat} 'web(local)' -- -k test_b",
        f"failed: web(local): test_c[a b]: no; {repeat} 'web(local)' -- -k test_c",
        f"failed: unit: test_b: no; {repeat} unit -- -k test_b",
        f"failed: unit: test_c[a b]: no; {repeat} unit -- -k test_c",
    ]


def test_results_of_bats_are_read(tmp_path: Path) -> None:
    (tmp_path / "junit-shell.try.xml").write_text(BATS)
    assert lines_of_failed(tmp_path, "shell") == [
        "skipped: no module here",
        "  shell: a module",
        "1 passed, 1 failed, 1 skipped",
        (
            "failed: shell: a file is taken: (in test file try.bats, line 36); "
            "repeat with: .venv/bin/nox -s shell"
        ),
    ]


@pytest.mark.parametrize(
    ("output", "cause"),
    [
        ("nox > Command mypy failed with exit code 1\nnox > End", "mypy failed with exit code 1"),
        ("E   NameError: x\nnox > Command pytest failed with exit code 4", "NameError: x"),
        ("Traceback\nImportError: x\n", "ImportError: x"),
    ],
)
def test_session_that_fails_outside_a_test_counts_as_failed(output: str, cause: str) -> None:
    assert list(summary_lines([Outcome("lint", 1, output)])) == [
        "0 passed, 1 failed, 0 skipped",
        f"failed: lint: {cause}; repeat with: .venv/bin/nox -s lint",
    ]


def test_session_that_skips_every_test_is_listed_as_skipped() -> None:
    tests = Results(skipped=[Case("test_a", "no TYPO3"), Case("test_b", "no TYPO3")])
    assert list(summary_lines([Outcome("site", tests=tests)])) == [
        "skipped: no TYPO3",
        "  site: the whole session",
        "0 passed, 0 failed, 2 skipped",
    ]


def test_truncated_results_count_as_failed(tmp_path: Path) -> None:
    (tmp_path / "junit-unit.xml").write_text(JUNIT[:50])
    assert "junit-unit.xml: unreadable" in lines_of_failed(tmp_path, "unit")[-1]


def test_results_of_an_earlier_run_do_not_count(tmp_path: Path) -> None:
    old = tmp_path / "junit-unit.xml"
    old.write_text(JUNIT)
    os.utime(old, (100, 100))
    assert read_results(tmp_path, "unit", 101) == Results()
