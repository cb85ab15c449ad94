"""Measure the everyday commands beside the last release, under an ordinary client behind the proxy.

Each release has a set of local nodes with its default settings, and only one of them runs at a
time. They take turns, and the table has the medians. The last release needs HAProxy.

    .venv/bin/python -m benchmarks.release --megabytes 20 2000 --rounds 3
"""

import argparse
import random
import shlex
from collections import defaultdict
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from dataclasses import dataclass
from functools import partial
from itertools import count, pairwise
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory
from threading import Event

import redis
from rich.console import Console
from rich.table import Table

from benchmarks.size import COMMAND_S, WRITE_S, duration_s
from redis_ha import proc
from redis_ha.places import PROJECT
from redis_ha.wait import now_s, wait_until
from tests import earlier_releases

INVENTORY = """
redis.maxmemory = "{limit}mb"
local.network = "127.0.{network}.0/24"
nodes = [
    {{ name = "redis1", host = 11, roles = ["redis"], sentinels = [26379] }},
    {{ name = "redis2", host = 12, roles = ["redis"], sentinels = [26379] }},
    {{ name = "redis3", host = 13, roles = ["redis"], sentinels = [26379] }},
    {{ name = "app1", host = 21, roles = ["proxy"] }},
]
"""
BATCH = 500
Samples = dict[str, list[float]]


@dataclass(frozen=True)
class Release:
    """A checkout, and the inventory of its set."""

    checkout: Path
    inventory: Path

    def run(self, *words: str) -> str:
        """Run a task as an operator would; return its output."""
        options = ("--inventory", str(self.inventory), "--provider", "local")
        return proc.run(f"{self.checkout}/inv", *words, *options, timeout_s=COMMAND_S).stdout

    def url(self) -> str:
        """Return the proxy's URL with the login of an application."""
        site = ("--site", "benchmark") if "--site" in self.run("connect", "--help") else ()
        words = shlex.split(self.run("connect", "env", *site), comments=True)
        return next(word.partition("=")[2] for word in words if word.startswith("REDIS_URL="))


def main() -> None:
    """Print a table for each size."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--megabytes", type=int, nargs="+", default=[20, 2000])
    parser.add_argument("--rounds", type=int, default=3)
    options = parser.parse_args()
    with TemporaryDirectory() as name:
        folder = Path(name)
        last = earlier_releases.check_out(earlier_releases.LAST, folder / "last")
        releases = [
            Release(checkout, folder / f"benchmark-release-{number}.toml")
            for number, checkout in enumerate((last, PROJECT))
        ]
        for megabytes in options.megabytes:
            print_table(f"{megabytes} MB", *compare(releases, megabytes, options.rounds))


def compare(releases: list[Release], megabytes: int, rounds: int) -> list[Samples]:
    """Fill a set of each release, and return the times of its steps."""
    samples: list[Samples] = [defaultdict(list) for _ in releases]
    with ExitStack() as stack:
        for network, release in enumerate(releases, 244):
            text = INVENTORY.format(limit=2 * megabytes + 100, network=network)
            release.inventory.write_text(text)
            stack.callback(release.run, "down", "--purge")
            release.run("up")
            fill(release.url(), megabytes * 10**6)
            release.run("down")
        for _ in range(rounds):
            for release, times in zip(releases, samples, strict=True):
                for step, seconds in steps(release):
                    times[step].append(seconds)
    return samples


def fill(url: str, size: int) -> None:
    """Write the pages, sessions and tags of a site until they take this memory."""
    generator = random.Random(size)  # noqa: S311 - both releases get the same data
    with redis.Redis.from_url(url, socket_timeout=60) as client:
        for first in count(0, BATCH):
            pipeline = client.pipeline(transaction=False)
            for number in range(first, first + BATCH):
                page = generator.randbytes(int(generator.lognormvariate(6, 1))).hex()
                pipeline.set(f"page:{number}", page * 2, ex=86400)
                pipeline.hset(f"session:{number}", mapping={"user": number, "cart": page[:60]})
                pipeline.sadd(f"tag:{generator.randrange(5000)}", number)
            pipeline.execute_command("WAIT", 2, 2000)
            pipeline.execute()
            if client.info("memory")["used_memory"] >= size:
                return


def steps(release: Release) -> Iterator[tuple[str, float]]:
    """Start the set, yield the time of each step and of its longest pause, and stop the set."""
    yield "up after down", duration_s(partial(release.run, "up"))
    url = release.url()
    with TemporaryDirectory() as folder:
        commands = {
            "status": lambda: release.run("status"),
            "switchover": lambda: release.run("switchover"),
            "backup": lambda: release.run("backup", "--to", folder),
            "restore": lambda: release.run("restore", str(*Path(folder).glob("*.rdb")), "--yes"),
        }
        for name, command in commands.items():
            wait_until(lambda: is_idle(url), what="no rewrite or sync", timeout_s=COMMAND_S)
            total_s, pause_s = measure(url, command)
            yield name, total_s
            yield f"{name}: longest pause", pause_s
    release.run("down")


def is_idle(url: str) -> bool:
    """Return whether the master has both replicas, and no child process."""
    with suppress(redis.RedisError), redis.Redis.from_url(url) as client:
        info = client.info()
        states = [info.get(f"slave{number}", {}).get("state") for number in range(2)]
        is_saving = info["aof_rewrite_in_progress"] or info["rdb_bgsave_in_progress"]
        return states == ["online", "online"] and not is_saving
    return False


def measure(url: str, command: Callable[[], object]) -> tuple[float, float]:
    """Return the time of a command, and the longest pause of a writer."""
    is_done = Event()
    with ThreadPoolExecutor() as pool:
        pause = pool.submit(longest_pause_s, url, is_done)
        try:
            total_s = duration_s(command)
        finally:
            is_done.set()
    return total_s, pause.result()


def longest_pause_s(url: str, is_done: Event) -> float:
    """Write without `WAIT`; return the longest time without an acknowledged write."""
    times_s = [now_s()]
    with redis.Redis.from_url(url) as client:
        while not is_done.wait(WRITE_S):
            with suppress(redis.RedisError):
                client.incr("writes")
                times_s.append(now_s())
    return max(after - before for before, after in pairwise([*times_s, now_s()]))


def print_table(title: str, last: Samples, now: Samples) -> None:
    """Print the medians in seconds, and their ratio."""
    table = Table("", earlier_releases.LAST, "now", "ratio", title=title, box=None)
    for step in now:
        before, after = median(last[step]), median(now[step])
        table.add_row(step, *(f"{value:.2f}" for value in (before, after, after / before)))
    Console().print(table)


if __name__ == "__main__":
    main()
