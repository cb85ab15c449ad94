"""The table of sessions, and the programs that they need."""

import json
import re
import shutil
import subprocess
from collections import Counter
from pathlib import Path

import pytest

from redis_ha import inventory
from redis_ha.inventory.networks import Docker
from redis_ha.templates import PROJECT
from tests.runner import sessions
from tests.runner.run import NOX
from tests.runner.sessions import NIGHTLY, QUICK, TIERS, Run, Session, runs_of


def listed(*words: str) -> set[str]:
    command = (*NOX, "--list-sessions", "--json", *words)
    output = subprocess.run(command, capture_output=True, text=True, check=True).stdout
    return {entry["session"] for entry in json.loads(output)}


def test_plain_nox_runs_the_quick_tier() -> None:
    assert listed() == {run.name for run in runs_of(QUICK)}


def test_released_names_stay() -> None:
    released = (PROJECT / "tests/released-sessions.txt").read_text().split()
    assert {*released} - listed("--keywords", "not nothing") == set()


@pytest.mark.parametrize("row", sessions.table().values(), ids=lambda row: row.name)
def test_a_row_names_what_exists(row: Session) -> None:
    assert row.runs()
    assert {*row.needs, *row.needs_locally} <= sessions.programs().keys()
    assert row.shares in ("", *sessions.SHARED_NODES)
    paths = re.findall(r"tests/[\w/.]+(?![\w{])", " ".join(row.commands))
    if row.inventory and "{" not in row.inventory:
        paths.append(f"tests/suites/inventories/{row.inventory}.toml")
    if not row.commands and f"def {row.name}(" not in (PROJECT / "noxfile.py").read_text():
        paths.append(f"tests/suites/test_{row.name}.py")
    assert [path for path in paths if not (PROJECT / path).exists()] == []


def test_each_suite_has_a_session() -> None:
    commands = " ".join(
        " ".join(run.session.commands or [f"test_{run.session.name}.py"]) for run in runs_of(*TIERS)
    )
    suites = [path.name for path in (PROJECT / "tests/suites").glob("test_*.py")]
    assert suites
    assert [name for name in suites if name not in commands] == []


def files_of(run: Run) -> set[Path]:
    """Return the test files that a run collects."""
    commands = run.session.commands or [f"pytest tests/suites/test_{run.session.name}.py"]
    words = " ".join(commands).replace("{case}", run.case).split()
    ignored = {PROJECT / word.removeprefix("--ignore=") for word in words if "--ignore=" in word}
    paths = [PROJECT / word for word in words if word.startswith("tests/")]
    return {file for path in paths for file in (path, *path.rglob("test_*.py"))} - ignored


def test_each_test_with_the_marker_night_has_a_nightly_session() -> None:
    files = (PROJECT / "tests").rglob("test_*.py")
    marked = {file for file in files if re.search(r"mark\.night\b", file.read_text())}
    assert marked
    assert marked - {file for run in runs_of(NIGHTLY) for file in files_of(run)} == set()


def test_one_name_of_a_program_is_enough(monkeypatch: pytest.MonkeyPatch) -> None:
    present = {"google-chrome"}
    monkeypatch.setattr(shutil, "which", lambda name, path=None: name if name in present else None)
    assert list(sessions.missing(["browser", "npm"])) == ["no npm: `sudo .ci/install` installs npm"]


def test_inventories_of_suites_share_no_docker_pool() -> None:
    """Suites run side by side. In one pool, some paths of the checkout give two the same subnet."""
    names = {run.session.inventory for run in runs_of(*TIERS) if run.provider == "docker"}
    paths = [
        path for path in (PROJECT / "tests/suites/inventories").glob("*.toml") if path.stem in names
    ]
    inventories = [*sessions.SHARED_NODES.values(), *map(str, paths)]
    pools = Counter(inventory.load(name).table(Docker).subnet for name in inventories)
    assert [pool for pool, count in pools.items() if count > 1] == []
