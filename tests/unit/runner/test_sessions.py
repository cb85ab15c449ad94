"""The table of sessions, and the programs that they need."""

import json
import os
import re
import shlex
import shutil
import subprocess
from collections import Counter

import pytest

from redis_ha import inventory
from redis_ha.inventory.networks import Docker
from redis_ha.templates import PROJECT
from tests.runner import nox_sessions, sessions
from tests.runner.run import NOX
from tests.runner.sessions import NIGHTLY, PULL_REQUEST, QUICK, TIERS, WEEKLY, Session, runs_of

INTERRUPTED = """
import os, signal, time
signal.signal(signal.SIGINT, signal.SIG_IGN)
os.killpg(0, signal.SIGINT)
time.sleep(1)
print("cleaned up", flush=True)
os._exit(2)
"""
"""A plugin of pytest that presses Ctrl-C, and then needs more time than Nox gives by default."""


def listed(*args: str) -> dict[str, list[str]]:
    """Return the tags of the sessions that Nox selects."""
    command = (*NOX, "--list-sessions", "--json", *args)
    output = subprocess.run(command, capture_output=True, text=True, check=True).stdout
    return {entry["session"]: entry["tags"] for entry in json.loads(output)}


def test_plain_nox_runs_the_quick_tier() -> None:
    assert listed().keys() == {run.name for run in runs_of(QUICK)}


def test_the_list_is_short_and_begins_with_the_main_suites() -> None:
    output = subprocess.run((*NOX, "-l"), capture_output=True, text=True, check=True).stdout
    names = re.findall(r"^[*-] (\w+)", output, re.MULTILINE)
    assert len(output.splitlines()) <= 40
    assert {"benchmark", "sentinel", "failover"} <= {*names[:15]}


@pytest.mark.parametrize(
    ("args", "option"),
    [
        (["-t", "nightly", "-k", "notification"], "--night"),
        (["--tags=weekly", "-k", "large_undo"], "--week"),
        (["-s", "undo_servers"], "--week"),
    ],
)
@pytest.mark.slow
def test_a_tier_or_a_former_name_selects_the_marked_tests(args, option, tmp_path) -> None:
    """A plugin ends pytest as soon as it has its options."""
    (tmp_path / "show.py").write_text(
        f"def pytest_cmdline_main(config): print('given:', config.getoption('{option}')); return 0"
    )
    variables = os.environ | {"PYTEST_ADDOPTS": "-p show", "PYTHONPATH": str(tmp_path)}
    result = subprocess.run(
        (*NOX, *args), env=variables, capture_output=True, text=True, check=True
    )
    assert result.stdout == "given: True\n"


@pytest.mark.parametrize(
    ("line", "options"),
    [
        ("-tnightly", ["--night"]),
        ("-xt quick nightly", ["--night"]),
        ("-k nightly", ["--night"]),
        ("--keywords=weekly", ["--night", "--week"]),
        ("-k 'not nightly'", []),
        ("-s unit -- -t nightly", []),
    ],
)
def test_every_spelling_of_a_tier_selects_its_tests(line, options, monkeypatch) -> None:
    monkeypatch.setattr("sys.argv", ["nox", *shlex.split(line)])
    monkeypatch.setattr("nox.registry._REGISTRY", {})
    monkeypatch.setenv("PYTEST_ADDOPTS", "")
    nox_sessions.register_table()
    assert os.environ["PYTEST_ADDOPTS"].split() == options


@pytest.mark.slow
def test_ctrl_c_leaves_pytest_time_to_clean_up(tmp_path) -> None:
    (tmp_path / "interrupt.py").write_text(INTERRUPTED)
    result = subprocess.run(
        ("setsid", "--wait", "env", "--default-signal=INT", *NOX, "-s", "large_undo"),
        env=os.environ | {"PYTEST_ADDOPTS": "-p interrupt", "PYTHONPATH": str(tmp_path)},
        capture_output=True,
        text=True,
        check=False,
    )
    assert (result.returncode, result.stdout) == (130, "cleaned up\n")


def test_nox_has_each_row_with_its_tags() -> None:
    tags = listed("--keywords", "not nothing")
    runs = [run for row in sessions.table().values() for run in row.runs()]
    assert [run.name for run in runs if tags.get(run.name) != run.tags] == []


def test_released_names_stay() -> None:
    released = (PROJECT / "tests/released-sessions.txt").read_text().split()
    assert {*released} - listed("--keywords", "not nothing").keys() == set()


@pytest.mark.parametrize("row", sessions.table().values(), ids=lambda row: row.name)
def test_a_row_names_what_exists(row: Session) -> None:
    assert row.runs()
    assert {*row.needs, *row.needs_locally} <= sessions.programs().keys()
    assert row.shares in ("", *sessions.SHARED_NODES)
    paths = re.findall(r"tests/[\w/.]+(?![\w{])", " ".join(row.commands))
    if row.inventory and "{" not in row.inventory:
        paths.append(f"tests/suites/inventories/{row.inventory}.toml")
    if row.about and not row.commands:
        paths.append(sessions.suite(row.name))
    assert [path for path in paths if not (PROJECT / path).exists()] == []


def test_each_test_file_has_a_scheduled_session() -> None:
    files = {*(PROJECT / "tests").rglob("test_*.py")}
    of_functions = {*PROJECT.glob("tests/lint/*.py"), *PROJECT.glob("tests/soak/*.py")}
    assert files
    assert files - of_functions - {file for run in runs_of(*TIERS) for file in run.files} == set()


@pytest.mark.parametrize(
    ("text", "tiers"),
    [
        ("def test(): ...", [PULL_REQUEST]),
        ("@pytest.mark.night\ndef test(): ...", [PULL_REQUEST, NIGHTLY]),
        ("pytestmark = slow\n\n@pytest.mark.week\ndef test(): ...", [PULL_REQUEST, WEEKLY]),
        ("pytestmark = pytest.mark.night\n@pytest.mark.week\ndef test(): ...", [NIGHTLY, WEEKLY]),
        ("pytestmark = [\n    slow,\n    pytest.mark.week,\n]\n", [WEEKLY]),
    ],
)
def test_markers_decide_the_tiers_of_a_file(text, tiers, tmp_path) -> None:
    (tmp_path / "test_it.py").write_text(text)
    assert sessions.marked_tiers([tmp_path / "test_it.py"]) == tiers


def test_further_providers_run_weekly_and_unscheduled_ones_never() -> None:
    row = Session("sentinel", "", "", cases=["local", "docker"], unscheduled=["vagrant"])
    assert [[*run.tiers] for run in row.runs()] == [[PULL_REQUEST], [WEEKLY], []]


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
