"""The commands `report`, `report.compare` and `judge`: files and exit statuses."""

import re
from pathlib import Path
from random import Random
from xml.etree import ElementTree

import pytest

from tests import drills
from tests.contract.inv import Result, run
from tests.drills import drill, one_round


@pytest.fixture(scope="module")
def records(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return drills.write(tmp_path_factory.mktemp("records"), drills.twenty())


@pytest.fixture(scope="module")
def report(records: Path) -> Result:
    return run("report", "--from", str(records), "--output", str(records / "out"))


def test_report_writes_and_lists_its_files(records: Path, report: Result) -> None:
    assert (report.status, report.err) == (0, "")
    names = ["report.html", "report.md", "report.junit.xml"]
    assert report.out.splitlines() == [str(records / "out" / name) for name in names]
    assert all((records / "out" / name).stat().st_size > 1000 for name in names)


def test_report_page_loads_nothing(records: Path, report: Result) -> None:
    assert report.status == 0
    page = (records / "out/report.html").read_text(encoding="utf-8")
    assert re.findall(r'(?<!xmlns=")https?://', page) == []
    assert "<script" not in page


def test_report_junit_file_is_valid(records: Path, report: Result) -> None:
    assert report.status == 0
    root = ElementTree.parse(records / "out/report.junit.xml").getroot()
    assert (root.get("failures"), root.get("skipped")) == ("4", "1")


def test_report_of_one_record(records: Path, tmp_path: Path) -> None:
    first = min(records.glob("*.json"))
    assert run("report", "--from", str(first), "--output", str(tmp_path)).status == 0
    assert (tmp_path / "report.html").exists()


def test_report_without_records_fails(tmp_path: Path) -> None:
    result = run("report", "--from", str(tmp_path))
    assert (result.status, result.out) == (2, "")
    assert "no recorded drills" in result.error


def test_report_with_a_damaged_record_fails_and_writes_nothing(tmp_path: Path) -> None:
    damaged = tmp_path / "failover-local-1.json"
    damaged.write_text('{"fault": "kill"')
    result = run("report", "--from", str(tmp_path), "--output", str(tmp_path / "out"))
    assert (result.status, result.out, (tmp_path / "out").exists()) == (2, "", False)
    assert result.error.startswith(f"redis-ha: {damaged}: damaged: ")


def test_report_compare_exits_with_1_if_the_second_run_is_slower(
    records: Path, tmp_path: Path
) -> None:
    same = run("report.compare", str(records), str(records))
    assert (same.status, same.err) == (0, "")
    assert same.out.splitlines()[0].startswith("not worse: 0 better, 0 worse, ")
    fast = drills.write(tmp_path / "fast", [drill([one_round(Random(1), rto_s=3.0)])])
    slow = drills.write(tmp_path / "slow", [drill([one_round(Random(1), rto_s=5.0)])])
    assert run("report.compare", str(slow), str(fast)).status == 0
    worse = run("report.compare", str(fast), str(slow))
    assert worse.status == 1
    assert "median recovery 3.00 s before, 5.00 s now" in worse.error


def test_report_compare_needs_two_folders() -> None:
    result = run("report.compare", "reports")
    assert result.status == 2
    assert "specify two" in result.error


def test_judge_confirms_the_reference_run() -> None:
    result = run("judge", "docs/evidence")
    assert result.status == 0, result.err
    assert result.out.splitlines()[0].startswith("valid, as recorded: ")
