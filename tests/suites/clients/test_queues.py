"""Queues that use the proxy with their default settings run each job once in switchovers."""

from collections import Counter
from collections.abc import Iterator
from pathlib import Path

import pytest

from redis_ha.cluster.changing import switchover, wait
from redis_ha.cluster.reading.client import redis_client
from redis_ha.wait import poll, wait_until
from tests.suites.conftest import SUMMARY
from tests.suites.support import applications, recipes
from tests.suites.support.applications import PROXY, PYTHON, Application, Running, folder
from tests.suites.support.local_set import LocalSet

__all__ = ["folder"]
pytestmark = [pytest.mark.night, pytest.mark.timeout(900)]

NETWORK = 128
LAST_JOBS_S = 20
"""Less than the 30 s after which BullMQ repeats a stuck job."""
MESSENGER = ("php-symfony-redis-messenger", "php-symfony-event-dispatcher")
PHP = 'php -d "include_path=$SHARE/php"'
CELERY = f"{applications.CELERY} --include numbered_jobs"
COMMANDS = {
    "BullMQ": ("node numbered_jobs.mjs", "node numbered_jobs.mjs worker"),
    "Celery": (f"{PYTHON} numbered_jobs.py Celery", CELERY),
    "unsubscribed-Celery": (
        f"{PYTHON} numbered_jobs.py Celery",
        f"CELERY_CONFIG_MODULE=celery_unsubscribed {CELERY} --without-gossip",
    ),
    "RQ": (f"{PYTHON} numbered_jobs.py RQ", applications.RQ),
    "Messenger": (f"{PHP} numbered_jobs.php", f"{PHP} numbered_jobs.php worker"),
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

    def wait_for_more(self, running: Running) -> None:
        """Wait for jobs that are not queued yet; fail if the client or the worker has exited."""
        goal = len(self.read("queued")) + 10

        def has_run() -> bool:
            running.successes()
            return max(map(int, self.read("runs")), default=0) >= goal

        wait_until(has_run, what="the worker runs new jobs", timeout_s=90)


@pytest.fixture
def jobs(request, folder, nodes, rounds, tmp_path) -> Jobs:
    """Run a framework's jobs through the switchovers, and report their numbers."""
    name, jobs = request.param, Jobs(tmp_path)
    application = Application(name, PROXY, *COMMANDS[name])
    variables = {"QUEUE": name, "RECORDS": str(tmp_path)}
    if name == "Messenger":
        variables["SHARE"] = str(recipes.unpacked(*MESSENGER))
    with applications.running(folder, application, **variables) as running:
        jobs.wait_for_more(running)
        for _ in range(rounds):
            assert switchover.switch_over(nodes.environment).timing.by_handover
            jobs.wait_for_more(running)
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


@pytest.mark.parametrize(
    "jobs", ["BullMQ", "unsubscribed-Celery", "RQ", "Messenger"], indirect=True
)
def test_each_job_runs_once(nodes, jobs):
    assert (jobs.repeated(), jobs.missing(), active_jobs(nodes)) == ([], [], 0)


@pytest.mark.parametrize("jobs", ["Celery"], indirect=True)
def test_subscribed_celery_risks_only_the_task_in_progress(jobs, rounds):
    """When its subscription closes, it also drops the connection that has fetched its tasks."""
    assert len(jobs.repeated()) + len(jobs.missing()) <= rounds // 4
