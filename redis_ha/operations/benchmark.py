"""Compare the throughput of the provisioned master with the vendor's default configuration.

Two servers run with the defaults: one standalone, and one with as many replicas as the master, on
the same nodes. The first shows what the whole environment costs, the second what its configuration
costs. redis-benchmark runs on the master's node and alternates between the servers, so that other
load on the machine affects them equally.
"""

import csv
import io
import secrets
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import asdict, dataclass
from statistics import median
from typing import Any

from redis_ha.cluster.judging import health
from redis_ha.cluster.reading import query
from redis_ha.cluster.reading.client import redis_client, send
from redis_ha.errors import RedisHaError
from redis_ha.nodes import Node, uploaded
from redis_ha.nodes.environment import Environment
from redis_ha.nodes.tls import NODE_CA

TESTS = ("SET", "GET")
SERVERS = ("master", "vendor", "replicated")
REQUESTS = 50_000
"""Requests of each kind per run, if that takes no longer than RUN_S."""
PROBE = 2_000
"""The number of requests used to estimate a node's speed, and also the minimum per run."""
RUN_S = 10.0
CLIENTS = 50
ROUNDS = 3
VENDOR_PORT = 6390
REPLICATED_PORT = 6391
ANY_PASSWORD = "none"  # noqa: S105
"""A placeholder: a user with `nopass` accepts any password."""
SCRIPT = "provision/redis/vendor-instance.sh"


@dataclass(frozen=True)
class BenchmarkRun:
    """One run of redis-benchmark against one server; latencies in milliseconds."""

    server: str
    test: str
    per_second: float
    p50_ms: float
    p99_ms: float


@dataclass(frozen=True)
class Medians:
    """The medians of one kind of request on all servers.

    Args:
        spread: the largest relative deviation of a round from its server's median. Smaller
            differences between servers are noise.
    """

    test: str
    master: BenchmarkRun
    vendor: BenchmarkRun
    replicated: BenchmarkRun
    spread: float

    @property
    def ratio(self) -> float:
        """Return the throughput relative to the vendor configuration without replicas."""
        return self.master.per_second / self.vendor.per_second

    @property
    def replicated_ratio(self) -> float:
        """Return the throughput relative to the vendor configuration with as many replicas."""
        return self.master.per_second / self.replicated.per_second

    def as_json(self) -> dict[str, Any]:
        """Return the comparison for the record."""
        shares = {name: getattr(self, name) for name in ("ratio", "replicated_ratio", "spread")}
        return {**asdict(self), **{name: round(value, 3) for name, value in shares.items()}}


@dataclass(frozen=True)
class BenchmarkReport:
    """The result of one benchmark run."""

    provider: str
    master: str
    requests: int
    comparisons: tuple[Medians, ...]

    def as_json(self) -> dict[str, Any]:
        """Return the record."""
        return {
            "provider": self.provider,
            "master": self.master,
            "requests": self.requests,
            "clients": CLIENTS,
            "rounds": ROUNDS,
            "tests": [medians.as_json() for medians in self.comparisons],
        }


OnSample = Callable[[BenchmarkRun], object]


def run_benchmark(
    environment: Environment, on_sample: OnSample = lambda _: None
) -> BenchmarkReport:
    """Measure the master and the vendor configuration in turn.

    Raises:
        CheckFailed: there is no master.
        RedisHaError: redis-benchmark is not installed on the master's node.
    """
    snapshot = query.read_snapshot(environment)
    node = environment.node(health.require_master(snapshot))
    require_tool(node)
    tls = ("--tls", "--cacert", node.path(NODE_CA)) if environment.tls.is_used else ()
    replicas = [environment.node(view.name) for view in snapshot.replicas]
    samples: list[BenchmarkRun] = []
    with (
        temporary_user(environment, node) as login,
        _vendor_server(node, VENDOR_PORT, []),
        _vendor_server(node, REPLICATED_PORT, replicas),
    ):
        servers = {
            "vendor": (VENDOR_PORT, ()),
            "replicated": (REPLICATED_PORT, ()),
            "master": (environment.topology.redis.port, (*login, *tls)),
        }
        requests = request_count(_measure(node, "vendor", VENDOR_PORT, (), PROBE))
        for _ in range(ROUNDS):
            for server, (port, flags) in servers.items():
                for sample in _measure(node, server, port, flags, requests):
                    on_sample(sample)
                    samples.append(sample)
    return BenchmarkReport(
        environment.choice.name, node.name, requests, tuple(compare_servers(samples))
    )


def request_count(probe: list[BenchmarkRun]) -> int:
    """Return the number of requests per run: at most what the node can handle in RUN_S.

    An emulated machine handles a few hundred per second, a container tens of thousands.
    """
    slowest = min(sample.per_second for sample in probe)
    return min(REQUESTS, max(PROBE, int(slowest * RUN_S)))


def compare_servers(samples: list[BenchmarkRun]) -> list[Medians]:
    """Return the medians of every test for all servers."""
    comparisons = []
    for test in TESTS:
        medians = {server: median_run(samples, server, test) for server in SERVERS}
        deviations = (
            abs(sample.per_second / medians[sample.server].per_second - 1)
            for sample in samples
            if sample.test == test
        )
        comparisons.append(Medians(test, **medians, spread=max(deviations)))
    return comparisons


def parse_output(server: str, text: str) -> list[BenchmarkRun]:
    """Parse the CSV output of redis-benchmark."""
    columns = ("rps", "p50_latency_ms", "p99_latency_ms")
    return [
        BenchmarkRun(server, row["test"], *(float(row[name]) for name in columns))
        for row in csv.DictReader(io.StringIO(text))
    ]


def median_run(samples: list[BenchmarkRun], server: str, test: str) -> BenchmarkRun:
    """Return the medians of one test on one server."""
    runs = [
        (sample.per_second, sample.p50_ms, sample.p99_ms)
        for sample in samples
        if (sample.server, sample.test) == (server, test)
    ]
    return BenchmarkRun(server, test, *map(median, zip(*runs, strict=True)))


def require_tool(node: Node) -> None:
    """Check that redis-benchmark is installed on a node.

    Raises:
        RedisHaError: it is not.
    """
    if not node.run("redis-benchmark", "--version", check=False).ok:
        raise RedisHaError(
            f"{node.name} has no redis-benchmark; it is in the package redis-tools (Debian) "
            "or redis (Enterprise Linux)"
        )


def _measure(
    node: Node, server: str, port: int, login: tuple[str, ...], requests: int
) -> list[BenchmarkRun]:
    result = node.run(
        "redis-benchmark",
        *("-h", node.address, "-p", str(port), *login),
        *("-t", ",".join(TESTS).lower(), "-n", str(requests), "-c", str(CLIENTS), "--csv"),
        timeout_s=300,
    )
    return parse_output(server, result.stdout)


@contextmanager
def temporary_user(environment: Environment, node: Node) -> Iterator[tuple[str, ...]]:
    """Create a user without a password for one run; yield its flags for redis-benchmark.

    redis-benchmark accepts a password only in argv, where others can read it. Instead, the user
    gets a random name, and access only to the commands and keys that redis-benchmark uses.
    """
    user = f"benchmark-{secrets.token_hex(16)}"
    rules = ("reset", "on", "nopass", "~key:*", "+get", "+set", "+ping", "+config|get")
    with redis_client(environment, node) as client:
        send(client, "ACL", "SETUSER", user, *rules)
        try:
            yield ("--user", user, "-a", ANY_PASSWORD)
        finally:
            send(client, "ACL", "DELUSER", user)
            client.unlink("key:__rand_int__")


@contextmanager
def _vendor_server(node: Node, port: int, replicas: list[Node]) -> Iterator[None]:
    """Run a temporary server with the vendor configuration, and its replicas if any."""
    with ExitStack() as stack:
        for server in (node, *replicas):
            script = stack.enter_context(uploaded(server, SCRIPT))
            flags = ("--port", str(port), "--address", server.address, *server.provision_flags())
            replica_of = () if server is node else ("--replica-of", node.address)
            script.run("start", *flags, *replica_of)
            stack.callback(script.run, "stop", *flags)
        yield
