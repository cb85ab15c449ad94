"""Run Nox sessions, several at a time. No session runs twice."""

import os
import re
import shlex
import signal
import subprocess
import sys
from collections import defaultdict
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from itertools import chain, takewhile
from pathlib import Path
from tempfile import NamedTemporaryFile
from threading import Event, Thread
from typing import IO

from redis_ha import inventory
from redis_ha.cli.output import note
from redis_ha.errors import CheckFailed
from redis_ha.report import REPORTS
from redis_ha.templates import PROJECT
from redis_ha.wait import now_s
from tests.runner import record
from tests.runner.environments import INV, borrowed
from tests.runner.sessions import SHARED_NODES, Run, selected_tiers
from tests.runner.summary import Outcome, file_time_s, nox_line, read_results, summary_lines

NOX = (sys.executable, "-m", "nox", "-f", str(PROJECT / "noxfile.py"))
FAILURES = "failures.txt"
"""A report for `.ci/job`. Each session adds its lines as it ends, so they survive a timeout."""
PARALLEL_JOBS = 3
"""Most tests wait for servers most of the time, so two cores can run more than two."""
PROGRESS_S = 10
STEP = re.compile(r"\d+%(?=\]$)|(?<=^nox > )(?!uv )[a-z][\w-]*", re.MULTILINE)
"""A percentage of pytest, or a program that Nox starts. Its line about uv is only a notice."""
_running: dict[Path, str] = {}
"""The title of each running command, by its log."""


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
    blockers = _blockers(runs)
    runnable = [run for run in runs if run.name not in blockers]
    with_nodes = [run for run in runnable if run.session.has_nodes]
    without_nodes = [run.name for run in runnable if not run.session.has_nodes]
    (REPORTS / FAILURES).unlink(missing_ok=True)
    stopped = Event()
    queue = [Job(without_nodes), *jobs(with_nodes)]
    threads = parallel + 1 if without_nodes and parallel > 1 else parallel
    Thread(target=_show_progress, args=(stopped,), daemon=True).start()
    with ThreadPoolExecutor(threads) as pool:
        try:
            outcomes = list(chain(*pool.map(lambda job: _run_job(job, stopped), queue)))
        finally:
            stopped.set()  # after Ctrl-C the jobs only remove their nodes
    outcomes += [Outcome.skipped(name, reason) for name, reason in blockers.items()]
    sys.stdout.writelines(f"{line}\n" for line in summary_lines(outcomes))  # unwrapped, for copying
    sys.stdout.flush()
    if failed := [outcome.session for outcome in outcomes if any(outcome.failures())]:
        raise CheckFailed(f"a session failed ({', '.join(failed)}); see its output above")


def build_images(runs: Sequence[Run]) -> None:
    """Build the images of Docker nodes now: a first test would exceed its timeout with that."""
    from redis_ha.providers.docker import DockerProvider

    on_docker = [run for run in runs if run.provider == "docker" and not run.session.variables]
    for name in dict.fromkeys(map(inventory_of, on_docker)):
        DockerProvider(inventory.load(name)).ensure_images(note)


def inventory_of(run: Run) -> str:
    if run.session.shares:
        return SHARED_NODES[run.session.shares]
    name = run.session.inventory.format(case=run.case)
    return f"tests/suites/inventories/{name}.toml" if name else "default"


def _show_progress(stopped: Event) -> None:
    """Say at intervals how far the running sessions are. Their output follows when they end."""
    started_s = now_s()
    while not stopped.wait(PROGRESS_S):
        minutes, seconds = divmod(round(now_s() - started_s), 60)
        if states := [_progress(title, log) for log, title in _running.copy().items()]:
            note(f"{minutes}:{seconds:02} running: {', '.join(states)}")


def _progress(title: str, log: Path) -> str:
    """Return the name of a session, with pytest's percentage or else the current program."""
    name = title.rpartition("nox -s ")[2].partition(" -- ")[0].strip("'")
    with suppress(FileNotFoundError):  # it has just ended
        output = log.read_text(encoding="utf-8", errors="replace")
        if steps := STEP.findall(output):
            return f"{name} ({steps[-1]})"
    return name


def _blockers(runs: Sequence[Run]) -> dict[str, str]:
    """Return why sessions cannot run here, by name."""
    reasons = {run.name: reason for run in runs if (reason := run.blocker())}
    for name, reason in reasons.items():
        note(f"skipped: {name} ({reason})")
    if reasons and os.environ.get("CI") == "true":
        raise CheckFailed(f"CI=true, but these sessions cannot run here: {', '.join(reasons)}")
    return reasons


def jobs(runs: Sequence[Run]) -> list[Job]:
    """Return the jobs for some sessions, the longest first."""
    shared, single = defaultdict(list), []
    for run in runs:
        if run.session.shares:
            shared[run.provider, SHARED_NODES[run.session.shares]].append(run.name)
        else:
            single.append(run)
    single.sort(key=lambda run: run.minutes, reverse=True)
    return [
        *(Job(names, *nodes) for nodes, names in sorted(shared.items())),
        *(Job([run.name]) for run in single),
    ]


def _run_job(job: Job, stopped: Event) -> list[Outcome]:
    with _nodes_up(job) as flags:
        names = takewhile(lambda _: not stopped.is_set(), job.sessions)
        return [_recorded(run_session(name, *flags)) for name in names]


def _recorded(outcome: Outcome) -> Outcome:
    path = REPORTS / record.file_name(selected_tiers())
    record.append(path, record.Entry.of(outcome, record.current_commit()))
    return outcome


def run_session(name: str, *flags: str, stopped: Event | None = None) -> Outcome:
    """Run a session with flags for pytest, and report its failures. See `call` for `stopped`."""
    note(f"{name} …")
    started_s, since_s = now_s(), file_time_s()
    status, output = call(
        *NOX, "-s", name, "--", *flags, title=nox_line(name, *flags), stopped=stopped
    )
    results = read_results(REPORTS, name, since_s)
    outcome = Outcome(name, status, output, results, flags, now_s() - started_s)
    with (REPORTS / FAILURES).open("a", encoding="utf-8") as file:
        file.write("".join(f"{line}\n" for line in outcome.failures()))
    return outcome


@contextmanager
def _nodes_up(job: Job) -> Iterator[tuple[str, ...]]:
    """Start the shared nodes of a job for the block; yield the flags that name them.

    If they do not start, each session reports it.
    """
    if not job.provider:
        yield ()
        return
    with borrowed(job.inventory, job.provider) as flags:
        call(INV, "up", *flags, title=shlex.join(("./inv", "up", *flags)))
        yield flags


def call(*command: str, title: str, stopped: Event | None = None) -> tuple[int, str]:
    """Run a command beside others, and print its output as one block; return its status and output.

    Until then the output is in `reports/running` below the title, and stays there after a kill.

    Args:
        stopped: interrupts the command when it is set. Ctrl-C then reaches it only in that way.
    """
    folder = REPORTS / "running"
    folder.mkdir(parents=True, exist_ok=True)
    with NamedTemporaryFile("a+", errors="replace", dir=folder, suffix=".log") as log:
        print(title, file=log, flush=True)
        _running[Path(log.name)] = title
        status = _call_until(command, log, stopped)
        del _running[Path(log.name)]
        log.seek(0)
        log.readline()
        sys.stdout.write(output := log.read())
    sys.stdout.flush()
    return status, output


def _call_until(command: Sequence[str], log: IO[str], stopped: Event | None) -> int:
    with subprocess.Popen(
        command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=bool(stopped)
    ) as process:
        while stopped and process.poll() is None:
            if stopped.wait(0.2):
                os.killpg(process.pid, signal.SIGINT)  # to all its processes, as a terminal does
                break
        return process.wait()
