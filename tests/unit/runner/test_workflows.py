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
from tests.runner.sessions import NIGHTLY, PULL_REQUEST, QUICK, WEEKLY, runs_of, table


def jobs_in(workflow: str) -> dict[str, Any]:
    text = (PROJECT / f".github/workflows/{workflow}.yml").read_text(encoding="utf-8")
    return yaml.safe_load(text)["jobs"]


def names_in(workflow: str) -> list[str]:
    """Return the sessions that the jobs of a workflow run."""
    assert jobs_in(workflow)[workflow]["with"]["workflow"] == workflow
    return [run.name for runs in workflows.jobs(workflow).values() for run in runs]


def test_a_pull_request_runs_what_ci_runs_in_at_most_14_jobs() -> None:
    assert sorted(names_in("checks")) == sorted(run.name for run in runs_of(QUICK, PULL_REQUEST))
    jobs = workflows.jobs("checks")
    assert len(jobs) <= 14
    assert {"benchmark", "sentinel", "failover"} <= jobs.keys()


def test_the_schedule_has_the_sessions_of_its_tiers_and_no_others() -> None:
    scheduled = {*names_in("nightly"), *names_in("weekly")}
    assert scheduled == {run.name for run in runs_of(NIGHTLY, WEEKLY)}
    assert [name for name in scheduled if "(vagrant)" in name] == ["failover(vagrant)"]
    assert len(workflows.jobs("nightly")) <= 22


@pytest.mark.parametrize("result", ["success", "failure", "cancelled", "skipped"])
def test_the_last_job_passes_only_after_success_and_says_why(result: str) -> None:
    (step,) = jobs_in("checks")["done"]["steps"]
    status, output = subprocess.getstatusoutput(f"RESULT={result}\n{step['run']}")
    assert bool(status) == (f"ended with: {result}" in output) == (result != "success")


@pytest.mark.parametrize("workflow", ["nightly", "weekly"])
def test_every_scheduled_job_of_a_private_repository_needs_the_variable(workflow: str) -> None:
    (condition,) = {job["if"] for name, job in jobs_in(workflow).items() if name != "report"}
    assert "!github.event.repository.private || vars.SCHEDULED_TESTS" in condition


@pytest.mark.parametrize("workflow", ["nightly", "weekly"])
def test_failure_of_any_scheduled_job_is_reported(workflow: str) -> None:
    jobs = jobs_in(workflow)
    assert {*jobs.pop("report")["needs"]} == jobs.keys()


def test_the_week_tries_each_system_that_only_github_has() -> None:
    matrix = jobs_in("weekly")["servers"]["strategy"]["matrix"]["include"]
    assert {entry["image"] for entry in matrix} == {*table()["systems"].unscheduled}


def test_only_a_hosted_runner_loses_files() -> None:
    (step,) = (step for step in jobs_in("sessions")["job"]["steps"] if "rm " in step.get("run", ""))
    assert step["if"].startswith("runner.environment == 'github-hosted'")


def test_only_jobs_with_vagrant_install_it() -> None:
    tasks = {name: workflows.installers(runs) for name, runs in workflows.jobs("weekly").items()}
    tasks["boxes"] = workflows.installers(workflows.jobs("nightly")["machines"])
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


def test_the_week_tests_both_architectures() -> None:
    matrix = jobs_in("weekly")["processors"]["strategy"]["matrix"]
    assert matrix["machine"] == ["ubuntu-24.04", "ubuntu-24.04-arm"]


def test_jobs_and_containers_have_the_required_python() -> None:
    version = (PROJECT / ".python-version").read_text().strip()
    pyproject = tomllib.loads((PROJECT / "pyproject.toml").read_text())
    assert pyproject["project"]["requires-python"] == f">={version}"
    assert f"needs Python {version} or newer" in (PROJECT / "inv").read_text()
    for folder in (".ci", ".devcontainer"):
        assert f"python:{version}-" in (PROJECT / folder / "Dockerfile").read_text()


@pytest.mark.parametrize(
    ("options", "runner", "measured", "status"),
    [
        pytest.param(["--night"], "", 2, 1, id="own machine"),
        pytest.param(["--night"], "github-hosted", 5, 0, id="shared runner"),
        pytest.param(["--night"], "github-hosted", 6, 1, id="shared runner, far too slow"),
        pytest.param([], "", 6, 0, id="by day"),
    ],
)
@pytest.mark.slow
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
