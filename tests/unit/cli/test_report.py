"""The tasks `report` and `report.compare`: output and exit status."""

from pathlib import Path
from random import Random

import pytest
from invoke.context import Context
from invoke.exceptions import Exit

from redis_ha import report
from redis_ha.cli import report as cli_report
from tests import drills
from tests.drills import drill, one_round

SLOW = drill([one_round(Random(1), rto_s=5.0)])
FAST = drill([one_round(Random(1), rto_s=3.0)])


@pytest.fixture
def before(tmp_path: Path) -> Path:
    return drills.write(tmp_path / "before", [FAST])


def test_newest_records_are_the_default(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(report, "REPORTS", drills.write(tmp_path, [FAST]))
    monkeypatch.chdir(tmp_path)
    cli_report.write_report(Context())
    assert capsys.readouterr().out == "report.html\nreport.md\nreport.junit.xml\n"
    drills.write(tmp_path / "drill-docker-1", [FAST])
    cli_report.write_report(Context())
    assert capsys.readouterr().out.startswith("drill-docker-1/report.html\n")


def test_missing_records_have_status_2(tmp_path: Path) -> None:
    with pytest.raises(Exit, match="no recorded drills") as error:
        cli_report.write_report(Context(), from_=str(tmp_path))
    assert error.value.code == 2


def test_worse_result_has_status_1(before: Path, tmp_path: Path) -> None:
    after = drills.write(tmp_path / "after", [SLOW])
    with pytest.raises(Exit, match="worse: kill master on docker: median recovery") as error:
        cli_report.compare_reports(Context(), before=str(before), after=str(after))
    assert error.value.code == 1


def test_comparison_lists_drills_of_one_side(
    before: Path, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    after = drills.write(tmp_path / "after", [FAST, drill([one_round(Random(1))], fault="hang")])
    cli_report.compare_reports(Context(), before=str(before), after=str(after))
    out = capsys.readouterr().out
    assert f"only in {after}: hang master on docker" in out
    assert out.splitlines()[0] == "not worse: 0 better, 0 worse, 5 same"


@pytest.mark.parametrize("options", [{}, {"before": "a"}])
def test_comparison_needs_two_paths(options: dict[str, str]) -> None:
    with pytest.raises(Exit, match="specify two directories or records") as error:
        cli_report.compare_reports(Context(), **options)
    assert error.value.code == 2


def test_comparison_without_common_drills_has_status_2(before: Path, tmp_path: Path) -> None:
    after = drills.write(tmp_path / "after", [drill([one_round(Random(1))], fault="hang")])
    with pytest.raises(Exit, match="have no drill in common") as error:
        cli_report.compare_reports(Context(), before=str(before), after=str(after))
    assert error.value.code == 2
