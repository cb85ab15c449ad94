"""Compare the ways to sync writes, on the servers of a running environment.

The inventory must set `redis.appendfsync`, because otherwise the guards do. The servers get each
pair of values in turn, and have that of the inventory again at the end. Each client confirms its
write with `WAIT 1` before it sends the next, and one more client reads. The table has the medians
of all rounds.

    .venv/bin/python -m benchmarks.appendfsync --provider local --inventory NAME --rounds 9
"""

import argparse
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor
from statistics import median

from rich.console import Console
from rich.table import Table

from redis_ha.cluster.changing import wait
from redis_ha.cluster.reading.client import redis_client
from redis_ha.drill.clients import set_and_wait
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment, opened
from redis_ha.wait import now_s, pause_until

VALUES = {
    "everysec": ("everysec", "everysec"),
    "default": ("everysec", "always"),
    "always": ("always", "always"),
}
"""The values of the master and of the replicas."""
CLIENTS = (1, 16)
ROUND_S, READ_S = 1.0, 0.013


def main() -> None:
    """Measure the values in turn, and print a table."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--provider", default="local")
    parser.add_argument("--inventory", default="default")
    parser.add_argument("--rounds", type=int, default=9)
    options = parser.parse_args()
    rows: dict[tuple[int, str], list[tuple[float, ...]]] = defaultdict(list)
    with opened(options.inventory, options.provider) as environment:
        if not (own := environment.topology.redis.appendfsync):
            parser.error("the inventory must set redis.appendfsync")
        master = environment.node(str(wait.wait_healthy(environment).master))
        try:
            for name in [*VALUES] * options.rounds:
                set_values(environment, master, *VALUES[name])
                for clients in CLIENTS:
                    rows[clients, name].append(measure(environment, master, clients))
        finally:
            set_values(environment, master, own, own)
    table = Table("clients", "appendfsync", "writes a second", "write ms", "read ms", box=None)
    for (clients, name), rounds in sorted(rows.items()):
        rate, *times_s = map(median, zip(*rounds, strict=True))
        times = (f"{1000 * time_s:.2f}" for time_s in times_s)
        table.add_row(str(clients), name, f"{rate:,.0f}", *times)
    Console().print(table)


def set_values(environment: Environment, master: Node, on_master: str, on_replicas: str) -> None:
    """Set `appendfsync` in all running servers."""
    for node in environment.redis_nodes:
        with redis_client(environment, node) as client:
            client.config_set("appendfsync", on_master if node is master else on_replicas)


def measure(environment: Environment, master: Node, clients: int) -> tuple[float, ...]:
    """Return the confirmed writes per second, and the median seconds of a write and of a read."""

    def write(number: int) -> list[float]:
        times_s, end_s = [], now_s() + ROUND_S
        with redis_client(environment, master) as client:
            while (start_s := now_s()) < end_s:
                if set_and_wait(client, f"redis-ha:benchmark:{number}", 1)[1]:
                    times_s.append(now_s() - start_s)
        return times_s

    def read() -> list[float]:
        times_s, end_s = [], now_s() + ROUND_S
        with redis_client(environment, master) as client:
            while (start_s := now_s()) < end_s:
                client.get("redis-ha:benchmark:0")
                times_s.append(now_s() - start_s)
                pause_until(start_s + READ_S)
        return times_s

    with ThreadPoolExecutor(clients + 1) as pool:
        reads = pool.submit(read)
        times_s = [time_s for times in pool.map(write, range(clients)) for time_s in times]
    return len(times_s) / ROUND_S, median(times_s), median(reads.result())


if __name__ == "__main__":
    main()
