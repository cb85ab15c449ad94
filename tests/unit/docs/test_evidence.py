"""The reference run in docs/evidence/ passes a new check, and fails without one of its writes."""

import os
import shutil
from dataclasses import replace
from functools import cache
from pathlib import Path

import pytest

from redis_ha import archive, report
from redis_ha.drill import evidence
from redis_ha.drill.clients import CONFIRMED
from redis_ha.drill.evidence import CheckResult, Evidence
from redis_ha.drill.history import History
from redis_ha.drill.record import Drill
from redis_ha.report import compare, load
from redis_ha.templates import PROJECT
from tests.unit.docs.reference_run import is_usual

FOLDER = PROJECT / "docs/evidence"
OLD_FOLDERS = sorted(PROJECT.glob("tests/unit/report/records_of_*"))
MOST_BYTES = 2_500_000
DRILLS = load.read_drills(FOLDER)
judged = cache(compare.read_series)


def test_reference_run_is_small_enough_for_the_repository() -> None:
    assert sum(path.stat().st_size for path in FOLDER.iterdir()) <= MOST_BYTES


@pytest.mark.parametrize("folder", [FOLDER, *OLD_FOLDERS], ids=lambda folder: folder.name)
@pytest.mark.slow
def test_verdicts_match_the_records(folder: Path) -> None:
    row = judged(folder)
    assert [outcomes(result.today) for result in row.rechecks] == [
        outcomes(result) for result in load.read_drills(folder)
    ]
    assert row.is_valid


@pytest.mark.slow
def test_judge_finds_no_changed_figure() -> None:
    assert [one.changes(0) for one in judged(FOLDER).rechecks if one.changes(0)] == []


def outcomes(drill: Drill) -> list[tuple[object, ...]]:
    """Return verdicts, losses and problems: a better prediction must not change them."""
    return [
        (drill.title, result.verdict, result.writes, result.new_master, result.problems)
        for result in drill.rounds
    ]


def test_reference_run_has_machine_faults_and_a_drill_that_loses_writes() -> None:
    assert {"kill", "hang", "power", "partition"} <= {result.fault for result in DRILLS}
    lossy = [result for result in DRILLS if result.verdict is CheckResult.INVALID]
    assert lossy
    assert all(result.comparison for result in lossy)


def test_report_and_picture_match_the_records(tmp_path: Path) -> None:
    """`GOLDEN=write` renews them."""
    files, picture = load.record_files(FOLDER), tmp_path / "timeline.svg"
    report.write_picture(files, None, picture)
    made = report.report_texts(files, FOLDER) | {FOLDER / picture.name: picture.read_text("utf-8")}
    del made[FOLDER / "report.md"]  # it would repeat the HTML report
    assert len(made) == 3
    if os.environ.get("GOLDEN") == "write":
        for path, text in made.items():
            path.write_text(text, encoding="utf-8")
    assert [path.name for path, text in made.items() if path.read_text("utf-8") != text] == []


def alone(fault: str, folder: Path) -> Drill:
    """Copy the files of one drill; return it."""
    drill = next(result for result in DRILLS if result.fault == fault and is_usual(result))
    (record,) = (path for path in FOLDER.glob(f"*-{fault}-{drill.target}.json"))
    for name in (record.name, drill.rounds[0].history, drill.rounds[0].evidence):
        shutil.copy(FOLDER / str(name), folder)
    return drill


def acknowledged(history: Path) -> str:
    """Return the key of an acknowledged write of the client with WAIT."""
    read = History()
    read.read(archive.read_packed(history).decode().splitlines())
    return next(one.key for one in read.writes(CONFIRMED) if one.acknowledged)


def without(key: str, saved: Evidence) -> Evidence:
    return replace(saved, survivors={name: has - {key} for name, has in saved.survivors.items()})


@pytest.mark.parametrize("fault", ["kill", "partition", "switchover"])
@pytest.mark.slow
def test_missing_acknowledged_write_is_reported_as_lost(fault: str, tmp_path: Path) -> None:
    drill = alone(fault, tmp_path)
    assert compare.read_series(tmp_path).is_valid
    path = tmp_path / str(drill.rounds[0].evidence)
    saved = evidence.from_bytes(archive.read_packed(path))
    key = acknowledged(tmp_path / str(drill.rounds[0].history))
    archive.save_packed(path, evidence.to_bytes(without(key, saved)))
    (review,) = compare.read_series(tmp_path).rechecks
    assert (review.recorded.lost, review.today.lost) == (0, 1)
    assert (review.differs, review.today.verdict) == (True, "invalid")
