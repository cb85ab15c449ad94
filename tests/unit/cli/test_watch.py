"""`status --watch`: output for a terminal, a pipe and a program."""

import io
import json
import re
from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import Path

import pytest
from rich.console import Console

from redis_ha.backup import history
from redis_ha.cli import status
from redis_ha.cluster.judging import health
from redis_ha.cluster.state import Snapshot
from redis_ha.errors import Diagnosis
from redis_ha.nodes.environment import Environment
from redis_ha.operations.status import EnvironmentStatus
from redis_ha.verdict.model import Verdict
from tests.unit.builders import after_failover, changed, folders, snapshot

ANSI = re.compile(r"\x1b\[[\d;]*m")
AT = datetime(2026, 1, 2, 3, 4, 5, tzinfo=UTC)


def status_of(state: Snapshot) -> EnvironmentStatus:
    return EnvironmentStatus(Verdict(state, health.diagnose(state), successors=("redis2",)))


def old_master() -> Snapshot:
    """Return the state in which redis1 is back and still acts as master."""
    after = after_failover()
    old = changed(after.nodes[0], role="master", link=None, follows=None)
    return changed(after, nodes=(old, *after.nodes[1:]))


@pytest.fixture
def environment(tmp_path: Path) -> Environment:
    return folders(tmp_path)


def watch(
    environment: Environment,
    monkeypatch: pytest.MonkeyPatch,
    snapshots: list[Snapshot],
    *,
    as_json: bool = False,
) -> list[object]:
    """Show these snapshots, then end as with Ctrl-C. Return the calls that read the history."""
    reads: list[object] = []

    def ticks(_: float) -> Iterator[float]:
        yield from map(float, range(len(snapshots)))
        raise KeyboardInterrupt

    remaining = iter(snapshots)
    monkeypatch.setattr(status, "ticks", ticks)
    monkeypatch.setattr(
        "redis_ha.operations.status.read_verdict", lambda _: status_of(next(remaining)).found
    )
    monkeypatch.setattr(history, "read_available", lambda nodes: reads.append(nodes) or [])
    status.watch_status(environment, json=as_json)
    return reads


@pytest.mark.parametrize(("as_json", "reads"), [(False, 0), (True, 1)])
def test_history_is_read_only_for_records_and_not_each_time(
    environment: Environment,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
    as_json: bool,
    reads: int,
) -> None:
    assert len(watch(environment, monkeypatch, [snapshot()] * 3, as_json=as_json)) == reads
    assert capsys.readouterr().out.count('"history": []') == 3 * reads


def test_json_is_one_line_for_each_status(
    environment: Environment, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    watch(environment, monkeypatch, [snapshot(), old_master()], as_json=True)
    first, second = map(json.loads, capsys.readouterr().out.splitlines())
    assert (first["healthy"], first["master"]) == (True, "redis1")
    assert (second["healthy"], second["master"]) == (False, None)
    assert {"at", "provider", "inventory", "nodes", "sentinels", "processes"} <= set(first)


def test_a_pipe_gets_only_changes(
    environment: Environment, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    watch(environment, monkeypatch, [snapshot(), snapshot(), after_failover()])
    out = capsys.readouterr().out
    assert out.count("healthy: redis1 is master") == 1
    assert "redis2: replica -> master" in out
    assert out.splitlines()[-1].endswith("healthy: redis2 is master")


def shown(current: EnvironmentStatus, changes: list[str], rows: int = 24) -> list[str]:
    """Return what a terminal of 80 columns shows."""
    console = Console(file=io.StringIO(), width=80, height=rows, force_terminal=True)
    with console.capture() as text:
        console.print(status.status_view(AT, current, changes, rows, 80), soft_wrap=True)
    return text.get().splitlines()


def test_a_terminal_of_24_rows_has_room_for_ten_changes() -> None:
    changes = [f"change {number}" for number in range(status.CHANGES_SHOWN)]
    lines = shown(status_of(snapshot()), changes)
    assert len(lines) < 24
    assert "healthy: redis1 is master" in lines[0]
    assert "change 9" in lines[-1]


def test_an_explanation_replaces_older_changes() -> None:
    changes = [f"change {number} {'long ' * 30}" for number in range(status.CHANGES_SHOWN)]
    lines = shown(status_of(old_master()), changes)
    assert len(lines) < 24
    assert "change 9" in lines[-1]
    assert max(len(ANSI.sub("", line)) for line in lines) <= 80


def test_a_returned_master_is_explained() -> None:
    text = " ".join(" ".join(shown(status_of(old_master()), [])).split())
    assert "redis1 is back and still acts as master. The Sentinels follow redis2" in text
    assert "until then writes to redis1 are lost." in text


def test_a_returned_master_without_writes_loses_none() -> None:
    old, *others = old_master().nodes
    refusing = changed(old, refusal=Diagnosis("takes no writes", "redis1"))
    (text,) = status.explain_two_masters(changed(old_master(), nodes=(refusing, *others)))
    assert text.endswith("until then it rejects writes.")


def test_two_masters_without_a_known_one_are_not_explained() -> None:
    two_masters = old_master()
    sentinels = [changed(sentinel, master=None) for sentinel in two_masters.sentinels]
    assert list(status.explain_two_masters(changed(two_masters, sentinels=tuple(sentinels)))) == []
    assert list(status.explain_two_masters(snapshot())) == []
