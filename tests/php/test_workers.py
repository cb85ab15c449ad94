"""The queue worker of docs/frameworks.md, during a restart of Redis."""

import os
import re
import subprocess
from pathlib import Path

import redis

from redis_ha.templates import PROJECT
from redis_ha.wait import wait_until
from tests.php.servers import ADDRESS, TIMEOUT_S, Pair

EXAMPLE = re.compile(r"```php\n(function connected.*?)```", re.DOTALL)
WORK = "function work(string $job): void { file_put_contents(getenv('DONE'), $job, FILE_APPEND); }"


def test_the_worker_continues_after_a_restart_of_redis(pair: Pair, tmp_path: Path) -> None:
    match = EXAMPLE.search((PROJECT / "docs/frameworks.md").read_text())
    assert match
    worker, output = tmp_path / "worker.php", tmp_path / "done"
    worker.write_text(f"<?php\n{WORK}\n{match[1]}")
    output.touch()
    place = {"REDIS_HOST": ADDRESS, "REDIS_PORT": str(pair.master.port)}
    login = {"REDIS_USERNAME": "default", "REDIS_PASSWORD": pair.master.password}
    env = os.environ | place | login | {"DONE": str(output)}
    with subprocess.Popen(("php", str(worker)), env=env) as process:
        try:
            run_job(pair, output, "first")
            pair.master.stop()
            pair.master.start()
            run_job(pair, output, "second")
        finally:
            process.kill()


def run_job(pair: Pair, output: Path, job: str) -> None:
    """Give the worker a job, and wait for its output."""
    master = pair.master
    with redis.Redis(host=ADDRESS, port=master.port, password=master.password) as client:
        client.lpush("jobs", job)
    wait_until(
        lambda: job in output.read_text(), what=f"the {job} job is done", timeout_s=TIMEOUT_S
    )
