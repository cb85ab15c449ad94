"""Redis waits for each VPN, except for a tunnel that it certainly does not need."""

from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from redis_ha.proc import Result
from redis_ha.provision import vpns

ADDRESS = "5: wg0    inet {}/24 scope global wg0\\       valid_lft forever\n"
ROUTE = "192.0.2.12 dev {} src 192.0.2.11 uid 1000 \\    cache\n"
CASES = {
    "unused": (0, ADDRESS.format("198.51.100.1") + ROUTE.format("eth0"), False),
    "has the address": (0, ADDRESS.format("192.0.2.11") + ROUTE.format("eth0"), True),
    "has a route": (0, ADDRESS.format("198.51.100.1") + ROUTE.format("wg0"), True),
    "is down": (0, ROUTE.format("eth0"), True),
    "a route is unknown": (1, ADDRESS.format("198.51.100.1"), True),
}


@pytest.mark.parametrize(("status", "output", "is_needed"), CASES.values(), ids=CASES)
def test_wireguard_is_left_out_only_with_proof(status, output, is_needed):
    node, peer = Mock(address="192.0.2.11"), Mock(address="192.0.2.12")
    node.run.return_value = Result((), 0, "wg-quick@wg0.service\nopenvpn@office.service\n")
    node.feed.return_value = Result((), status, output)
    units = vpns.units(SimpleNamespace(nodes={"redis1": node, "redis2": peer}), node)
    assert ("wg-quick@wg0.service" in units) is is_needed
    assert "openvpn@office.service" in units
