"""What switchovers do to the jobs of queues that use the proxy with their default settings."""

from collections import Counter
from collections.abc import Iterator
from pathlib import Path

import pytest

from redis_ha.cluster.changing import switchover, wait
from redis_ha.cluster.reading.client import redis_client
from redis_ha.wait import poll, wait_until
from tests.suites.conftest import SUMMARY
from tests.suites.support import applications
from tests.suites.support.applications import PROXY, PYTHON, Application, folder, restarted
from tests.suites.support.local_set import LocalSet

__all__ = ["folder"]
pytestmark = [pytest.mark.night, pytest.mark.timeout(900)]

NETWORK = 128
LAST_JOBS_S = 20
"""Less than the 30 s after which BullMQ repeats a stuck job."""
COMMANDS = {
    "BullMQ": ("node numbered_jobs.mjs", "node numbered_jobs.mjs worker"),
    "Celery": (
        f"{PYTHON} numbered_jobs.py Celery",
        restarted(f"{applications.CELERY} --include numbered_jobs"),
    ),
    "RQ": (
        f"{PYTHON} numbered_jobs.py RQ",
        # The default worker would import the program again for each job.
        restarted(f"{applications.RQ} --worker-class rq.SimpleWorker"),
    ),
}


@pytest.fixture(scope="module")
def nodes(folder: Path) -> Iterator[LocalSet]:
    with applications.new_set(folder, "job-queues", NETWORK, applications.PROXY_NODE) as nodes:
        yield nodes


class Jobs:
    """The records of numbered_jobs.py."""

    def __init__(self, records: Path) -> None:
        self._records = records

    def read(self, name: str) -> Counter[str]:
        file = self._records / name
        return Counter(file.read_text().split() if file.exists() else ())

    def missing(self) -> list[str]:
        return [*self.read("queued") - self.read("runs")]

    def repeated(self) -> list[str]:
        return [number for number, runs in self.read("runs").items() if runs > 1]

    def wait_for_more(self) -> None:
        goal = len(self.read("queued")) + 10
        wait_until(
            lambda: max(map(int, self.read("runs")), default=0) >= goal,
            what="the worker runs new jobs",
            timeout_s=90,
        )


@pytest.fixture
def jobs(request, folder, nodes, rounds, tmp_path) -> Jobs:
    """Run a framework's jobs through the switchovers, and report their numbers."""
    name, jobs = request.param, Jobs(tmp_path)
    application = Application(name, PROXY, *COMMANDS[name])
    with applications.running(folder, application, QUEUE=name, RECORDS=str(tmp_path)) as running:
        jobs.wait_for_more()
        for _ in range(rounds):
            assert switchover.switch_over(nodes.environment).timing.by_handover
            jobs.wait_for_more()
        (tmp_path / "stop").touch()
        assert running.processes[0].wait(60) == 0, running.last_lines()
        poll(lambda: not jobs.missing() and not active_jobs(nodes), timeout_s=LAST_JOBS_S)
    request.config.stash.setdefault(SUMMARY, []).append(
        f"{name}: of {len(jobs.read('queued'))} jobs, {len(jobs.repeated())} ran twice "
        f"and {len(jobs.missing())} did not run"
    )
    return jobs


def active_jobs(nodes: LocalSet) -> int:
    """Return the number of jobs that BullMQ has handed out and not finished."""
    environment = nodes.environment
    master = environment.node(wait.wait_healthy(environment).master)
    with redis_client(environment, master) as client:
        return client.llen("bull:BullMQ:active")


@pytest.mark.parametrize("jobs", ["BullMQ"], indirect=True)
def test_bullmq_runs_each_job_once(nodes, jobs):
    assert (jobs.repeated(), jobs.missing(), active_jobs(nodes)) == ([], [], 0)


@pytest.mark.parametrize("jobs", ["Celery", "RQ"], indirect=True)
def test_other_queues_risk_only_the_jobs_in_progress(jobs, rounds):
    """They take a job and record it in separate commands, and do not repeat a failed one."""
    assert len(jobs.missing()) <= rounds
