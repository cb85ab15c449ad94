"""Measure the throughput of the master directly and through the proxy."""

from dataclasses import asdict, dataclass, replace
from typing import Any

from redis_ha.cluster.judging import health
from redis_ha.cluster.reading import query
from redis_ha.nodes.environment import Environment
from redis_ha.operations import benchmark
from redis_ha.operations.benchmark import BenchmarkRun
from redis_ha.optional.proxy import service as proxy_service
from redis_ha.optional.proxy.role import Proxy

ROUNDS = 3
PERSISTENT = ("-t", "set,get", "-c", "20", "-n", "50000")
RECONNECTING = ("-t", "get", "-c", "1", "-n", "2000", "-k", "0")


@dataclass(frozen=True)
class Overhead:
    """Requests per second, directly and through the proxy."""

    test: str
    direct_per_s: float
    through_per_s: float

    @property
    def share(self) -> float:
        """Return the throughput through the proxy as a share of the direct one."""
        return self.through_per_s / self.direct_per_s

    def as_json(self) -> dict[str, Any]:
        return {**asdict(self), "share": round(self.share, 3)}


def measure(environment: Environment) -> list[Overhead]:
    """Return the overhead of SET and GET, and of a connection with AUTH and GET (`connect`)."""
    master = environment.node(health.require_master(query.read_snapshot(environment)))
    (node,) = environment.nodes_with("proxy")
    benchmark.require_tool(node)
    routes = {
        "direct": (master.address, environment.topology.redis.port),
        "proxy": (proxy_service.address(node), environment.topology.table(Proxy).port),
    }
    runs: list[BenchmarkRun] = []
    with benchmark.temporary_user(environment, master) as login:
        for _ in range(ROUNDS):
            for route, (address, port) in routes.items():
                command = ("redis-benchmark", "-h", address, "-p", str(port), *login, "--csv")
                output = node.run(*command, *PERSISTENT, timeout_s=300).stdout
                runs += benchmark.parse_output(route, output)
                output = node.run(*command, *RECONNECTING, timeout_s=300).stdout
                (connect,) = benchmark.parse_output(route, output)
                runs.append(replace(connect, test="connect"))
    return [
        Overhead(
            test, *(round(benchmark.median_run(runs, route, test).per_second) for route in routes)
        )
        for test in ("SET", "GET", "connect")
    ]
