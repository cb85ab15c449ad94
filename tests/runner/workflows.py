"""The jobs of GitHub Actions, made from the table of sessions.

`python -m tests.runner.workflows WORKFLOW [NAME]` prints them as JSON, or refuses an unknown name.
`.ci/job` runs it before there is a `.venv`, so it needs only the standard library.
"""

import json
import os
import sys
from collections import defaultdict
from collections.abc import Callable, Iterable

from tests.runner.sessions import NIGHTLY, PULL_REQUEST, QUICK, WEEKLY, Run, runs_of

WORKFLOWS = ("checks", NIGHTLY, WEEKLY)
SHARED_RUNNER_SLACK = 5


def jobs(workflow: str) -> dict[str, list[Run]]:
    """Return the runs of each job of a workflow: `checks`, `nightly` or `weekly`."""
    if workflow == "checks":
        return _grouped(runs_of(QUICK, PULL_REQUEST), lambda run: run.session.subject)
    return _grouped(runs_of(workflow), _scheduled_job)


def _scheduled_job(run: Run) -> str:
    subject = run.session.subject
    return subject if run.provider in ("", "local") else f"{subject} on {run.provider}"


def _grouped(runs: Iterable[Run], job_of: Callable[[Run], str]) -> dict[str, list[Run]]:
    groups = defaultdict(list)
    for run in runs:
        groups[job_of(run)].append(run)
    return groups


def installers(runs: Iterable[Run]) -> list[str]:
    """Return the tasks that prepare a new machine for some runs.

    Some sessions use Docker although it is not their provider, so every job gets the engine.
    """
    has_machines = any("vagrant" in (run.provider, *run.needs) for run in runs)
    return ["engine.install", *(["vagrant.install"] if has_machines else [])]


def unknown_name(workflow: str, name: str | None = None) -> str | None:
    """Return the error for a workflow or a job that does not exist, None if both do."""
    if workflow not in WORKFLOWS:
        return f"there is no workflow `{workflow}`; choose one of {', '.join(WORKFLOWS)}"
    if name is not None and name not in jobs(workflow):
        return f"`{workflow}` has no job `{name}`; choose one of {', '.join(jobs(workflow))}"
    return None


def is_shared_runner() -> bool:
    """Return whether this is a GitHub-hosted runner, whose speed depends on other users."""
    return os.environ.get("RUNNER_ENVIRONMENT") == "github-hosted"


def slack() -> int:
    """Return the multiple of a limit on time at which a test fails on this machine."""
    return SHARED_RUNNER_SLACK if is_shared_runner() else 1


def main(workflow: str, name: str | None = None) -> int:
    """Print the names of the jobs, and return the exit status."""
    if error := unknown_name(workflow, name):
        sys.stderr.write(f"{error}\n")
        return 2
    sys.stdout.write(f"{json.dumps(list(jobs(workflow)))}\n")
    return 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
