"""Measure the processor time that the proxy and Redis spend on a request."""

from dataclasses import dataclass
from statistics import median

from redis_ha.cluster.judging import health
from redis_ha.cluster.reading import query
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.operations import benchmark
from redis_ha.optional.proxy import service as proxy_service
from redis_ha.optional.proxy.role import Proxy

ROUNDS = 3
TICK_US = 10_000
"""The unit of the times in /proc."""
LOADS = {
    "SET": (50_000, ("-t", "set", "-c", "20")),
    "GET": (50_000, ("-t", "get", "-c", "20")),
    "connect": (4_000, ("-t", "get", "-c", "1", "-k", "0")),
}
"""The number of requests and the options of each test. `connect` includes AUTH and GET."""


@dataclass(frozen=True)
class Overhead:
    """The processor time for one request: of the proxy, of Redis behind it, and of Redis alone."""

    test: str
    proxy_us: int
    redis_us: int
    direct_us: int


def cpu_us(node: Node, role: str) -> int:
    """Return the processor time of a role's process."""
    (process,) = node.processes.of(role)
    stat = node.run("cat", f"/proc/{node.units.pid(process.name)}/stat").stdout
    user, system = stat.rpartition(")")[2].split()[11:13]
    return (int(user) + int(system)) * TICK_US


def measure(environment: Environment) -> list[Overhead]:
    """Return the medians of each test."""
    master = environment.node(health.require_master(query.read_snapshot(environment)))
    (node,) = environment.nodes_with("proxy")
    benchmark.require_tool(node)
    direct = (master.address, environment.topology.redis.port)
    proxy = (proxy_service.address(node), environment.topology.table(Proxy).port)

    def costs_us(test: str, address: str, port: int) -> tuple[float, float]:
        count, options = LOADS[test]
        proxy_us, redis_us = cpu_us(node, "proxy"), cpu_us(master, "redis")
        target = ("-h", address, "-p", str(port), *login)
        node.run("redis-benchmark", *target, "--csv", "-n", str(count), *options, timeout_s=300)
        proxy_us, redis_us = cpu_us(node, "proxy") - proxy_us, cpu_us(master, "redis") - redis_us
        return proxy_us / count, redis_us / count

    def overhead(test: str) -> Overhead:
        rounds = [(*costs_us(test, *proxy), costs_us(test, *direct)[1]) for _ in range(ROUNDS)]
        return Overhead(test, *(round(median(times)) for times in zip(*rounds, strict=True)))

    with benchmark.temporary_user(environment, master) as login:
        return [*map(overhead, LOADS)]
