"""Four libraries use the proxy: with a connection for each request, and with kept connections."""

import os
import shutil
import subprocess
import sys
from collections.abc import Iterable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from secrets import token_hex
from statistics import median
from threading import Thread

from redis_ha import proc
from redis_ha.nodes.environment import Environment
from redis_ha.wait import wait_until
from tests.suites.support import FILES
from tests.suites.support.proxy_writers import forwarded

RUNNERS = {".py": sys.executable, ".php": "php", ".mjs": "node"}
KEPT = ("kept.py", "kept.php", "kept.mjs ioredis", "kept.mjs node-redis")
PROGRAMS = ("request.py", "request.php", "request.mjs", *KEPT, *(f"{one} worker" for one in KEPT))


class Requests:
    """The durations of each program's requests, and all errors."""

    def __init__(self) -> None:
        self.times_s: dict[str, list[float]] = {name: [] for name in PROGRAMS}
        self.errors: list[str] = []

    def read(self, name: str, lines: Iterable[str]) -> None:
        for line in lines:
            try:
                self.times_s[name].append(float(line))
            except ValueError:
                self.errors.append(f"{name}: {line.strip()}")

    def wait_for_more(self) -> None:
        """Wait until each program has finished a few more requests; fail at an error."""
        goals = {name: len(times) + 5 for name, times in self.times_s.items()}

        def slow() -> list[str]:
            assert not self.errors, "\n".join(self.errors)
            return [name for name, goal in goals.items() if len(self.times_s[name]) < goal]

        wait_until(slow, accept=lambda names: not names, what="all programs work", timeout_s=60)

    @property
    def delay_s(self) -> float:
        """By how much a request has exceeded its program's usual time."""
        return max(max(times) - median(times) for times in self.times_s.values())


def install(folder: Path) -> Path:
    for source in ("requests", "rights"):  # the latter has the packages for Node.js
        shutil.copytree(FILES / source, folder, dirs_exist_ok=True)
    proc.run("npm", "ci", "--ignore-scripts", "--no-audit", cwd=folder, timeout_s=240)
    return folder


@contextmanager
def running(folder: Path, environment: Environment, request_ms: int = 30) -> Iterator[Requests]:
    """Make requests through the proxy, from before the block until after it; fail at an error."""
    login, requests = environment.accounts.of("redis", "app"), Requests()
    variables = os.environ | {
        "REDIS_USERNAME": login.user or "default",
        "REDIS_PASSWORD": login.password,
        "REQUEST_MS": str(request_ms),
        "RUN": token_hex(4),
    }
    with ExitStack() as stack:
        host, port = stack.enter_context(forwarded(environment))
        variables |= {"REDIS_HOST": host, "REDIS_PORT": str(port)}
        for name in PROGRAMS:
            file, *arguments = name.split()
            process = subprocess.Popen(
                (RUNNERS[Path(file).suffix], file, *arguments),
                cwd=folder,
                env=variables,
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
                text=True,
            )
            stack.enter_context(process)
            reader = Thread(target=requests.read, args=(name, process.stdout))
            reader.start()
            stack.callback(reader.join)
            stack.callback(process.kill)
        requests.wait_for_more()
        for times in requests.times_s.values():
            times.clear()  # the programs were still starting
        yield requests
        requests.wait_for_more()
