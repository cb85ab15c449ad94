"""Measure what the guard and the history cost in write throughput, on local nodes.

Three sets run side by side: one whose guards are stopped, one as shipped, and one with history.
redis-benchmark writes to each in turn. The ratios are the medians of those within each round.

    .venv/bin/python -m benchmarks.guard --rounds 60
"""

import argparse
import random
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from statistics import median, quantiles
from tempfile import TemporaryDirectory

from rich.console import Console
from rich.table import Table

from redis_ha.cluster.reading.client import redis_client
from redis_ha.guard import durability
from redis_ha.nodes.environment import opened
from redis_ha.operations import benchmark, lifecycle
from redis_ha.provision.request import ProvisionRequest
from redis_ha.provision.scripts import ScriptRun
from redis_ha.roles import guard

WITHOUT, SHIPPED, HISTORY = "no-guard", "guard", "history"
PAIRS = ((SHIPPED, WITHOUT), (HISTORY, SHIPPED))
INVENTORY = """
extends = "default"
without = ["web1"]
local.network = "127.0.{network}.0/24"
backup.history_hours = {hours}
"""
WRITES = ("-t", "set", "-c", "50", "-n", "40000", "--csv")


def main() -> None:
    """Measure the sets in a random order in each round, and print the ratios."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=60)
    count = parser.parse_args().rounds
    with TemporaryDirectory() as folder, ExitStack() as stack:
        names = (WITHOUT, SHIPPED, HISTORY)
        sets = [
            (name, stack.enter_context(running(Path(folder), name, network)))
            for network, name in enumerate(names, 240)
        ]
        orders = (random.sample(sets, len(sets)) for _ in range(count))
        rounds = [{name: measure() for name, measure in order} for order in orders]
    table = Table("", "SET per second", "ratio", "quartiles", title=f"{count} rounds", box=None)
    for one, other in PAIRS:
        low, middle, high = quantiles(rates[one] / rates[other] for rates in rounds)
        rate = median(rates[one] for rates in rounds)
        table.add_row(f"{one} / {other}", f"{rate:,.0f}", f"{middle:.3f}", f"{low:.2f}, {high:.2f}")
    Console().print(table)


@contextmanager
def running(folder: Path, name: str, network: int) -> Iterator[Callable[[], float]]:
    """Start a set; yield a function that returns its writes per second."""
    inventory = folder / f"benchmark-{name}.toml"
    inventory.write_text(INVENTORY.format(network=network, hours=int(name == HISTORY)))
    with opened(str(inventory), "local") as environment, ExitStack() as stack:
        stack.callback(lifecycle.down, environment, "purge")
        result = lifecycle.up(
            ScriptRun.for_servers(
                environment, lambda _: None, request=ProvisionRequest(confirm=bool)
            ),
            only_required=True,
        )
        master = environment.node(str(result.snapshot.master))
        if name == WITHOUT:
            for node in environment.redis_nodes:
                node.units.hold(guard.NAME)
                node.units.kill(guard.NAME)
                # A guard would soon set these. A new set's master still syncs each write.
                sync = durability.EVERYSEC if node.name == master.name else durability.ALWAYS
                with redis_client(environment, node) as client:
                    client.config_set("appendfsync", sync)
        login = stack.enter_context(benchmark.temporary_user(environment, master))

        def measure() -> float:
            output = master.run("redis-benchmark", "-h", master.address, *login, *WRITES).stdout
            return benchmark.parse_output(name, output)[0].per_second

        yield measure


if __name__ == "__main__":
    main()
