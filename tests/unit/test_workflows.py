"""GitHub Actions runs what Nox lists: no session is unknown, none is forgotten."""

import json
import re
import subprocess
import sys
import tomllib
from pathlib import Path
from typing import Any

import pytest
import yaml

from redis_ha.templates import PROJECT
from tests.runner import run
from tests.runner.sessions import NIGHTLY, QUICK, REST, list_sessions

*WORKFLOWS, RELEASE = sorted((PROJECT / ".github" / "workflows").glob("*.yml"))
"""The workflows that run tests, and the one that publishes."""
SESSION = re.compile(r"nox -s ['\"]?([\w(),]+|\$SESSION)['\"]?")
PREPARES = ("./inv --version", "./inv vagrant.install", "sudo apt-get ", "apt-get ")
PINNED = re.compile(r"^[\w./-]+@[0-9a-f]{40}$")
FROM_NOX = re.compile(r"\$\{\{ fromJson\(needs\.sessions\.outputs\.(\w+)\) }}")


def nox(*words: str) -> str:
    command = (sys.executable, "-m", "nox", *words)
    return subprocess.run(command, cwd=PROJECT, capture_output=True, text=True, check=True).stdout


@pytest.fixture(scope="module")
def tagged() -> dict[str, set[str]]:
    """Return the tags of every session that has one."""
    return {name: set(tags) for name, tags in list_sessions(QUICK, REST, NIGHTLY).items()}


@pytest.fixture(scope="module")
def known(tagged: dict[str, set[str]]) -> set[str]:
    return tagged.keys() | {"matrix"}


def having(tagged: dict[str, set[str]], *tags: str) -> set[str]:
    return {name for name, its in tagged.items() if its.intersection(tags)}


def jobs(path: Path) -> dict[str, Any]:
    return dict(yaml.safe_load(path.read_text(encoding="utf-8"))["jobs"])


def problems(jobs: dict[str, Any], known: set[str]) -> list[str]:
    """Return the problems of a workflow, which may only call existing sessions."""
    found = []
    for name, job in jobs.items():
        sessions = job.get("strategy", {}).get("matrix", {}).get("session", [])
        if isinstance(sessions, list):
            found += [f"{name}: no session {entry}" for entry in sessions if entry not in known]
        elif not FROM_NOX.fullmatch(sessions):
            found.append(f"{name}: its sessions are not Nox's own list")
        for step in job["steps"]:
            if "uses" in step and not PINNED.match(step["uses"]):
                found.append(f"{name}: {step['uses']} is not pinned")
            for line in step.get("run", "").strip().splitlines():
                found += [f"{name}: {problem}" for problem in problems_of(line, known)]
    return found


def problems_of(line: str, known: set[str]) -> list[str]:
    called = SESSION.findall(line)
    if not called and not line.startswith(PREPARES):
        return [f"`{line}` is neither a session nor a preparation"]
    return [f"no session {entry}" for entry in called if entry not in known | {"$SESSION"}]


@pytest.mark.parametrize("path", WORKFLOWS, ids=lambda path: path.name)
def test_jobs_call_sessions_that_exist_and_nothing_else(path: Path, known: set[str]) -> None:
    assert problems(jobs(path), known) == []


@pytest.fixture(scope="module")
def matrices() -> dict[str, list[str]]:
    """Return the lists of sessions that `nox -s matrix` gives to the workflows."""
    lines = (line.partition("=") for line in nox("-s", "matrix").splitlines())
    return {key: json.loads(names) for key, _, names in lines}


def sessions_of(workflow: str, matrices: dict[str, list[str]]) -> set[str]:
    """Return the sessions that a workflow runs."""
    text = (PROJECT / ".github/workflows" / workflow).read_text(encoding="utf-8")
    for key in re.findall(r"needs\.sessions\.outputs\.(\w+)", text):
        assert f"{key}: ${{{{ steps.matrix.outputs.{key} }}}}" in text
    listed = {name for key in FROM_NOX.findall(text) for name in matrices[key]}
    return listed | set(SESSION.findall(text)) - {"matrix", "$SESSION"}


def test_a_pull_request_runs_the_first_two_tiers(tagged, matrices) -> None:
    assert sessions_of("checks.yml", matrices) == having(tagged, QUICK, REST)


@pytest.mark.parametrize(
    ("job", "problem"),
    [
        ({"steps": [{"run": "nox -s nosuch"}]}, "no session nosuch"),
        ({"steps": [{"run": "make test"}]}, "neither a session nor a preparation"),
        ({"steps": [{"uses": "actions/checkout@v5"}]}, "not pinned"),
        ({"steps": [], "strategy": {"matrix": {"session": ["lint", "gone"]}}}, "no session gone"),
        ({"steps": [], "strategy": {"matrix": {"session": "${{ x }}"}}}, "not Nox's own list"),
    ],
)
def test_invalid_workflow_is_reported(job: Any, problem: str, known: set[str]) -> None:
    (found,) = problems({"job": job}, known)
    assert problem in found


def test_the_workflows_are_found() -> None:
    assert [path.stem for path in (*WORKFLOWS, RELEASE)] == ["checks", "nightly", "release"]


def test_the_night_runs_all_tiers_with_their_limits_on_time(tagged, matrices) -> None:
    assert sessions_of("nightly.yml", matrices) == tagged.keys() - {"vagrantfile"}
    assert yaml.safe_load(WORKFLOWS[1].read_text())["env"] == {"PYTEST_ADDOPTS": "--night"}


def test_plain_nox_runs_the_quick_tier(tagged: dict[str, set[str]]) -> None:
    selected = {entry["session"] for entry in json.loads(nox("--list-sessions", "--json"))}
    assert selected == having(tagged, QUICK)


def test_nightly_workflow_tests_every_python_on_both_architectures() -> None:
    job = jobs(WORKFLOWS[1])["pythons"]
    tried = job["strategy"]["matrix"]
    pyproject = tomllib.loads((PROJECT / "pyproject.toml").read_text(encoding="utf-8"))
    oldest = pyproject["project"]["requires-python"].removeprefix(">=")
    assert tried["python"][0] == oldest
    assert len(tried["python"]) > 3
    assert tried["machine"] == ["ubuntu-24.04", "ubuntu-24.04-arm"]
    assert [step["run"] for step in job["steps"] if "apt-get" in step.get("run", "")] == []


def test_the_longest_jobs_exist(tagged: dict[str, set[str]]) -> None:
    assert {*run.FIRST} <= tagged.keys()
