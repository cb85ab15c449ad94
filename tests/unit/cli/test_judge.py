"""`./inv judge`: output and exit status."""

from pathlib import Path

import pytest
from invoke.context import Context
from invoke.exceptions import Exit

from redis_ha import archive
from redis_ha.cli.report import judge
from redis_ha.drill import evidence
from tests import drills
from tests.unit.saved_round import failover_evidence, keep, lacking


def test_valid_drills_have_status_0(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    keep(tmp_path)
    judge(Context(), folder=str(tmp_path))
    out = capsys.readouterr().out
    rows = [line.split() for line in out.splitlines()]
    assert ["kill", "master", "docker", "1", "190", "0", "valid", "valid"] in rows
    assert out.splitlines()[0] == "valid, as recorded: 1 drill: 1 valid."


def test_changed_verdict_has_status_1_and_names_fields(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    keep(tmp_path)
    tampered = failover_evidence(survivors=lacking("before:7", nodes=["redis2"]))
    archive.save_packed(tmp_path / tampered.file, evidence.to_bytes(tampered))
    with pytest.raises(
        Exit, match="kill master: valid as recorded, invalid today: 1 of 190"
    ) as error:
        judge(Context(), folder=str(tmp_path))
    assert error.value.code == 1
    assert (
        "kill master, round 1: differs from the record: writes, clients, losses, verdict"
    ) in capsys.readouterr().out


def test_invalid_drill_has_status_1(tmp_path: Path) -> None:
    keep(tmp_path, failover_evidence(survivors=lacking("before:7")))
    with pytest.raises(Exit, match="invalid: 1 drill: 1 invalid") as error:
        judge(Context(), folder=str(tmp_path))
    assert error.value.code == 1


def test_error_names_three_changed_verdicts(tmp_path: Path) -> None:
    drills.write(tmp_path, [drills.old_record() for _ in range(5)])
    with pytest.raises(Exit) as error:
        judge(Context(), folder=str(tmp_path))
    assert str(error.value).count("kill master: valid as recorded, unknown today") == 3
    assert str(error.value).endswith("; 2 more")


@pytest.mark.parametrize(
    ("folder", "message"),
    [
        ("", "specify a directory"),
        (".", "no recorded drills"),
        ("nowhere", "no such file or folder"),
    ],
)
def test_missing_records_have_status_2(folder: str, message: str, tmp_path: Path) -> None:
    path = str(tmp_path / folder) if folder else ""
    with pytest.raises(Exit, match=message) as error:
        judge(Context(), folder=path)
    assert error.value.code == 2
