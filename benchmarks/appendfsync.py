"""Compare `appendfsync always` with `everysec`, on the servers of a running environment.

All servers get each value in turn, and have that of the inventory again at the end. Each client
confirms its write with `WAIT 1` before it sends the next. The table has the medians of all rounds.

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
from redis_ha.wait import now_s

VALUES = ("everysec", "always")
CLIENTS = (1, 16)
ROUND_S = 1.0


def main() -> None:
    """Measure both values in turn, and print a table."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--provider", default="local")
    parser.add_argument("--inventory", default="default")
    parser.add_argument("--rounds", type=int, default=9)
    options = parser.parse_args()
    rows: dict[tuple[int, str], list[tuple[float, float]]] = defaultdict(list)
    with opened(options.inventory, options.provider) as environment:
        master = environment.node(str(wait.wait_healthy(environment).master))
        try:
            for value in VALUES * options.rounds:
                set_everywhere(environment, value)
                for clients in CLIENTS:
                    rows[clients, value].append(measure(environment, master, clients))
        finally:
            set_everywhere(environment, environment.topology.redis.appendfsync or VALUES[0])
    table = Table("clients", "appendfsync", "writes a second", "median ms", box=None)
    for (clients, value), rounds in sorted(rows.items()):
        rate, latency_s = map(median, zip(*rounds, strict=True))
        table.add_row(str(clients), value, f"{rate:,.0f}", f"{1000 * latency_s:.2f}")
    Console().print(table)


def set_everywhere(environment: Environment, value: str) -> None:
    """Set `appendfsync` in all running servers."""
    for node in environment.redis_nodes:
        with redis_client(environment, node) as client:
            client.config_set("appendfsync", value)


def measure(environment: Environment, master: Node, clients: int) -> tuple[float, float]:
    """Return the confirmed writes per second, and their median duration in seconds."""

    def write(number: int) -> list[float]:
        times_s, end_s = [], now_s() + ROUND_S
        with redis_client(environment, master) as client:
            while (start_s := now_s()) < end_s:
                if set_and_wait(client, f"redis-ha:benchmark:{number}", 1)[1]:
                    times_s.append(now_s() - start_s)
        return times_s

    with ThreadPoolExecutor(clients) as pool:
        times_s = [time_s for times in pool.map(write, range(clients)) for time_s in times]
    return len(times_s) / ROUND_S, median(times_s)


if __name__ == "__main__":
    main()
