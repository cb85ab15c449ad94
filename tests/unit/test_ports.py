"""The connections that an environment needs, from the roles of its inventory."""

import socket
from dataclasses import replace
from ipaddress import IPv4Network, IPv6Network
from pathlib import Path

import pytest

from redis_ha import inventory, ports, roles
from redis_ha.errors import RedisHaError
from redis_ha.inventory.access import Access
from redis_ha.nodes.environment import Environment
from redis_ha.optional.commander.role import Commander
from redis_ha.ports import Reachability, Route
from redis_ha.roles.connection import Connection
from redis_ha.roles.role import Role
from redis_ha.templates import PROJECT
from tests.unit import builders

OFFICE = IPv4Network("192.0.2.0/24")


def environment(folder: Path, *tables: object, name: str = "default") -> Environment:
    """Return an environment of machines that do not run."""
    topology = inventory.load(name).with_tables(*tables)
    hosts = [builders.ssh_host(spec) for spec in topology.nodes]
    return builders.environment(hosts, topology, folder)


def lines(built: Environment) -> set[str]:
    return {
        f"{route.source} > {route.target}:{route.port} {route.reason}"
        for route in ports.routes(built)
    }


def test_default_inventory_has_all_connections_once(tmp_path: Path) -> None:
    found = lines(environment(tmp_path))
    assert {
        "redis2 > redis1:6379 replication, monitoring, guard",
        "redis1 > redis2:6379 replication, monitoring, guard, console",
        "redis1 > redis2:26379 votes, guard, address of the master",
        "web1 > redis3:6379 proxy",
        "web1 > redis3:26379 address of the master",
        "this machine > redis1:22 SSH",
        "this machine > redis1:6379 administration",
        "visitors > web1:8080 website",
    } <= found
    # SSH; Redis and Sentinel from the other nodes, the web node and this machine; the website
    assert len(found) == 4 + 3 * 2 * (2 + 1 + 1) + 1


def test_allowed_networks_are_clients(tmp_path: Path) -> None:
    built = environment(tmp_path, Access(allow_from=(OFFICE, IPv6Network("fd00::/64"))))
    clients = [route for route in ports.routes(built) if route.source == "clients"]
    assert {(route.source_address, route.port) for route in clients} == {
        ("192.0.2.0/24", 6379),
        ("192.0.2.0/24", 26379),
    }


def test_console_is_listed_only_if_it_listens_for_others(tmp_path: Path) -> None:
    access = Access(allow_from=(OFFICE,))
    node = environment(tmp_path).node("redis1")
    for console, closed, has_route in (
        (Commander(), [6379, 26379], False),
        (Commander(listen="node"), [6379, 8081, 26379], True),
        (Commander(listen="node", allow_from=(OFFICE,)), [6379, 26379], True),
    ):
        built = environment(tmp_path, access, console)
        assert ports.closed_ports(built, built.node(node.name)) == closed
        assert ("clients > redis1:8081 console in a browser" in lines(built)) is has_route


def test_additional_role_declares_its_connections(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("REDIS_HA_ROLES", str(PROJECT / "tests" / "roles"))
    path = PROJECT / "tests" / "suites" / "inventories" / "made-up-role.toml"
    assert "visitors > web1:8099 greetings" in lines(environment(tmp_path, name=str(path)))


def test_connection_to_an_unknown_role_is_an_error(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    built = environment(tmp_path)
    assert built.nodes
    role = Role("shop", connections=lambda _: (Connection("rediss", "baskets"),))
    monkeypatch.setattr(roles, "registry", lambda: {"shop": role, "redis": role})
    with pytest.raises(
        RedisHaError, match=r"role shop: unknown role `rediss` \(did you mean `redis`"
    ):
        ports.routes(built)


def test_record_of_a_connection() -> None:
    route = Route("web1", "10.0.0.2", "redis1", "10.0.0.1", 6379, "proxy", Reachability.OPEN)
    assert route.as_json() == {
        "source": "web1",
        "source_address": "10.0.0.2",
        "target": "redis1",
        "target_address": "10.0.0.1",
        "port": 6379,
        "reason": "proxy",
        "result": "open",
        "protocol": "tcp",
    }


def test_connections_are_tried_from_their_sources(tmp_path: Path) -> None:
    built = builders.folders(tmp_path)
    builders.make_folders(built)
    with socket.create_server(("127.0.0.1", 0)) as server, socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))  # and nobody listens
        numbers = [bound.getsockname()[1] for bound in (server, closed)]
        tried = ports.try_routes(
            built,
            [
                Route(source, "", "redis2", "127.0.0.1", port, "")
                for source in ("redis1", "this machine", "visitors")
                for port in numbers
            ],
        )
    assert [route.result for route in tried] == ["open", "refused", "open", "refused", None, None]


def test_behind_a_jump_host_this_machine_needs_one_connection(tmp_path: Path) -> None:
    topology = inventory.load("default")
    hosts = [builders.ssh_host(spec) for spec in topology.nodes]
    jump = replace(hosts[0].access, address="127.0.0.9", port=2222)
    hosts = [replace(host, access=replace(host.access, jump=jump)) for host in hosts]
    built = builders.on_machines(builders.environment(hosts, topology, tmp_path))
    assert "jump host > redis1:22 SSH" in lines(built)
    assert [line for line in lines(built) if "this machine" in line] == [
        "this machine > jump host:2222 SSH"
    ]
