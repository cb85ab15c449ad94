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
from tests.runner.sessions import (
    NIGHTLY,
    PULL_REQUEST,
    QUICK,
    RELEASE,
    TIERS,
    WEEKLY,
    Run,
    Session,
    run_named,
    runs_of,
)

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
    ],
)
@pytest.mark.slow
def test_a_tier_selects_the_marked_tests(args, option, tmp_path) -> None:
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
        ("-tnightly", ["--night", "--no-repeats"]),
        ("-xt quick nightly", ["--night"]),
        ("-k nightly", ["--night", "--no-repeats"]),
        ("--keywords=weekly", ["--week", "--no-repeats"]),
        ("-t nightly weekly", ["--week"]),
        ("-t release", ["--release", "--no-repeats"]),
        ("-t rest", []),
        ("-k 'not nightly'", []),
        ("-s unit -- -t nightly", []),
    ],
)
def test_every_spelling_of_a_tier_selects_its_tests(line, options, monkeypatch) -> None:
    monkeypatch.setattr("sys.argv", ["nox", *shlex.split(line)])
    monkeypatch.setattr("nox.registry._REGISTRY", {})
    monkeypatch.setenv(sessions.SELECTED, "")
    nox_sessions.register_table()
    assert run_named("undo").options(sessions.selected_tiers()) == options


def test_a_misspelt_tier_is_refused(monkeypatch) -> None:
    monkeypatch.setattr("sys.argv", ["nox", "-s", "undo"])
    monkeypatch.setenv(sessions.SELECTED, "night")
    with pytest.raises(SystemExit, match=r"TEST_TIERS: unknown tier `night` .*`nightly`"):
        nox_sessions.register_table()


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


def case_with(words: str, case: str, **keys) -> Run:
    """Return a case of a session whose tests have these words in tests/tiers.txt."""
    row = Session("it", "", "", cases=["local", "docker"], unscheduled=["vagrant"], **keys)
    run = Run(row, case)
    vars(run)["collected"] = {*words.split()}
    return run


@pytest.mark.parametrize(
    ("words", "case", "tiers"),
    [
        ("pull_request", "local", [PULL_REQUEST]),
        ("pull_request nightly timed", "local", [PULL_REQUEST, NIGHTLY, RELEASE]),
        ("pull_request machine:nightly", "local", [PULL_REQUEST]),
        ("weekly", "local", [WEEKLY, RELEASE]),
        ("nightly", "vagrant", []),
    ],
)
def test_collected_tests_decide_the_tiers_of_a_session(words, case, tiers) -> None:
    assert case_with(words, case).tiers == tiers


MACHINE = "pull_request machine:pull_request"


@pytest.mark.parametrize(
    ("words", "keys", "schedule"),
    [
        ("pull_request", {}, {RELEASE: "--release"}),
        ("pull_request", {"changes_servers": False}, {}),
        ("pull_request", {"whole": True}, {WEEKLY: "--week", RELEASE: "--release"}),
        (MACHINE, {}, {WEEKLY: "--week -m machine", RELEASE: "--release"}),
        (
            MACHINE,
            {"changes_servers": False},
            {WEEKLY: "--week -m machine", RELEASE: "--release -m machine"},
        ),
    ],
)
def test_a_repeat_on_docker_runs_only_what_it_adds(words, keys, schedule) -> None:
    run = case_with(words, "docker", **keys)
    assert {tier: " ".join(run.options([tier])) for tier in run.tiers} == schedule


@pytest.mark.parametrize("name", ["failover", "switchover", "provision"])
def test_main_suites_stay_whole_on_docker(name) -> None:
    run = run_named(f"{name}(docker)")
    assert (WEEKLY in run.tiers, run.options([WEEKLY])) == (True, ["--week"])


def test_no_tier_takes_a_part_of_tests_that_build_on_each_other() -> None:
    def builds_up(run: Run) -> bool:
        texts = (" ".join(file.read_text().split()) for file in run.files if file.exists())
        return run.provider != "" and any("build on each other" in text for text in texts)

    ordered = [run for run in runs_of(RELEASE) if builds_up(run)]
    divided = [run for run in ordered if len({*run.tiers} - {RELEASE}) > 1]
    assert ordered
    assert [run.name for run in divided if not run.session.whole] == []


def test_each_collected_tier_of_a_file_has_a_session() -> None:
    """A test that needs a machine may also wait for the week's repeat on Docker."""
    missing = []
    for file, words in sessions._collected().items():
        runs = [run for run in runs_of(*TIERS) if file in run.files]
        for word in {*words} - {sessions.TIMED}:
            tier = word.removeprefix(sessions.ON_MACHINE)
            able = runs if word == tier else [run for run in runs if run.provider != "local"]
            if not any(tier in run.tiers or (word != tier and WEEKLY in run.tiers) for run in able):
                missing.append((file.name, word))
    assert missing == []


def test_measured_durations_belong_to_sessions_of_a_pull_request() -> None:
    names = {run.name for run in runs_of(QUICK, PULL_REQUEST)}
    assert sessions._document()["minutes"].keys() - names == set()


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
