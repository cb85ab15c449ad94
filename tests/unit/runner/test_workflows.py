"""GitHub Actions runs the table of sessions: none is forgotten, and a maintainer can read it."""

import os
import subprocess
import sys
import tomllib
from pathlib import Path
from typing import Any

import pytest
import yaml

from redis_ha.templates import PROJECT
from tests.runner import workflows
from tests.runner.sessions import NIGHTLY, PULL_REQUEST, QUICK, TIERS, runs_of


def jobs_in(workflow: str) -> dict[str, Any]:
    text = (PROJECT / f".github/workflows/{workflow}.yml").read_text(encoding="utf-8")
    return yaml.safe_load(text)["jobs"]


def names_in(workflow: str) -> list[str]:
    """Return the sessions that the jobs of a workflow run."""
    assert jobs_in(workflow)[workflow]["with"]["workflow"] == workflow
    return [run.name for runs in workflows.jobs(workflow).values() for run in runs]


def test_a_pull_request_runs_what_ci_runs_in_at_most_15_jobs() -> None:
    assert sorted(names_in("checks")) == sorted(run.name for run in runs_of(QUICK, PULL_REQUEST))
    jobs = workflows.jobs("checks")
    assert len(jobs) + 1 <= 15  # one more lists them
    assert {"benchmark", "sentinel", "failover"} <= jobs.keys()


def test_each_session_runs_either_at_night_or_in_the_week() -> None:
    scheduled = [*names_in("nightly"), *names_in("weekly")]
    runs = [run for run in runs_of(*TIERS) if NIGHTLY in run.tiers or not run.session.is_excerpt]
    assert sorted(scheduled) == sorted(run.name for run in runs)
    assert ("proxy(docker)" in scheduled, "machines(proxy)" in scheduled) == (True, False)
    assert len(workflows.jobs("nightly")) <= 22


def test_a_job_uses_no_program_of_the_runner() -> None:
    steps = (step for job in jobs_in("sessions").values() for step in job["steps"])
    assert [line for step in steps for line in step.get("run", "").splitlines()] == [
        'jobs=$(.ci/job "$WORKFLOW")',
        'echo "jobs=$jobs" >>"$GITHUB_OUTPUT"',
        '.ci/job "$WORKFLOW" "$JOB"',
    ]


def test_only_jobs_with_vagrant_install_it() -> None:
    tasks = {name: workflows.installers(runs) for name, runs in workflows.jobs("weekly").items()}
    tasks["boxes"] = workflows.installers(workflows.jobs("nightly")["boxes"])
    assert tasks["failover on vagrant"] == tasks["boxes"] == ["engine.install", "vagrant.install"]
    assert tasks["failover"] == tasks["failover on docker"] == ["engine.install"]


@pytest.mark.parametrize(
    ("words", "status", "text"),
    [
        (["checks"], 0, '["quick", "benchmark", '),
        (["daily"], 2, "there is no workflow `daily`; choose one of checks, "),
        (["checks", "failovr"], 2, "`checks` has no job `failovr`; choose one of quick, "),
    ],
)
def test_the_jobs_are_listed_without_packages(words: list[str], status: int, text: str) -> None:
    command = (sys.executable, "-S", "-m", "tests.runner.workflows", *words)
    result = subprocess.run(command, cwd=PROJECT, capture_output=True, text=True, check=False)
    assert result.returncode == status
    assert (result.stdout + result.stderr).startswith(text)


def test_the_week_tests_every_python_on_both_architectures() -> None:
    tried = jobs_in("weekly")["pythons"]["strategy"]["matrix"]
    pyproject = tomllib.loads((PROJECT / "pyproject.toml").read_text(encoding="utf-8"))
    assert tried["python"][0] == pyproject["project"]["requires-python"].removeprefix(">=")
    assert tried["machine"] == ["ubuntu-24.04", "ubuntu-24.04-arm"]


@pytest.mark.parametrize(
    ("options", "runner", "measured", "status"),
    [
        pytest.param(["--night"], "", 2, 1, id="own machine"),
        pytest.param(["--night"], "github-hosted", 5, 0, id="shared runner"),
        pytest.param(["--night"], "github-hosted", 6, 1, id="shared runner, far too slow"),
        pytest.param([], "", 6, 0, id="by day"),
    ],
)
def test_a_limit_on_time_fails_only_at_night(
    options: list[str], runner: str, measured: int, status: int, tmp_path: Path
) -> None:
    (tmp_path / "test_slow.py").write_text(f"def test_it(time_limit): time_limit({measured}, 1)")
    command = (sys.executable, "-m", "pytest", "-p", "tests.conftest", *options, str(tmp_path))
    variables = {
        "RUNNER_ENVIRONMENT": runner,
        "PYTEST_ADDOPTS": "",
        "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1",
    }
    result = subprocess.run(
        command,
        cwd=tmp_path,
        env=os.environ | variables,
        capture_output=True,
        text=True,
        check=False,
    )
    assert result.returncode == status
    is_reported = f"over its limit: test_slow.py::test_it: {measured} > 1" in result.stdout
    assert is_reported == (status == 0)
