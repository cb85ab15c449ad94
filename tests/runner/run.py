"""Run the Nox sessions of some tiers, several at a time. No session runs twice."""

import os
import subprocess
import sys
import time
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass
from itertools import chain, takewhile
from threading import Event

from redis_ha.cli.output import note, say
from redis_ha.errors import CheckFailed
from redis_ha.nodes.environment import opened
from redis_ha.providers import PROVIDERS
from redis_ha.report import REPORTS
from redis_ha.templates import PROJECT
from tests.runner import sessions
from tests.runner.summary import read_summary

PARALLEL_JOBS = 3
"""Most tests wait for servers most of the time, so two cores can run more than two."""
WITHOUT_NODES = ("pages", "php", "ssh", "typo3", "vagrantfile", "long_unit")
"""These sessions run beside the others, one at a time: they fill the waits."""
FIRST = (
    *("contract", "guard(local)", "settings(local)", "tls(docker)", "servers", "hosts(docker)"),
    *("firewall(docker)", "upgrade(docker)", "adopt(docker)", "project(docker)", "unit"),
)
"""The longest sessions: none of them should run alone at the end."""


@dataclass(frozen=True)
class Job:
    """Sessions that run one after the other, and the nodes that they share, if any."""

    sessions: Sequence[str]
    provider: str = ""
    inventory: str = ""


def run_tiers(*tiers: str) -> None:
    """Run the sessions that this machine can run, and print a summary.

    Raises:
        CheckFailed: a session failed, or cannot run although CI=true.
    """
    runnable = _runnable(sessions.list_sessions(*tiers))
    without_nodes = [name for name in WITHOUT_NODES if runnable.pop(name, None)]
    started_s = time.time() - 0.01  # a file gets the time of the last clock tick
    stopped = Event()
    with ThreadPoolExecutor(PARALLEL_JOBS) as pool, ThreadPoolExecutor(1) as beside:
        try:
            others = beside.submit(_run_job, Job(without_nodes), stopped)
            failed = list(chain(*pool.map(lambda job: _run_job(job, stopped), jobs(runnable))))
            failed += others.result()
        finally:
            stopped.set()  # after Ctrl-C the jobs only remove their nodes
    for line in read_summary(REPORTS, started_s).lines():
        say(line)
    if failed:
        raise CheckFailed(f"a session failed ({', '.join(failed)}); see its output above")


def _runnable(listed: Mapping[str, list[str]]) -> dict[str, list[str]]:
    reasons = {name: why for name, tags in listed.items() if (why := sessions.obstacle(name, tags))}
    for name, reason in reasons.items():
        note(f"skipped: {name} ({reason})")
    if reasons and os.environ.get("CI") == "true":
        raise CheckFailed(f"CI=true, but these sessions cannot run here: {', '.join(reasons)}")
    return {name: tags for name, tags in listed.items() if name not in reasons}


def jobs(runnable: Mapping[str, Sequence[str]]) -> list[Job]:
    """Return the jobs for sessions with their tags, the longest first."""
    shared, single = defaultdict(list), []
    for name, tags in runnable.items():
        if nodes := sessions.SHARED_NODES.keys() & tags:
            (provider,) = PROVIDERS.keys() & tags
            shared[provider, sessions.SHARED_NODES[nodes.pop()]].append(name)
        else:
            single.append(name)
    single.sort(key=lambda name: (*FIRST, name).index(name))
    return [
        *(Job(names, *nodes) for nodes, names in sorted(shared.items())),
        *(Job([name]) for name in single),
    ]


def _run_job(job: Job, stopped: Event) -> list[str]:
    """Return the sessions that failed."""
    with _nodes_up(job) as flags:
        names = takewhile(lambda _: not stopped.is_set(), job.sessions)
        return [name for name in names if not run_session(name, *flags)]


def run_session(name: str, *flags: str) -> bool:
    """Run a session with flags for pytest; say whether it passed."""
    note(f"{name} …")
    return call(*sessions.NOX, "-s", name, "--", *flags) == 0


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
    """Run a command beside others, print its output as one block, and return its exit status."""
    process = subprocess.run(
        command,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        errors="replace",
        check=False,
    )
    sys.stdout.write(process.stdout)
    sys.stdout.flush()
    return process.returncode
