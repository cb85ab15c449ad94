"""A slower network for local nodes: nftables sends new connections through a relay that waits."""

from collections.abc import Iterator
from contextlib import contextmanager

from redis_ha.cluster.reading.client import all_servers
from redis_ha.nodes.environment import Environment
from tests.relay import relays
from tests.suites.support.lost_machine import nftables

OFFSET = 10_000
"""A relay has a port this much above that of its server, and is lost together with it."""
RULES = """
chain output {{
    type nat hook output priority -100;
    ip saddr 127.0.0.1 tcp flags syn dnat to ip daddr . tcp dport map {{ {routes} }}
}}
"""


@contextmanager
def delayed(environment: Environment, round_trip_s: float) -> Iterator[None]:
    """Add time to each round trip of all new connections to Redis and the Sentinels."""
    places = [(server.node.address, server.port) for server in all_servers(environment)]
    routes = ", ".join(f"{host} . {port} : {host} . {port + OFFSET}" for host, port in places)
    targets = {(host, port + OFFSET): (host, port) for host, port in places}
    with (
        relays(targets, round_trip_s / 2),
        nftables("slow", places[0][0], RULES.format(routes=routes)),
    ):
        yield
