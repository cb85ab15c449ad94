"""Applications that run with the programs of `connect` and the settings that the manual prints."""

import os
import re
import shlex
import shutil
import signal
import statistics
import subprocess
import sys
import time
from collections import deque
from collections.abc import Iterable, Iterator, Mapping
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass, field
from itertools import pairwise
from pathlib import Path
from threading import Thread

import pytest

from redis_ha import proc
from redis_ha.templates import PROJECT
from redis_ha.wait import wait_until
from tests import servers
from tests.suites.support import FILES
from tests.suites.support.local_set import LocalSet, started

DIRECT, PROXY, OLD = "direct", "proxy", "redis-py 8.1"
"""The ways to Redis. The last one is direct too."""
PROXY_NODE = '[[nodes]]\nname = "web1"\nhost = 21\nroles = ["proxy"]\n'
ACCESS = {"plain": "", "tls": "[access]\ntls = true\n"}
SETTINGS_FILE = re.compile(r"`([\w.]+)`:\n\n```\w+\n(.*?)```", re.DOTALL)
"""A block of code in the manual, after the name of its file."""
SUCCESS = re.compile(r"done$|\S+ confirmed by ")
STEADY_S = 2
"""An application has recovered if it still works this long after the change."""
STALL_S = 1
"""Delays above this time add up to one pause: a result from before a fault can split it in two."""

PYTHON = shlex.quote(sys.executable)
PHP = 'php -d "openssl.cafile=$REDIS_CA_FILE"'
CELERY = f'{PYTHON} -m celery --app celery_tasks worker --concurrency 1 --hostname "$QUEUE"'
RQ = f'{PYTHON} -m rq.cli worker "$QUEUE" --config rq_settings'
PRINTED = {"redis-py": "app.py", "ioredis": "app.mjs", "phpredis": "app.php"}
"""The files for the programs of `connect`."""


@dataclass(frozen=True)
class Application:
    """A client and its worker, as commands of a shell."""

    library: str
    way: str
    client: str
    worker: str = ""

    def __str__(self) -> str:
        return f"{self.library}, {self.way}"


def restarted(worker: str) -> str:
    """Return a service that restarts a worker, as the manual asks."""
    return f"while true; do {worker}; done"


def programs(way: str = DIRECT) -> list[Application]:
    """Return the programs of `connect`; for the proxy, their libraries without any option."""
    runners = {"redis-py": PYTHON, "ioredis": "node", "phpredis": "php"}
    plain = {name: f"work{Path(file).suffix} {name}" for name, file in PRINTED.items()}
    files = plain if way == PROXY else PRINTED
    return [Application(name, way, f"{runners[name]} {file}") for name, file in files.items()]


def frameworks(way: str = DIRECT) -> list[Application]:
    """Return the five frameworks, with workers that always have a job."""
    rq = RQ if way == PROXY else f"{RQ} --worker-class rq_settings.Worker"
    celery = f"{CELERY} --without-mingle"
    return [
        Application("Celery", way, f"{PYTHON} work.py Celery", restarted(celery)),
        Application("RQ", way, f"{PYTHON} work.py RQ", restarted(rq)),
        Application("Django", way, f"{PYTHON} work.py Django"),
        Application("BullMQ", way, "node work.mjs BullMQ"),
        Application("Symfony", way, f"{PHP} work.php Symfony"),
    ]


@pytest.fixture(scope="module")
def folder(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Return a folder for each way, with the programs, their packages and the manual's settings."""
    path = tmp_path_factory.mktemp("applications")
    source = FILES / "frameworks"
    blocks = SETTINGS_FILE.findall((PROJECT / "docs/frameworks.md").read_text())
    # Each section of the manual has the file for the proxy first.
    for way, files in {PROXY: reversed(blocks), DIRECT: blocks, OLD: blocks}.items():
        shutil.copytree(source, path / way)
        for name, code in files:
            (path / way / name).write_text(code)
    install("frameworks", path / "packages")
    install("old-redis-py", path / OLD)
    shutil.copytree(source, path, dirs_exist_ok=True)
    proc.run("npm", "ci", "--ignore-scripts", "--no-audit", cwd=path)
    return path


def install(requirements: str, target: Path) -> None:
    locked = ("--require-hashes", "--no-deps", "-r", f"{PROJECT}/requirements/{requirements}.txt")
    proc.run(sys.executable, "-m", "pip", "install", f"--target={target}", *locked)


@contextmanager
def new_set(folder: Path, name: str, network: int, tables: str) -> Iterator[LocalSet]:
    """Start a set, and save what `connect` prints for it."""
    server = servers.SERVERS[-1]  # the bundled one has no TLS
    server.provide()
    with started(folder / f"{name}.toml", network, tables, server.variables) as nodes:
        save_printed(nodes, folder)
        yield nodes


def save_printed(nodes: LocalSet, folder: Path) -> None:
    """Save the variables and the programs of `connect` for each way."""
    for form, name in {"env": ".env", **PRINTED}.items():
        text = nodes.run("connect", form, *(("--site=a",) if form == "env" else ())).out
        for way in (DIRECT, PROXY, OLD):
            (folder / way).mkdir(exist_ok=True)
            (folder / way / name).write_text(text)


@dataclass(frozen=True)
class Running:
    """The processes of an application, the end of their output, and the times of successes."""

    start: float
    processes: list[subprocess.Popen[str]] = field(default_factory=list)
    lines: deque[str] = field(default_factory=lambda: deque(maxlen=20))
    times: list[float] = field(default_factory=list)

    def read(self, output: Iterable[str]) -> None:
        for line in output:
            self.lines.append(line)
            if SUCCESS.match(line):
                self.times.append(time.time())

    def last_lines(self) -> str:
        return "".join(self.lines)

    def successes(self) -> list[float]:
        """Return the times at which it has finished a piece of work; fail if it has exited."""
        assert all(process.poll() is None for process in self.processes), self.last_lines()
        return self.times.copy()

    def interval_s(self, since: float) -> float:
        """Return the mean time from one success to the next."""
        times = [moment for moment in self.successes() if moment >= since]
        return statistics.mean(later - earlier for earlier, later in pairwise(times))

    def pause_s(self, since: float, usual_s: float) -> float:
        """Return by how much its work was delayed, beyond the usual time between two successes."""
        pairs = pairwise(self.successes())
        delays = [later - earlier - usual_s for earlier, later in pairs if later > since]
        return max(*delays, sum(delay for delay in delays if delay > STALL_S))


@contextmanager
def running(folder: Path, application: Application, **more: str) -> Iterator[Running]:
    """Run an application with the variables of `connect env`, and a queue of its own."""
    variables = {"PYTHONPATH": ".:../packages", "PYTHONUNBUFFERED": "1"}
    variables |= {"DJANGO_SETTINGS_MODULE": "settings", "QUEUE": f"q{time.time_ns()}", **more}
    result = Running(time.time())
    with ExitStack() as stack:
        for command in filter(None, (application.client, application.worker)):
            process = subprocess.Popen(
                ("bash", "-ac", f". ./.env; {command}"),
                cwd=folder / application.way,
                env=os.environ | variables,
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
                text=True,
                start_new_session=True,
            )
            result.processes.append(stack.enter_context(process))
            reader = Thread(target=result.read, args=(process.stdout,))
            reader.start()
            stack.callback(reader.join)
            stack.callback(end_group, process.pid)
        yield result


def end_group(leader: int) -> None:
    with suppress(ProcessLookupError):
        os.killpg(leader, signal.SIGKILL)


Applications = Mapping[Application, Running]


@contextmanager
def all_running(folder: Path, applications: Iterable[Application]) -> Iterator[Applications]:
    """Run applications side by side; the block begins when all of them work."""
    with ExitStack() as stack:
        result = {one: stack.enter_context(running(folder, one)) for one in applications}
        wait_for_work(result, steady_s=0)
        yield result


def wait_for_work(applications: Applications, steady_s: float = STEADY_S) -> None:
    """Wait until all applications have succeeded again; fail if one has exited."""
    steady = time.time() + steady_s

    def idle() -> dict[str, str]:
        return {
            str(application): state.last_lines()
            for application, state in applications.items()
            if max(state.successes(), default=0) < steady
        }

    wait_until(idle, accept=lambda names: not names, what="all applications work", timeout_s=60)


def usual_intervals_s(applications: Applications, watch_s: float) -> dict[Application, float]:
    """Watch the applications, and return the mean time between two successes of each."""
    start = time.time()
    wait_for_work(applications, watch_s)
    wait_for_work(applications, 0)  # so each has two successes, however busy the machine is
    return {name: state.interval_s(start) for name, state in applications.items()}
