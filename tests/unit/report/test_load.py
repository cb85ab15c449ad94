import json
import os
from pathlib import Path

import pytest

from redis_ha.errors import RedisHaError
from redis_ha.report.load import newest_series, read_drills, read_json
from tests import drills


def test_folder_is_read_in_order_without_other_records(tmp_path: Path) -> None:
    drills.write(tmp_path, reversed(drills.twenty()))
    (tmp_path / "benchmark-local-1.json").write_text("{damaged")
    titles = [drill.title for drill in read_drills(tmp_path)]
    assert len(titles) == 20
    assert titles == sorted(titles)


def test_series_may_have_files_of_any_name(tmp_path: Path) -> None:
    (tmp_path / "kill-master.json").write_text(json.dumps(drills.old_record()))
    (tmp_path / "steps.json").write_text("[]")
    assert [drill.title for drill in read_drills(tmp_path)] == ["kill master"]


def test_single_file_is_read(tmp_path: Path) -> None:
    path = tmp_path / "any.json"
    path.write_text(json.dumps(drills.old_record()))
    assert len(read_drills(path)) == 1


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("{", "EOF while parsing"),
        ("", "EOF while parsing"),
        ('{"fault": "\xff"}', "not valid UTF-8"),
        ('{"fault": "\\ud800"}', "hex escape"),
        ('{"fault": NaN}', "expected value"),
        ("[" * 100_000, "recursion"),
        ("[]", "not the record of a drill"),
        ('{"fault": "kill"}', "provider: is required"),
        ('{"fault": 1, "rounds": [{"verdict": "no"}], "provider": "x"}', "rounds[0].verdict"),
    ],
)
def test_damaged_file_is_named_in_one_line(tmp_path: Path, text: str, message: str) -> None:
    path = tmp_path / "failover-docker-1.json"
    path.write_bytes(text.encode("latin-1"))
    with pytest.raises(RedisHaError, match="damaged") as error:
        read_drills(tmp_path)
    line = str(error.value)
    assert str(path) in line
    assert message in line
    assert "\n" not in line
    assert len(line) < 600


def test_missing_records_are_an_error(tmp_path: Path) -> None:
    with pytest.raises(RedisHaError, match=r"no recorded drills; `\./inv failover` writes"):
        read_drills(tmp_path)
    with pytest.raises(RedisHaError, match="no such file or folder"):
        read_drills(tmp_path / "missing")


def test_newest_series(tmp_path: Path) -> None:
    assert newest_series(tmp_path) == tmp_path
    for time_s, name in enumerate(("drill-local-2", "drill-docker-1")):
        record = tmp_path / name / "01-kill.json"
        record.parent.mkdir()
        record.write_text("{}")
        os.utime(record, (time_s, time_s))
    assert newest_series(tmp_path) == tmp_path / "drill-docker-1"


def test_invalid_byte_in_an_old_record_becomes_text(tmp_path: Path) -> None:
    (path := tmp_path / "memory.json").write_text(json.dumps(["a\udcff", "\U0001f4a9", r"\udcff"]))
    assert read_json(path) == [r"a\xff", "\U0001f4a9", r"\udcff"]
