"""Three libraries with their default settings make short requests through the proxy."""

import os
import shutil
import subprocess
import sys
from collections.abc import Iterable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from threading import Thread

from redis_ha.drill.external_clients import _client_package
from redis_ha.nodes.environment import Environment
from redis_ha.wait import wait_until
from tests.suites.support import FILES
from tests.suites.support.proxy_writers import forwarded

PROGRAMS = {"request.py": sys.executable, "request.php": "php", "request.mjs": "node"}


class Requests:
    """The durations of each program's requests, and all errors."""

    def __init__(self) -> None:
        self.times_s: dict[str, list[float]] = {name: [] for name in PROGRAMS}
        self.errors: list[str] = []

    def read(self, name: str, lines: Iterable[str]) -> None:
        for line in lines:
            seconds, _, error = line.strip().partition(" ")
            self.times_s[name].append(float(seconds))
            if error:
                self.errors.append(f"{name}: {error}")

    def wait_for_more(self) -> None:
        """Wait until each program has finished a few more requests."""
        goals = {name: len(times) + 5 for name, times in self.times_s.items()}
        wait_until(
            lambda: all(len(self.times_s[name]) >= goal for name, goal in goals.items()),
            what="all programs make requests",
            timeout_s=60,
        )

    @property
    def longest_s(self) -> float:
        """The longest request except each program's first, which loads the library."""
        return max(max(times[1:]) for times in self.times_s.values())


def install(folder: Path) -> Path:
    shutil.copytree(FILES / "requests", folder, dirs_exist_ok=True)
    (folder / "node_modules").symlink_to(_client_package() / "node_modules")
    return folder


@contextmanager
def running(folder: Path, environment: Environment, request_ms: int = 30) -> Iterator[Requests]:
    """Make requests through the proxy, from before the block until after it."""
    login, requests = environment.accounts.of("redis", "app"), Requests()
    variables = os.environ | {
        "REDIS_USERNAME": login.user or "default",
        "REDIS_PASSWORD": login.password,
        "REQUEST_MS": str(request_ms),
    }
    with ExitStack() as stack:
        host, port = stack.enter_context(forwarded(environment))
        variables |= {"REDIS_HOST": host, "REDIS_PORT": str(port)}
        for name, runner in PROGRAMS.items():
            process = subprocess.Popen(
                (runner, name), cwd=folder, env=variables, stdout=subprocess.PIPE, text=True
            )
            stack.enter_context(process)
            reader = Thread(target=requests.read, args=(name, process.stdout))
            reader.start()
            stack.callback(reader.join)
            stack.callback(process.kill)
        requests.wait_for_more()
        yield requests
        requests.wait_for_more()
