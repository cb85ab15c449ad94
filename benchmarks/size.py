"""Measure the everyday commands with real data of several sizes, on local nodes under a writer.

"Servers" is the time in which any server loads, saves or syncs data, the temporary server of a
backup or a restore included. The nodes run the first `redis-server` on PATH, and need about six
times the size in memory.

    .venv/bin/python -m benchmarks.size --megabytes 200 2000
"""

import argparse
import os
import sys
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from itertools import count, cycle, pairwise
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory
from threading import Event

import redis
from rich.console import Console
from rich.table import Table

from redis_ha import proc
from redis_ha.backup import trial
from redis_ha.cluster.changing import wait
from redis_ha.cluster.reading import phases, query
from redis_ha.cluster.reading.client import redis_client, with_long_timeout
from redis_ha.errors import RedisHaError
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment, opened
from redis_ha.providers.local import find_server
from redis_ha.wait import now_s

INVENTORY = """
extends = "default"
without = ["web1"]
local.network = "127.0.243.0/24"
redis.maxmemory = "{limit}mb"
"""
BATCH = 2000
WRITE_S, SAMPLE_S, COMMAND_S = 0.01, 0.25, 3600


@dataclass(frozen=True)
class Timing:
    """The duration of a step, the servers' part of it, and the longest pause of writes."""

    total_s: float
    servers_s: float = 0
    pause_s: float = 0

    @property
    def cells(self) -> list[str]:
        ratio = self.servers_s and self.total_s / self.servers_s
        values = self.total_s, self.servers_s, ratio, self.pause_s
        return [f"{value:.2f}" if value else "" for value in values]


def main() -> None:
    """Print a table for each size."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--megabytes", type=int, nargs="+", default=[200, 2000])
    for megabytes in parser.parse_args().megabytes:
        title = f"{megabytes} MB on {find_server()[1]}"
        table = Table("", "takes, s", "servers, s", "ratio", "pause, s", title=title, box=None)
        with TemporaryDirectory() as folder:
            inventory = Path(folder, "benchmark-size.toml")
            inventory.write_text(INVENTORY.format(limit=2 * megabytes + 100))
            try:
                for name, timing in steps(inventory, megabytes * 10**6):
                    table.add_row(name, *timing.cells)
            finally:
                Console().print(table)
                run(inventory, "down", "--purge")


def run(inventory: Path, *words: str) -> None:
    """Run a task as an operator would."""
    options = ("--inventory", str(inventory), "--provider", "local")
    proc.run(sys.executable, "-m", "redis_ha", *words, *options, timeout_s=COMMAND_S)


def steps(inventory: Path, size: int) -> Iterator[tuple[str, Timing]]:
    """Start and fill a set, and measure each step."""
    inv = partial(run, inventory)
    inv("up")
    with opened(str(inventory), "local") as environment:
        measured = partial(measure, environment)
        fill(environment, size)
        settle(environment)
        yield "status", Timing(median(duration_s(partial(inv, "status")) for _ in range(7)))
        yield "crash", measured(partial(crash, environment))
        yield "switchover", measured(partial(inv, "switchover"))
        yield "rolling restart", measured(partial(inv, "restart", "--rolling"))
        inv("down")
        yield "cold start", measured(partial(inv, "up"))
        backup = measured(partial(inv, "backup", "--to", str(inventory.parent)))
        (file,) = inventory.parent.glob("*.rdb")
        check_s = duration_s(partial(trial.load_here, file, 16))
        yield "backup", Timing(backup.total_s, backup.servers_s + check_s, backup.pause_s)
        restore = measured(partial(inv, "restore", str(file), "--yes"))
        check_s += backup.servers_s  # this temporary server also saves a snapshot
        yield "restore", Timing(restore.total_s, restore.servers_s + check_s, restore.pause_s)


def master_of(environment: Environment) -> Node:
    """Return the master, once the set is healthy."""
    return environment.node(str(wait.wait_healthy(environment).master))


def fill(environment: Environment, size: int) -> None:
    """Write keys of about 500 bytes that compress to a fifth, until they take this memory."""
    with redis_client(with_long_timeout(environment), master_of(environment)) as client:
        for first in count(0, BATCH):
            client.mset({f"key:{first + at}": os.urandom(80) * 5 for at in range(BATCH)})
            client.wait(2, 2000)
            if client.info("memory")["used_memory"] >= size:
                return


def crash(environment: Environment) -> None:
    """Kill the master, start it again after the failover, and wait until it is in sync."""
    master = master_of(environment)
    master.units.hold("redis")
    master.units.kill("redis")
    wait.require(environment, lambda state: state.master not in (None, master.name), "a failover")
    master.units.start("redis")
    wait.wait_healthy(environment)


def settle(environment: Environment) -> None:
    """Wait until the servers have recovered from the previous step."""
    wait.wait_settled(environment)
    wait.require(environment, lambda snapshot: not [*phases.of_set(snapshot)], "idle servers")


def duration_s(action: Callable[[], object]) -> float:
    """Return the time that an action takes."""
    start_s = now_s()
    action()
    return now_s() - start_s


def measure(environment: Environment, action: Callable[[], None]) -> Timing:
    """Run an action while one client writes, and another watches the servers."""
    is_done = Event()
    with ThreadPoolExecutor() as pool:
        busy = pool.submit(busy_s, environment, is_done)
        pause = pool.submit(longest_pause_s, environment, is_done)
        try:
            total_s = duration_s(action)
        finally:
            is_done.set()
    settle(environment)
    return Timing(total_s, busy.result(), pause.result())


def busy_s(environment: Environment, is_done: Event) -> float:
    """Return how long any server works on its data. A rewrite counts only if a sync awaits it."""
    total_s, last_s = 0.0, now_s()
    while not is_done.wait(SAMPLE_S):
        current = {item.phase for item in phases.of_set(query.read_snapshot(environment))}
        if current - {phases.REWRITING}:
            total_s += now_s() - last_s
        last_s = now_s()
    return total_s


def longest_pause_s(environment: Environment, is_done: Event) -> float:
    """Write to whichever node accepts it; return the longest time without a confirmed write."""
    times_s, nodes = [now_s()], cycle(environment.redis_nodes)
    while not is_done.wait(WRITE_S):
        with (
            suppress(RedisHaError),
            redis_client(environment, next(nodes), name=None) as client,
            suppress(redis.RedisError),  # `redis_client` would spend 0.4 s on finding the cause
        ):
            while not is_done.is_set():
                if client.incr("writes") and client.wait(1, 100):
                    times_s.append(now_s())
                is_done.wait(WRITE_S)
    return max(after - before for before, after in pairwise([*times_s, now_s()]))


if __name__ == "__main__":
    main()
