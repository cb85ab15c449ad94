"""The clients of a source that the firewall would lock out."""

from contextlib import nullcontext
from types import SimpleNamespace

import pytest

from redis_ha import inventory
from redis_ha.inventory.access import Access
from redis_ha.move import clients
from redis_ha.move.source import SourceAddress

OPERATOR = "198.51.100.1"


def locked_out(topology, *addresses):
    entries = [{"addr": f"{one}:4000", "name": "", "flags": "N"} for one in (OPERATOR, *addresses)]
    client = SimpleNamespace(client_list=lambda: entries, client_info=lambda: entries[0])
    source = SimpleNamespace(
        address=SourceAddress.parse("redis://198.51.100.5"), connect=lambda: nullcontext(client)
    )
    return clients.locked_out(SimpleNamespace(topology=topology), source)


@pytest.mark.parametrize(
    ("address", "expected"),
    [("192.0.2.21", set()), ("192.0.2.99", {"192.0.2.99"}), ("127.0.0.1", {"198.51.100.5"})],
)
def test_template_admits_only_the_nodes_and_the_operator(address, expected):
    topology = inventory.load("production.example")
    assert locked_out(topology, address) == expected
    assert locked_out(topology.with_tables(Access()), address) == set()
