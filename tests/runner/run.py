"""Run Nox sessions, several at a time. No session runs twice."""

import os
import shlex
import subprocess
import sys
import time
from collections import defaultdict
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass
from itertools import chain, takewhile
from tempfile import NamedTemporaryFile
from threading import Event

from redis_ha import inventory
from redis_ha.cli.output import note, say
from redis_ha.errors import CheckFailed
from redis_ha.nodes.environment import opened
from redis_ha.report import REPORTS
from redis_ha.templates import PROJECT
from tests.runner.sessions import SHARED_NODES, Run
from tests.runner.summary import read_summary

NOX = (sys.executable, "-m", "nox", "-f", str(PROJECT / "noxfile.py"))
PARALLEL_JOBS = 3
"""Most tests wait for servers most of the time, so two cores can run more than two."""


@dataclass(frozen=True)
class Job:
    """Sessions that run one after the other, and the nodes that they share, if any."""

    sessions: Sequence[str]
    provider: str = ""
    inventory: str = ""


def run_all(runs: Sequence[Run], parallel: int = PARALLEL_JOBS) -> None:
    """Run the sessions that this machine can run, and print a summary.

    Those without nodes form one job. It fills the waits of the others, in a thread that is added
    for it and then takes other jobs. With `parallel` 1, every session has the machine for itself.

    Raises:
        CheckFailed: a session failed, or cannot run although CI=true.
    """
    runnable = _runnable(runs)
    with_nodes = [run for run in runnable if run.session.has_nodes]
    without_nodes = [run.name for run in runnable if not run.session.has_nodes]
    started_s = time.time() - 0.01  # a file gets the time of the last clock tick
    stopped = Event()
    queue = [Job(without_nodes), *jobs(with_nodes)]
    threads = parallel + 1 if without_nodes and parallel > 1 else parallel
    with ThreadPoolExecutor(threads) as pool:
        try:
            failed = list(chain(*pool.map(lambda job: _run_job(job, stopped), queue)))
        finally:
            stopped.set()  # after Ctrl-C the jobs only remove their nodes
    for line in read_summary(REPORTS, started_s).lines():
        say(line)
    if failed:
        raise CheckFailed(f"a session failed ({', '.join(failed)}); see its output above")


def build_images(runs: Sequence[Run]) -> None:
    """Build the images of Docker nodes now: a first test would exceed its timeout with that."""
    from redis_ha.providers.docker import DockerProvider

    on_docker = [run for run in runs if run.provider == "docker" and not run.session.variables]
    for name in dict.fromkeys(map(_inventory, on_docker)):
        DockerProvider(inventory.load(name)).ensure_images(note)


def _inventory(run: Run) -> str:
    if run.session.shares:
        return SHARED_NODES[run.session.shares]
    name = run.session.inventory.format(case=run.case)
    return f"tests/suites/inventories/{name}.toml" if name else "default"


def _runnable(runs: Sequence[Run]) -> list[Run]:
    reasons = {run.name: reason for run in runs if (reason := run.blocker())}
    for name, reason in reasons.items():
        note(f"skipped: {name} ({reason})")
    if reasons and os.environ.get("CI") == "true":
        raise CheckFailed(f"CI=true, but these sessions cannot run here: {', '.join(reasons)}")
    return [run for run in runs if run.name not in reasons]


def jobs(runs: Sequence[Run]) -> list[Job]:
    """Return the jobs for some sessions, the longest first."""
    shared, single = defaultdict(list), []
    for run in runs:
        if run.session.shares:
            shared[run.provider, SHARED_NODES[run.session.shares]].append(run.name)
        else:
            single.append(run)
    single.sort(key=lambda run: run.session.minutes, reverse=True)
    return [
        *(Job(names, *nodes) for nodes, names in sorted(shared.items())),
        *(Job([run.name]) for run in single),
    ]


def _run_job(job: Job, stopped: Event) -> list[str]:
    """Return the sessions that failed."""
    with _nodes_up(job) as flags:
        names = takewhile(lambda _: not stopped.is_set(), job.sessions)
        return [name for name in names if not run_session(name, *flags)]


def run_session(name: str, *flags: str) -> bool:
    """Run a session with flags for pytest; return whether it passed."""
    note(f"{name} …")
    return call(*NOX, "-s", name, "--", *flags) == 0


@contextmanager
def _nodes_up(job: Job) -> Iterator[tuple[str, ...]]:
    """Start the shared nodes of a job, and remove them at the end; yield the flags that name them.

    Nodes that run already stay. If they do not start, each session reports it.
    """
    if not job.provider:
        yield ()
        return
    inv = str(PROJECT / "inv")
    flags = (f"--provider={job.provider}", f"--inventory={job.inventory}")
    with opened(job.inventory, job.provider) as environment:
        was_up = environment.provider.is_up()
    if not was_up:
        call(inv, "up", *flags)
    try:
        yield flags
    finally:
        if not was_up:
            call(inv, "down", "--purge", *flags)


def call(*command: str) -> int:
    """Run a command beside others, print its output as one block, and return its exit status.

    Until then the output is in `reports/running`, where it stays if this process is killed.
    """
    folder = REPORTS / "running"
    folder.mkdir(parents=True, exist_ok=True)
    with NamedTemporaryFile("a+", errors="replace", dir=folder, suffix=".log") as log:
        print(shlex.join(command), file=log, flush=True)
        status = subprocess.call(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        log.seek(0)
        log.readline()
        sys.stdout.write(log.read())
    sys.stdout.flush()
    return status
