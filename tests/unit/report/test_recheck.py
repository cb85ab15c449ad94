"""Recorded drills get their verdict from the evidence, whatever the record says."""

import gzip
import json
import lzma
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

import pytest

from redis_ha import archive
from redis_ha.drill import evidence
from redis_ha.drill.evidence import CheckResult
from redis_ha.errors import RedisHaError
from redis_ha.report import compare
from tests import drills
from tests.unit import saved_round
from tests.unit.builders import operation
from tests.unit.saved_round import failover_evidence, keep, lacking


def read_recheck(folder: Path) -> compare.Recheck:
    (recheck,) = compare.read_series(folder).rechecks
    return recheck


def test_unchanged_evidence_has_the_recorded_result(tmp_path: Path) -> None:
    recorded = keep(tmp_path)
    recheck = read_recheck(tmp_path)
    assert recorded.verdict is CheckResult.VALID
    assert recheck.today.as_json() == recorded.as_json()
    assert (recheck.differs, recheck.changes(0)) == (False, [])
    assert compare.read_series(tmp_path).is_valid


def test_evidence_may_be_in_a_folder_of_histories(tmp_path: Path) -> None:
    keep(tmp_path)
    (tmp_path / "histories").mkdir()
    for path in tmp_path.glob("kill-1.*"):
        path.rename(tmp_path / "histories" / path.name)
    assert compare.read_series(tmp_path / "01-kill-master.json").is_valid


COMPRESSION: dict[str, tuple[str, Callable[[bytes], bytes]]] = {
    "gzip": (".gz", gzip.compress),
    "xz": (".xz", lzma.compress),
    "none": ("", bytes),
}


@pytest.mark.parametrize(("suffix", "compress"), COMPRESSION.values(), ids=COMPRESSION)
def test_evidence_may_have_another_compression(
    suffix: str, compress: Callable[[bytes], bytes], tmp_path: Path
) -> None:
    keep(tmp_path)
    for path in tmp_path.glob("kill-1.*"):
        content = archive.read_packed(path)
        path.unlink()
        (tmp_path / f"{path.stem}{suffix}").write_bytes(compress(content))
    assert compare.read_series(tmp_path).is_valid


def test_acknowledged_write_that_no_node_has_is_lost(tmp_path: Path) -> None:
    keep(tmp_path)
    changed = failover_evidence(survivors=lacking("before:7"))
    archive.save_packed(tmp_path / changed.file, evidence.to_bytes(changed))
    recheck = read_recheck(tmp_path)
    (result,) = recheck.today.rounds
    assert (result.writes.lost, result.verdict, recheck.today.verdict) == (1, "invalid", "invalid")
    assert recheck.differs
    assert recheck.changes(0) == ["writes", "clients", "losses", "verdict"]
    assert not compare.read_series(tmp_path).is_valid


def test_recheck_counts_missing_write_as_lost(tmp_path: Path) -> None:
    keep(tmp_path)
    history = saved_round.as_csv(
        [*saved_round.operations(), operation(104.05, "redis2", key="missing")]
    )
    (tmp_path / "kill-1.csv.gz").write_bytes(gzip.compress(history))
    assert read_recheck(tmp_path).today.rounds[0].writes.lost == 1


def test_wrong_verdict_in_the_record_is_reported(tmp_path: Path) -> None:
    keep(tmp_path, failover_evidence(survivors=lacking("before:7")))
    path = tmp_path / "01-kill-master.json"
    record = json.loads(path.read_text())
    record["verdict"] = record["rounds"][0]["verdict"] = "valid"
    path.write_text(json.dumps(record))
    recheck = read_recheck(tmp_path)
    assert (recheck.recorded.verdict, recheck.today.verdict) == ("valid", "invalid")
    assert recheck.differs


HISTORY, EVIDENCE = "kill-1.csv.gz", "kill-1.json.xz"
DAMAGES: dict[str, tuple[str, Callable[[bytes], bytes | None], str]] = {
    "no history": (
        HISTORY,
        lambda _: None,
        "the history is missing, so the round cannot be checked",
    ),
    "no evidence": (
        EVIDENCE,
        lambda _: None,
        "the evidence is missing, so the round cannot be checked",
    ),
    "incomplete history": (
        HISTORY,
        lambda content: content[:-20],
        "damaged: Compressed file ended",
    ),
    "history with missing columns": (
        HISTORY,
        lambda _: gzip.compress(b"client,key\nsentinel-1,a\n"),
        "damaged: not enough values",
    ),
    "history with a very long field": (
        HISTORY,
        lambda _: gzip.compress(b"a" * 200_000),
        "damaged: field larger than",
    ),
    "incomplete evidence": (
        EVIDENCE,
        lambda content: content[:-20],
        "damaged: Compressed file ended",
    ),
    "evidence with missing fields": (
        EVIDENCE,
        lambda _: lzma.compress(b'{"name": "kill-1"}'),
        "damaged: strike: is required",
    ),
}


@pytest.mark.parametrize(("name", "change", "message"), DAMAGES.values(), ids=DAMAGES)
def test_verdict_is_unknown_without_evidence(
    name: str, change: Callable[[bytes], bytes | None], message: str, tmp_path: Path
) -> None:
    keep(tmp_path)
    path = tmp_path / name
    content = change(path.read_bytes())
    if content is None:
        path.unlink()
    else:
        path.write_bytes(content)
    recheck = read_recheck(tmp_path)
    (result,) = recheck.today.rounds
    assert (result.verdict, recheck.today.verdict) == ("unknown", "unknown")
    assert (result.writes.acknowledged, recheck.changes(0)) == (0, ["verdict", "problems"])
    assert f"{name}: {message}" in result.problems[0]
    assert not compare.read_series(tmp_path).is_valid


def test_verdict_of_an_old_record_is_unknown(tmp_path: Path) -> None:
    drills.write(tmp_path, [drills.old_record()])
    (result,) = read_recheck(tmp_path).today.rounds
    assert result.problems == ("the record has no evidence file, so it cannot be checked",)


def test_drill_that_was_not_applicable_proves_nothing(tmp_path: Path) -> None:
    drills.write(tmp_path, [drills.not_applicable()])
    assert not read_recheck(tmp_path).differs
    assert not compare.read_series(tmp_path).is_valid


def test_interrupted_drill_stays_unknown(tmp_path: Path) -> None:
    keep(tmp_path, reason="redis2 does not answer")
    recheck = read_recheck(tmp_path)
    assert (recheck.today.verdict, recheck.differs) == ("unknown", False)


def test_comparison_may_be_invalid_but_must_not_change(tmp_path: Path) -> None:
    keep(tmp_path / "series")
    lossy = replace(failover_evidence(survivors=lacking("before:7")), name="kill-2")
    keep(tmp_path / "other", lossy, comparison=True)
    (tmp_path / "other/01-kill-master.json").rename(tmp_path / "series/02-kill-comparison.json")
    for path in (tmp_path / "other").glob("kill-2.*"):
        path.rename(tmp_path / "series" / path.name)
    assert compare.read_series(tmp_path / "series").is_valid
    complete = replace(failover_evidence(), name="kill-2")
    archive.save_packed(tmp_path / "series" / complete.file, evidence.to_bytes(complete))
    assert not compare.read_series(tmp_path / "series").is_valid


def test_missing_records_are_an_error(tmp_path: Path) -> None:
    with pytest.raises(RedisHaError, match="no recorded drills"):
        compare.read_series(tmp_path)
