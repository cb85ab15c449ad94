"""Compare connections with TLS to those without, on the master's node of a running environment.

One temporary server has a port of each kind, and redis-benchmark measures them in turn. The table
has the medians of all rounds. The environment needs `access.tls`; its own servers are not measured.

    .venv/bin/python -m benchmarks.tls --provider docker --inventory NAME --rounds 5
"""

import argparse
import csv
import io
from collections.abc import Iterator
from contextlib import contextmanager
from statistics import median

from rich.console import Console
from rich.table import Table

from redis_ha.cluster.reading import query
from redis_ha.nodes import Node
from redis_ha.nodes.environment import opened
from redis_ha.nodes.tls import NODE_CA, NODE_CERTIFICATE
from redis_ha.wait import wait_until

PLAIN, TLS = 17379, 17380
CASES = {
    "SET, 50 connections": ("-t", "set", "-c", "50", "-n", "100000"),
    "GET, 50 connections": ("-t", "get", "-c", "50", "-n", "100000"),
    "GET, a new connection each": ("-t", "get", "-c", "10", "-n", "10000", "-k", "0"),
}
FIGURES = ("rps", "p99_latency_ms")


def main() -> None:
    """Measure all cases in turn, and print a table with the ratios."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--provider", default="docker")
    parser.add_argument("--inventory", default="default")
    parser.add_argument("--rounds", type=int, default=5)
    options = parser.parse_args()
    rows: dict[tuple[str, int], list[tuple[float, ...]]] = {}
    with opened(options.inventory, options.provider) as environment:
        environment.require_up()
        node = environment.node(str(query.read_snapshot(environment).master))
        with server(node):
            for _ in range(options.rounds):
                for case in CASES:
                    for port in (PLAIN, TLS):
                        rows.setdefault((case, port), []).append(measure(node, case, port))
    table = Table(title=f"medians of {options.rounds} rounds", box=None)
    for column in ("", "per second", "with TLS", "ratio", "p99 ms", "with TLS", "ratio"):
        table.add_column(column, justify="right")
    for case in CASES:
        plain, tls = (
            [median(values) for values in zip(*rows[case, port], strict=True)]
            for port in (PLAIN, TLS)
        )
        pairs = (
            (f"{one:,.2f}", f"{two:,.2f}", f"{two / one:.2f}")
            for one, two in zip(plain, tls, strict=True)
        )
        table.add_row(case, *(text for pair in pairs for text in pair))
    Console().print(table)


@contextmanager
def server(node: Node) -> Iterator[None]:
    """Run a Redis without data that has both ports."""
    pair, trusted = node.path(NODE_CERTIFICATE), node.path(NODE_CA)
    node.run(
        *("redis-server", "--port", str(PLAIN), "--tls-port", str(TLS), "--daemonize", "yes"),
        *("--tls-cert-file", pair, "--tls-key-file", pair, "--tls-ca-cert-file", trusted),
        *("--tls-auth-clients", "no", "--bind", "127.0.0.1", "--save", ""),
        sudo=True,
    )
    ping = ("redis-cli", "-p", str(PLAIN), "PING")
    wait_until(lambda: node.run(*ping, check=False).ok, what="the server answers", timeout_s=10)
    try:
        yield
    finally:
        node.run("redis-cli", "-p", str(PLAIN), "SHUTDOWN", "NOSAVE")


def measure(node: Node, case: str, port: int) -> tuple[float, ...]:
    """Return the requests per second and the 99th percentile of the latency."""
    tls = ("--tls", "--cacert", node.path(NODE_CA)) if port == TLS else ()
    output = node.run(
        "redis-benchmark", "-p", str(port), *tls, *CASES[case], "--csv", timeout_s=300
    ).stdout
    (row,) = csv.DictReader(io.StringIO(output))
    return tuple(float(row[name]) for name in FIGURES)


if __name__ == "__main__":
    main()
