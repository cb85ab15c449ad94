"""Frameworks go on after a failure of the master, with the settings that the manual prints."""

import os
import signal
import time
from collections.abc import Callable
from contextlib import AbstractContextManager, nullcontext
from pathlib import Path

import pytest

from redis_ha import faults
from redis_ha.cluster.changing import wait
from redis_ha.faults.target import make_target
from tests.suites.conftest import SUMMARY
from tests.suites.support import applications
from tests.suites.support.applications import (
    ACCESS,
    DIRECT,
    PROXY,
    PROXY_NODE,
    Application,
    Applications,
    folder,
    wait_for_work,
)
from tests.suites.support.local_set import LocalSet
from tests.suites.support.server_settings import query_all

__all__ = ["folder"]
pytestmark = [pytest.mark.week, pytest.mark.timeout(1200)]

FIRST_NETWORK = 66
AFTER_DETECTION_S = 5
"""After a hang, a framework may pause this much longer than `down-after-milliseconds`."""
TASKS_S = 2
"""A worker finishes its tasks within this time."""


def new_set(folder: Path, access: str) -> AbstractContextManager[LocalSet]:
    network = FIRST_NETWORK + [*ACCESS].index(access)
    tables = PROXY_NODE + ACCESS[access]
    return applications.new_set(folder, f"frameworks-{access}", network, tables)


def change_master(nodes: LocalSet, how: str) -> AbstractContextManager[object]:
    """Return a block in which another server is the master. A fault lasts until its end."""
    master = str(wait.wait_healthy(nodes.environment).master)
    if how == "switchover":
        return nullcontext(nodes.run("switchover"))
    target = make_target(nodes.environment, "master", faults.named(how).affects, master, 0)
    return faults.inject(how, target)


def pauses_s(nodes: LocalSet, how: str, running: Applications) -> dict[str, float]:
    """Change the master, and return the pause of each application until the set is whole."""
    usual_s, start = applications.usual_intervals_s(running, 2), time.time()
    with change_master(nodes, how):
        wait_for_work(running)
    wait.wait_healthy(nodes.environment)
    wait_for_work(running)
    return {str(name): round(running[name].pause_s(start, usual_s[name]), 1) for name in running}


@pytest.mark.parametrize("access", ACCESS)
def test_frameworks_go_on_with_the_settings_of_the_manual(
    folder: Path,
    access: str,
    time_limit: Callable[[float, float], None],
    request: pytest.FixtureRequest,
) -> None:
    frameworks = [*applications.frameworks(DIRECT), *applications.frameworks(PROXY)]
    with new_set(folder, access) as nodes, applications.all_running(folder, frameworks) as running:
        pauses = {how: pauses_s(nodes, how, running) for how in ("kill", "switchover", "hang")}
        limit_s = nodes.environment.topology.sentinel.down_after_s + AFTER_DETECTION_S
    summary = request.config.stash.setdefault(SUMMARY, [])
    summary.extend(f"{access}, {how}: {times}" for how, times in pauses.items())
    time_limit(max(pauses["hang"].values()), limit_s)


def test_no_idle_celery_worker_exits_with_its_default_settings(folder: Path, rounds: int) -> None:
    """It would exit if a new master refused its first writes.

    It has no task at the change, because Celery can crash if it loses the connection while it
    acknowledges one.
    """
    client = f"{applications.PYTHON} work.py Celery"
    celery = Application("Celery", DIRECT, client, applications.CELERY)
    with (
        new_set(folder, "plain") as nodes,
        applications.running(folder, celery, CELERY_CONFIG_MODULE="celery_defaults") as running,
    ):
        wait_for_work({celery: running})
        for how in ("kill", "switchover") * rounds:
            wait.wait_healthy(nodes.environment)
            os.killpg(running.processes[0].pid, signal.SIGSTOP)
            time.sleep(TASKS_S)
            with change_master(nodes, how):
                os.killpg(running.processes[0].pid, signal.SIGCONT)
                wait_for_work({celery: running})


def test_celery_keeps_the_result_of_a_task_that_ends_while_writes_are_refused(folder: Path) -> None:
    """A new master refuses writes until its first replica has joined."""
    client = f"{applications.PYTHON} one_celery_task.py {TASKS_S}"
    celery = Application("Celery", DIRECT, client, applications.CELERY)
    with new_set(folder, "plain") as nodes, applications.running(folder, celery) as running:
        wait_for_work({celery: running}, steady_s=0)
        query_all(nodes.environment, "CONFIG", "SET", "min-replicas-to-write", "9")
        time.sleep(2 * TASKS_S)
        assert len(running.successes()) == 1
        query_all(nodes.environment, "CONFIG", "SET", "min-replicas-to-write", "1")
        wait_for_work({celery: running}, steady_s=0)
