"""On nodes with firewalld, a policy of it limits who reaches Redis, and nothing else changes."""

from collections.abc import Iterator
from ipaddress import ip_network

import pytest

from redis_ha.cluster.changing import wait
from redis_ha.doctor.firewall import firewall_checks
from redis_ha.inventory.access import Access
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.provision.access import firewall
from tests.suites.support.other_machine import CLIENT, OUTSIDER, REFUSED, Container

pytestmark = [pytest.mark.week, pytest.mark.timeout(900)]
INSTALL = "apt-get update -q && DEBIAN_FRONTEND=noninteractive apt-get install -qy firewalld"


@pytest.fixture(scope="module")
def node(environment: Environment) -> Iterator[Node]:
    """Return a replica on which firewalld runs."""
    node = environment.node("redis3")
    node.run("sh", "-c", INSTALL, sudo=True, timeout_s=600)
    node.run("systemctl", "enable", "--now", "firewalld", sudo=True)
    yield node
    node.run("systemctl", "disable", "--now", "firewalld", sudo=True)


def test_policy_replaces_the_table(environment: Environment, node: Node) -> None:
    outsider, client = (Container(environment, host) for host in (OUTSIDER, CLIENT))
    limited = environment.with_tables(Access(allow_from=(ip_network(client.address),)))
    try:
        for _ in range(2):
            firewall.apply(limited, print, print, is_check=False)
            assert outsider.ask(node.address, 6379) == REFUSED
            assert client.ask(node.address, 6379).startswith("-NOAUTH")
            assert outsider.ask(node.address, 22).startswith("SSH-2.0")
            assert all(check.ok for check in firewall_checks(limited))
            wait.wait_healthy(limited)
            node.run("firewall-cmd", "--reload", sudo=True)
        firewall.apply(environment, print, print, is_check=False)
        assert "redis_ha" not in node.run("firewall-cmd", "--get-policies", sudo=True).stdout
    finally:
        outsider.remove()
        client.remove()
