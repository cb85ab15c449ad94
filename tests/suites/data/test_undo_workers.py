"""Waiting jobs are flushed under a live worker. After the undo, each of them runs."""

import shutil
import sys
from collections.abc import Iterator
from pathlib import Path
from urllib.parse import quote

import pytest

from redis_ha import proc
from redis_ha.cluster.changing import wait
from redis_ha.cluster.reading.client import redis_client
from redis_ha.templates import PROJECT
from redis_ha.wait import wait_until
from tests.suites.support import FILES
from tests.suites.support.local_set import LocalSet, started

pytestmark = [pytest.mark.week, pytest.mark.timeout(1800)]
NETWORK, JOBS, ROUNDS = 203, 8000, 3
PROGRAMS = {
    "Dramatiq": (sys.executable, "../jobs.py", "Dramatiq"),
    "RQ": (sys.executable, "../jobs.py", "RQ"),
    "BullMQ": ("node", "../jobs.mjs"),
}
TABLES = "[redis]\nmin_replicas_max_lag = 30\n"
"""On a busy machine, replicas lag for seconds while the jobs are queued."""


@pytest.fixture(scope="module")
def folder(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Return a folder with the programs and their packages."""
    path = tmp_path_factory.mktemp("queues")
    shutil.copytree(FILES / "queues", path, dirs_exist_ok=True)
    for file in (FILES / "frameworks").glob("package*.json"):
        shutil.copy(file, path)
    locked = ("--require-hashes", "--no-deps", "-r", str(PROJECT / "requirements/frameworks.txt"))
    pip = (sys.executable, "-m", "pip", "install", "--no-compile", "--target=packages")
    proc.run(*pip, *locked, cwd=path, timeout_s=600)
    proc.run("npm", "ci", "--ignore-scripts", "--no-audit", cwd=path, timeout_s=600)
    return path


@pytest.fixture(scope="module")
def nodes(folder: Path) -> Iterator[LocalSet]:
    with started(folder / "queues.toml", NETWORK, TABLES) as running:
        yield running


@pytest.mark.parametrize("number", range(ROUNDS))
@pytest.mark.parametrize("framework", PROGRAMS)
def test_every_job_runs(
    folder: Path, nodes: LocalSet, monkeypatch: pytest.MonkeyPatch, framework: str, number: int
) -> None:
    environment, database = nodes.environment, [*PROGRAMS].index(framework) * ROUNDS + number
    master = environment.node(str(wait.wait_healthy(environment).master))
    place = f"{master.address}:{environment.redis_port(master)}/{database}"
    monkeypatch.setenv("REDIS_URL", f"redis://:{quote(environment.secrets.redis, '')}@{place}")
    monkeypatch.setenv("PYTHONPATH", f"{folder}:{folder}/packages")
    (work := folder / str(database)).mkdir()
    monkeypatch.chdir(work)
    (work / "done").touch()

    def missing() -> int:
        return len({*range(JOBS)} - {*map(int, (work / "done").read_text().split())})

    proc.run(*PROGRAMS[framework], str(JOBS), timeout_s=600)
    with proc.background(*PROGRAMS[framework]):
        monkeypatch.undo()
        wait_until((work / "fetched").exists, what="a job that runs", timeout_s=120)
        with redis_client(environment, master, database=database) as client:
            client.flushdb()
        (work / "open").touch()
        flush = nodes.run("history", "--json").record["deletions"][-1]
        assert (flush["command"], flush["database"]) == ("FLUSHDB", database)
        assert missing() > JOBS * 0.9
        nodes.run("restore", "--without", flush["id"], "--yes")
        wait_until(missing, accept=lambda count: not count, what="all jobs", timeout_s=900)
