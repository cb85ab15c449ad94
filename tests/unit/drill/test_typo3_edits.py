"""Edited pages are read after the drill."""

from collections.abc import Iterable
from pathlib import Path
from types import SimpleNamespace
from typing import cast

import pytest

from redis_ha.drill import run as drill_run
from redis_ha.drill.history import History, Operation
from redis_ha.drill.load import Workload
from redis_ha.drill.web_history import EditedPage
from redis_ha.inventory import load
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.optional.typo3 import drill as typo3_drill
from tests.unit import builders
from tests.unit.builders import operation

KEY = "redis-ha:drill:ab12:typo3-editor-1:{}"


@pytest.fixture
def environment(tmp_path: Path) -> Environment:
    return builders.folders(tmp_path, load("site"))


def workload(*operations: Operation) -> Workload:
    return cast(Workload, SimpleNamespace(history=History(operations)))


def edit(ended_s: float, number: str) -> Operation:
    return operation(ended_s, None, client="typo3-editor-1", key=KEY.format(number))


def test_edited_pages_are_read_30_s_after_last_edit(
    environment: Environment, monkeypatch: pytest.MonkeyPatch
) -> None:
    deadlines_s: list[float] = []
    requests: list[tuple[str, list[str]]] = []
    lines: list[str] = []

    def read_pages(_: Environment, node: Node, keys: Iterable[str]) -> dict[str, EditedPage]:
        requests.append((node.name, list(keys)))
        return {"/story-1": EditedPage(KEY.format("1.1"), None)}

    monkeypatch.setattr(drill_run, "pause_until", deadlines_s.append)
    monkeypatch.setattr(typo3_drill, "read_edited_pages", read_pages)
    operations = [edit(100.0, "1.1"), operation(150.0), edit(107.5, "2.2")]
    pages = drill_run.read_edits(environment, workload(*operations), lines.append)
    assert deadlines_s == [137.5]
    assert requests == [("web1", [KEY.format("1.1"), KEY.format("2.2")])]
    assert pages["/story-1"].is_stale
    assert lines == ["waiting 30 s, then reading every edited page again"]


def test_no_wait_without_edits(environment: Environment) -> None:
    assert drill_run.read_edits(environment, workload(operation(1.0)), print) == {}
