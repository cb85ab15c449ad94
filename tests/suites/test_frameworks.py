"""Frameworks go on after a failure of the master, with the settings that the manual prints."""

import os
import re
import shlex
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import AbstractContextManager, ExitStack, contextmanager, nullcontext, suppress
from dataclasses import dataclass
from itertools import pairwise
from pathlib import Path

import pytest

from redis_ha import faults, proc
from redis_ha.cluster import wait
from redis_ha.faults.target import make_target
from redis_ha.templates import PROJECT
from redis_ha.wait import wait_until
from tests import servers
from tests.suites.local_set import LocalSet, started

pytestmark = pytest.mark.timeout(1200)

FIRST_NETWORK = 66
ACCESS = {"plain": "", "tls": "[access]\ntls = true\n"}
SETTINGS_FILE = re.compile(r"`([\w.]+)`:\n\n```\w+\n(.*?)```", re.DOTALL)
"""A block of code in the manual, after the name of its file."""
PYTHON = shlex.quote(sys.executable)
RQ_OPTIONS = "--config rq_settings --worker-class rq_settings.Worker"
CELERY = f"{PYTHON} -m celery --app celery_tasks worker --concurrency 1"
WORKERS = {
    "Celery": f"while true; do {CELERY} --without-mingle; done",
    "RQ": f"while true; do {PYTHON} -m rq.cli worker {RQ_OPTIONS}; done",
}
"""The manual asks for a service that restarts these workers."""
CLIENTS = {
    **{name: f"{PYTHON} work.py {name}" for name in ("Celery", "RQ", "Django")},
    "BullMQ": "node work.mjs",
    "Symfony": 'php -d "openssl.cafile=$REDIS_CA_FILE" work.php',
}
AFTER_DETECTION_S = 5
"""After a hang, a framework may pause this much longer than `down-after-milliseconds`."""
TASK_S = 1
"""A worker finishes a task within this time."""
STEADY_S = 2
"""A framework has recovered if it still works this long after the change."""


@pytest.fixture(scope="module")
def folder(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Return a folder with the programs, their packages, and the settings of the manual."""
    path = tmp_path_factory.mktemp("frameworks")
    shutil.copytree(Path(__file__).with_name("frameworks"), path, dirs_exist_ok=True)
    for name, code in SETTINGS_FILE.findall((PROJECT / "docs/clients.md").read_text()):
        (path / name).write_text(code)
    locked = ("--require-hashes", "--no-deps", "-r", str(PROJECT / "requirements/frameworks.txt"))
    pip = (sys.executable, "-m", "pip", "install", "--target=packages")
    proc.run(*pip, *locked, cwd=path, timeout_s=600)
    proc.run("npm", "ci", "--ignore-scripts", "--no-audit", cwd=path, timeout_s=600)
    return path


@contextmanager
def new_set(folder: Path, access: str) -> Iterator[LocalSet]:
    """Start a set, and save the variables of `connect env` for the programs."""
    server = servers.SERVERS[-1]  # the bundled one has no TLS
    server.provide()
    network = FIRST_NETWORK + [*ACCESS].index(access)
    inventory = folder / f"frameworks-{access}.toml"
    with started(inventory, network, ACCESS[access], server.variables) as nodes:
        (folder / ".env").write_text(nodes.run("connect", "env").out)
        yield nodes


@dataclass(frozen=True)
class Program:
    process: subprocess.Popen[bytes]
    log: Path

    def require_running(self) -> None:
        assert self.process.poll() is None, self.log.read_text()[-3000:]

    def successes(self) -> list[float]:
        """Return the times at which it has finished a piece of work."""
        self.require_running()
        return [*map(float, re.findall(r"^done ([\d.]+)\n", self.log.read_text(), re.MULTILINE))]

    def longest_pause_s(self, since: float) -> float:
        times = self.successes()
        return max(later - earlier for earlier, later in pairwise(times) if later > since)


@contextmanager
def running(folder: Path, commands: Mapping[str, str], **more: str) -> Iterator[dict[str, Program]]:
    """Run commands of a shell, with the variables of `connect env`."""
    variables = {"PYTHONPATH": ".:packages", "PYTHONUNBUFFERED": "1"}
    variables |= {"DJANGO_SETTINGS_MODULE": "settings", **more}
    with ExitStack() as stack:
        programs = {}
        for name, command in commands.items():
            log = folder / f"{name}-{time.time_ns()}.log"
            process = subprocess.Popen(
                ("bash", "-ac", f". ./.env; {command}"),
                cwd=folder,
                env=os.environ | variables,
                stdout=stack.enter_context(log.open("w")),
                stderr=subprocess.STDOUT,
                start_new_session=True,
            )
            stack.enter_context(process)
            stack.callback(end_group, process.pid)
            programs[name] = Program(process, log)
        yield programs


def end_group(leader: int) -> None:
    with suppress(ProcessLookupError):
        os.killpg(leader, signal.SIGKILL)


def wait_for_work(clients: Mapping[str, Program], workers: Iterable[Program]) -> None:
    """Wait until all clients have succeeded again; fail if a program has exited."""
    steady = time.time() + STEADY_S

    def idle() -> list[str]:
        for worker in workers:
            worker.require_running()
        return [name for name, one in clients.items() if max(one.successes(), default=0) < steady]

    wait_until(
        idle,
        accept=lambda names: not names,
        show=lambda names: {name: clients[name].log.read_text()[-600:] for name in names},
        what="all frameworks work",
        timeout_s=60,
    )


def change_master(nodes: LocalSet, how: str) -> AbstractContextManager[object]:
    """Return a block in which another server is the master. A fault lasts until its end."""
    master = str(wait.wait_healthy(nodes.environment).master)
    if how == "switchover":
        return nullcontext(nodes.run("switchover"))
    target = make_target(nodes.environment, "master", faults.named(how).affects, master, 0)
    return faults.inject(how, target)


def pauses_s(
    nodes: LocalSet, how: str, clients: Mapping[str, Program], workers: Iterable[Program]
) -> dict[str, float]:
    """Change the master, and return the longest pause of each client until the set is whole."""
    start = time.time()
    with change_master(nodes, how):
        wait_for_work(clients, workers)
    wait.wait_healthy(nodes.environment)
    wait_for_work(clients, workers)
    return {name: round(client.longest_pause_s(start), 1) for name, client in clients.items()}


@pytest.mark.parametrize("access", ACCESS)
def test_frameworks_go_on_with_the_settings_of_the_manual(
    folder: Path,
    access: str,
    time_limit: Callable[[float, float], None],
    record_property: Callable[[str, object], None],
) -> None:
    with (
        new_set(folder, access) as nodes,
        running(folder, WORKERS) as workers,
        running(folder, CLIENTS) as clients,
    ):
        wait_for_work(clients, workers.values())
        pauses = {
            how: pauses_s(nodes, how, clients, workers.values())
            for how in ("kill", "switchover", "hang")
        }
        limit_s = nodes.environment.topology.sentinel.down_after_s + AFTER_DETECTION_S
    record_property("pauses", pauses)
    time_limit(max(pauses["hang"].values()), limit_s)


def test_no_idle_celery_worker_exits_with_its_default_settings(folder: Path, rounds: int) -> None:
    """It would exit if a new master refused its first writes.

    It has no task at the change, because Celery can crash if it loses the connection while it
    acknowledges one.
    """
    defaults = {"CELERY_CONFIG_MODULE": "celery_defaults"}
    with (
        new_set(folder, "plain") as nodes,
        running(folder, {"Celery": CELERY}, **defaults) as workers,
        running(folder, {"Celery": CLIENTS["Celery"]}, **defaults) as clients,
    ):
        wait_for_work(clients, workers.values())
        for how in ("kill", "switchover") * rounds:
            wait.wait_healthy(nodes.environment)
            os.killpg(clients["Celery"].process.pid, signal.SIGSTOP)
            time.sleep(TASK_S)
            with change_master(nodes, how):
                os.killpg(clients["Celery"].process.pid, signal.SIGCONT)
                wait_for_work(clients, workers.values())
