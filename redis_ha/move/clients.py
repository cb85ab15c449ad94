"""The clients of the source that the set's firewall would not admit."""

from ipaddress import ip_network

from redis_ha.cluster.reading.client import client_address, is_client
from redis_ha.errors import ServerRefused
from redis_ha.inventory.access import Access
from redis_ha.move.source import Source
from redis_ha.nodes import LOOPBACK
from redis_ha.nodes.environment import Environment
from redis_ha.provision.access import firewall

UNKNOWN = "any address outside the inventory (the source does not list its clients)"


def locked_out(environment: Environment, source: Source) -> set[str]:
    """Return their addresses. This machine does not count, because operators are admitted."""
    if not (networks := environment.topology.table(Access).allow_from):
        return set()
    try:
        with source.connect() as client:
            entries = client.client_list()
            own = client_address({"addr": str(client.client_info()["addr"])})
    except ServerRefused:
        return {UNKNOWN}
    addresses = {client_address(entry) for entry in entries if is_client(entry)} - {own}
    local = {LOOPBACK, "::1", ""}
    machines = {source.address.host if address in local else address for address in addresses}
    nodes = (ip_network(spec.address) for spec in environment.topology.nodes if spec.address)
    return firewall.not_admitted(machines, [*networks, *nodes])
