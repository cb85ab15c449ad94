"""What `doctor` says about the ports that the firewall can close."""

from ipaddress import IPv4Network
from pathlib import Path
from typing import Any

import pytest

from redis_ha import inventory, ports
from redis_ha.doctor import firewall
from redis_ha.finding import Requirement
from redis_ha.inventory.access import Access
from redis_ha.nodes.ssh import SshNode
from redis_ha.ports import Reachability, Route
from redis_ha.proc import Result as Output
from tests.unit import builders

OFFICE = IPv4Network("192.0.2.0/24")
RULES = """table inet redis_ha_firewall {
    set ports {
        type inet_service
        elements = { 6379, 26379 }
    }

    set allowed4 {
        type ipv4_addr
        flags interval
        elements = { 10.213.7.1, 10.213.7.11,
                 10.213.7.12, 192.0.2.0/24 }
    }
}
"""
POLICY = "".join(
    f'rule priority="-1" family="ipv4" source address="{address}" port port="{port}" '
    'protocol="tcp" accept\n'
    for port in (6379, 26379)
    for address in ("10.213.7.1", "10.213.7.11", "10.213.7.12", "192.0.2.0/24")
)
"""The same rules of firewalld."""


def checks(
    folder: Path,
    monkeypatch: pytest.MonkeyPatch,
    rules: dict[str, str],
    *networks: IPv4Network,
    refused: str = "",
) -> list[Requirement]:
    """Return the checks of machines with these rules, where one node may refuse connections."""

    def run(node: SshNode, *argv: str, **_: Any) -> Output:
        return Output(argv, 0, rules.get(node.name, ""))

    def try_routes(_: object, routes: list[Route]) -> list[Route]:
        return [
            builders.changed(
                route, result=Reachability.REFUSED if route.target == refused else Reachability.OPEN
            )
            for route in routes
        ]

    monkeypatch.setattr(SshNode, "run", run)
    monkeypatch.setattr(ports, "try_routes", try_routes)
    topology = inventory.load("default").with_tables(Access(allow_from=networks))
    hosts = [builders.ssh_host(spec) for spec in topology.nodes]
    return list(firewall.firewall_checks(builders.environment(hosts, topology, folder)))


EVERY = dict.fromkeys(builders.NAMES, RULES)


@pytest.mark.parametrize("rules", [EVERY, {**EVERY, "redis3": POLICY}], ids=["nft", "firewalld"])
def test_allowed_networks_and_attempts_are_shown_for_each_port(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, rules: dict[str, str]
) -> None:
    redis, sentinel = checks(tmp_path, monkeypatch, rules, OFFICE)
    assert (redis.name, sentinel.name) == ("access to port 6379", "access to port 26379")
    assert redis.ok
    assert redis.detail.startswith(
        "the nodes, 10.213.7.1, 192.0.2.0/24 (rules of redis1, redis2, redis3); open from "
    )
    assert "this machine" in redis.detail


def test_missing_firewall_blocks(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    rules = {**EVERY, "redis2": ""}
    check = checks(tmp_path, monkeypatch, rules, OFFICE)[0]
    assert (check.is_blocking, check.mend) == (True, "./inv provision")
    assert "everybody (rules of redis2)" in check.detail


def test_refused_node_blocks(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    check = checks(tmp_path, monkeypatch, EVERY, OFFICE, refused="redis3")[0]
    assert check.is_blocking
    assert "refused from redis1 to redis3" in check.detail


def test_without_the_key_everybody_is_allowed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    check = checks(tmp_path, monkeypatch, {})[0]
    assert (check.ok, check.needed) == (True, False)
    assert check.detail.startswith("everybody (rules of redis1, redis2, redis3); open from ")
    assert not checks(tmp_path, monkeypatch, EVERY)[0].ok


def test_local_nodes_have_no_check(tmp_path: Path) -> None:
    assert list(firewall.firewall_checks(builders.folders(tmp_path))) == []
