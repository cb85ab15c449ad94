import re
from ipaddress import IPv4Network, IPv6Network, ip_network
from pathlib import Path

import pytest

from redis_ha import inventory
from redis_ha.errors import InventoryError
from redis_ha.inventory import Inventory, NodeSpec
from redis_ha.inventory.access import Access
from redis_ha.inventory.networks import Network, placeholder_address, without_address
from redis_ha.providers.docker import DockerProvider
from redis_ha.providers.local import LocalProvider
from tests.unit.inventory.files import FINE, written


def node(host: int) -> NodeSpec:
    return NodeSpec(name=f"redis{host}", host=host, roles=("redis",))


@pytest.mark.parametrize(
    ("network", "last"),
    [
        (IPv4Network("10.0.0.0/24"), 254),
        (IPv4Network("10.0.0.0/23"), 510),
        (IPv6Network("fd00::/120"), 255),
    ],
)
def test_last_address_of_a_network_is_usable(network: Network, last: int) -> None:
    assert [*map(str, without_address("x.network", network, [node(last)]))] == []
    assert [*map(str, without_address("x.network", network, [node(last), node(last + 1)]))] == [
        f"x.network: {network} has no host {last + 1} for redis{last + 1}, at most {last}"
    ]


def wide(folder: Path, number: int, more: str = "") -> Inventory:
    """Return an inventory whose first node has a number that no /24 has."""
    return inventory.load(written(folder, FINE.replace("host = 11", f"host = {number}") + more))


def test_host_number_above_254_needs_a_wider_network(tmp_path: Path) -> None:
    topology = wide(tmp_path, 300, '[local]\nnetwork = "127.1.0.0/16"\n')
    local = next(iter(LocalProvider(topology)._addresses().values()))
    assert local == "127.1.1.44"
    taken = DockerProvider(topology)._subnet
    assert taken.prefixlen == 23
    assert DockerProvider(topology)._address(topology.nodes[0]) == str(taken[300])


def test_network_that_is_too_small_is_refused(tmp_path: Path) -> None:
    with pytest.raises(InventoryError, match=r"local\.network: 127\.0\.0\.0/24 has no host 300"):
        wide(tmp_path, 300)


@pytest.mark.parametrize("key", ["docker.subnet", "local.network", "vagrant.network"])
def test_ipv6_network_is_refused(key: str, tmp_path: Path) -> None:
    table, _, name = key.partition(".")
    words = f"{key}: nodes of this provider have IPv4 addresses only, not `fd00::/64`"
    with pytest.raises(InventoryError, match=re.escape(words)):
        inventory.load(written(tmp_path, f'{FINE}\n[{table}]\n{name} = "fd00::/64"\n'))


def test_placeholder_addresses_are_unique() -> None:
    assert len({placeholder_address(node(host)) for host in (2, 11, 254, 255, 300, 70000)}) == 6


@pytest.mark.parametrize("network", ["127.3.0.0/16", "224.0.0.0/16", "240.1.0.0/16", "0.0.0.0/16"])
@pytest.mark.parametrize("key", ["docker.subnet", "vagrant.network"])
def test_reserved_network_is_refused(key: str, network: str, tmp_path: Path) -> None:
    table, _, name = key.partition(".")
    text = f'{FINE}\n[{table}]\n{name} = "{network}"\n'
    with pytest.raises(InventoryError, match=f"{key}: {network} is reserved; use a private"):
        inventory.load(written(tmp_path, text))


@pytest.mark.parametrize("network", ["10.0.0.0/24", "192.0.2.7", "fd00::/64", "0.0.0.0/0"])
def test_allowed_network_can_be_of_both_versions(network: str, tmp_path: Path) -> None:
    loaded = inventory.load(written(tmp_path, f'{FINE}\n[access]\nallow_from = ["{network}"]\n'))
    assert loaded.table(Access).allow_from == (ip_network(network),)


@pytest.mark.parametrize(
    ("network", "message"),
    [
        ("10.0.0.7/24", "takes the first address of a network: `10.0.0.0/24`, not `10.0.0.7/24`"),
        ("fe80::1%eth0", "takes a network such as `10.0.0.0/24` or `fd00::/64`, not `fe80"),
        ("office", "takes a network such as `10.0.0.0/24` or `fd00::/64`, not `office`"),
    ],
)
def test_allowed_network_is_checked(network: str, message: str, tmp_path: Path) -> None:
    with pytest.raises(InventoryError, match=re.escape(f"access.allow_from[0]: {message}")):
        inventory.load(written(tmp_path, f'{FINE}\n[access]\nallow_from = ["{network}"]\n'))
